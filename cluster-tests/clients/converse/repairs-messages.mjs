// The checks of repairs.mjs for messages and files.
import assert from "node:assert/strict";
import { operate } from "../common.mjs";
import { hasOnce, logIn, say, sees, turnTo } from "./browser.mjs";
import { domain, network, password, temporaryFile } from "./network.mjs";
import { click, eventually, hasSent, hasStored, photograph, shows, stallAt } from "./repair-scene.mjs";

const FEED = `a[data-headline-jid="${domain}"]`;

const upload = async (page, name, content) => (await page.waitForSelector("input.fileupload")).uploadFile(temporaryFile(name, content));

// A message that alice has sent from another device reaches a new session only through the archive.
const sendElsewhere = ({ alice, bob }, text) => operate("message", "send", alice, bob, text);

// The pages of alice, who encrypts, and of bob.
async function encryptedChat(scene) {
  const other = await scene.open(scene.bob);
  await hasSent(other, "omemo:2:bundles");
  const page = await scene.chat();
  await page.waitForFunction(() => document.querySelector("converse-chat").model.get("omemo_supported"));
  await click(page, ".toggle-omemo");
  await page.waitForFunction(() => document.querySelector("converse-chat").model.get("omemo_active"));
  await turnTo(other, scene.alice);
  return [page, other];
}

export default {
  async outbox(scene) {
    const page = await scene.chat();
    network.stall();
    await say(page, "tunnel1");
    await sees(page, "tunnel1");
    await photograph(page, "waiting");
    const wasMarked = await page.$(".waiting-note") !== null;
    await scene.loseSession();
    const other = await scene.open(scene.bob);
    await turnTo(other, scene.alice);
    await hasOnce(other, ["tunnel1"]);
    assert.ok(wasMarked, "the message was shown as waiting");
    await page.waitForSelector(".waiting-note", { hidden: true });

    // The server ends the stream for a stanza of this size.
    await page.$eval("textarea.chat-textarea", (field) => { field.value = "too long ".repeat(40_000); });
    await say(page, "!");
    await page.waitForSelector(".chat-msg__error");
    await operate("message", "send", scene.bob, scene.alice, "back");
    await sees(page, "back");
  },

  async "delivery-errors"(scene) {
    const page = await scene.inRoom();
    // The page misses that it is no longer in the room.
    await page.$eval("converse-muc", ({ model }) => {
      model.handleDisconnection = () => {};
      return model.sendStatusPresence({ type: "unavailable" });
    });
    // Single keys would send a typing notification, whose error makes the page join first.
    await page.focus("textarea.chat-textarea");
    await page.keyboard.sendCharacter("Anybody here?");
    await page.keyboard.press("Enter");
    await shows(page, "converse-chat-message:has(.chat-msg__error)", "Anybody here?");
    await photograph(page, "failed");
  },

  async "archive-start"(scene) {
    await sendElsewhere(scene, "first");
    const page = await scene.chat();
    await sees(page, "first");
    await scene.loseSession(async () => {
      await sendElsewhere(scene, "missed");
      await say(page, "typed");
      await sees(page, "typed");
    });
    await sees(page, "missed");
  },

  async "archive-gaps"(scene) {
    await operate("user", "befriend", scene.alice, scene.carol);
    await sendElsewhere(scene, "first");
    const page = await scene.chat();
    await sees(page, "first");
    await turnTo(page, scene.carol);
    await scene.loseSession(async () => {
      for (let number = 1; number <= 53; number += 1) await sendElsewhere(scene, `missed${number}`);
    });
    await page.waitForFunction((bob) => document.querySelector("converse-chat").model.collection.get(bob).messages.findWhere(
      { body: "missed53" }), { polling: 100 }, scene.bob);
    await scene.letStore(page);
    await page.reload();
    await turnTo(page, scene.bob);
    await eventually(page, "the first missed message", () => page.evaluate(() => {
      [...document.querySelectorAll("converse-mam-placeholder")].at(-1)?.scrollIntoView();
      return [...document.querySelectorAll(".chat-msg__text")].some((one) => one.textContent.trim() === "missed1");
    }));
  },

  async "upload-errors"(scene) {
    const page = await scene.chat();
    await page.evaluate(() => {
      const { open } = XMLHttpRequest.prototype;
      XMLHttpRequest.prototype.open = function (method, url) { open.call(this, method, url.replace("slot=", "slot=0")); };
    });
    await upload(page, "expired.txt", "milk");
    await shows(page, ".chat-error", "This upload slot is invalid or has expired");
    await page.evaluate(() => { XMLHttpRequest.prototype.send = () => {}; });
    await upload(page, "slow.txt", "bread");
    await shows(page, ".chat-msg__text", "slow.txt");
    await scene.letStore(page);
    await page.reload();
    await shows(page, ".chat-error", "expired.txt");
    await shows(page, ".chat-error", "The upload was interrupted");
    await upload(page, "empty.txt", "");
    await shows(page, ".chat-error:has(.reason)", "empty.txt");
    await photograph(page, "uploads");
  },

  async "localhost-files"(scene) {
    const [page, other] = await encryptedChat(scene);
    await upload(page, "picture.png", await page.screenshot());
    await other.waitForFunction(() => document.querySelector('converse-chat img[src^="blob:"]')?.naturalWidth > 0, { polling: 100 });
  },

  async "own-copies"(scene) {
    const [page, other] = await encryptedChat(scene);
    await say(page, "secret1");
    await sees(other, "secret1");
    await page.reload();
    await turnTo(page, scene.bob);
    await page.waitForFunction(() => document.querySelector("converse-chat").model.get("omemo_active"));
    await say(page, "secret2");
    await sees(other, "secret2");
    await scene.loseSession(() => sendElsewhere(scene, "secret3"));
    await sees(page, "secret3");
    await scene.letStore(page);
    await page.reload();
    await hasOnce(page, ["secret1", "secret2", "secret3"]);
  },

  async "decrypted-texts"(scene) {
    const [page, other] = await encryptedChat(scene);
    // The ratchet is stored, but the message is not.
    await other.evaluate(() => {
      const { put } = IDBObjectStore.prototype;
      IDBObjectStore.prototype.put = function (value, key) {
        return put.call(this, value, key.startsWith("converse.messages") ? "lost" : key);
      };
    });
    await say(page, "secret");
    await sees(other, "secret");
    await hasStored(other);
    await other.reload();
    await sees(other, "secret");
  },

  async "late-files"(scene) {
    const page = await scene.visit();
    await page.setRequestInterception(true);
    let failures = 0;
    page.on("request", (request) => request.url().endsWith(".wasm") && ++failures <= 2 ? request.abort() : request.continue());
    await logIn(page, scene.alice, password);
    await hasSent(page, "axolotl.bundles");
  },

  async "key-zero"(scene) {
    const [page, other] = await encryptedChat(scene);
    await page.evaluate(() => {
      window.converse.env.u.getRandomInt = () => 0;
    });
    await say(page, "secret");
    await sees(other, "secret");
    await hasSent(page, 'preKeyId="1"');
    assert.ok(!page.sent.some((frame) => frame.includes('preKeyId="0"')));
  },

  async "single-chats"(scene) {
    for (const text of ["waiting1", "waiting2", "waiting3"]) await operate("message", "send", scene.bob, scene.alice, text);
    const page = await scene.chat();
    await hasOnce(page, ["waiting1", "waiting2", "waiting3"]);
    const queries = page.sent.filter((frame) => frame.includes("queryid") && frame.includes(scene.bob));
    assert.equal(queries.length, 1, "one chat reads the archive");
  },

  async inbox(scene) {
    const page = await scene.chat();
    await operate("announce", "early", "--online");
    await click(page, FEED);
    await sees(page, "early");
    await hasStored(page);
    // From now on, no write of Converse finishes.
    await page.evaluate(() => {
      IDBDatabase.prototype.transaction = () => ({ objectStore: () => ({ get: () => ({}), put: () => ({}) }) });
    });
    await operate("announce", "unstored", "--online");
    await sees(page, "unstored");
    await page.reload();
    await click(page, FEED);
    await sees(page, "unstored");
  },

  async announcements(scene) {
    await operate("announce", "notice1");
    const page = await scene.chat();
    await page.waitForSelector(FEED);
    await hasStored(page);
    await page.reload();
    await click(page, FEED);
    await hasOnce(page, ["notice1"]);
    // The server gets no acknowledgement, and delivers the announcement again to the next session.
    await stallAt(page, ["<a "], () => operate("announce", "notice2"));
    await sees(page, "notice2");
    await scene.loseSession(() => operate("announce", "notice3"));
    await hasOnce(page, ["notice1", "notice2", "notice3"]);
  },
};
