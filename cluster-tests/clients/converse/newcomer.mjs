// node newcomer.mjs URL DOMAIN PASSWORD: messages and an invitation wait for alice, who then opens the chat for the first time.
import assert from "node:assert/strict";
import { operate, tell } from "../common.mjs";
import { close, consoles, hasOnce, logIn, open, say, sees, turnTo } from "./browser.mjs";
import { until } from "./own-server.mjs";

const [url, domain, password] = process.argv.slice(2);
const [alice, bob] = ["alice", "bob"].map((name) => `${name}@${domain}`);
const texts = [1, 2, 3, 4, 5].map((number) => `waiting${number}`);

async function invite(name) {
  const room = `${name}@rooms.${domain}`;
  await operate("room", "create", "--owner", bob, room);
  await operate("room", "change", room, "membersonly=1");
  await operate("room", "post", room, "bob", `${name}1`);
  await operate("room", "affiliate", room, alice, "member");
  return room;
}

// Confirms the invitation, and reads the room.
async function accept(page, room) {
  await (await page.waitForSelector(".modal.show [type=submit]", { visible: true })).evaluate((button) => button.click());
  await page.waitForSelector(`converse-muc[jid="${room}"] textarea.chat-textarea`, { visible: true });
  await sees(page, `${room.split("@")[0]}1`);
  await page.waitForSelector(".modal.show", { hidden: true });
  assert.equal(await page.$(`a.open-chat[data-jid="${room}"]`), null, "the room is no contact");
}

async function story(step) {
  for (const text of texts) await operate("message", "send", bob, alice, text);
  const family = await invite("family");
  const page = await open(url, alice, password);
  await accept(page, family);
  await say(page, "Hello");
  await sees(page, "Hello");
  const cousins = await invite("cousins");
  await accept(page, cousins);
  step("an invitation leads into its room, both one that has waited and one that arrives while the page is open");

  await turnTo(page, bob);
  await hasOnce(page, texts);
  await page.reload();
  await turnTo(page, bob);
  await hasOnce(page, texts);
  step("each message that has waited is shown once, also after a reload");

  await (await page.waitForSelector(`a.open-room[data-room-jid="${cousins}"]`)).evaluate((link) => link.click());
  await sees(page, "cousins1");
  await Promise.all([page.waitForNavigation(), operate("user", "disable", alice)]);
  await page.waitForSelector("#converse-login .alert-danger");
  await operate("user", "enable", alice);
  await logIn(page, alice, password);
  for (const room of [family, cousins]) {
    await until(`the join of ${room}`, async () => JSON.stringify(await operate("room", "show", room)).includes(`${alice}/`));
  }
  step("after a refused reconnection and a new login, the page is in both rooms again");
}

process.exitCode = await tell(story, consoles);
await close();
process.exit();
