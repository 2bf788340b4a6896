// node newcomer.mjs URL DOMAIN PASSWORD: messages and an invitation wait for alice, who then opens the chat for the first time.
// Later, dora moves in from Prosody.
import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { operate, tell, until } from "../common.mjs";
import { close, consoles, enter, hasOnce, logIn, open, say, sees, turnTo } from "./browser.mjs";

const [url, domain, password] = process.argv.slice(2);
const [alice, bob, dora] = ["alice", "bob", "dora"].map((name) => `${name}@${domain}`);
const texts = [1, 2, 3, 4, 5].map((number) => `waiting${number}`);

async function invite(name, guest = alice) {
  const room = `${name}@rooms.${domain}`;
  await operate("room", "create", "--owner", bob, room);
  await operate("room", "change", room, "membersonly=1");
  await operate("room", "post", room, "bob", `${name}1`);
  await operate("room", "affiliate", room, guest, "member");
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

// Her node of bookmarks lacks an option that Converse demands, so Converse has to configure it.
async function importDora() {
  const folder = mkdtempSync(`${tmpdir()}/prosody-`);
  const stores = {
    accounts: `return { password = "${password}" }`,
    pep: 'return { ["urn:xmpp:bookmarks:1"] = { config = { access_model = "whitelist"; max_items = "max" } } }',
  };
  for (const [store, content] of Object.entries(stores)) {
    const path = `${folder}/${domain.replaceAll(".", "%2e")}/${store}`;
    mkdirSync(path, { recursive: true });
    writeFileSync(`${path}/dora.dat`, content);
  }
  await operate("import", folder);
  rmSync(folder, { recursive: true });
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

  await enter(page, cousins);
  await sees(page, "cousins1");
  await Promise.all([page.waitForNavigation(), operate("user", "disable", alice)]);
  await page.waitForSelector("#converse-login .alert-info:not(.d-none)");
  await operate("user", "enable", alice);
  await logIn(page, alice, password);
  for (const room of [family, cousins]) {
    await until(`the join of ${room}`, async () => JSON.stringify(await operate("room", "show", room)).includes(`${alice}/`));
  }
  step("after a refused reconnection and a new login, the page is in both rooms again");

  await importDora();
  const club = await invite("club", dora);
  const imported = await open(url, dora, password);
  await accept(imported, club);
  const second = await open(url, dora, password);
  await enter(second, club);
  await second.close();
  step("an imported account saves a bookmark, by which another browser joins the room");

  const lobby = `lobby@rooms.${domain}`;
  await operate("room", "create", "--owner", bob, lobby);
  await imported.goto(`${url}#converse/room?jid=${lobby}`);
  await enter(imported, lobby);
  await operate("group", "create", `pupils@${domain}`, dora, "--restricted");
  const notice = await imported.waitForSelector(`converse-muc[jid="${lobby}"] converse-muc-disconnected .alert`);
  assert.equal(await notice.evaluate((element) => element.textContent.trim()), "You are no longer in this groupchat.");
  await operate("group", "delete", `pupils@${domain}`, "--yes");
  await operate("user", "unrestrict", dora);
  await imported.reload();
  await enter(imported, lobby);
  await say(imported, "Back");
  await sees(imported, "Back");
  step("the page shows that a restriction has removed it from a room, and is back after the restriction's end");
}

process.exitCode = await tell(story, consoles);
await close();
process.exit();
