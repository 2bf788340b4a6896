// Starts a release's example messenger in the folder that the argument names, and plays a story with the page's own XMPP
// code. Node takes the place of the browser. Each line of the output has a label, and what a person sees.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createRequire } from "node:module";
import { createInterface } from "node:readline";
import { setTimeout } from "node:timers/promises";

const ORIGIN = "http://127.0.0.1:8000";
const TEAM = "team@rooms.localhost";
const DEADLINE = Date.now() + 120_000;
const folder = process.argv[2];

const example = spawn(`${folder}/start`, { stdio: ["ignore", "pipe", "inherit"] });
const [line] = await once(createInterface(example.stdout), "line");
const password = line.split(" ").at(-1);

let cookie;
const fetchOutside = fetch;
Object.assign(globalThis, {
  XMPP: createRequire(`${folder}/`)("@xmpp/client"),
  localStorage: {},
  fetch: (path) => fetchOutside(`${ORIGIN}/${path}`, { headers: { cookie } }),
});
const { Account } = await import(`${folder}/public/account.js`);

async function accountOptions() {
  const { name, domain, websocket, token } = await (await fetch("session")).json();
  const address = `${name}@${domain}`;
  return { library: globalThis.XMPP, websocket, address, device: crypto.randomUUID(), getToken: async () => token };
}

async function logIn(name) {
  const body = new URLSearchParams({ name, password });
  const response = await fetchOutside(`${ORIGIN}/login`, { method: "POST", body, redirect: "manual" });
  cookie = response.headers.get("set-cookie").split(";")[0];
  const options = await accountOptions();
  const ignore = () => {};
  return new Promise((resolve, onError) => {
    const onOnline = () => resolve(account);
    const ignored = { onOffline: ignore, onChange: ignore, onNotice: ignore };
    const account = new Account(options, { ...ignored, onOnline, onRefused: onError, onUnsent: onError, onError });
  });
}

/** Prints what `read` returns once `isReady` accepts it. */
async function see(label, read, isReady) {
  let seen = await read();
  while (!isReady(seen) && Date.now() < DEADLINE) {
    await setTimeout(50);
    seen = await read();
  }
  console.log(JSON.stringify([label, seen]));
}

const chatsOf = (account) => async () =>
  (await account.chats()).map(({ address, unread, lastText }) => `${address} ${unread} ${lastText}`).sort();
const textsOf = (account, address, words = "") => async () =>
  (await account.messages(address, words)).map(({ sender, text }) => `${sender}: ${text}`);
const has = (text) => (lines) => lines.some((it) => it.includes(text));

const alice = await logIn("alice");
const bob = await logIn("bob");
for (const account of [alice, bob]) {
  await see(`first chats of ${account === alice ? "Alice" : "Bob"}`, chatsOf(account), (lines) => lines.length === 3);
}
await alice.write("bob@localhost", "Lunch at noon?");
await alice.write("bob@localhost", "Or later");
await see("unread chat", chatsOf(bob), has("Or later"));
await see("direct messages", textsOf(bob, "alice@localhost"), has("Or later"));
await see("search", textsOf(bob, "alice@localhost", "lunch"), has("Lunch"));
await bob.markRead("alice@localhost", (await bob.messages("alice@localhost", "")).at(-1));
await see("read chat", chatsOf(bob), has("alice@localhost 0"));
await bob.write(TEAM, "Hello, team");
await see("unread group", chatsOf(alice), has("Hello, team"));
await see("group messages", textsOf(alice, TEAM), has("Hello, team"));
await see("chats of a later login", chatsOf(await logIn("carol")), has("Hello, team"));
process.exit();
