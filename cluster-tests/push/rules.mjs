// @ts-check
// The checks of scripts/test.d/push-rules. Its clients are raw streams, because there are a thousand of them.
import assert from "node:assert/strict";
import { createDecipheriv, createECDH, randomBytes } from "node:crypto";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { setTimeout as pause } from "node:timers/promises";
import { connect } from "node:tls";
import { HANGING_ORIGIN, HEALTHY_ORIGIN, androidBadge, apple, google, startServices, violations, webPush } from "./strict-services.mjs";
import { DEADLINE, check, finish, stentor, until } from "./trial.mjs";

const PHONES = Number(process.env.PHONES ?? 1000);
const CHECKS_TIMES = process.env.STENTOR_TIMES === "1";
const ROOM = "team@rooms.localhost";
const PASSWORD = "a password of the test";
const JMI = "urn:xmpp:jingle-message:0";

/**
 * A client that has bound this resource.
 * @param {string} name
 */
async function logIn(name, resource = "phone") {
  const socket = connect({ host: "127.0.0.1", port: 5223, servername: "localhost" }).setEncoding("utf8").setNoDelay();
  let received = "";
  socket.on("data", (text) => (received += text));
  const client = {
    send: (/** @type {string} */ xml) => socket.write(xml),
    /** Waits for a match, and forgets the text up to its end. */
    async read(/** @type {RegExp} */ pattern) {
      for (;;) {
        const match = pattern.exec(received);
        if (match) {
          received = received.slice(match.index + match[0].length);
          return match;
        }
        await once(socket, "data", { signal: AbortSignal.timeout(DEADLINE) });
      }
    },
    /** Sends a request, and expects a result. */
    async set(/** @type {string} */ payload, to = `${name}@localhost`) {
      client.send(`<iq type='set' id='set' to='${to}'>${payload}</iq>`);
      assert.match((await client.read(/<iq [^>]*id='set'[^>]*>/))[0], /type='result'/, received);
    },
    async leave() {
      socket.write("</stream:stream>");
      await client.read(/<\/stream:stream>/);
      socket.destroy();
    },
  };
  const header = "<stream:stream xmlns='jabber:client' xmlns:stream='http://etherx.jabber.org/streams' to='localhost' version='1.0'>";
  const credentials = Buffer.from(`\0${name}\0${PASSWORD}`).toString("base64");
  client.send(`${header}<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='PLAIN'>${credentials}</auth>`);
  await client.read(/<success/);
  client.send(`${header}<iq type='set' id='bind'><bind xmlns='urn:ietf:params:xml:ns:xmpp-bind'><resource>${resource}</resource></bind></iq>`);
  await client.read(/<\/jid>/);
  return client;
}

/** @param {Record<string, string>} fields */
function enable(fields) {
  const form = Object.entries(fields).map(([name, value]) => `<field var='${name}'><value>${value}</value></field>`);
  return `<enable xmlns='urn:xmpp:push:0' jid='localhost' node='n'><x xmlns='jabber:x:data' type='submit'>${form.join("")}</x></enable>`;
}

/**
 * A client registers with these forms, and logs out.
 * @param {string} name
 * @param {Record<string, string>[]} forms
 */
async function register(name, forms, resource = "phone") {
  const client = await logIn(name, resource);
  for (const form of forms) await client.set(enable(form));
  await client.leave();
}

/** @param {string} endpoint */
const browserForm = (endpoint) =>
  ({ app: "web", endpoint, p256dh: createECDH("prime256v1").generateKeys("base64url"), auth: randomBytes(16).toString("base64url") });

/**
 * @param {string} name
 * @param {string} content
 */
const write = (name, content) =>
  romeo.send(`<message to='${name}@localhost' type='chat' id='${randomBytes(4).toString("hex")}'>${content}</message>`);

/**
 * @param {string} prefix
 * @param {number} count
 */
const names = (prefix, count) => Array.from({ length: count }, (_, index) => `${prefix}${index}`);

/** @param {number[]} values */
const mean = (values) => values.reduce((sum, value) => sum + value) / values.length;

startServices();
await until(async () => (await stentor("status")).code === 0);
const [subscribers, limited, stuck] = [names("subscriber", PHONES), names("quota", 10), names("stuck", 15)];
const accounts = ["romeo", "ios", "flutter", "android", "firefox", "edge", "healthy", "siskin", "service", ...subscribers, ...limited, ...stuck];
writeFileSync("accounts.csv", ["jid,password", ...accounts.map((name) => `${name}@localhost,${PASSWORD}`)].join("\n"));
const created = await stentor("user", "bulk", "accounts.csv");
assert.equal(created.code, 0, created.errors);
const romeo = await logIn("romeo");
await romeo.set("<vCard xmlns='vcard-temp'><FN>Romeo Montague</FN></vCard>");

await check(`APNs: a room message reaches ${PHONES} sleeping iPhones, on one connection that stays open`, async () => {
  assert.equal((await stentor("room", "create", ROOM, "--owner", "romeo@localhost")).code, 0);
  const waiting = [...subscribers];
  await Promise.all(names("worker", 8).map(async () => {
    for (let name; (name = waiting.pop());) {
      const client = await logIn(name);
      await client.set(enable({ app: "ios", device_id: randomBytes(32).toString("hex") }));
      await client.set(`<subscribe xmlns='urn:xmpp:mucsub:0' nick='${name}'><event node='urn:xmpp:mucsub:nodes:messages'/></subscribe>`, ROOM);
      await client.leave();
    }
  }));
  await romeo.set("<subscribe xmlns='urn:xmpp:mucsub:0' nick='Romeo'/>", ROOM);
  for (const text of ["first", "second"]) {
    // Longer than an ordinary HTTP client keeps an unused connection.
    await pause(6000);
    apple.accepted.length = 0;
    const start = performance.now();
    romeo.send(`<message to='${ROOM}' type='groupchat' id='${text}'><body>${text}</body></message>`);
    await until(() => new Set(apple.accepted.map(({ token }) => token)).size === PHONES);
    const delays = apple.accepted.map(({ at }) => at - start);
    const inTime = delays.filter((delay) => delay < 2000).length;
    console.log(`${text} message: ${inTime} of ${PHONES} within 2 s, the last after ${Math.round(Math.max(...delays))} ms`);
    assert.ok(!CHECKS_TIMES || inTime === PHONES);
  }
  assert.deepEqual(apple.accepted[0].payload.aps.alert, { title: "Romeo @ team", body: "second" });
  assert.equal(apple.connections, 1);
});

// Their retries take over a minute, so they begin before the other checks, but after the load of the first.
for (const name of limited) await register(name, [{ app: "android", device_id: name }]);
for (const name of limited) write(name, "<body>Lunch?</body>");

await check("APNs: a call is a VoIP push, and the badge falls after reading on another device", async () => {
  await register("ios", [{ app: "ios", device_id: "aa" }, { app: "ios", device_id: "bb", push_type: "voip" }]);
  const received = (/** @type {string} */ device) => apple.accepted.filter(({ token }) => token === device);
  romeo.send("<message to='ios@localhost' type='chat' id='read'><body>Hello</body></message>");
  assert.equal((await until(() => received("aa")[0])).payload.aps.badge, 1);
  const desktop = await logIn("ios", "desktop");
  desktop.send("<message to='romeo@localhost' type='chat'><displayed xmlns='urn:xmpp:chat-markers:0' id='read'/></message>");
  assert.deepEqual((await until(() => received("aa")[1])).payload.aps, { badge: 0 });
  write("ios", `<propose xmlns='${JMI}' id='c1'><description xmlns='urn:xmpp:jingle:apps:rtp:1' media='audio'/></propose>`);
  const { headers, payload } = await until(() => received("bb")[0]);
  assert.deepEqual([headers["apns-push-type"], payload.title, payload["call-id"]], ["voip", "Romeo Montague", "c1"]);
  assert.equal(received("aa").length, 2);
});

await check("FCM: an iPhone can show a long message, with the sender's name", async () => {
  await register("flutter", [{ app: "android", device_id: "flutter" }]);
  write("flutter", `<body>${"«long» ".repeat(1000)}</body>`);
  const { message } = await until(() => google.accepted.find((accepted) => accepted.message.token === "flutter"));
  assert.equal(message.apns.payload.aps.alert.title, "Romeo Montague");
  assert.equal(message.android.notification.title, "Romeo Montague");
});

await check("FCM: Android's badge counts each message once", async () => {
  await register("android", [{ app: "android", device_id: "tray" }]);
  for (let count = 1; count <= 5; count++) {
    write("android", `<body>Message ${count}</body>`);
    await until(() => google.accepted.filter(({ message }) => message.token === "tray").length === count);
    assert.equal(androidBadge("tray"), count);
  }
});

await check("Web Push: a notification that is too large arrives without its text, and so do later ones", async () => {
  await register("firefox", [browserForm(`${HEALTHY_ORIGIN}/firefox`)]);
  for (const text of ["A long story. ".repeat(300), "one", "two"]) write("firefox", `<body>${text}</body>`);
  await until(() => webPush.accepted.filter(({ path }) => path === "/firefox").length === 3);
});

await check("Web Push: a service that hangs does not delay another", async () => {
  await register("healthy", [browserForm(`${HEALTHY_ORIGIN}/healthy`)]);
  for (const name of stuck) {
    await Promise.all(names("device", 20).map((device) => register(name, [browserForm(`${HANGING_ORIGIN}/${name}/${device}`)], device)));
  }
  const measure = async () => {
    const delays = [];
    for (let round = 0; round < 9; round++) {
      webPush.accepted.length = 0;
      const start = performance.now();
      write("healthy", "<body>Hello</body>");
      delays.push((await until(() => webPush.accepted[0])).at - start);
    }
    return Math.round(mean(delays));
  };
  const usual = await measure();
  for (const name of stuck) write(name, "<body>Hello</body>");
  await until(() => webPush.hanging >= 256);
  const during = await measure();
  console.log(`delay of a healthy service: usually ${usual} ms, while another hangs ${during} ms`);
  assert.ok(!CHECKS_TIMES || during < 2 * usual);
  const status = await until(async () => /attention: .*push app web .*/.exec((await stentor("status")).output));
  assert.ok(status[0].includes(HANGING_ORIGIN) && !status[0].includes(HEALTHY_ORIGIN), status[0]);
});

// After the check above, which empties the list of accepted requests.
await register("edge", [browserForm(`${HEALTHY_ORIGIN}/edge`)]);
write("edge", "<body>Are you there?</body>");

await check("Siskin: OpenSSL decrypts a message and a call", async () => {
  const [service, phone, key] = [await logIn("service"), await logIn("siskin"), randomBytes(16)];
  await phone.set(`<enable xmlns='urn:xmpp:push:0' jid='service@localhost/phone' node='n'><jingle xmlns='tigase:push:jingle:0'/>
    <encrypt xmlns='tigase:push:encrypt:0' alg='aes-128-gcm' max-size='3072'>${key.toString("base64")}</encrypt></enable>`);
  await phone.leave();
  const next = async () => {
    const [xml] = await service.read(/<iq [^>]*id='push-.*?<\/iq>/s);
    service.send(`<iq type='result' to='siskin@localhost' id='${/id='(push-[^']+)'/.exec(xml)?.[1]}'/>`);
    const [, iv = "", text = ""] = /iv='([^']+)'[^>]*>([^<]+)</.exec(xml) ?? [];
    const sealed = Buffer.from(text, "base64");
    const cipher = createDecipheriv("aes-128-gcm", key, Buffer.from(iv, "base64")).setAuthTag(sealed.subarray(-16));
    return JSON.parse(Buffer.concat([cipher.update(sealed.subarray(0, -16)), cipher.final()]).toString());
  };
  write("siskin", "<body>«Любовь» 🌹</body>");
  assert.deepEqual(await next(), { unread: 1, sender: "romeo@localhost", type: "chat", message: "«Любовь» 🌹" });
  write("siskin", `<propose xmlns='${JMI}' id='c2'><description xmlns='urn:xmpp:jingle:apps:rtp:1' media='video'/></propose>`);
  assert.deepEqual(await next(), { unread: 2, sender: "romeo@localhost/phone", type: "call", sid: "c2", media: ["video"] });
});

await check("FCM: retries after a 429 wait for a minute, and are spread", async () => {
  const retries = () => google.accepted.filter(({ message }) => message.token.startsWith("quota"));
  await until(() => retries().length > 0);
  await until(() => retries().length === limited.length);
  const seconds = retries().map(({ at, message }) => Math.round((at - (google.refusedAt.get(message.token) ?? 0)) / 1000));
  console.log(`retries after ${seconds.join(", ")} s`);
  assert.ok(new Set(seconds).size > 3);
});

await check("Web Push: a notification that Edge's service has throttled is sent again", async () => {
  await until(() => webPush.accepted.some(({ path }) => path === "/edge"));
  assert.ok(webPush.throttledAt.has("/edge"));
});

await check("no request has broken a rule", async () => assert.deepEqual([...new Set(violations)], []));

finish();
