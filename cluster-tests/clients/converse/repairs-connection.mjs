// The checks of repairs.mjs for the connection.
import assert from "node:assert/strict";
import { operate } from "../common.mjs";
import { logIn, sees, turnTo } from "./browser.mjs";
import { network, password, temporaryFile, url } from "./network.mjs";
import { contact, hasSent, shows, stallAt } from "./repair-scene.mjs";

export default {
  async resumption(scene) {
    const page = await scene.chat();
    await page.reload();
    await turnTo(page, scene.bob);
    network.drop();
    await hasSent(page, "<resume", 2);
    await operate("message", "send", scene.bob, scene.alice, "resumed");
    await sees(page, "resumed");
  },

  async reconnection(scene) {
    const page = await scene.chat();
    await stallAt(page, ["<authenticate"], () => network.drop());
    network.drop();
    await operate("message", "send", scene.bob, scene.alice, "back");
    await sees(page, "back");
  },

  async "stanzas-during-login"(scene) {
    const page = await scene.chat();
    await stallAt(page, ["<authenticate"], () => network.drop());
    const frames = await page.evaluate(() => {
      const frames = [];
      window.stalled.send = (frame) => frames.push(frame);
      document.querySelector("converse-chat").model.setChatState("composing");
      return new Promise((resolve) => setTimeout(() => resolve(frames)));
    });
    assert.deepEqual(frames, []);
  },

  async "pending-requests"(scene) {
    const page = await scene.chat();
    const input = await page.waitForSelector("input.fileupload");
    await stallAt(page, ["http:upload", "filename"], () => input.uploadFile(temporaryFile("list.txt", "milk")));
    await scene.loseSession();
    await shows(page, ".chat-msg__text a", "list.txt");
  },

  async "interrupted-discovery"(scene) {
    const page = await scene.visit();
    await stallAt(page, ["disco#items"], () => logIn(page, scene.alice, password));
    network.drop();
    await turnTo(page, scene.bob);
    await hasSent(page, "<blocklist");
    assert.deepEqual(page.said.filter((line) => line.startsWith("error: ")), []);
  },

  async "early-stanzas"(scene) {
    const page = await scene.chat();
    await page.goto("about:blank");
    await scene.open(scene.bob);
    await page.goto(url);
    await page.waitForFunction((bob) => [...document.querySelectorAll("converse-roster-contact")].some(
      ({ model }) => model.get("jid") === bob && model.getStatus() === "online"), { polling: 100 }, scene.bob);
  },

  async "push-handlers"(scene) {
    const page = await scene.chat();
    network.drop();
    await operate("message", "send", scene.bob, scene.alice, "back");
    await sees(page, "back");
    await hasSent(page, "<resume");
    await scene.joinGroup();
    await page.waitForSelector(`a.open-room[data-room-jid="${scene.room}"]`);
  },

  async "stale-lists"(scene) {
    const page = await scene.chat();
    await scene.loseSession(scene.joinGroup);
    await page.waitForSelector(contact(scene.carol));
    await page.waitForSelector(`a.open-room[data-room-jid="${scene.room}"]`);
  },
};
