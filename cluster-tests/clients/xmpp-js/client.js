// An @xmpp/client driven over standard input and output; ../README.md describes the exchange.

import { createInterface } from "node:readline";
import { createRequire } from "node:module";
import { client, jid as parseJid, xml } from "@xmpp/client";

const [host, port, address, password, , tls] = process.argv.slice(2);
const subscriptions = new Set(["subscribe", "subscribed", "unsubscribe", "unsubscribed"]);
const muc = "http://jabber.org/protocol/muc";
const emit = (event, fields = {}) => process.stdout.write(`${JSON.stringify({ event, ...fields })}\n`);

// The trust anchors are read by Node itself, which the harness points at CA_FILE by NODE_EXTRA_CA_CERTS.
const own = parseJid(address);
const xmpp = client({
  service: `${tls === "direct" ? "xmpps" : "xmpp"}://${host}:${port}`,
  domain: own.domain,
  username: own.local,
  resource: own.resource || undefined,
  password,
});
// For one step of the negotiation: a busy machine may need more than the two seconds that are usual.
xmpp.timeout = 30_000;
let leaving = false;

// Not by xmpp.iqCaller: the results that it takes are missing from the client's count of handled stanzas, so that after
// a resumption the server rightly sends as many stanzas again.
const ask = (id, to, payload) => xmpp.send(xml("iq", { type: "get", id, to }, payload));

xmpp.on("error", (error) => process.stderr.write(`${error.stack}\n`));
xmpp.on("element", (element) => process.stderr.write(`<- ${element}\n`));
xmpp.on("send", (element) => process.stderr.write(`-> ${element}\n`));
// Once stream management is enabled: the answer to a stanza sent before may come in one packet with <enabled/>, is then counted
// as handled after it, and a server ends a stream that acknowledges too many.
let hasBegun = false;
async function begin() {
  hasBegun = true;
  await ask("driver-roster", undefined, xml("query", { xmlns: "jabber:iq:roster" }));
  await xmpp.send(xml("presence"));
  await ask("driver-online", own.domain, xml("ping", { xmlns: "urn:xmpp:ping" }));
}
xmpp.on("nonza", (element) => element.is("enabled", "urn:xmpp:sm:3") && begin());
// By Bind 2 <enabled/> comes within the answer that also has the resource, and is read in the same turn.
xmpp.on("online", () => queueMicrotask(() => xmpp.streamManagement.enabled && begin()));
xmpp.on("disconnect", () => leaving || emit("disconnected"));
xmpp.streamManagement.on("resumed", () => emit("resumed"));
xmpp.on("stanza", (stanza) => {
  const { from, id, type } = stanza.attrs;
  const body = stanza.getChildText("body");
  if (stanza.is("iq") && id === "driver-online") {
    emit("online", { jid: String(xmpp.jid) });
  } else if (stanza.is("iq") && id.startsWith("ping-")) {
    emit("pong", { id: id.slice(5) });
  } else if (stanza.is("message") && type === "groupchat" && body) {
    emit("said", { from, body });
  } else if (stanza.is("message") && body) {
    emit("message", { from, body });
  } else if (stanza.is("presence") && isOwnInRoom(stanza)) {
    emit(type === "unavailable" ? "left" : "joined", { room: from.split("/")[0] });
  } else if (stanza.is("presence") && subscriptions.has(type)) {
    emit("subscription", { from, type });
  } else if (stanza.is("presence")) {
    emit("presence", { from, show: type ?? stanza.getChildText("show") ?? "available" });
  }
});
const isOwnInRoom = (presence) =>
  presence.getChild("x", `${muc}#user`)?.getChildren("status").some(({ attrs }) => attrs.code === "110");
xmpp.iqCallee.set("jabber:iq:roster", "query", () => true);

const commands = {
  subscribe: ({ jid }) => xmpp.send(xml("presence", { to: jid, type: "subscribe" })),
  accept: ({ jid }) => xmpp.send(xml("presence", { to: jid, type: "subscribed" })),
  send: ({ jid, text }) => xmpp.send(xml("message", { to: jid, type: "chat" }, xml("body", {}, text))),
  presence: ({ show }) => xmpp.send(xml("presence", {}, show === "available" ? null : xml("show", {}, show))),
  join: ({ room, nick }) => xmpp.send(xml("presence", { to: `${room}/${nick}` }, xml("x", { xmlns: muc }))),
  say: ({ room, text }) => xmpp.send(xml("message", { to: room, type: "groupchat" }, xml("body", {}, text))),
  leave: ({ room, nick }) => xmpp.send(xml("presence", { to: `${room}/${nick}`, type: "unavailable" })),
  ping: ({ id }) => ask(`ping-${id}`, own.domain, xml("ping", { xmlns: "urn:xmpp:ping" })),
};

const { version } = createRequire(import.meta.url)("@xmpp/client/package.json");
// Its send() fails while there is no connection.
emit("hello", { client: "@xmpp/client", version, cannot: ["send offline"] });
// It may miss the only stream header that a login by one request has. Then it reports a timeout, or fails whenever the
// connection is lost, although the login goes on. The harness has its own timeout for the login.
xmpp.start().catch((error) => hasBegun || error.name === "TimeoutError" || emit("error", { text: String(error) }));
for await (const line of createInterface({ input: process.stdin })) {
  const command = JSON.parse(line);
  if (command.do === "quit") break;
  await commands[command.do](command);
}
leaving = true;
await xmpp.stop();
process.exit(0);
