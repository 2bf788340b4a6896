// node faults.mjs URL SERVER DOMAIN PASSWORD SEED MESSAGES FAULTS: alice and bob type messages in their chat and in a room, and alice and
// carol in an encrypted chat, while pages reload, the link stalls and breaks, and the server restarts. Meanwhile alice gets contacts,
// announcements and invitations. In the end, each message is once on both screens, or is marked as failed on the sender's.
import assert from "node:assert/strict";
import { setTimeout as pause } from "node:timers/promises";
import { operate, restart, tell, until } from "../common.mjs";
import { close, consoles, open } from "./browser.mjs";
import { createAccounts, domain, network, parameters, password, url } from "./network.mjs";
import { hasSent } from "./repair-scene.mjs";

const [SEED, MESSAGES, FAULTS] = parameters.map(Number);
const NEWS_MAX = Math.ceil(FAULTS / 8);

// Mulberry32.
let state = SEED;
function random(limit) {
  state = (state + 0x6d2b79f5) | 0;
  let mixed = Math.imul(state ^ (state >>> 15), state | 1);
  mixed ^= mixed + Math.imul(mixed ^ (mixed >>> 7), mixed | 61);
  return ((mixed ^ (mixed >>> 14)) >>> 0) % limit;
}
const pick = (choices) => choices[random(choices.length)];

const room = `hall@rooms.${domain}`;
const WELCOME = "announcement-welcome";
await operate("welcome", "change", WELCOME);
const newcomers = Array.from({ length: NEWS_MAX }, (_, index) => `new${index}`);
const [alice, bob, carol, ...strangers] = await createAccounts("alice", "bob", "carol", ...newcomers);
const pages = {};
// Who writes to whom, and the address under which the reader has that chat.
const ROUTES = [
  { from: alice, to: bob, reader: bob, as: alice }, { from: bob, to: alice, reader: alice, as: bob },
  { from: alice, to: carol, reader: carol, as: alice }, { from: carol, to: alice, reader: alice, as: carol },
  { from: alice, to: room, reader: bob, as: room }, { from: bob, to: room, reader: alice, as: room },
];
const sent = [];
const news = { contacts: [], announcements: [WELCOME], rooms: [] };

const viewOf = (jid) => `:is(converse-chat, converse-muc, converse-headlines)[jid="${jid}"]`;
const attempt = (page, action, ...values) => page.evaluate(action, ...values).catch(() => false);

// Opens a chat, if the page can at the moment. An error's dialog is closed.
const show = (page, jid) => attempt(page, (jid, view) => {
  document.querySelector("converse-alert-modal.show [data-bs-dismiss]")?.click();
  if (document.querySelector(`${view} .chat-content`)) return true;
  document.querySelector(`a.open-chat[data-jid="${jid}"], a.open-room[data-room-jid="${jid}"], a[data-headline-jid="${jid}"]`)?.click();
  return false;
}, jid, viewOf(jid));

// Types a message. Returns false if the page does not take it, and so leaves it in the field.
async function type(route, text) {
  const page = pages[route.from];
  if (!await show(page, route.to)) await pause(150);
  const field = `${viewOf(route.to)} textarea.chat-textarea`;
  const isFocused = await attempt(page, (field) => {
    const input = document.querySelector(`${field}:enabled`);
    input?.focus();
    input?.select();
    return input === document.activeElement && !document.querySelector(".modal.show");
  }, field);
  if (!isFocused) return false;
  await page.keyboard.sendCharacter(text);
  await page.keyboard.press("Enter");
  const isShown = (view, text) => [...document.querySelectorAll(`${view} .chat-msg__text`)].some((one) => one.textContent.trim() === text);
  const isTaken = await page.waitForFunction(isShown, { timeout: 1500, polling: 20 }, viewOf(route.to), text).then(() => true, () => false);
  sent.push({ ...route, text, isTaken });
  return isTaken;
}

let typed = 0;
const taken = () => sent.filter(({ isTaken }) => isTaken).length;
const write = (route) => type(route, `message-${++typed}`);

async function writeSome(routes) {
  for (const route of routes) await write(route);
}

const reload = (page) => until("a reload", () => page.goto(url).then(() => page.evaluate(() => "converse" in window), () => false));
const kickAll = () => Promise.all([alice, bob, carol].map(async (jid) => {
  if ((await operate("session", "list", "--user", jid)).length > 0) await operate("session", "kick", jid);
}));

// Each fault gets a function that types messages, and a number for its details.
const KINDS = {
  async reload(during, number) {
    await during();
    await reload(pages[[alice, bob, carol][number % 3]]);
  },
  async drop(during) {
    await Promise.all([during(), pause(200).then(() => network.drop())]);
  },
  async "stall, drop"(during, number) {
    network.stall([["up"], ["down"], ["up", "down"]][number % 3]);
    await during();
    network.drop();
  },
  async "stall, reload"(during, number) {
    network.stall(number % 2 ? ["down"] : ["up", "down"]);
    await during();
    await pages[alice].goto("about:blank");
    network.drop();
    await reload(pages[alice]);
  },
  async "stall, drops during the login"(during, number) {
    network.stall();
    await during();
    network.drop([0, 1, 2, 3, 4].map((index) => 3000 + (number * (index + 1)) % 14_000));
  },
  async "stall, end of the sessions"(during, number) {
    network.stall(number % 2 ? ["down"] : ["up", "down"]);
    await during();
    await kickAll();
    network.drop();
  },
  async "stall without a drop"(during) {
    network.stall();
    await during();
    network.mend();
  },
  async crash(during, number) {
    if (number % 2) network.stall(["down"]);
    await during();
    await restart();
    network.drop();
  },
  async "planned restart"(during) {
    await Promise.all([during(), operate("stop", "--now")]);
    await restart();
  },
};

async function tellAlice(index) {
  const invited = `secret${index}@rooms.${domain}`;
  await operate("user", "befriend", alice, strangers[index]);
  await operate("announce", `announcement-${index}`);
  await operate("room", "create", "--owner", bob, invited);
  await operate("room", "change", invited, "membersonly=1");
  await operate("room", "affiliate", invited, alice, "member");
  news.contacts.push(strangers[index]);
  news.announcements.push(`announcement-${index}`);
  news.rooms.push(invited);
}

const acceptInvitation = () => attempt(pages[alice], () => document.querySelector("converse-confirm-modal.show [type=submit]")?.click());

async function runFaults() {
  // Each kind occurs before one is repeated. The whole plan is drawn first, so that it depends only on the seed.
  const kinds = [];
  while (kinds.length < FAULTS) kinds.push(...Object.keys(KINDS).map((kind) => [random(1000), kind]).sort(([a], [b]) => a - b));
  const plan = kinds.slice(0, FAULTS).map(([, kind]) => (
    { kind, isHasty: random(4) === 0, number: random(100_000), routes: [pick(ROUTES), pick(ROUTES), pick(ROUTES)], after: pick(ROUTES) }));
  for (const [index, { kind, isHasty, number, routes, after }] of plan.entries()) {
    // A hasty fault may hit pages that have not recovered from the last one.
    if (!isHasty) for (const page of Object.values(pages)) await page.waitForSelector("converse-roster");
    console.log(`fault ${index + 1}: ${kind}, from message-${typed + 1}`);
    await KINDS[kind](async () => {
      await writeSome(routes);
      if (index % 8 === 3 && !kind.includes("restart")) await tellAlice(news.rooms.length);
    }, number);
    await until(`the messages after fault ${index + 1}`, async () => {
      await acceptInvitation();
      return taken() >= ROUTES.length + MESSAGES * (index + 1) / FAULTS || void await write(after);
    });
  }
}

// The messages in a chat. Older ones are loaded by scrolling to them.
async function read(page, jid) {
  await until(`the chat with ${jid}`, () => show(page, jid));
  return await attempt(page, (view) => {
    document.querySelector(`${view} converse-mam-placeholder:not(:first-child)`)?.scrollIntoView();
    return [...document.querySelectorAll(`${view} converse-chat-message`)].map((one) => ({
      text: one.querySelector(".chat-msg__text")?.textContent.trim(),
      isFailed: one.querySelector(".chat-msg__error") !== null,
      isWaiting: one.querySelector(".waiting-note") !== null,
    }));
  }, viewOf(jid)) || [];
}

async function verdict() {
  const screens = new Map();
  for (const { from, to } of ROUTES) {
    await read(pages[from], to);
    await pause(500);
    screens.set(`${from} ${to}`, await read(pages[from], to));
  }
  const result = { lost: [], twice: [], waiting: [], failed: [] };
  for (const { from, to, reader, as, text, isTaken } of sent) {
    const [own, theirs] = [`${from} ${to}`, `${reader} ${as}`].map((key) => screens.get(key).filter((one) => one.text === text));
    const label = `${text} from ${from} to ${to}: shown ${own.length} and ${theirs.length} times`;
    if (own.length > 1 || theirs.length > 1) result.twice.push(label);
    else if (own[0]?.isFailed) result.failed.push(label);
    else if (own[0]?.isWaiting) result.waiting.push(label);
    else if (own.length !== theirs.length || (isTaken && own.length === 0)) result.lost.push(label);
  }
  return result;
}

async function checkMessages(step, when) {
  let result;
  await until("all messages", async () => {
    await acceptInvitation();
    result = await verdict();
    return result.lost.length + result.waiting.length === 0;
  }).catch(() => {});
  const { failed, ...wrong } = result;
  assert.deepEqual(wrong, { lost: [], twice: [], waiting: [] }, when);
  step(`${when}: of ${taken()} messages, 0 are lost in silence, 0 are shown twice, and ${failed.length} are marked as failed`);
}

async function checkNews(step) {
  const page = pages[alice];
  for (const jid of news.contacts) await page.waitForSelector(`a.open-chat[data-jid="${jid}"]`);
  for (const jid of news.rooms) {
    await until(`the invitation to ${jid}`, () => acceptInvitation().then(() => page.$(`a.open-room[data-room-jid="${jid}"]`)));
  }
  const shown = async () => (await read(page, domain)).map(({ text }) => text).filter((text) => text?.startsWith("announcement-"));
  await until("the announcements", async () => (await shown()).length >= news.announcements.length);
  assert.deepEqual((await shown()).sort(), news.announcements.toSorted());
  step(`alice has the welcome message, and ${news.rooms.length} each of new contacts, announcements and invitations`);
}

async function story(step) {
  await operate("user", "befriend", alice, carol);
  await operate("group", "create", `hall@${domain}`, alice, bob, "--room");
  for (const jid of [alice, bob, carol]) pages[jid] = await open(url, jid, password);
  for (const page of Object.values(pages)) await hasSent(page, "omemo:2:bundles");
  for (const [from, to] of [[alice, carol], [carol, alice]]) {
    await until("the chat", () => show(pages[from], to));
    await pages[from].waitForFunction((view) => document.querySelector(view).model.get("omemo_supported"), {}, viewOf(to));
    await (await pages[from].waitForSelector(`${viewOf(to)} .toggle-omemo`)).evaluate((button) => button.click());
    await pages[from].waitForFunction((view) => document.querySelector(view).model.get("omemo_active"), {}, viewOf(to));
  }
  for (const route of ROUTES) await until("the first message", () => write(route));
  await runFaults();
  await checkMessages(step, `seed ${SEED}, after ${FAULTS} faults`);
  await checkNews(step);
  for (const page of Object.values(pages)) await reload(page);
  await checkMessages(step, "after another reload");
  await checkNews(step);
}

process.exitCode = await tell(story, consoles);
if (process.exitCode) {
  for (const page of Object.values(pages)) console.log(await attempt(page, () => document.body.innerText.slice(0, 500)));
}
await close();
process.exit();
