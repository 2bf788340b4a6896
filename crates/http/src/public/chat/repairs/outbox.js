// Converse shows a message as sent at once, and forgets it if its stream cannot be resumed. Here it stays in a journal, and is shown as
// waiting, until the server has acknowledged it (XEP-0198). A new stream sends it again. The server drops a copy by its origin-id.
import { Strophe, chatPrototypes, extendElement, html, stx } from "../shared/converse.js";
import { words } from "../shared/settings.js";
import { Journal, untilStored } from "../shared/storage.js";
import { isOnline, onBadStanza, onReady, onReceive, parse } from "../shared/stream.js";

// The server recognises a copy for a day. An older message is marked as failed.
const RETRY_MS = 23 * 3600 * 1000;
// After this time without an acknowledgement, a ping tests the connection.
const ACK_TIMEOUT_MS = 5000;

const isWorthKeeping = (element) => element.nodeName === "message" && element.id !== "" &&
  element.querySelector("body, encrypted, retract, reactions, x[jid]") !== null;

const idOf = (stanza) => stanza.querySelector("origin-id")?.id ?? stanza.id;

export default function keepSentMessages({ api, exports, state }) {
  // An entry has the stanza as `xml` once that is built. If it is shown in a chat, it has the message's `attributes`.
  const journal = new Journal("outbox", state);
  // The messages on this page that have an entry, by its id.
  const messages = new Map();
  const unacknowledged = () => (state.session.get("unacked_stanzas") ?? []).map((xml) => idOf(parse(xml)));

  function finish(id) {
    const message = messages.get(id);
    journal.delete(id);
    messages.delete(id);
    message?.trigger("change", message);
  }

  async function fail(id, error = words["chat-not-sent"]) {
    const message = messages.get(id);
    if (message?.collection) {
      // If a reload loses the mark, the next page sets it again for this entry.
      journal.put(id, { xml: null });
      message.save({ error, editable: false });
      await untilStored(message.collection);
    }
    finish(id);
  }

  // Encrypting takes requests, so a message is on the screen for some time before its stanza exists.
  for (const prototype of chatPrototypes(exports)) {
    const { createMessageStanza } = prototype;
    prototype.createMessageStanza = async function (message) {
      const id = message.get("origin_id");
      messages.set(id, message);
      journal.put(id, { chat: this instanceof exports.MUCOccupant ? null : this.get("jid"), attributes: message.attributes });
      message.trigger("change", message);
      try {
        return await createMessageStanza.call(this, message);
      } catch (error) {
        // Converse leaves the text in its field.
        finish(id);
        throw error;
      }
    };
  }

  const { send } = api;
  api.send = (stanza) => {
    const element = stanza.tree?.() ?? stanza;
    if (!isWorthKeeping(element)) return send(element);
    const id = idOf(element);
    // Converse repeats it on a resumed stream.
    if (journal.get(id)?.xml) return send(element);
    // The next stream may have another resource.
    element.removeAttribute("from");
    return journal.put(id, { xml: Strophe.serialize(element) }) ? flush() : fail(id);
  };

  function canSend(stanza) {
    const chat = state.chatboxes.get(Strophe.getBareJidFromJid(stanza.getAttribute("to")));
    return chat?.isEntered?.() ?? stanza.getAttribute("type") !== "groupchat";
  }

  let timer;
  function flush() {
    if (!isOnline({ api, state })) return;
    const sent = new Set(unacknowledged());
    for (const { id, xml, at } of journal.entries()) {
      if (!xml || sent.has(id) || Date.now() - at > RETRY_MS) continue;
      const stanza = parse(xml);
      if (!canSend(stanza)) continue;
      send(stanza);
      sent.add(id);
    }
    if (!journal.entries().some(({ id }) => sent.has(id))) return;
    send(stx`<r xmlns="${Strophe.NS.SM}"/>`);
    timer ??= setTimeout(() => api.ping(), ACK_TIMEOUT_MS);
  }

  onReceive((element) => {
    if (element.nodeName === "message" && element.getAttribute("type") === "error") finish(element.id);
    if (!["a", "resumed", "enabled"].includes(element.nodeName)) return;
    clearTimeout(timer);
    timer = undefined;
    const count = Number(element.getAttribute("h")) - state.session.get("num_stanzas_handled_by_server");
    for (const id of unacknowledged().slice(0, Math.max(count, 0))) finish(id);
  });

  // The error does not say which of them it was.
  onBadStanza(api, ({ text }) => unacknowledged().forEach((id) => fail(id, text)));

  // Finds the message of an entry from an earlier page, which Converse may not have stored.
  async function restore({ id, chat: jid, attributes, xml, at }) {
    const chat = jid && (attributes.type === "chat" ? await api.chats.get(jid, {}, true) : state.chatboxes.get(jid));
    if (chat) {
      await chat.messages.fetched;
      const message = chat.messages.get(attributes.id) ?? await chat.createMessage(attributes);
      if (journal.get(id)) messages.set(id, message);
      message.trigger("change", message);
    }
    if (!xml || Date.now() - at > RETRY_MS) fail(id);
  }

  onReady({ api, state }, () => {
    for (const entry of journal.entries()) {
      if (!messages.has(entry.id)) restore(entry);
      else if (Date.now() - entry.at > RETRY_MS) fail(entry.id);
    }
    flush();
  });
  api.listen.on("enteredNewRoom", flush);

  extendElement(api, "converse-chat-message", (Message) => class extends Message {
    renderChatMessage() {
      const isWaiting = messages.has(this.model.get("origin_id"));
      return html`${super.renderChatMessage()}${isWaiting ? html`<div class="waiting-note">${words["chat-waiting"]}</div>` : ""}`;
    }
  });
}
