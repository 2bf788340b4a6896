// The desk's app: the example's account.js, and a screen. Like a page, the screen loads again only when the app hears of a
// change, or when its user does something. So a missing notice leaves it out of date.
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import * as library from "@xmpp/client";
import { WebSocket } from "ws";
import { Account } from "../../examples/messenger/public/account.js";
import { until } from "../push/trial.mjs";
import { desk } from "./desk.mjs";

// Node's own class would reuse the connection of a file's download, on which the server opens no WebSocket.
globalThis.WebSocket = WebSocket;

const WEBSOCKET = "wss://localhost:5443/ws";

/** The stanzas that all apps have sent and received. */
export const traffic = [];

/** Waits until `read` returns `expected`. */
export const eventually = (read, expected) => until(async () => {
  assert.deepEqual(await read(), expected);
  return true;
});

/** Logs in once, with `{ password }` or a device's `{ token }`. Returns "online", or the condition of the refusal. */
export async function tryLogin(address, credentials, device = randomUUID()) {
  const { local: username, domain } = library.jid(address);
  const userAgent = library.xml("user-agent", { id: device });
  const xmpp = library.client({
    service: WEBSOCKET,
    domain,
    timeout: 30_000,
    credentials: (authenticate) => authenticate({ username, password: "wrong", ...credentials }, "PLAIN", userAgent),
  });
  xmpp.reconnect.stop();
  xmpp.on("error", () => {});
  const result = await xmpp.start().then(() => "online", (error) => error.condition ?? error);
  await xmpp.stop();
  return result;
}

export class App {
  account;
  device = randomUUID();
  /** Whether the backend gives this device tokens. */
  isLoggedIn = true;
  isOnline = false;
  received = [];
  notices = [];
  refusals = [];
  #resource;
  #chats = [];
  #openChat;
  #messages = [];
  #loading = Promise.resolve();
  #problem;

  constructor(address, resource) {
    this.address = address;
    this.#resource = resource;
  }

  async open() {
    const getToken = () => this.isLoggedIn ? desk("token", this.address) : Promise.reject(new Error("logged out"));
    const { address, device } = this;
    this.account = new Account({ library, websocket: WEBSOCKET, address, device, resource: this.#resource, getToken }, {
      onOnline: () => {
        this.isOnline = true;
        this.#load();
      },
      onOffline: () => { this.isOnline = false; },
      onChange: () => this.#load(),
      onNotice: (text) => this.notices.push(text),
      onRefused: (to, condition) => this.refusals.push(`${to} ${condition}`),
      onUnsent: (text) => this.refusals.push(`unsent: ${text}`),
      onError: (error) => { this.#problem = error; },
    });
    this.account.xmpp.on("send", (stanza) => traffic.push(stanza)).on("stanza", (stanza) => {
      traffic.push(stanza);
      this.received.push(stanza);
    });
    await this.#shows(() => this.isOnline, true);
    await this.#loading;
    return this;
  }

  async close() {
    this.isOnline = false;
    await this.#loading;
    await this.account.disconnect();
  }

  /** Waits for this list of chats. A line is like `Refund (closed), 2 unread: Hello`. */
  lists(...lines) {
    const line = ({ name, isClosed, unread, lastText }) =>
      `${name}${isClosed ? " (closed)" : ""}${unread ? `, ${unread} unread` : ""}${lastText && `: ${lastText}`}`;
    return this.#shows(() => this.#chats.map(line), lines);
  }

  /** Opens a chat, and waits for these messages. Returns them. */
  async reads(chat, lines) {
    if (this.#openChat !== chat) {
      this.#openChat = chat;
      await this.#load();
    }
    const line = ({ sender, file, text, isEdited }) => `${sender}: ${file ? `[${file.name}]` : text}${isEdited ? " (edited)" : ""}`;
    await this.#shows(() => this.#messages.map(line), lines);
    return this.#messages;
  }

  /** Does something with the account, as a click does. */
  async does(action) {
    await action(this.account);
    await this.#load();
  }

  /** Writes to a chat, and returns the message once the archive has it. */
  async writes(chat, text, ...elements) {
    await this.does((account) => account.send(chat, library.xml("body", {}, text), ...elements));
    return until(async () => (await this.account.messages(chat)).findLast((message) => message.text === text));
  }

  /** Writes to a chat, and waits for the refusal. */
  async isRefused(chat, condition) {
    await this.account.write(chat, "Let me in");
    await this.#shows(() => this.refusals, [`${chat} ${condition}`]);
    this.refusals = [];
  }

  #load() {
    this.#loading = this.#loading.then(async () => {
      if (!this.isOnline) return;
      this.#chats = await this.account.chats();
      const isListed = this.#chats.some(({ address }) => address === this.#openChat);
      this.#messages = isListed ? await this.account.messages(this.#openChat) : [];
    }).catch((error) => { this.#problem = error; });
    return this.#loading;
  }

  async #shows(read, expected) {
    try {
      await eventually(read, expected);
    } catch (error) {
      const message = `the app of ${this.address}, whose last error was ${this.#problem}: ${error.cause.message}`;
      throw new Error(message, { cause: error });
    }
  }
}
