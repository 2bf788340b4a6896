// node guest.mjs URL DOMAIN PASSWORD: alice invites two guests. One creates an account on the page, arrives in the chat, and
// makes a room. The other has no JavaScript. With the variable SCREENSHOTS, each page is saved to that folder.
import assert from "node:assert/strict";
import { operate, tell } from "../common.mjs";
import { blank, close, consoles, open, say, sees, turnTo } from "./browser.mjs";

const [url, domain, password] = process.argv.slice(2);
const site = new URL("/", url).href;
const alice = `alice@${domain}`, guest = `benvolio@${domain}`;
const GUEST_PASSWORD = "Grüße & 100% +mine";

const shows = (page, selector, text) => page.waitForFunction(
  (selector, text) => [...document.querySelectorAll(selector)].some((one) => one.textContent.includes(text)), {}, selector, text);

const click = async (page, selector) => (await page.waitForSelector(selector)).evaluate((element) => element.click());

// The page fits a phone and a desktop.
async function fits(page, name) {
  for (const width of [390, 1280]) {
    await page.setViewport({ width, height: 800 });
    if (process.env.SCREENSHOTS) await page.screenshot({ path: `${process.env.SCREENSHOTS}/${name}-${width}.png`, fullPage: true });
    assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), `${name} is wider than ${width}`);
  }
}

async function submit(page, fields) {
  for (const [name, value] of Object.entries(fields)) {
    await page.$eval(`input[name=${name}]`, (input, value) => { input.value = value; }, value);
  }
  await page.click("form button");
}

async function arrive(step) {
  const page = await blank();
  await page.goto(site);
  await fits(page, "home");
  await Promise.all([page.waitForNavigation(), page.click("a#chat")]);
  await shows(page, "converse-brand-logo", domain);
  await page.waitForSelector("input[name=jid]");
  await fits(page, "login");
  step("/ leads to the chat, which shows the domain");

  const invitation = await operate("invitation", "create", alice);
  await page.goto(invitation.url);
  await fits(page, "invitation");
  await submit(page, { username: "ben volio", password: GUEST_PASSWORD, repeated: GUEST_PASSWORD });
  await shows(page, "#problem", "such as a space");
  await submit(page, { username: "Bob" });
  await shows(page, "#problem", "This username is taken");
  await fits(page, "refusal");
  await Promise.all([page.waitForNavigation(), submit(page, { username: "Benvolio " })]);
  await turnTo(page, alice);
  assert.equal(page.url(), url);
  assert.equal(await page.evaluate(() => sessionStorage.getItem("stentor-login")), null);
  await page.reload();
  await turnTo(page, alice);
  assert.equal((await page.evaluate(async (link) => (await fetch(link)).status, invitation.url)), 404);
  step("the guest chose a name and a password, and is in the chat");
  return page;
}

async function talk(step, page, other) {
  await turnTo(other, guest);
  const picture = "https://elsewhere.example/picture.png";
  await say(other, picture);
  await page.waitForSelector(`.chat-msg__text a[href="${picture}"]`);
  await say(page, "Good morrow.");
  await sees(other, "Good morrow.");
  await fits(page, "chat");
  step("the guest talks with alice, and a picture from elsewhere stays a link");
}

async function nameRoom(page, name) {
  await click(page, "a.show-add-muc-modal");
  await shows(page, "converse-add-muc-modal", "private");
  await (await page.waitForSelector("converse-add-muc-modal.show input[name=chatroom]", { visible: true })).type(name);
}

async function enterRoom(page) {
  await page.$eval("converse-add-muc-modal form", (form) => form.requestSubmit());
}

async function makeRoom(step, page, other) {
  await operate("room", "create", "--owner", alice, `famous@rooms.${domain}`);
  await nameRoom(page, "Fam");
  await shows(page, "converse-add-muc-modal .suggestion-box__results", `famous@rooms.${domain}`);
  await page.type("converse-add-muc-modal input[name=chatroom]", "ily");
  await fits(page, "new-room");
  await enterRoom(page);
  const room = `converse-muc[jid="family@rooms.${domain}"]`;
  await page.waitForFunction((room) => document.querySelector(room)?.model?.features.get("membersonly"), {}, room);
  assert.ok(await page.$eval(room, (view) => view.model.features.get("hidden")));
  await fits(page, "room");
  await nameRoom(other, "Family");
  await enterRoom(other);
  await shows(other, room, "not on the member list");
  step("the search finds rooms of this server, and a new room is private");
}

async function withoutScripts(step) {
  const page = await blank();
  await page.setJavaScriptEnabled(false);
  const invitation = await operate("invitation", "create", "--name", "mercutio");
  await page.goto(invitation.url);
  const send = async (fields) => (await Promise.all([page.waitForNavigation(), submit(page, fields)]))[0];
  const text = async (selector) => page.$eval(selector, (element) => element.textContent);
  await send({ username: "tybalt", password, repeated: password });
  assert.match(await text("#problem"), /for another username/);
  await send({ password, repeated: password });
  assert.equal(await text("#address"), `mercutio@${domain}`);
  await fits(page, "welcome");
  await page.goto(invitation.url);
  await fits(page, "used");
  step("a guest without JavaScript got the name that was reserved");
  return page;
}

async function story(step) {
  const page = await arrive(step);
  const other = await open(url, alice, password);
  await talk(step, page, other);
  await makeRoom(step, page, other);
  for (const { requests, sent, said } of [page, other, await withoutScripts(step)]) {
    assert.deepEqual(requests.filter((address) => !address.startsWith(site) && !/^(data|blob):/.test(address)), []);
    assert.deepEqual(requests.filter((address) => /password|mine/.test(address)), []);
    assert.deepEqual(said.filter((line) => line.includes("Content Security Policy")), []);
    const recipients = sent.flatMap((frame) => [...frame.matchAll(/ to=["']([^"'/]*)/g)].map((found) => found[1]));
    assert.deepEqual(recipients.filter((address) => !address.endsWith(domain)), []);
  }
  assert.ok(page.sent.some((frame) => frame.includes("channel-search")), "the frames were recorded");
  step("no request and no stanza went to another site");
}

process.exitCode = await tell(story, consoles);
await close();
process.exit();
