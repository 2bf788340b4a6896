// The checks of repairs.mjs for rooms.
import assert from "node:assert/strict";
import { operate } from "../common.mjs";
import { enter, say, sees } from "./browser.mjs";
import { network } from "./network.mjs";
import { click, contact, shows, stallAt } from "./repair-scene.mjs";

const ACCEPT = "converse-confirm-modal.show [type=submit]";

async function nameRoom(page, name) {
  await click(page, "a.show-add-muc-modal");
  await (await page.waitForSelector("converse-add-muc-modal.show input[name=chatroom]", { visible: true })).type(name);
}

export default {
  async "private-rooms"(scene) {
    const page = await scene.open();
    await nameRoom(page, scene.room);
    await page.$eval("converse-add-muc-modal form", (form) => form.requestSubmit());
    await page.waitForFunction(() => document.querySelector("converse-muc")?.model?.features.get("membersonly"));
  },

  async "room-search"(scene) {
    await operate("room", "create", "--owner", scene.bob, scene.room);
    const page = await scene.open();
    await nameRoom(page, "room-sea");
    await shows(page, "converse-add-muc-modal .suggestion-box__results", scene.room);
  },

  async "room-rejoin"(scene) {
    await operate("room", "create", "--owner", scene.bob, scene.room);
    await operate("room", "post", scene.room, "bob", "missed");
    const page = await scene.open();
    await stallAt(page, ["queryid", scene.room], () => scene.join(page));
    await page.evaluate(() => history.replaceState(null, "", location.pathname));
    await page.waitForFunction(() => new Promise((resolve) => {
      document.querySelector("converse-muc").model.save(null, { success: () => resolve(true) });
    }));
    await page.reload();
    await sees(page, "missed");
  },

  async "room-drafts"(scene) {
    const page = await scene.inRoom();
    await page.type("textarea.chat-textarea", "half a thou");
    // Chromium reports a change when it removes a field that has the focus. Other browsers do not.
    await page.evaluate(() => addEventListener("change", (event) => event.stopPropagation(), { capture: true }));
    network.cut();
    await page.waitForSelector("textarea.chat-textarea", { hidden: true });
    network.mend();
    await page.waitForFunction(() => document.querySelector("textarea.chat-textarea")?.value === "half a thou");
  },

  async "room-removal"(scene) {
    await operate("room", "create", "--owner", scene.bob, scene.room);
    const page = await scene.open();
    await scene.join(page);
    await operate("group", "create", scene.group, scene.alice, "--restricted");
    await shows(page, "converse-muc-disconnected", "You are no longer in this groupchat.");
  },

  async "single-members"(scene) {
    const page = await scene.inRoom();
    await page.waitForFunction(() => document.querySelector("converse-muc").model.occupants.length >= 2, { polling: 100 });
    const other = await scene.open(scene.carol);
    await enter(other, scene.room);
    await say(other, "Hello");
    await sees(page, "Hello");
    const listed = await page.$eval("converse-muc", ({ model }) => model.occupants.pluck("jid"));
    assert.deepEqual(listed.sort(), [scene.alice, scene.carol]);
  },

  async "bookmark-events"(scene) {
    const page = await scene.open();
    await scene.joinGroup();
    await enter(page, scene.room);
    await operate("group", "remove", scene.group, scene.alice);
    await page.waitForSelector(`a.open-room[data-room-jid="${scene.room}"]`, { hidden: true });
  },

  async "invitation-text"(scene) {
    const page = await scene.open();
    await scene.invite();
    await click(page, ACCEPT);
    await page.waitForSelector(`converse-muc[jid="${scene.room}"] textarea.chat-textarea`, { visible: true });
    assert.equal(await page.$(contact(scene.room)), null);
  },

  async "open-invitations"(scene) {
    await scene.invite();
    const page = await scene.open();
    await page.waitForSelector(ACCEPT);
    await page.reload();
    await click(page, ACCEPT);
    await enter(page, scene.room);
  },
};
