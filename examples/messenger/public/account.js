// @ts-check
// All XMPP of the messenger, on the library xmpp.js.

/** @type {typeof import("@xmpp/client")} */
const { client, jid, xml } = Reflect.get(globalThis, "XMPP");

/** @typedef {ReturnType<typeof xml>} Element */
/** @typedef {{ name: string, token: string, domain: string, rooms: string, websocket: string, pushKey: string }} Session */
/** @typedef {{ address: string, unread: number, lastText: string }} Chat */
/** @typedef {{ id: string, archiveId: string, sender: string, isOwn: boolean, text: string, time: Date }} Message */

const MAM = "urn:xmpp:mam:2";
const PAGING = "http://jabber.org/protocol/rsm";
const RETRACT = "urn:xmpp:message-retract:1";
const PUSH = "urn:xmpp:push:0";
const MESSAGES_SHOWN = 50;

/** @returns {Promise<Session | undefined>} The backend's answer with a new token, if the user is logged in. */
export async function fetchSession() {
  const answer = await fetch("session");
  return answer.ok ? answer.json() : undefined;
}

/**
 * A data form (XEP-0004). Empty fields are left out.
 * @param {string} type
 * @param {Record<string, string | undefined>} fields
 */
function form(type, fields) {
  const filled = Object.entries({ FORM_TYPE: type, ...fields }).filter(([, value]) => value);
  const children = filled.map(([name, value = ""]) => xml("field", { var: name }, xml("value", {}, value)));
  return xml("x", { xmlns: "jabber:x:data", type: "submit" }, ...children);
}

/** @param {Element} stanza A result from an archive, or from the inbox. */
const forwardedIn = (stanza) => stanza.getChild("result", MAM)?.getChild("forwarded");

export class Account {
  #session;
  #xmpp;
  /** @type {Set<string>} The sender and the id of each message whose retraction this page has seen. */
  #retracted = new Set();

  /**
   * Connects, and connects again whenever the connection is lost.
   * @param {Session} session
   * @param {{ onOnline(): void, onOffline(): void, onChange(): void, onNotice(text: string): void, onError(error: unknown): void }} listener
   */
  constructor(session, { onOnline, onOffline, onChange, onNotice, onError }) {
    this.#session = session;
    this.#xmpp = client({
      service: session.websocket,
      domain: session.domain,
      timeout: 30_000,
      // A token is short-lived, so each connection gets a new one.
      credentials: async (authenticate) => {
        const { name, token } = await fetchSession() ?? {};
        if (name !== session.name) return location.reload();
        // By this id, the server knows the browser again, and keeps its registration for push.
        const userAgent = xml("user-agent", { id: localStorage.device ??= crypto.randomUUID() });
        await authenticate({ username: name, password: token }, "PLAIN", userAgent);
      },
    });
    // XEP-0280: this page also learns what the user writes and reads on other devices.
    this.#xmpp.on("online", () => this.#xmpp.iqCaller.set(xml("enable", { xmlns: "urn:xmpp:carbons:2" }))
      .then(() => this.#xmpp.send(xml("presence"))).then(onOnline, onError));
    // XEP-0198: after a short interruption the session goes on, and the library repeats what the server has not got.
    // @ts-expect-error The library's types lack these events.
    this.#xmpp.streamManagement.on("resumed", onOnline).on("fail", (/** @type {Element} */ stanza) => {
      if (stanza.getChild("body")) alert(`This message may not have been sent: ${stanza.getChildText("body")}`);
    });
    this.#xmpp.on("stanza", (stanza) => {
      if (!stanza.is("message") || forwardedIn(stanza)) return;
      if (stanza.attrs.type === "error") return onError(`A message to ${stanza.attrs.from} was refused.`);
      // A group's own text is the `notice` that the backend has given a change of its members.
      const { from = session.domain } = stanza.attrs;
      const text = stanza.getChildText("body");
      if (text && this.isGroup(from) && !jid(from).resource) onNotice(text);
      onChange();
    });
    this.#xmpp.on("disconnect", onOffline).on("error", (error) => {
      onError(Reflect.get(error, "condition") === "account-disabled" ? "Your account is disabled." : error);
      // After a failed login, as when the backend is away, the library tries again only once the connection has ended.
      if (this.#xmpp.status === "open") this.#xmpp.disconnect().catch(onError);
    });
    this.#xmpp.start().catch(onError);
  }

  /** @returns {Promise<Chat[]>} The chats, the newest first (XEP-0430). Contacts and groups without messages follow. */
  async chats() {
    const [{ results }, roster, groups] = await Promise.all([
      this.#query(crypto.randomUUID(), { type: "get" }, xml("inbox", { xmlns: "urn:xmpp:inbox:1" })),
      this.#xmpp.iqCaller.get(xml("query", { xmlns: "jabber:iq:roster" })),
      this.#xmpp.iqCaller.get(xml("subscriptions", { xmlns: "urn:xmpp:mucsub:0" }), this.#session.rooms),
    ]);
    const chats = results.map((stanza) => ({
      address: stanza.getChild("entry")?.attrs.jid,
      unread: Number(stanza.getChild("entry")?.attrs.unread),
      lastText: forwardedIn(stanza)?.getChild("message")?.getChildText("body") ?? "",
    }));
    const known = [groups, roster].flatMap((list) => list?.getChildElements() ?? []).map((item) => item.attrs.jid);
    const silent = known.filter((address) => !chats.some((chat) => chat.address === address));
    return [...chats, ...silent.map((address) => ({ address, unread: 0, lastText: "" }))];
  }

  /**
   * The last messages of a chat (XEP-0313), the oldest first. With `words`, only those that have them all (XEP-0431).
   * @param {string} address
   * @param {string} words
   */
  async messages(address, words) {
    // A group has its own archive. All other chats are in that of the account.
    const [to, peer] = this.isGroup(address) ? [address, undefined] : [undefined, address];
    /** @type {Message[]} */
    const messages = [];
    // A page can be short, or have only read markers, although more follows.
    for (let before = ""; messages.length < MESSAGES_SHOWN;) {
      const queryid = crypto.randomUUID();
      const { answer, results } = await this.#query(queryid, { type: "set", to }, xml("query", { xmlns: MAM, queryid },
        form(MAM, { with: peer, "{urn:xmpp:fulltext:0}fulltext": words }),
        xml("set", { xmlns: PAGING }, xml("max", {}, `${MESSAGES_SHOWN}`), xml("before", {}, before))));
      for (const stanza of results) this.#noteRetraction(stanza);
      messages.unshift(...results.flatMap((stanza) => this.#messageIn(stanza) ?? []));
      const end = answer.getChild("fin");
      before = end?.getChild("set")?.getChildText("first") ?? "";
      if (end?.attrs.complete === "true" || !before) break;
    }
    const isRetracted = (/** @type {Message} */ { sender, id }) => this.#retracted.has(`${sender} ${id}`);
    // The account's archive keeps a retracted text, where a search would find it. A group's archive does not.
    if (peer) await Promise.all(messages.filter(isRetracted).map((message) => this.deleteMessage(message)));
    return messages.filter((message) => !isRetracted(message));
  }

  /**
   * Deletes a message of a direct chat from the user's own archive. The other side keeps its copy.
   * @param {Message} message
   */
  deleteMessage({ archiveId }) {
    return this.#purge(xml("id", {}, archiveId));
  }

  /**
   * Deletes all messages of a direct chat from the user's own archive.
   * @param {string} address
   */
  deleteChat(address) {
    return this.#purge(xml("jid", {}, address));
  }

  /**
   * @param {string} address
   * @param {string} text
   */
  write(address, text) {
    return this.#send(address, xml("body", {}, text));
  }

  /**
   * XEP-0333: the server counts only later messages as unread.
   * @param {string} address
   * @param {Message} message
   */
  markRead(address, { id }) {
    return this.#send(address, xml("displayed", { xmlns: "urn:xmpp:chat-markers:0", id }));
  }

  /**
   * XEP-0357: while this page is closed, the server sends each message to the browser's push service.
   * @param {PushSubscription} subscription
   */
  async enablePush(subscription) {
    const { endpoint, keys } = subscription.toJSON();
    const options = form("http://jabber.org/protocol/pubsub#publish-options", { app: "web", endpoint, ...keys });
    await this.#xmpp.iqCaller.set(xml("enable", { xmlns: PUSH, jid: this.#session.domain, node: localStorage.device }, options));
  }

  async logOut() {
    await this.#xmpp.iqCaller.set(xml("disable", { xmlns: PUSH, jid: this.#session.domain, node: localStorage.device }));
    await this.#xmpp.stop();
  }

  /** @param {string} address */
  isGroup(address) {
    return jid(address).domain === this.#session.rooms;
  }

  /** @param {Element} selection */
  #purge(selection) {
    return this.#xmpp.iqCaller.set(xml("purge", { xmlns: "http://metronome.im/protocol/mam-purge" }, selection));
  }

  /**
   * XEP-0424: only its author can retract a message of a direct chat.
   * @param {Element} stanza A result from an archive.
   */
  #noteRetraction(stanza) {
    const message = forwardedIn(stanza)?.getChild("message");
    const id = message?.getChild("retract", RETRACT)?.attrs.id;
    if (id && message?.attrs.type !== "groupchat") this.#retracted.add(`${jid(message?.attrs.from).local} ${id}`);
  }

  /**
   * A subscriber (MucSub) writes to a group without entering its room.
   * @param {string} to
   * @param {Element} content
   */
  #send(to, content) {
    return this.#xmpp.send(xml("message", { to, type: this.isGroup(to) ? "groupchat" : "chat", id: crypto.randomUUID() }, content));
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
    this.#xmpp.on("stanza", collect);
    try {
      return { answer: await this.#xmpp.iqCaller.request(xml("iq", { id, ...attributes }, request)), results };
    } finally {
      this.#xmpp.removeListener("stanza", collect);
    }
  }

  /**
   * @param {Element} stanza A result from an archive.
   * @returns {Message | undefined} Nothing if it has no text, as a read marker, or if it is a retraction.
   */
  #messageIn(stanza) {
    const message = forwardedIn(stanza)?.getChild("message");
    const text = message?.getChildText("body");
    if (!message || !text || message.attrs.type === "error" || message.getChild("retract", RETRACT)) return undefined;
    const from = jid(message.attrs.from);
    const time = new Date(forwardedIn(stanza)?.getChild("delay")?.attrs.stamp);
    const archiveId = stanza.getChild("result")?.attrs.id;
    // In a group, the sender is a nickname with the author's address beside it, and markers name the archive's id.
    const isInGroup = message.attrs.type === "groupchat";
    const author = message.getChild("x", "http://jabber.org/protocol/muc#user")?.getChild("item")?.attrs.jid;
    const isOwn = (isInGroup && author ? jid(author) : from).local === this.#session.name;
    return { id: isInGroup ? archiveId : message.attrs.id, archiveId, sender: isInGroup ? from.resource : from.local, isOwn, text, time };
  }
}
