// node double-tap.mjs LINK WEB DOMAIN: people tap twice and reload, with 400 ms of latency. The public pages run without scripts.
import assert from "node:assert/strict";
import { tell } from "../common.mjs";
import { blank, close, consoles } from "./browser.mjs";
import { enter, fill, fits, shows } from "./console-pages.mjs";

const [link, web, domain] = process.argv.slice(2);
const LATENCY_MS = 400, TAP_INTERVAL_MS = 200;

const slowDown = (page) => page.emulateNetworkConditions({ latency: LATENCY_MS, download: -1, upload: -1 });
const open = (page, path) => page.goto(new URL(path, link).href);
const secret = (page) => page.$eval(".share code", (code) => code.textContent);
const passwords = (password) => ({ password, repeated: password });

// Clicks a form's button twice, so that the second request replaces the first.
async function tapTwice(page, selector) {
  const button = await page.$(selector);
  await button.scrollIntoView();
  const { x, y } = await button.clickablePoint();
  const navigation = page.waitForNavigation();
  await page.mouse.click(x, y);
  await new Promise((resume) => setTimeout(resume, TAP_INTERVAL_MS));
  await page.mouse.click(x, y);
  await navigation;
}

// Sends a form of the console twice, and reloads its result. Returns the secret that both show.
async function create(page, operation, fields) {
  await open(page, `/console/do/${operation}`);
  await fill(page, fields);
  await tapTwice(page, "#submit");
  const first = await secret(page);
  await page.reload();
  assert.equal(await secret(page), first);
  return first;
}

// Chooses a large photo, and saves in the same moment.
const savePhoto = (page) => Promise.all([page.waitForNavigation(), page.$eval("#file", async (chooser) => {
  const canvas = Object.assign(document.createElement("canvas"), { width: 4000, height: 3000 });
  Object.assign(canvas.getContext("2d"), { fillStyle: "teal" }).fillRect(0, 0, 4000, 3000);
  const chosen = new DataTransfer();
  chosen.items.add(new File([await new Promise((done) => canvas.toBlob(done, "image/jpeg"))], "me.jpg"));
  chooser.files = chosen.files;
  chooser.dispatchEvent(new Event("change"));
  chooser.form.requestSubmit();
})]);

async function story(step) {
  const office = await enter(link);
  await slowDown(office);
  await create(office, "token.create", { name: "backend" });
  const invitation = await create(office, "invite", { note: "The new cook" });
  for (const [path, text] of [["/console/tokens", "backend"], ["/console/invitations", "The new cook"]]) {
    await open(office, path);
    assert.equal(await office.$$eval("tbody tr", (rows, text) => rows.filter((row) => row.textContent.includes(text)).length, text), 1);
  }
  step("the console has created one token and one invitation");

  const phone = await blank();
  await phone.setJavaScriptEnabled(false);
  await slowDown(phone);
  await phone.goto(`${invitation}/`);
  await fill(phone, { username: "cook", ...passwords("the first password") });
  await tapTwice(phone, "form button");
  await shows(phone, "h1", "Your account is ready");
  await phone.goto(await create(office, "user.reset", { jid: `cook@${domain}` }));
  await fill(phone, passwords("the second password"));
  await tapTwice(phone, "form button");
  await shows(phone, "h1", "Your password is changed");
  step("the invitation and the reset say that they worked");

  await phone.goto(`${web}/account/`);
  await fill(phone, { address: "cook", password: "the second password" });
  await tapTwice(phone, "form button");
  await fill(phone, { current: "the second password", ...passwords("the third password") });
  await tapTwice(phone, "[action=password] button");
  await shows(phone, "#news", "Your password is changed");
  await phone.setJavaScriptEnabled(true);
  await phone.goto(`${web}/account/`);
  await savePhoto(phone);
  assert.equal(await phone.$eval(".picture", (picture) => picture.naturalWidth), 192);
  await phone.type("#last", "the third password");
  await tapTwice(phone, "[action=delete] button");
  await shows(phone, "h1", "Your account is deleted");
  await phone.reload();
  await shows(phone, "h1", "Your account is deleted");
  await fits(phone, "own-deleted");
  step("the account page has changed the password, saved a large photo and deleted the account");
}

const code = await tell(story, consoles);
await close();
process.exit(code);
