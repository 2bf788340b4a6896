// Pages of Converse.js in a headless Chromium, each with a storage of its own.
import puppeteer from "puppeteer-core";
import { DEADLINE } from "../common.mjs";

const pages = [];
let browser;

// A new page, with the storage of `context` if that is given. `requests` collects the addresses that it asks for, and `sent` what it
// writes to its WebSocket.
export async function blank(context) {
  browser ??= await puppeteer.launch({
    executablePath: "/usr/bin/chromium",
    headless: true,
    // Chromium ends with its pipe, also if this process is killed.
    pipe: true,
    acceptInsecureCerts: true,
    args: [
      "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--disable-component-update",
      // Nothing leaves this machine.
      "--host-resolver-rules=MAP localhost 127.0.0.1,MAP * ~NOTFOUND,EXCLUDE 127.*",
    ],
  });
  context ??= await browser.createBrowserContext();
  const page = await context.newPage();
  page.setDefaultTimeout(DEADLINE);
  await page.setViewport({ width: 1100, height: 750 });
  page.said = [];
  page.on("console", (message) => page.said.push(message.text()));
  page.on("pageerror", (error) => page.said.push(`error: ${error.message}`));
  page.requests = [];
  page.on("request", (request) => page.requests.push(request.url()));
  page.sent = [];
  const protocol = await page.createCDPSession();
  await protocol.send("Network.enable");
  protocol.on("Network.webSocketFrameSent", ({ response }) => page.sent.push(response.payloadData));
  pages.push(page);
  return page;
}

// Opens the chat at `url`, and logs in by its form.
export async function open(url, jid, password) {
  const page = await blank();
  await page.goto(url);
  await logIn(page, jid, password);
  return page;
}

export async function logIn(page, jid, password) {
  const address = await page.waitForSelector("input[name=jid]");
  await address.evaluate((input) => input.select());
  await address.type(jid);
  await (await page.waitForSelector("input[name=password]")).type(password);
  await page.keyboard.press("Enter");
}

// The contact shows in the roster once one is logged in.
export async function turnTo(page, jid) {
  const contact = await page.waitForSelector(`a.open-chat[data-jid="${jid}"]`);
  await contact.evaluate((element) => element.click());
  await page.waitForSelector(`converse-chat[jid="${jid}"] textarea.chat-textarea`, { visible: true });
}

export async function enter(page, room) {
  await (await page.waitForSelector(`a.open-room[data-room-jid="${room}"]`)).evaluate((link) => link.click());
  await page.waitForSelector(`converse-muc[jid="${room}"] textarea.chat-textarea`, { visible: true });
}

export async function say(page, text) {
  await page.type("textarea.chat-textarea", text);
  await page.keyboard.press("Enter");
}

export const sees = (page, text) => page.waitForFunction(
  (text) => [...document.querySelectorAll(".chat-msg__text")].some((one) => one.textContent.trim() === text), {}, text);

// The page shows each of these messages, and none of them twice. Others may be there.
export async function hasOnce(page, wanted) {
  const prefix = wanted[0].replace(/\d+$/, "");
  const shown = () => page.$$eval(".chat-msg__text", (all, prefix) => all.map((one) => one.textContent.trim()).filter(
    (text) => text.startsWith(prefix)), prefix);
  const all = (wanted) => {
    const shown = new Set([...document.querySelectorAll(".chat-msg__text")].map((one) => one.textContent.trim()));
    return wanted.every((text) => shown.has(text));
  };
  // If they do not all come, it is said below which.
  await page.waitForFunction(all, {}, wanted).catch(() => {});
  const got = await shown();
  const missing = wanted.filter((text) => !got.includes(text));
  const doubled = got.filter((text, at) => got.indexOf(text) !== at);
  if (missing.length + doubled.length > 0) throw new Error(`missing: ${missing}; twice: ${doubled}; of ${wanted.length}`);
}

// The last things that the pages have written to their consoles.
export function consoles() {
  for (const page of pages) console.log(page.said.slice(-30).map((line) => line.slice(0, 500)).join("\n"), "\n--");
}

export const close = () => browser?.close();
