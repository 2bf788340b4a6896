// @ts-check
// The checks of scripts/test.d/push. In each, a new account registers a device by xmpp.js and logs out. Romeo writes to it.
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { client, xml } from "@xmpp/client";
import { MOCK_PORT, android, browser, iPhone, mockPaths, newKeys, ntfyPhone, startServices } from "./services.mjs";
import { DEADLINE, check, finish, stentor, stentorJson, until } from "./trial.mjs";

const ROMEO = "romeo@localhost";
/** No service takes more bytes. */
const PAYLOAD_BYTES_MAX = 4096;

/** @param {string} jid An account, which is created. */
async function logIn(jid) {
  await stentor("user", "create", jid, "--password", "secret");
  const [username, domain] = jid.split("@");
  const xmpp = client({ service: "xmpps://localhost:5223", domain, username, password: "secret", timeout: DEADLINE });
  // start() may miss the only stream header of a login by SASL2, and would wait for another.
  await new Promise((online, failed) => xmpp.on("online", online).on("error", failed).start().catch(failed));
  return xmpp;
}

let accounts = 0;

/**
 * Returns the address of a new account, whose only client has registered for push and has logged out.
 * @param {string} app
 * @param {{ form: Record<string, string> }} device
 */
async function sleeper(app, { form }) {
  const jid = `juliet${++accounts}@localhost`;
  const xmpp = await logIn(jid);
  const fields = Object.entries({ FORM_TYPE: "http://jabber.org/protocol/pubsub#publish-options", app, ...form })
    .map(([name, value]) => xml("field", { var: name }, xml("value", {}, value)));
  const options = xml("x", { xmlns: "jabber:x:data", type: "submit" }, ...fields);
  await xmpp.iqCaller.set(xml("enable", { xmlns: "urn:xmpp:push:0", jid: "localhost", node: "device" }, options));
  await xmpp.stop();
  return jid;
}

/**
 * @param {string} to
 * @param {string} text
 */
const write = (to, text) => romeo.send(xml("message", { to, type: "chat" }, xml("body", {}, text)));

/**
 * Waits for a device's payload with this index.
 * @param {import("./services.mjs").Device} device
 * @param {number} index
 */
const payload = (device, index) => until(async () => (await device.received())[index]);

/**
 * The exit code of `stentor push test`, and the verdict and answer for the account's only device.
 * @param {string} jid
 */
async function pushTest(jid) {
  const { code, output } = await stentor("--json", "push", "test", jid);
  const [{ verdict, answer }] = JSON.parse(output).entries;
  return `${code} ${verdict}: ${answer}`;
}

/**
 * Waits until `stentor trace` has this text.
 * @param {string} jid
 * @param {RegExp} expected
 */
const traceShows = (jid, expected) => until(async () => {
  assert.match((await stentor("trace", jid, ROMEO)).output, expected);
  return true;
});

/** @param {string} jid */
const isForgotten = async (jid) => (await stentor("push", "test", jid)).errors.includes(`no client of ${jid}`);

/**
 * For each service: its app, a new device, its answer to a notification, and where a payload has the app's data.
 * @type {[name: string, app: string, () => Promise<import("./services.mjs").Device>, answer: string, (payload: any) => any][]}
 */
const SERVICES = [
  ["Web Push", "web", browser, "201 Created", (it) => it],
  ["ntfy", "web", ntfyPhone, "200 OK", (it) => it],
  ["APNs", "ios", iPhone, "200 OK", (it) => it],
  ["FCM", "android", android, "200 OK", (it) => it.message.data],
];

await startServices();
await until(async () => (await stentor("status")).code === 0);
const romeo = await logIn(ROMEO);

for (const [name, app, newDevice, answer, dataIn] of SERVICES) {
  await check(`${name}: each message has sender, text and count`, async () => {
    const device = await newDevice();
    const jid = await sleeper(app, device);
    for (const [index, text] of ["Wherefore art thou?", '«Любовь» "<&>" \\ 🌹'].entries()) {
      await write(jid, text);
      const data = dataIn(JSON.parse(await payload(device, index)));
      assert.deepEqual(
        [data.type, data.account, data["last-message-sender"], data["last-message-body"], Number(data["message-count"])],
        ["message", jid, ROMEO, text, index + 1]);
      assert.ok(data.id);
    }
    await traceShows(jid, /^ {2}pushed /m);
  });

  await check(`${name}: a wake-only app gets no sender and no text`, async () => {
    const device = await newDevice();
    await write(await sleeper(`${app}-wake`, device), "nightingale");
    const json = await payload(device, 0);
    assert.equal(dataIn(JSON.parse(json)).type, "message");
    assert.doesNotMatch(json, /nightingale|romeo|message-count/);
  });

  await check(`${name}: a long text is shortened to fit`, async () => {
    const device = await newDevice();
    const jid = await sleeper(app, device);
    for (const [index, text] of ["a", "🌹", '"\n'].map((part) => part.repeat(5000)).entries()) {
      await write(jid, text);
      const json = await payload(device, index);
      const shown = dataIn(JSON.parse(json))["last-message-body"];
      assert.ok(shown.endsWith("…") && text.startsWith(shown.slice(0, -1)), shown);
      const bytes = Buffer.byteLength(json);
      assert.ok(bytes <= PAYLOAD_BYTES_MAX && bytes > PAYLOAD_BYTES_MAX - 200, `${bytes} bytes`);
    }
  });

  await check(`${name}: push test shows the answer`, async () => {
    const device = await newDevice();
    assert.equal(await pushTest(await sleeper(app, device)), `0 accepted: ${answer}`);
    assert.equal(dataIn(JSON.parse(await payload(device, 0))).type, "test");
  });
}

await check("APNs: the phone can show the notification by itself", async () => {
  const device = await iPhone();
  await write(await sleeper("ios", device), "Good night");
  const { aps } = JSON.parse(await payload(device, 0));
  assert.deepEqual(aps, { alert: { title: ROMEO, body: "Good night" }, badge: 1, sound: "default" });
});

for (const [name, app, newDevice, answer] of /** @type {const} */ ([
  ["Web Push", "web", browser, "410 Gone"],
  ["APNs", "ios", iPhone, "410 Unregistered"],
  ["FCM", "android", android, "404 UNREGISTERED"],
])) {
  await check(`${name}: a device that is gone is forgotten`, async () => {
    const device = await newDevice();
    const jid = await sleeper(app, device);
    await device.uninstall();
    assert.equal(await pushTest(jid), `1 gone: ${answer}`);
    await write(jid, "Farewell");
    await until(() => isForgotten(jid));
  });
}

await check("APNs: a registration that is newer than the device's end is kept", async () => {
  const device = await iPhone();
  await device.uninstall();
  const jid = await sleeper("ios", device);
  await write(jid, "Welcome back");
  await traceShows(jid, /410 Unregistered/);
  assert.equal(await isForgotten(jid), false);
});

for (const [name, app, newDevice, answer] of /** @type {const} */ ([
  ["APNs: a wrong topic", "ios-wrong-topic", iPhone, "400 DeviceTokenNotForTopic"],
  ["APNs: a wrong key", "ios-wrong-key", iPhone, "403 InvalidProviderToken"],
  ["Web Push: a wrong key", "web-wrong-key", browser, "400 Bad Request"],
  ["FCM: a wrong project", "android-wrong-project", android, "404 NOT_FOUND"],
])) {
  await check(`${name} forgets nothing, and trace, push test and push list show the answer`, async () => {
    const jid = await sleeper(app, await newDevice());
    await write(jid, "Are you there?");
    await traceShows(jid, new RegExp(answer));
    assert.equal(await pushTest(jid), `1 misconfigured: ${answer}`);
    /** @type {{ entries: { name: string, failure: string }[] }} */
    const { entries } = await stentorJson("push", "list");
    assert.equal(entries.find((it) => it.name === app)?.failure, answer);
  });
}

await check("APNs: the registration works once the topic is corrected", async () => {
  const jid = await sleeper("ios-wrong-topic", await iPhone());
  await write(jid, "Are you there?");
  await traceShows(jid, /DeviceTokenNotForTopic/);
  writeFileSync("stentor.toml", readFileSync("stentor.toml", "utf8").replace("org.example.other", "org.example.chat"));
  assert.equal((await stentor("reload")).code, 0);
  assert.equal(await pushTest(jid), "0 accepted: 200 OK");
});

for (const host of ["127.0.0.1", "localhost"]) {
  await check(`Web Push: ${host} is refused without private_addresses`, async () => {
    /** @param {string} app */
    const sleeperOf = (app) =>
      sleeper(app, { form: { endpoint: `https://${host}:${MOCK_PORT}/web-push/${host}/${app}`, ...newKeys().keys } });
    if (host === "localhost") {
      // A name is resolved only when it is called.
      const refused = await sleeperOf("web-public");
      await write(refused, "Let me in");
      await traceShows(refused, /must use https and have a public address/);
      assert.match(await pushTest(refused), /^1 .*must use https and have a public address/);
    } else {
      await assert.rejects(sleeperOf("web-public"), /must use https and have a public address/);
    }
    assert.equal(await pushTest(await sleeperOf("web")), "0 accepted: 201 Created");
    assert.deepEqual(mockPaths.filter((path) => path.includes(host)), [`/web-push/${host}/web`]);
  });
}

finish();
