// @ts-check
// All XMPP of a chat app, on the library xmpp.js. Copy this file into your app, and change it as you need. It runs in a
// browser, and in Node.js with the `WebSocket` of the package `ws`. docs/app-stanzas.md shows each stanza that it reads.

/** @typedef {Pick<typeof import("@xmpp/client"), "client" | "jid" | "xml">} Library */
/** @typedef {ReturnType<Library["xml"]>} Element */

/**
 * @typedef {object} Options
 * @property {Library} library The module `@xmpp/client`, or the global `XMPP` of its build for browsers.
 * @property {string} websocket Such as `wss://chat.example.org/ws`.
 * @property {string} address The user's address, such as `juliet@example.org`.
 * @property {string} device A UUID that this installation of the app stores. By it, the server knows the device again.
 * @property {string} [resource] The `resource` that the backend gives `push.register` for this device.
 * @property {() => Promise<string>} getToken Asks the backend for a login token. Each connection needs a new one.
 * @property {(url: string, request: RequestInit) => Promise<Response>} [upload] Sends a file. The default is `fetch`.
 */

/**
 * @typedef {object} Listener
 * @property {() => void} onOnline
 * @property {() => void} onOffline
 * @property {() => void} onChange The list of chats or a chat may have changed: load them again.
 * @property {(text: string) => void} onNotice The `notice` that the backend has given a change of a group's members.
 * @property {(address: string, condition: string) => void} onRefused A message was refused, for example as `forbidden`.
 * @property {(text: string) => void} onUnsent The session has ended before the server confirmed this message.
 * @property {(error: Error & { condition?: string }) => void} onError The app stays offline, and tries again.
 */

/** @typedef {{ address: string, name: string, isClosed: boolean, unread: number, lastText: string }} Chat */

/**
 * @typedef {object} Message
 * @property {string} id The id that its sender chose.
 * @property {string} archiveId
 * @property {string} author The sender's address. For the backend's `room.post`, the room's address and the nickname.
 * @property {string} sender The name to show.
 * @property {boolean} isOwn
 * @property {string} text
 * @property {{ name: string, url: string }} [file]
 * @property {boolean} isEdited
 * @property {string} [corrects] The `id` of the message that it corrects, if that one was not loaded.
 * @property {Date} time
 */

const MAM = "urn:xmpp:mam:2";
const PAGING = "http://jabber.org/protocol/rsm";
const RETRACT = "urn:xmpp:message-retract:1";
const LINK = "jabber:x:oob";
const PUSH = "urn:xmpp:push:0";
const MESSAGES_SHOWN = 50;

/** @param {Element} stanza A result from an archive, or from the inbox. */
const forwardedIn = (stanza) => stanza.getChild("result", MAM)?.getChild("forwarded");

/**
 * XEP-0066: the file that a message links to. The sender chooses the link, so any other scheme than `https` is ignored.
 * @param {Element | undefined} message
 */
function fileIn(message) {
  const url = message?.getChild("x", LINK)?.getChildText("url");
  if (!url?.startsWith("https://")) return undefined;
  const name = url.slice(url.lastIndexOf("/") + 1);
  try {
    return { name: decodeURIComponent(name), url };
  } catch {
    return { name, url };
  }
}

/**
 * XEP-0308: a correction replaces the text of its author's earlier message.
 * @param {Message[]} messages The oldest first.
 */
function withCorrections(messages) {
  /** @type {Message[]} */
  const shown = [];
  for (const message of messages) {
    const { author, corrects, text, file } = message;
    const original = corrects && shown.findLast((it) => it.author === author && (it.corrects ?? it.id) === corrects);
    if (original) Object.assign(original, { text, file, isEdited: true });
    else shown.push(message);
  }
  return shown;
}

export class Account {
  /** The client of xmpp.js, for what this file lacks. */
  xmpp;
  #options;
  #xml;
  #jid;
  #domain;
  /** @type {Set<string>} The author and the id of each direct message whose retraction was loaded. */
  #retracted = new Set();

  /**
   * Connects, and connects again whenever the connection is lost.
   * @param {Options} options
   * @param {Listener} listener
   */
  constructor(options, { onOnline, onOffline, onChange, onNotice, onRefused, onUnsent, onError }) {
    const { client, jid, xml } = options.library;
    const { local: username, domain } = jid(options.address);
    this.#options = options;
    this.#xml = xml;
    this.#jid = jid;
    this.#domain = domain;
    this.xmpp = client({
      service: options.websocket,
      domain,
      resource: options.resource,
      timeout: 30_000,
      credentials: async (authenticate) => {
        const password = await options.getToken();
        await authenticate({ username, password }, "PLAIN", xml("user-agent", { id: options.device }));
      },
    });
    // XEP-0280: this device also learns what the user writes and reads on other devices.
    this.xmpp.on("online", () => this.xmpp.iqCaller.set(xml("enable", { xmlns: "urn:xmpp:carbons:2" }))
      .then(() => this.xmpp.send(xml("presence"))).then(onOnline, onError));
    // XEP-0198: after a short interruption the session goes on, and the library repeats what the server has not got.
    // @ts-expect-error The library's types lack these events.
    this.xmpp.streamManagement.on("resumed", onOnline).on("fail", (/** @type {Element} */ stanza) => {
      const text = stanza.getChildText("body");
      if (text) onUnsent(text);
    });
    // xmpp.js 0.14 does not count the responses to its own requests. The server would take the last messages for missed.
    const management = this.xmpp.streamManagement;
    let counted = 0;
    this.xmpp.prependListener("element", () => { counted = management.inbound; }).on("element", (element) => {
      if (element.is("iq") && management.inbound === counted) management.inbound += 1;
    });
    this.xmpp.on("stanza", (stanza) => {
      if (!stanza.is("message") || forwardedIn(stanza)) return;
      const { from = domain, type } = stanza.attrs;
      if (type === "error") return onRefused(from, stanza.getChild("error")?.getChildElements()[0]?.name ?? "");
      const text = stanza.getChildText("body");
      if (text && this.isGroup(from)) onNotice(text);
      onChange();
    });
    this.xmpp.on("disconnect", onOffline).on("error", (error) => {
      onError(error);
      // After a failed login, as when the backend is away, the library tries again only once the connection has ended.
      if (this.xmpp.status === "open") this.xmpp.disconnect().catch(onError);
    });
    this.xmpp.start().catch(onError);
  }

  /** @returns {Promise<Chat[]>} Up to 250 chats, the newest first (XEP-0430). Contacts without messages follow. */
  async chats() {
    const xml = this.#xml;
    const [{ results }, roster] = await Promise.all([
      this.#query(crypto.randomUUID(), { type: "get" }, xml("inbox", { xmlns: "urn:xmpp:inbox:1" })),
      this.xmpp.iqCaller.get(xml("query", { xmlns: "jabber:iq:roster" })),
    ]);
    const contacts = new Map(roster?.getChildren("item").map(({ attrs }) => [attrs.jid, attrs.name]));
    const nameOf = (/** @type {string} */ address) => contacts.get(address) ?? address.split("@")[0];
    const chats = results.flatMap((stanza) => {
      const entry = stanza.getChild("entry");
      const room = entry?.getChild("room", "urn:stentor:inbox:0");
      // An old mention or an invitation can list a group to which the user does not subscribe.
      if (!room && this.isGroup(entry?.attrs.jid)) return [];
      const last = forwardedIn(stanza)?.getChild("message");
      return {
        address: entry?.attrs.jid,
        name: room?.attrs.name ?? nameOf(entry?.attrs.jid),
        isClosed: room?.attrs.closed === "true",
        unread: Number(entry?.attrs.unread),
        lastText: fileIn(last)?.name ?? last?.getChildText("body") ?? "",
      };
    });
    const silent = [...contacts.keys()].filter((address) => !chats.some((chat) => chat.address === address));
    return [...chats, ...silent.map((address) => ({ address, name: nameOf(address), isClosed: false, unread: 0, lastText: "" }))];
  }

  /**
   * The last messages of a chat (XEP-0313), the oldest first. With `words`, only those that have them all (XEP-0431).
   * @param {string} address
   */
  async messages(address, words = "") {
    const xml = this.#xml;
    // A group has its own archive. All other chats are in that of the account.
    const [to, peer] = this.isGroup(address) ? [address, undefined] : [undefined, address];
    /** @type {Message[]} */
    const messages = [];
    // A page can be short, or have only read markers, although more follows.
    for (let before = ""; messages.length < MESSAGES_SHOWN;) {
      const queryid = crypto.randomUUID();
      const { answer, results } = await this.#query(queryid, { type: "set", to }, xml("query", { xmlns: MAM, queryid },
        this.#form(MAM, { with: peer, "{urn:xmpp:fulltext:0}fulltext": words }),
        xml("set", { xmlns: PAGING }, xml("max", {}, `${MESSAGES_SHOWN}`), xml("before", {}, before))));
      for (const stanza of results) this.#noteRetraction(stanza);
      messages.unshift(...results.flatMap((stanza) => this.#messageIn(stanza) ?? []));
      const end = answer.getChild("fin");
      before = end?.getChild("set")?.getChildText("first") ?? "";
      if (end?.attrs.complete === "true" || !before) break;
    }
    const isRetracted = (/** @type {Message} */ { author, id, corrects }) => this.#retracted.has(`${author} ${corrects ?? id}`);
    const shown = withCorrections(messages);
    // A group's archive has removed a retracted text. The account's archive keeps it, where a search would find it.
    if (!peer) return shown;
    await Promise.all(shown.filter(isRetracted).map((message) => this.deleteMessage(message)));
    return shown.filter((message) => !isRetracted(message));
  }

  /**
   * @param {string} address
   * @param {string} text
   */
  write(address, text) {
    return this.send(address, this.#xml("body", {}, text));
  }

  /**
   * XEP-0363: uploads a file, and sends its link. Anybody who has the link can download the file.
   * @param {string} address
   * @param {File} file
   */
  async attach(address, file) {
    const xml = this.#xml;
    const type = file.type || "application/octet-stream";
    const description = { filename: file.name, size: `${file.size}`, "content-type": type };
    const request = xml("request", { xmlns: "urn:xmpp:http:upload:0", ...description });
    const result = await this.xmpp.iqCaller.request(xml("iq", { type: "get", to: `upload.${this.#domain}` }, request));
    const slot = result.getChild("slot");
    const { upload = fetch } = this.#options;
    const answer = await upload(slot?.getChild("put")?.attrs.url, { method: "PUT", headers: { "content-type": type }, body: file });
    if (!answer.ok) throw new Error(`The upload has failed with the status ${answer.status}.`);
    const url = slot?.getChild("get")?.attrs.url;
    await this.send(address, xml("body", {}, url), xml("x", { xmlns: LINK }, xml("url", {}, url)));
  }

  /**
   * XEP-0333: the server counts only later messages as unread. The others in the chat get this marker too.
   * @param {string} address
   * @param {Message} message
   */
  markRead(address, message) {
    const id = this.isGroup(address) ? message.archiveId : message.id;
    return this.send(address, this.#xml("displayed", { xmlns: "urn:xmpp:chat-markers:0", id }));
  }

  /**
   * Sends a message with these elements. A subscriber (MucSub) writes to a group without entering its room.
   * @param {string} to
   * @param {Element[]} content
   */
  send(to, ...content) {
    const type = this.isGroup(to) ? "groupchat" : "chat";
    return this.xmpp.send(this.#xml("message", { to, type, id: crypto.randomUUID() }, ...content));
  }

  /**
   * Deletes a message of a direct chat from the user's own archive. The other side keeps its copy.
   * @param {Message} message
   */
  deleteMessage({ archiveId }) {
    return this.#purge(this.#xml("id", {}, archiveId));
  }

  /**
   * Deletes all messages of a direct chat from the user's own archive.
   * @param {string} address
   */
  deleteChat(address) {
    return this.#purge(this.#xml("jid", {}, address));
  }

  /**
   * XEP-0357: while the app is closed, the server sends each message to the device's push service.
   * @param {Record<string, string | undefined>} fields `app`, and the device's token or subscription (docs/app-push.md).
   */
  async enablePush(fields) {
    const form = this.#form("http://jabber.org/protocol/pubsub#publish-options", fields);
    await this.xmpp.iqCaller.set(this.#xml("enable", { xmlns: PUSH, jid: this.#domain, node: this.#options.device }, form));
  }

  /** Ends the notifications that `enablePush` has begun, and the connection. */
  async logOut() {
    await this.xmpp.iqCaller.set(this.#xml("disable", { xmlns: PUSH, jid: this.#domain, node: this.#options.device }));
    await this.disconnect();
  }

  /** Ends the connection, and does not connect again. */
  async disconnect() {
    this.xmpp.reconnect.stop();
    await this.xmpp.stop();
  }

  /** @param {string} address */
  isGroup(address) {
    const { domain, resource } = this.#jid(address);
    return domain === `rooms.${this.#domain}` && !resource;
  }

  /**
   * A data form (XEP-0004). Empty fields are left out.
   * @param {string} type
   * @param {Record<string, string | undefined>} fields
   */
  #form(type, fields) {
    const xml = this.#xml;
    const filled = Object.entries({ FORM_TYPE: type, ...fields }).filter(([, value]) => value);
    const children = filled.map(([name, value = ""]) => xml("field", { var: name }, xml("value", {}, value)));
    return xml("x", { xmlns: "jabber:x:data", type: "submit" }, ...children);
  }

  /** @param {Element} selection */
  #purge(selection) {
    return this.xmpp.iqCaller.set(this.#xml("purge", { xmlns: "http://metronome.im/protocol/mam-purge" }, selection));
  }

  /**
   * Sends a request whose results come as messages, before its answer. Nobody else can guess its id and add results.
   * @param {string} id
   * @param {{ type: string, to?: string }} attributes
   * @param {Element} request
   */
  async #query(id, attributes, request) {
    /** @type {Element[]} */
    const results = [];
    const collect = (/** @type {Element} */ stanza) => {
      if (stanza.getChild("result", MAM)?.attrs.queryid === id) results.push(stanza);
    };
    this.xmpp.on("stanza", collect);
    try {
      return { answer: await this.xmpp.iqCaller.request(this.#xml("iq", { id, ...attributes }, request)), results };
    } finally {
      this.xmpp.removeListener("stanza", collect);
    }
  }

  /**
   * XEP-0424: only its author can retract a message of a direct chat.
   * @param {Element} stanza A result from an archive.
   */
  #noteRetraction(stanza) {
    const message = forwardedIn(stanza)?.getChild("message");
    const id = message?.getChild("retract", RETRACT)?.attrs.id;
    if (message && id && message.attrs.type !== "groupchat") this.#retracted.add(`${this.#authorOf(message)} ${id}`);
  }

  /**
   * In a group, the sender is a nickname, and the archive has the author's address beside it.
   * @param {Element} message
   */
  #authorOf(message) {
    const { from, type } = message.attrs;
    if (type !== "groupchat") return this.#jid(from).bare().toString();
    const address = message.getChild("x", "http://jabber.org/protocol/muc#user")?.getChild("item")?.attrs.jid;
    return address ? this.#jid(address).bare().toString() : from;
  }

  /**
   * @param {Element} stanza A result from an archive.
   * @returns {Message | undefined} Nothing if it has no text, as a read marker, or if it is a retraction.
   */
  #messageIn(stanza) {
    const message = forwardedIn(stanza)?.getChild("message");
    const text = message?.getChildText("body");
    if (!message || !text || message.attrs.type === "error" || message.getChild("retract", RETRACT)) return undefined;
    const from = this.#jid(message.attrs.from);
    const author = this.#authorOf(message);
    const corrects = message.getChild("replace", "urn:xmpp:message-correct:0")?.attrs.id;
    return {
      id: message.attrs.id,
      archiveId: stanza.getChild("result")?.attrs.id,
      author,
      sender: message.attrs.type === "groupchat" ? from.resource : from.local,
      isOwn: author === this.#options.address,
      text,
      file: fileIn(message),
      isEdited: Boolean(corrects),
      corrects,
      time: new Date(forwardedIn(stanza)?.getChild("delay")?.attrs.stamp),
    };
  }
}
