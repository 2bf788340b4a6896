// The libraries that web clients are made of: xmpp.js over WebSocket, Strophe over WebSocket and BOSH.
import { WebSocket } from "ws";
import { Inbox, within } from "../common.mjs";

// Node has one from version 22 on.
globalThis.WebSocket ??= WebSocket;
export const { client, xml } = await import("@xmpp/client");
export const { $iq, $msg, $pres, Strophe } = await import("strophe.js");
Strophe.setLogLevel(Strophe.LogLevel.ERROR);

// xmpp.js, with all that it sends and gets at the top of its stream. It asks for copies with its login (XEP-0386).
export function xmppJs(url, domain, username, password, more = {}) {
  const service = `${url.replace("https:", "wss:")}/ws`;
  const xmpp = client({ service, domain, username, password, resource: "xmpp.js", ...more });
  const seen = { sent: [], got: [], inbox: new Inbox(), copies: new Inbox() };
  xmpp.bind2.use("urn:xmpp:carbons:2", () => xml("enable", { xmlns: "urn:xmpp:carbons:2" }));
  xmpp.reconnect.delay = 1;
  xmpp.on("error", (error) => console.log(`xmpp.js: ${error}`));
  xmpp.on("send", (element) => seen.sent.push(element));
  xmpp.on("element", (element) => seen.got.push(element));
  xmpp.on("stanza", (stanza) => {
    if (!stanza.is("message")) return;
    const copied = stanza.getChild("sent") ?? stanza.getChild("received");
    const message = copied?.getChild("forwarded")?.getChild("message") ?? stanza;
    const body = message.getChildText("body");
    if (body) (copied ? seen.copies : seen.inbox).take(body);
  });
  return Object.assign(xmpp, { seen });
}

// Not by what start() gives: it may miss the only stream header that a login by one request has, and waits for another.
export const logIn = (xmpp) => within("xmpp.js", (done, failed) => {
  let isOnline = false;
  xmpp.timeout = 120_000;
  xmpp.once("online", (jid) => { isOnline = true; done(jid); });
  xmpp.start().catch((error) => isOnline || failed(error));
});

// Strophe, at the address of a WebSocket or of BOSH.
export function strophe(service, domain, username, password) {
  const connection = new Strophe.Connection(service);
  const inbox = new Inbox();
  const { CONNECTED, AUTHFAIL, CONNFAIL } = Strophe.Status;
  return within(`Strophe at ${service}`, (done, failed) => {
    connection.connect(`${username}@${domain}`, password, (status, why) => {
      if (status === CONNECTED) done(Object.assign(connection, { inbox }));
      if ([AUTHFAIL, CONNFAIL].includes(status)) failed(new Error(`${status}: ${why}`));
    });
    connection.addHandler((message) => {
      const [body] = message.getElementsByTagName("body");
      if (body) inbox.take(Strophe.getText(body));
      return true;
    }, null, "message");
  });
}
