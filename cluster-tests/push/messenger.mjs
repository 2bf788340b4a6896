// @ts-check
// The checks of scripts/test.d/messenger. They are one story: Alice, Bob and Carol each have a browser.
//
// Headless Chromium has no push service. So `PushManager.subscribe` is replaced, and returns a subscription of
// web-push-testing for the page's key. That mock decrypts the server's request, and DevTools hands the result to the real
// service worker. A vendor's push service and a click on a notification are not tested.
import assert from "node:assert/strict";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import puppeteer from "puppeteer-core";
import { DEADLINE, check, finish, start, stentor, stentorJson, until } from "./trial.mjs";
import { startWebPush, subscribe } from "./web-push.mjs";

/** @typedef {import("puppeteer-core").Page} Page */

const ORIGIN = "http://localhost:8000";
const MARKUP = `<img src=x onerror="document.title='broken'"> & <b>bold</b>`;

/** Runs the example's command. Returns its process, and the password that it prints. */
async function startExample() {
  const { child, lines } = start("./start");
  return { child, password: await until(() => lines.join().match(/with the password (\w+)/)?.[1]) };
}

/** @type {string[]} The errors that no script of a page has caught. */
const uncaught = [];
/** @type {Awaited<ReturnType<typeof subscribe>> | undefined} */
let subscription;

/** @param {import("puppeteer-core").BrowserContext} context */
async function open(context) {
  const page = await context.newPage();
  page.setDefaultTimeout(DEADLINE);
  page.on("pageerror", (error) => uncaught.push(String(error)));
  await page.exposeFunction("subscribeAtMock", async (/** @type {string} */ key) => {
    subscription ??= await subscribe(key);
    return { endpoint: subscription.endpoint, keys: subscription.keys };
  });
  await page.evaluateOnNewDocument(`PushManager.prototype.subscribe = async ({ applicationServerKey }) => {
    const json = await subscribeAtMock(applicationServerKey);
    return { toJSON: () => json };
  }`);
  await page.evaluateOnNewDocument("WebSocket = class extends WebSocket { _ = window.lastSocket = this; }");
  await page.goto(ORIGIN);
  return page;
}

/**
 * @param {Page} page
 * @param {string} name
 * @param {string} password
 */
async function logIn(page, name, password) {
  await page.locator("[name=name]").fill(name);
  await page.locator("[name=password]").fill(password);
  await Promise.all([page.waitForNavigation(), page.keyboard.press("Enter")]);
}

/**
 * Waits until the elements with this selector have these texts. A slash stands between the parts of a chat.
 * @param {Page} page
 * @param {string} selector
 * @param {string[]} expected
 */
const shows = (page, selector, expected) => until(async () => {
  const texts = await page.$$eval(selector, (all) => all.map((it) => [...it.childNodes].map((part) => part.textContent).join("/")));
  assert.deepEqual(texts, expected, `${JSON.stringify(texts)}, status: ${await page.$eval("#status", (it) => it.textContent)}`);
  return true;
});

/**
 * @param {Page} page
 * @param {string} name
 */
async function turnTo(page, name) {
  const link = `#chats a[href^="#${name}"]`;
  // On a phone, the open chat hides its link, and a further click would fail.
  await until(async () => await page.$(`${link}[aria-current=true]`) ?? page.click(link));
}

/**
 * @param {Page} page
 * @param {string} text
 */
async function write(page, text) {
  await page.locator("#text").fill(text);
  await page.keyboard.press("Enter");
  await shows(page, "#messages li.own:last-child span", [text]);
}

/**
 * @param {Page} page
 * @param {string} words
 */
async function search(page, words) {
  await page.click("#search", { count: 3 });
  await page.keyboard.type(words);
}

await startWebPush();
let example = await startExample();
const browser = await puppeteer.launch({
  executablePath: process.env.CHROMIUM,
  pipe: true,
  timeout: DEADLINE,
  // In the trial's namespace, everybody is root.
  args: ["--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--disable-component-update"],
});
// Chromium allows no notifications in the other contexts, which are like private windows.
const carolsBrowser = browser.defaultBrowserContext();
const [alice, bob] = [await open(await browser.createBrowserContext()), await open(await browser.createBrowserContext())];
let carol = await open(carolsBrowser);

await check("a wrong password gets no token", async () => {
  await logIn(alice, "alice", "wrong");
  await alice.waitForSelector("#refused", { visible: true });
  assert.equal(await alice.evaluate(async () => (await fetch("session")).status), 401);
});

await check("after a login by token, the list has the group and the contacts", async () => {
  await logIn(alice, "alice", example.password);
  await shows(alice, "#chats b", ["Team", "Bob Brandt", "Carol Chen"]);
});

await check("an absent user finds unread counts for a chat and for the group", async () => {
  await turnTo(alice, "bob");
  await write(alice, "Lunch at noon?");
  await write(alice, "Или ОБЕД в час?");
  await turnTo(alice, "team");
  await write(alice, "The release is ready");
  await logIn(bob, "bob", example.password);
  await shows(bob, "#chats a", ["Team/1/The release is ready", "Alice Ames/2/Или ОБЕД в час?", "Carol Chen//"]);
});

await check("reading clears the count, also after a reload", async () => {
  await turnTo(bob, "alice");
  await shows(bob, "#messages span", ["Lunch at noon?", "Или ОБЕД в час?"]);
  await shows(bob, "#chats mark", ["1", "", ""]);
  await turnTo(bob, "team");
  await shows(bob, "#chats mark", ["", "", ""]);
  await bob.reload();
  await shows(bob, "#chats a", ["Team//The release is ready", "Alice Ames//Или ОБЕД в час?", "Carol Chen//"]);
});

await check("the group's messages arrive at once, with nobody in its room", async () => {
  await write(bob, "Ship the release today");
  await shows(alice, "#messages span", ["The release is ready", "Ship the release today"]);
  await shows(alice, "#messages li.own span", ["The release is ready"]);
  assert.match(await alice.$eval("#messages li:last-child small", (small) => small.textContent ?? ""), /^Bob Brandt, /);
  assert.deepEqual((await stentorJson("room", "show", "team@rooms.localhost")).occupants, []);
});

await check("a message for another chat raises its count, and markup stays text", async () => {
  await turnTo(bob, "alice");
  await write(bob, MARKUP);
  await shows(alice, "#chats a:first-child", [`Bob Brandt/1/${MARKUP}`]);
  await turnTo(alice, "bob");
  await shows(alice, "#messages li:last-child span", [MARKUP]);
  assert.equal(await alice.$("img, #messages b, small b"), null);
  if (process.env.SCREENSHOT) await alice.screenshot({ path: process.env.SCREENSHOT });
});

await check("search finds all words in any case, in a chat and in the group", async () => {
  await search(alice, "час обед");
  await shows(alice, "#messages span", ["Или ОБЕД в час?"]);
  await search(alice, "release");
  await shows(alice, "#messages span", []);
  await turnTo(alice, "team");
  await search(alice, "RELEASE ship");
  await shows(alice, "#messages span", ["Ship the release today"]);
});

await check("a chat shows its messages behind a whole page of read markers", async () => {
  const marker = "<message to='alice@localhost' type='chat'><displayed xmlns='urn:xmpp:chat-markers:0' id='old'/></message>";
  for (let count = 0; count < 50; count++) assert.equal((await stentor("stanza", "send", "bob@localhost", marker)).code, 0);
  await turnTo(alice, "bob");
  await shows(alice, "#messages span", ["Lunch at noon?", "Или ОБЕД в час?", MARKUP]);
});

await check("after a lost connection, the page shows what it has missed", async () => {
  await alice.evaluate("lastSocket.close()");
  await write(bob, "Still there?");
  await shows(alice, "#messages li:last-child span", ["Still there?"]);
  await write(alice, "Yes");
  await shows(bob, "#messages li:last-child span", ["Yes"]);
});

await check("a second tab waits for the first", async () => {
  await logIn(carol, "carol", example.password);
  await shows(carol, "#chats a:first-child", ["Team/2/Ship the release today"]);
  const second = await open(carolsBrowser);
  await shows(second, "#status", ["Waiting until the messenger's other tab is closed…"]);
  await carol.close();
  carol = second;
  await shows(carol, "#chats a:first-child", ["Team/2/Ship the release today"]);
});

await check("with the page closed, the service worker shows a chat's and the group's message", async () => {
  // The page asks by its button. A headless browser cannot show the question, so the answer is given before.
  await carolsBrowser.overridePermissions(ORIGIN, ["notifications"]);
  await carol.click("#notify");
  await carol.waitForSelector("#notify", { hidden: true });
  // This page of the same origin runs no script.
  const idle = await carolsBrowser.newPage();
  await idle.goto(`${ORIGIN}/style.css`);
  await carol.close();
  await until(async () => (await stentor("trace", "carol@localhost", "alice@localhost")).output.includes("no connected client"));

  const devTools = await idle.createCDPSession();
  let registrationId = "";
  devTools.on("ServiceWorker.workerRegistrationUpdated", ({ registrations }) => {
    registrationId ||= registrations[0]?.registrationId;
  });
  await devTools.send("ServiceWorker.enable");
  await until(() => registrationId);
  await devTools.send("ServiceWorker.stopAllWorkers");
  /** @type {string[]} The tags of the notifications that Chromium has displayed. */
  const displayed = [];
  devTools.on("BackgroundService.backgroundServiceEventReceived", ({ backgroundServiceEvent: { eventName, instanceId } }) => {
    if (eventName === "Notification displayed") displayed.push(instanceId);
  });
  await devTools.send("BackgroundService.startObserving", { service: "notifications" });
  await devTools.send("BackgroundService.setRecording", { service: "notifications", shouldRecord: true });

  for (const [index, [chat, title, body, data]] of [
    ["carol", "Alice Ames", "Call me", "/#alice%40localhost"],
    ["team", "Alice Ames @ Team", "Cake in the kitchen", "/#team%40rooms.localhost"],
  ].entries()) {
    await turnTo(alice, chat);
    await write(alice, body);
    const payload = await until(async () => (await subscription?.received())?.[index]);
    assert.equal(JSON.parse(payload)["message-count"], 3 + index);
    await devTools.send("ServiceWorker.deliverPushMessage", { origin: ORIGIN, registrationId, data: payload });
    // Polling for the notification would race with its display.
    await until(() => displayed.includes(JSON.parse(payload).id));
    const shown = await until(() => idle.evaluate(async (tag) => {
      const [it] = await (await navigator.serviceWorker.ready).getNotifications({ tag });
      return it && { title: it.title, body: it.body, data: it.data };
    }, JSON.parse(payload).id));
    assert.deepEqual(shown, { title, body, data });
  }
});

await check("a browser keeps one registration for push, until the user logs out", async () => {
  carol = await open(carolsBrowser);
  await shows(carol, "#chats a", ["Team/3/Cake in the kitchen", "Alice Ames/1/Call me", "Bob Brandt//"]);
  await carol.waitForSelector("#notify", { hidden: true });
  assert.equal((await stentorJson("push", "test", "carol@localhost")).entries.length, 1);
  await carol.click("#logout");
  await carol.waitForSelector("#login", { visible: true });
  assert.match((await stentor("push", "test", "carol@localhost")).errors, /no client of carol@localhost/);
});

await check("search ignores accents, and a retracted message leaves the chat and the search", async () => {
  const send = async (/** @type {string} */ id, /** @type {string} */ content) => {
    const message = `<message to='alice@localhost' type='chat' id='${id}'>${content}</message>`;
    assert.equal((await stentor("stanza", "send", "carol@localhost", message)).code, 0);
  };
  await turnTo(alice, "carol");
  await send("first", "<body>Café at three</body>");
  await send("second", "<body>Café at four</body>");
  await shows(alice, "#messages span", ["Call me", "Café at three", "Café at four"]);
  await send("undo", "<retract xmlns='urn:xmpp:message-retract:1' id='first'/><body>A message was retracted.</body>");
  await shows(alice, "#messages span", ["Call me", "Café at four"]);
  await search(alice, "cafe");
  await shows(alice, "#messages span", ["Café at four"]);
  assert.doesNotMatch((await stentor("archive", "export", "alice@localhost")).output, /at three/);
});

await check("a user deletes a message and a chat, and the other side keeps them", async () => {
  await alice.click("#messages li button");
  await shows(alice, "#messages span", []);
  await turnTo(alice, "team");
  await turnTo(alice, "carol");
  await shows(alice, "#messages span", ["Call me"]);
  alice.once("dialog", (dialog) => dialog.accept());
  await alice.click("#delete");
  await shows(alice, "#chats a:last-child", ["Carol Chen//"]);
  assert.match((await stentor("archive", "export", "carol@localhost")).output, /Call me.*at four/s);
});

await check("a group shows its new name at once, and has no text box while it is closed", async () => {
  const set = async (/** @type {string[]} */ ...settings) =>
    assert.equal((await stentor("room", "set", "team@rooms.localhost", ...settings)).code, 0);
  await turnTo(alice, "team");
  await set("roomname=Old team", "readonly=1");
  await shows(alice, "#heading", ["Old team"]);
  await alice.waitForSelector("#closed", { visible: true });
  await alice.waitForSelector("#compose", { hidden: true });
  await set("roomname=Team", "readonly=0");
  await shows(alice, "#heading", ["Team"]);
  await alice.waitForSelector("#compose", { visible: true });
});

await check("the other side gets an attached file by its link", async () => {
  writeFileSync("Menü 1.txt", "Soup");
  await turnTo(alice, "bob");
  const [chooser] = await Promise.all([alice.waitForFileChooser(), alice.click("#attach")]);
  await chooser.accept(["Menü 1.txt"]);
  await shows(bob, "#messages a", ["Menü 1.txt"]);
  const link = await bob.$eval("#messages a", (it) => it.href);
  assert.equal(await (await fetch(link)).text(), "Soup");
  await shows(alice, "#chats a:first-child", ["Bob Brandt//Menü 1.txt"]);
});

await check("a link to a script is no file, and only its author corrects a message", async () => {
  const send = async (/** @type {string} */ from, /** @type {string} */ to, /** @type {string} */ id, /** @type {string} */ content) => {
    const message = `<message to='${to}@localhost' type='chat' id='${id}'>${content}</message>`;
    assert.equal((await stentor("stanza", "send", `${from}@localhost`, message)).code, 0);
  };
  const correction = "<replace xmlns='urn:xmpp:message-correct:0' id='link'/>";
  await send("bob", "alice", "link", "<body>Clik</body><x xmlns='jabber:x:oob'><url>javascript:alert(1)</url></x>");
  await shows(alice, "#messages li:last-child span", ["Clik"]);
  await shows(alice, "#messages a", ["Menü 1.txt"]);
  await send("alice", "bob", "forged", `<body>Never</body>${correction}`);
  await send("bob", "alice", "corrected", `<body>Click</body>${correction}`);
  await shows(alice, "#messages li:nth-last-child(-n + 2) span", ["Click", "Never"]);
});

await check("a new group appears at once with the backend's notice, and a silent removal takes it away", async () => {
  const set = async (/** @type {string[]} */ ...options) =>
    assert.equal((await stentor("room", "set", "launch@rooms.localhost", ...options)).code, 0);
  await set("--member", "alice@localhost", "--member", "carol@localhost", "--notice", "You are in the launch team");
  await shows(alice, "#status", ["You are in the launch team"]);
  await turnTo(alice, "launch");
  await write(alice, "Hello");
  await set("--remove", "alice@localhost");
  await alice.waitForSelector("#chat", { hidden: true });
  await shows(alice, "#status", [""]);
});

await check("at 390 pixels, the page shows either the list or the chat", async () => {
  const widths = () => alice.$$eval("aside, #chat, html", (all) => all.map((part) => part.scrollWidth));
  await alice.setViewport({ width: 390, height: 700 });
  await turnTo(alice, "bob");
  await shows(alice, "#heading", ["Bob Brandt"]);
  await alice.waitForSelector("#messages li");
  assert.deepEqual(await widths(), [390, 0, 390]);
  if (process.env.SCREENSHOT) await alice.screenshot({ path: process.env.SCREENSHOT.replace(/\.png$/, "-phone.png") });
  await alice.click("#back");
  await alice.waitForSelector("#chat", { hidden: true });
  assert.deepEqual(await widths(), [390, 390, 0]);
});

await check("a disabled user learns why", async () => {
  assert.equal((await stentor("user", "disable", "alice@localhost")).code, 0);
  await shows(alice, "#status", ["Your account is disabled."]);
});

await check("Ctrl-C stops the server, and the next start has the messages", async () => {
  example.child.kill("SIGINT");
  await once(example.child, "exit");
  assert.equal((await stentor("status")).code, 4);
  example = await startExample();
  // The backend has forgotten its logins, so the page asks again.
  await bob.waitForSelector("#login", { visible: true });
  await logIn(bob, "bob", example.password);
  await shows(bob, '#chats a[href^="#team"]', ["Team/1/Cake in the kitchen"]);
});

await check("no page had an uncaught error", async () => assert.deepEqual(uncaught, []));
finish();
