// node console-proxy.mjs LINK DOMAIN PASSWORD: an administrator uses the console behind a reverse proxy with HTTPS.
import assert from "node:assert/strict";
import { operate, tell } from "../common.mjs";
import { close, consoles } from "./browser.mjs";
import { enter, fill, isClean, press, shows } from "./console-pages.mjs";

const [link, domain, password] = process.argv.slice(2);
const alice = `alice@${domain}`;

async function story(step) {
  assert.match(link, /^https:/);
  const page = await enter(link);
  const [cookie] = await page.browserContext().cookies();
  assert.ok(cookie.secure && cookie.httpOnly);
  await page.waitForResponse((response) => response.url().endsWith("?live=yes") && response.ok());
  step("the link logs in, and the first page is live");

  await press(page, "Spreadsheet");
  // Longer than the default limit of nginx.
  await fill(page, { file: `Name,Remark\nAnna Roth,${"x".repeat(1_200_000)}` });
  await press(page, "Preview the changes");
  assert.match(await page.title(), /· Stentor$/);
  step("a large form arrives");

  await press(page, "Log out");
  await operate("admin", "add", alice, "--role", "administer");
  await page.goto(new URL(`/console/accounts?show=${alice}`, link).href);
  await fill(page, { address: alice, password });
  await press(page, "Log in");
  await shows(page, "h1", alice);
  await press(page, "Change the name");
  await fill(page, { name: "Alice Liddell" });
  await Promise.all([page.waitForNavigation(), page.click("#submit")]);
  await page.waitForSelector(".notice.good");
  await shows(page, "h1", "Alice Liddell");
  isClean(page, link);
  step("a password leads to the requested page, and a form back to it");
}

const code = await tell(story, consoles);
await close();
process.exit(code);
