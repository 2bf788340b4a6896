// The accounts and pages of one check of repairs.mjs.
import { DEADLINE, operate } from "../common.mjs";
import { blank, enter, logIn, turnTo } from "./browser.mjs";
import { createAccounts, domain, network, password, url } from "./network.mjs";

// A check without its module waits this long for what never comes.
const FAILURE_TIMEOUT_MS = Number(process.env.TIMEOUT_MS ?? 15_000);

export const click = async (page, selector) => (await page.waitForSelector(selector)).evaluate((element) => element.click());

export const shows = (page, selector, text) => page.waitForFunction((selector, text) => [...document.querySelectorAll(selector)].some(
  (one) => one.checkVisibility() && one.textContent.includes(text)), {}, selector, text);

export const contact = (jid) => `a.open-chat[data-jid="${jid}"]`;

// Waits for a condition outside the page, as long as the page would.
export async function eventually(page, what, condition) {
  for (const end = Date.now() + page.getDefaultTimeout(); !await condition(); await new Promise((resolve) => setTimeout(resolve, 50))) {
    if (Date.now() > end) throw new Error(`never: ${what}`);
  }
}

export const hasSent = (page, text, times = 1) => eventually(
  page, `${times} × ${text}`, () => page.sent.filter((frame) => frame.includes(text)).length >= times);

// The link stalls just before the page sends a frame with all these texts. `action` makes it send one.
export async function stallAt(page, texts, action) {
  await page.evaluate((texts) => {
    const { send } = WebSocket.prototype;
    window.stalled = null;
    WebSocket.prototype.send = function (frame) {
      if (texts.every((text) => frame.includes(text))) window.stalled ??= this;
      if (window.stalled !== this) send.call(this, frame);
    };
  }, texts);
  await action();
  await page.waitForFunction(() => window.stalled);
}

// Waits until no received message is left in the journal, so that only Converse has them.
export const hasStored = (page) => page.waitForFunction(
  () => !Object.keys(localStorage).some((key) => key.startsWith("stentor-inbox")), { polling: 50 });

// With the variable SCREENSHOTS, saves the page to that folder, at the widths of a phone and a desktop.
export async function photograph(page, name) {
  if (!process.env.SCREENSHOTS) return;
  for (const width of [390, 1100]) {
    await page.setViewport({ width, height: 750 });
    await new Promise((resolve) => setTimeout(resolve, 1200));
    await page.screenshot({ path: `${process.env.SCREENSHOTS}/${name}-${width}.png` });
  }
}

export class Scene {
  #pages = [];
  #emptied;

  // alice and bob are each other's contacts, and carol is a stranger. `emptied` names the module that the pages lack.
  static async create(name, emptied) {
    const scene = new Scene();
    scene.#emptied = emptied;
    scene.room = `${name}@rooms.${domain}`;
    scene.group = `${name}@${domain}`;
    [scene.alice, scene.bob, scene.carol] = await createAccounts(...["alice", "bob", "carol"].map((person) => `${person}.${name}`));
    return scene;
  }

  // A page of the chat in a new browser, or in that of another page.
  async visit(beside) {
    const page = await blank(beside?.browserContext());
    this.#pages.push(page);
    page.setDefaultTimeout(this.#emptied ? FAILURE_TIMEOUT_MS : DEADLINE);
    if (this.#emptied) {
      const protocol = await page.createCDPSession();
      protocol.on("Fetch.requestPaused", ({ requestId }) => protocol.send("Fetch.fulfillRequest", {
        requestId, responseCode: 200, responseHeaders: [{ name: "Content-Type", value: "text/javascript" }],
        body: btoa("export default () => {};"),
      }));
      await protocol.send("Fetch.enable", { patterns: [{ urlPattern: `*/repairs/${this.#emptied}.js` }] });
    }
    await page.goto(url);
    return page;
  }

  // A page on which a user is logged in, and has published the keys for encryption.
  async open(jid = this.alice) {
    const page = await this.visit();
    await logIn(page, jid, password);
    await page.waitForSelector("converse-roster");
    await hasSent(page, "axolotl.bundles");
    return page;
  }

  // A page on which alice has the chat with bob.
  async chat() {
    const page = await this.open();
    await turnTo(page, this.bob);
    return page;
  }

  joinGroup = () => operate("group", "create", this.group, this.alice, this.carol, "--room");

  // A page on which alice is in the room.
  async inRoom() {
    await this.joinGroup();
    const page = await this.open();
    await enter(page, this.room);
    return page;
  }

  async join(page) {
    await page.evaluate((room) => { location.hash = `converse/room?jid=${room}`; }, this.room);
    await enter(page, this.room);
  }

  // Waits until Converse has stored all that it has now: it has stored a later message.
  async letStore(page) {
    await operate("message", "send", this.bob, this.alice, "stored");
    await page.waitForFunction((bob) => document.querySelector("converse-controlbox").model.collection.get(bob)?.messages.findWhere(
      { body: "stored" }), { polling: 50 }, this.bob);
    await hasStored(page);
  }

  async invite() {
    await operate("room", "create", "--owner", this.bob, this.room);
    await operate("room", "change", this.room, "membersonly=1");
    await operate("room", "affiliate", this.room, this.alice, "member");
  }

  // The link stalls until the server has given up alice's session. `meanwhile` runs after that.
  async loseSession(meanwhile) {
    network.stall();
    await operate("session", "kick", this.alice);
    await meanwhile?.();
    network.drop();
  }

  consoles() {
    const lines = this.#pages.flatMap(({ said, sent }) => [...said.slice(-15), ...sent.slice(-10), "--"]);
    return lines.map((line) => line.slice(0, 300)).join("\n");
  }

  async close() {
    for (const context of new Set(this.#pages.map((page) => page.browserContext()))) await context.close();
  }
}
