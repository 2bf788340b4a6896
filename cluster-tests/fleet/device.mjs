// A device as docs/devices.md describes it, on unmodified xmpp.js. Its arguments, orders and output are those of Device.java.
//
// The library logs in by Bind 2, with its option `resource` as the tag. The device stores no id for its user agent, which is
// the library's default, so each start of the program gets another resource.
import { createRequire } from "node:module";
import { createInterface } from "node:readline";
import { setTimeout as pause } from "node:timers/promises";

// Unlike `import`, this finds the packages in NODE_PATH.
const require = createRequire(import.meta.url);
const { client, xml } = require("@xmpp/client");
const parse = require("@xmpp/xml/lib/parse.js").default;

const [DEADLINE, RETRY, POLL] = [60_000, 3_000, 200];
const PUBSUB = "http://jabber.org/protocol/pubsub";
const FINAL_REFUSALS = ["credentials-expired", "account-disabled", "not-authorized"];

const [username, resource, password, port] = process.argv.slice(2);
const xmpp = client({ service: `xmpp://127.0.0.1:${port}`, domain: "localhost", username, password, resource, timeout: DEADLINE });
const handledItems = new Set();

// docs/app-stanzas.md: xmpp.js 0.14 leaves the responses to its own requests out of its acknowledgements.
const management = xmpp.streamManagement;
let counted = 0;
xmpp.prependListener("element", () => { counted = management.inbound; }).on("element", (element) => {
  if (element.is("iq") && management.inbound === counted) management.inbound += 1;
});

xmpp.on("online", () => xmpp.send(xml("presence")).then(() => console.log("login new"), console.error));
management.on("resumed", () => console.log("login resumed"));

let lastError;
xmpp.on("error", (error) => {
  // If the library has missed the stream's header, it reports the next error twice.
  if (error === lastError) return;
  lastError = error;
  console.error(String(error));
  if (error.name === "SASLError" && FINAL_REFUSALS.includes(error.condition)) {
    xmpp.reconnect.stop();
    console.log("login", error.condition);
  }
  // After a failed login, the library tries again only once the connection has ended.
  if (xmpp.status === "open") xmpp.disconnect().catch(console.error);
});

xmpp.on("stanza", (stanza) => {
  if (!stanza.is("message")) return;
  const [event] = stanza.getChild("event", `${PUBSUB}#event`)?.getChildElements() ?? [];
  const gap = stanza.getChild("headers", "http://jabber.org/protocol/shim")?.getChildByAttr("name", "Gap-Node");
  if (gap) return console.log("gap", gap.text());
  if (!event) return console.log("seen", stanza.children.length === 0 ? "empty" : stanza.toString());
  if (!event.is("items")) return console.log("seen", event.name, event.attrs.node);
  for (const item of event.getChildElements()) {
    const name = `${event.attrs.node} ${item.attrs.id}`;
    if (item.is("retract")) {
      console.log("seen retract", name);
    } else if (handledItems.has(name)) {
      console.log("repeat", name);
    } else {
      handledItems.add(name);
      console.log("item", name, item.children.join(""));
    }
  }
});

/** Repeats the request with the same id until it has a result, or an error that is final. */
async function request(type, payload) {
  const id = crypto.randomUUID();
  for (; ; await pause(POLL)) {
    if (xmpp.status !== "online") continue;
    try {
      return await xmpp.iqCaller.request(xml("iq", { type, id, to: "pubsub.localhost" }, payload), RETRY);
    } catch (error) {
      if (error.name === "StanzaError" && error.type !== "wait") throw error;
      console.error(String(error));
    }
  }
}

const pubsub = (type, content) => request(type, xml("pubsub", { xmlns: PUBSUB }, content));

const orders = {
  // `start` may miss the stream's header and fail, although the login goes on. The story waits for the line `login`.
  login: () => void xmpp.start().catch(console.error),
  logout: () => xmpp.stop(),
  create: (node) => pubsub("set", xml("create", { node })),
  find: (node) => request("get", xml("query", { xmlns: "http://jabber.org/protocol/disco#info", node })),
  read: (node) => pubsub("get", xml("items", { node })),
  subscribe: (node) => pubsub("set", xml("subscribe", { node, jid: xmpp.jid.bare().toString() })),
  publish: (node, id, ...payload) => pubsub("set", xml("publish", { node }, xml("item", { id }, parse(payload.join(" "))))),
};

for await (const line of createInterface({ input: process.stdin })) {
  const [order, ...words] = line.split(" ");
  try {
    await orders[order](...words);
    console.log("result ok");
  } catch (error) {
    console.log("result", error.condition ?? String(error));
  }
}
process.exit(0);
