// node firefox.mjs URL SERVER DOMAIN PASSWORD: alice and bob use the chat in Debian's Firefox, which is controlled by WebDriver BiDi.
import assert from "node:assert/strict";
import puppeteer from "puppeteer-core";
import { DEADLINE, operate, tell } from "../common.mjs";
import { enter, hasOnce, logIn, say, sees, turnTo } from "./browser.mjs";
import { createAccounts, domain, network, password, temporaryFile, url } from "./network.mjs";
import { click, shows } from "./repair-scene.mjs";

const [alice, bob] = await createAccounts("alice", "bob");
const room = `hall@rooms.${domain}`;

// Puppeteer's profile already has no updates, telemetry or safe browsing.
const NO_BACKGROUND_TRAFFIC = {
  "network.captive-portal-service.enabled": false,
  "network.connectivity-service.enabled": false,
  "network.trr.mode": 5,
  "dom.push.connection.enabled": false,
  "browser.region.network.url": "",
  "media.gmp-manager.updateEnabled": false,
  // Whatever remains stays on this machine: each name resolves to it.
  "network.dns.forceResolve": "127.0.0.1",
  "network.proxy.type": 0,
};

const firefox = await puppeteer.launch({
  browser: "firefox", executablePath: "/usr/bin/firefox-esr", headless: true, acceptInsecureCerts: true,
  extraPrefsFirefox: NO_BACKGROUND_TRAFFIC, timeout: DEADLINE,
});
const said = [];

async function open(jid) {
  const page = await (await firefox.createBrowserContext()).newPage();
  page.setDefaultTimeout(DEADLINE);
  page.on("console", (message) => said.push(message.text()));
  await page.setViewport({ width: 1100, height: 750 });
  await page.goto(url);
  await logIn(page, jid, password);
  return page;
}

async function story(step) {
  const a = await open(alice), b = await open(bob);
  await turnTo(a, bob);
  await turnTo(b, alice);
  await say(a, "message1");
  await sees(b, "message1");
  await (await a.waitForSelector("input.fileupload")).uploadFile(temporaryFile("picture.png", await a.screenshot()));
  await b.waitForFunction(() => document.querySelector('converse-chat img[src$="picture.png"]')?.naturalWidth > 0);
  step("logged in, talked, and sent a picture");

  await a.reload();
  await turnTo(a, bob);
  network.stall();
  await say(a, "message2");
  await a.waitForSelector(".waiting-note");
  await operate("session", "kick", alice);
  await operate("group", "create", `hall@${domain}`, alice, bob, "--room");
  network.drop();
  for (const page of [a, b]) await hasOnce(page, ["message1", "message2"]);
  for (const page of [a, b]) await enter(page, room);
  await say(a, "Hello all");
  await sees(b, "Hello all");
  step("a message arrived once after a reload, a stall and the end of the session, and a new room appeared");

  const [{ id, software, device }, ...others] = await operate("device", "list", bob);
  assert.deepEqual([software, device, others], ["Web chat", "Firefox, Linux", []]);
  await Promise.all([b.waitForNavigation(), operate("device", "remove", bob, id)]);
  await shows(b, "#converse-login .alert-info", "You were logged out");
  await click(a, "a.show-profile");
  await click(a, "converse-profile-modal.show .modal-footer .btn-danger");
  await Promise.all([a.waitForNavigation(), click(a, "converse-confirm-modal.show [type=submit]")]);
  assert.equal(await (await a.waitForSelector("input[name=password]")).evaluate((input) => input.value), "");
  assert.deepEqual(await operate("device", "list", alice), []);
  step("a removed device says so, and a logout leaves an empty form");
}

process.exitCode = await tell(story, () => console.log(said.slice(-40).join("\n")));
await firefox.close();
process.exit();
