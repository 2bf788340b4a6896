// A game's client: the example messenger's account.js over a WebSocket, with a list of friends and a chat window. The arguments
// are NAME DEVICE TOKEN PORT. Each line of the input is an order, and gets a line `result ...`. A login causes a line `login ...`,
// anything in the chat window `seen ...`, a text of the server `notice ...`, and each presence a line `friends ...` with
// those who are online.
import { once } from "node:events";
import { createRequire } from "node:module";
import { createInterface } from "node:readline";
import { Account } from "../../examples/messenger/public/account.js";

// Unlike `import`, this finds the package in NODE_PATH.
const library = createRequire(import.meta.url)("@xmpp/client");
const { xml } = library;

const GAME = "urn:example:game";
const [name, device, token, port] = process.argv.slice(2);
const addressOf = (player) => `${player}@localhost`;
/** An address without its domain, such as `match-1/Ann`. */
const short = (address) => address.replace(/@[^/]*/, "");

let account;
/** The last presence of each client of a friend, as a text. */
const friends = new Map();
/** The archive ids of the messages in the window. After a crash of the server, a message can come again. */
const shown = new Set();

function onPresence(presence) {
  const { from, type } = presence.attrs;
  const player = library.jid(from).local;
  if (player === name) return;
  if (type === "subscribe") return console.log(`seen ${player} wants to be your friend`);
  if (type === "unavailable") {
    friends.delete(from);
  } else if (type === undefined) {
    const details = [presence.getChildText("show"), presence.getChildText("status"), presence.getChild("match", GAME)?.attrs.map];
    friends.set(from, [player, ...details.filter(Boolean)].join(" "));
  }
  showFriends();
}

function showFriends() {
  console.log("friends", JSON.stringify([...friends.values()].sort()));
}

/** A room's messages arrive inside a MucSub event. */
function onMessage(stanza) {
  const message = stanza.getChild("event")?.getChild("items")?.getChild("item")?.getChild("message") ?? stanza;
  const text = message.getChildText("body");
  if (!text || message.attrs.type === "error") return;
  const id = message.getChild("stanza-id", "urn:xmpp:sid:0")?.attrs.id;
  if (id && shown.has(id)) return;
  shown.add(id);
  const { from, type } = message.attrs;
  if (from === "localhost") return console.log("notice", text.replaceAll("\n", " "));
  console.log(`seen ${short(type === "groupchat" ? from : from.split("/")[0])}: ${text}`);
}

function logIn() {
  const options = { library, websocket: `wss://localhost:${port}/ws`, address: addressOf(name), device, resource: "game" };
  let isNewSession = false;
  account = new Account({ ...options, getToken: async () => token }, {
    onOnline: () => {
      console.log(isNewSession ? "login new" : "login resumed");
      isNewSession = false;
    },
    onOffline: () => {},
    onChange: () => {},
    onNotice: () => {},
    onRefused: (address, condition) => console.log(`seen ${short(address)} refuses: ${condition}`),
    onUnsent: (text) => console.log(`seen unsent: ${text}`),
    onError: (error) => console.error(String(error)),
  });
  // A new session knows nobody's presence. A resumed one goes on.
  account.xmpp.on("online", () => {
    isNewSession = true;
    friends.clear();
    showFriends();
  });
  account.xmpp.iqCallee.set("jabber:iq:roster", "query", () => true);
  account.xmpp.on("stanza", (stanza) => {
    if (stanza.is("presence")) onPresence(stanza);
    if (stanza.is("message")) onMessage(stanza);
  });
}

const sendPresence = (attributes, ...children) => account.xmpp.send(xml("presence", attributes, ...children));

/** Waits for the server's acknowledgement, without which the app would report the text as unsent after a crash. */
async function write(to, ...words) {
  await account.write(to, words.join(" "));
  const management = account.xmpp.streamManagement;
  while (management.outbound_q.length > 0) await once(management, "ack");
}

const orders = {
  login: logIn,
  logout: () => account.disconnect(),
  ask: (player) => sendPresence({ to: addressOf(player), type: "subscribe" }),
  accept: (player) => sendPresence({ to: addressOf(player), type: "subscribed" }),
  unfriend: (player) => account.xmpp.iqCaller.set(
    xml("query", { xmlns: "jabber:iq:roster" }, xml("item", { jid: addressOf(player), subscription: "remove" }))),
  block: (player) => account.xmpp.iqCaller.set(xml("block", { xmlns: "urn:xmpp:blocking" }, xml("item", { jid: addressOf(player) }))),
  play: (map, ...status) => sendPresence({}, xml("show", {}, "dnd"), xml("status", {}, status.join(" ")), xml("match", { xmlns: GAME, map })),
  write,
  chats: async () => JSON.stringify((await account.chats()).map(({ address }) => short(address)).sort()),
};

for await (const line of createInterface({ input: process.stdin })) {
  const [order, ...words] = line.split(" ");
  try {
    const result = await orders[order](...words);
    console.log("result", typeof result === "string" ? result : "ok");
  } catch (error) {
    console.log("result", error.condition ?? String(error));
  }
}
process.exit(0);
