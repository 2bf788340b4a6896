// node school.mjs URL DOMAIN PASSWORD: alice has the chat open, while the operator sends announcements, and changes the names of
// her contact bob, and of carol, with whom she only shares a room.
import assert from "node:assert/strict";
import { operate, tell } from "../common.mjs";
import { close, consoles, hasOnce, open, sees } from "./browser.mjs";

const [url, domain, password] = process.argv.slice(2);
const [alice, bob, carol] = ["alice", "bob", "carol"].map((name) => `${name}@${domain}`);
const room = `staff@rooms.${domain}`;

const shows = (page, selector, text) => page.waitForFunction(
  (selector, text) => [...document.querySelectorAll(selector)].some((one) => one.textContent.trim() === text), {}, selector, text);

const click = async (page, selector) => (await page.waitForSelector(selector)).evaluate((element) => element.click());

const rename = (jid, name) => operate("profile", "change", jid, "--name", name);

async function announcements(step, page) {
  await click(page, `a[data-headline-jid="${domain}"]`);
  await hasOnce(page, ["notice1", "notice2"]);
  await operate("announce", "notice3", "--online");
  await operate("announce", "notice4");
  await hasOnce(page, ["notice1", "notice2", "notice3", "notice4"]);
  step("the page shows each announcement: two that waited, and two more while it is open");
}

async function contactName(step, page) {
  await shows(page, ".contact-name", "Bob-Miller");
  await rename(bob, "<b>Bob-Newman</b>");
  await shows(page, ".contact-name", "<b>Bob-Newman</b>");
  await rename(bob, "Bob-Newman");
  await shows(page, ".contact-name", "Bob-Newman");
  step("a contact's new name appears without a reload");
}

async function enterRoom(page, nick) {
  await click(page, "a.show-add-muc-modal");
  await page.waitForSelector("converse-add-muc-modal.show input[name=chatroom]", { visible: true });
  await page.$eval("converse-add-muc-modal form", (form, room, nick) => {
    form.elements.chatroom.value = room;
    form.elements.nickname.value = nick;
    form.requestSubmit();
  }, room, nick);
  await page.waitForSelector("converse-muc textarea.chat-textarea", { visible: true });
}

async function post(page, text) {
  await page.type("converse-muc textarea.chat-textarea", text);
  await page.keyboard.press("Enter");
}

async function namesInRoom(step, page) {
  await operate("room", "create", "--owner", alice, room);
  await operate("room", "affiliate", room, carol, "member");
  await enterRoom(page, "alice");
  await page.$eval("converse-muc", (view) => { view.model.save({ hidden_occupants: false }); });
  await shows(page, ".occupant-nick", "Carol-Diaz");
  step("an absent member appears by name");

  const other = await open(url, bob, password);
  await enterRoom(other, "bob");
  await post(other, "Hello");
  await sees(page, "Hello");
  await shows(page, "converse-muc .chat-msg__author", "Bob-Newman");
  await shows(page, ".occupant-nick", "Bob-Newman");
  await post(page, "Welcome");
  await sees(other, "Welcome");
  await shows(other, "converse-muc .chat-msg__author", "alice");
  assert.ok(!await other.$eval("converse-muc", (view) => view.textContent.includes("Alice-Chen")));
  step("an occupant appears by name, but only to those who may see the address");

  await post(other, "/nick Coach");
  await shows(page, ".occupant-nick", "Coach");
  step("a chosen nickname stays");

  await rename(carol, "Carol-Young");
  await page.reload();
  await shows(page, ".occupant-nick", "Carol-Young");
  step("the new name of somebody who is no contact appears after a reload");
}

async function story(step) {
  await rename(alice, "Alice-Chen");
  await rename(bob, "Bob-Miller");
  await rename(carol, "Carol-Diaz");
  await operate("announce", "notice1");
  await operate("announce", "notice2");
  const page = await open(url, alice, password);
  await announcements(step, page);
  await contactName(step, page);
  await namesInRoom(step, page);
}

process.exitCode = await tell(story, consoles);
await close();
process.exit();
