// Access to the XMPP stream below Converse's handlers, which exist only for a part of a connection's life.
import { Strophe } from "./converse.js";

// Returned by a listener of `onReceive` to keep the element from Converse.
export const HOLD = Symbol("hold");

// RFC 6120 4.9.3.
const BAD_STANZA_CONDITIONS = [
  "bad-format", "invalid-from", "invalid-namespace", "invalid-xml", "not-well-formed", "policy-violation", "restricted-xml",
];

const listeners = [];
const { prototype } = Strophe.Connection;
const { _dataRecv: dispatch } = prototype;
prototype._dataRecv = function (frame, raw) {
  const element = frame.firstElementChild;
  const verdicts = element ? listeners.map((listener) => listener(element)) : [];
  if (!verdicts.includes(HOLD)) dispatch.call(this, frame, raw);
};

// Calls `listener` with each element from the server, before Converse handles or acknowledges it.
export function onReceive(listener) {
  listeners.push(listener);
}

// Calls `listener` with the `condition` and the `text` of each stream error, before Converse handles it.
export function onStreamError(listener) {
  const { prototype } = Strophe.Websocket;
  const { _checkStreamError: check } = prototype;
  prototype._checkStreamError = function (frame, status) {
    const error = frame.firstElementChild;
    if (error?.namespaceURI === Strophe.NS.STREAM && error.localName === "error") {
      listener({ condition: error.firstElementChild?.nodeName, text: error.querySelector("text")?.textContent });
    }
    return check.call(this, frame, status);
  };
}

// Calls `listener` if the server ends the stream because of a stanza, such as one that is too large. Sending that again would end the
// next stream too.
export function onBadStanza(api, listener) {
  onStreamError((error) => {
    if (api.connection.authenticated() && BAD_STANZA_CONDITIONS.includes(error.condition)) listener(error);
  });
}

// Gives Converse a stanza that has arrived earlier. Stream management does not count it again.
export function deliver({ api, state }, stanza) {
  const count = state.session.get("num_stanzas_handled");
  const frame = stanza.ownerDocument.createElement("wrapper");
  frame.append(stanza);
  dispatch.call(api.connection.get(), frame);
  state.session.save("num_stanzas_handled", count);
}

export const parse = (xml) => new DOMParser().parseFromString(xml, "text/xml").documentElement;

export const isStanza = (element) => ["iq", "message", "presence"].includes(element.nodeName);

// True if a stanza can be sent now: the login is complete, and stream management counts it.
export function isOnline({ api, state }) {
  return Boolean(api.connection.authenticated() && state.session.get("smacks_enabled"));
}

// Calls `listener` after each login, also of a reconnection. Its argument is true if the stream was resumed.
export function onOnline(api, listener) {
  for (const event of ["connected", "reconnected"]) api.listen.on(event, () => listener(api.connection.get().restored));
}

// Calls `listener` after each login, once Converse has its contacts and chats, and the handlers for their stanzas.
export function onReady({ api, state }, listener) {
  api.listen.on("rosterContactsFetched", async () => {
    await api.waitUntil("chatBoxesFetched");
    if (isOnline({ api, state })) listener();
  });
}

// Calls `adapt` with each new connection object. Converse does not export its class.
export function onConnection(api, adapt) {
  api.listen.on("connectionInitialized", () => adapt(api.connection.get()));
}

// Calls `onEvent` with each message that has a PubSub event.
export function listenToEvents(api, onEvent) {
  onOnline(api, () => api.connection.get().addHandler((message) => {
    onEvent(message);
    return true;
  }, `${Strophe.NS.PUBSUB}#event`, "message"));
}
