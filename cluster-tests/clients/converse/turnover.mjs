// node turnover.mjs URL DOMAIN PASSWORD: alice works in shifts. While her chat is closed, a colleague leaves and returns, and she
// changes her team and changes back.
import assert from "node:assert/strict";
import { operate, tell } from "../common.mjs";
import { blank, close, consoles, enter, open, say, sees } from "./browser.mjs";

const [url, domain, password] = process.argv.slice(2);
const [alice, bob, carol] = ["alice", "bob", "carol"].map((name) => `${name}@${domain}`);
const [kitchen, garden] = ["kitchen", "garden"].map((id) => `${id}@${domain}`);
const roomOf = (group) => group.replace("@", "@rooms.");

// The elements have exactly these values of the attribute. A contact is listed in each of its groups.
const lists = (page, selector, attribute, wanted) => page.waitForFunction((selector, attribute, wanted) => {
  const shown = new Set([...document.querySelectorAll(selector)].map((one) => one.getAttribute(attribute)));
  return shown.size === wanted.length && wanted.every((value) => shown.has(value));
}, {}, selector, attribute, wanted);

async function shows(page, contacts, group) {
  await lists(page, ".roster-contacts a.open-chat", "data-jid", [alice, ...contacts]);
  await lists(page, ".open-rooms-list a.open-room", "data-room-jid", [roomOf(group)]);
}

// Closes the page, lets the operator run a command, and opens the page again. The browser remembers the login.
async function nextShift(page, ...command) {
  const context = page.browserContext();
  await page.close();
  await operate(...command);
  const next = await blank(context);
  await next.goto(url);
  return next;
}

async function story(step) {
  await operate("group", "create", kitchen, alice, carol, "--room");
  await operate("group", "create", garden, bob, "--room");
  const colleague = await open(url, carol, password);
  await enter(colleague, roomOf(kitchen));
  await say(colleague, "Soup");
  await sees(colleague, "Soup");
  await colleague.close();
  await operate("session", "kick", carol);

  let page = await open(url, alice, password);
  await shows(page, [bob, carol], kitchen);
  await enter(page, roomOf(kitchen));
  await sees(page, "Soup");
  const listed = await page.$eval("converse-muc", ({ model }) => model.occupants.map((one) => [one.get("jid"), one.get("affiliation")]));
  assert.deepEqual(listed.sort(), [[alice, "member"], [carol, "member"]]);
  step("a member who has written and left is listed once");

  page = await nextShift(page, "user", "disable", carol);
  await shows(page, [bob], kitchen);
  page = await nextShift(page, "user", "enable", carol);
  await shows(page, [bob, carol], kitchen);
  step("a colleague who is disabled meanwhile is no contact, until she is enabled");

  page = await nextShift(page, "group", "move", kitchen, garden, alice);
  await shows(page, [bob], garden);
  page = await nextShift(page, "group", "move", garden, kitchen, alice);
  await shows(page, [bob, carol], kitchen);
  step("after a move, the page has the contacts and the room of the new group, and not those of the old one");
}

process.exitCode = await tell(story, consoles);
await close();
process.exit();
