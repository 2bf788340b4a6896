// The checks of repairs.mjs for contacts and their names.
import assert from "node:assert/strict";
import { operate } from "../common.mjs";
import { sees, turnTo } from "./browser.mjs";
import { createAccounts, domain } from "./network.mjs";
import { click, contact, hasSent, shows } from "./repair-scene.mjs";

const rename = (jid, name) => operate("profile", "change", jid, "--name", name);

export default {
  async "server-contact"(scene) {
    const page = await scene.open();
    await operate("announce", "Hello", "--online");
    await click(page, `a[data-headline-jid="${domain}"]`);
    await sees(page, "Hello");
    assert.deepEqual(page.said.filter((line) => line.startsWith("error: ")), []);
  },

  async "former-contacts"(scene) {
    const colleagues = await createAccounts("colleague1", "colleague2", "colleague3");
    await operate("group", "create", scene.group, scene.alice, ...colleagues);
    const page = await scene.open();
    await operate("message", "send", scene.carol, scene.alice, "Hello");
    await page.waitForSelector(contact(scene.carol));
    await scene.loseSession(() => operate("group", "remove", scene.group, scene.alice));
    await hasSent(page, "jabber:iq:roster", 2);
    await page.waitForSelector(contact(scene.bob));
    await page.waitForSelector(colleagues.map(contact).join(), { hidden: true });
    await turnTo(page, scene.carol);
  },

  async "changed-names"(scene) {
    await rename(scene.carol, "Carol-Diaz");
    await operate("room", "create", "--owner", scene.alice, scene.room);
    await operate("room", "affiliate", scene.room, scene.carol, "member");
    const page = await scene.open();
    await scene.join(page);
    await page.$eval("converse-muc", ({ model }) => { model.save({ hidden_occupants: false }); });
    await shows(page, ".occupant-nick", "Carol-Diaz");
    await rename(scene.carol, "Carol-Young");
    await scene.letStore(page);
    await page.reload();
    await shows(page, ".occupant-nick", "Carol-Young");
  },

  async "display-names"(scene) {
    await rename(scene.alice, "Alice-Chen");
    await operate("room", "create", "--owner", scene.alice, scene.room);
    const page = await scene.open();
    await scene.join(page);
    await page.$eval("converse-muc", ({ model }, nick) => model.setNickname(nick), scene.alice.split("@")[0]);
    await page.$eval("converse-muc", ({ model }) => { model.save({ hidden_occupants: false }); });
    await page.waitForFunction((nick) => document.querySelector("converse-muc").model.getOwnOccupant()?.get("nick") === nick, {},
      scene.alice.split("@")[0]);
    await shows(page, ".occupant-nick", "Alice-Chen");
  },
};
