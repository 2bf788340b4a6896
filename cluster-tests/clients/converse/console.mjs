// node console.mjs LINK DOMAIN: an administrator opens the link of `stentor console`, invites somebody, finds the account,
// resets its password, and bans it.
import assert from "node:assert/strict";
import { tell } from "../common.mjs";
import { blank, close, consoles } from "./browser.mjs";
import { enter, fill, fits, isClean, press, shows } from "./console-pages.mjs";

const [link, domain] = process.argv.slice(2);
const guest = `tybalt@${domain}`;

// Opens the link that the console shows in the guest's own browser, and sends the form there.
async function follow(page, other, name, fields, button) {
  await other.goto(await page.$eval(".share code", (code) => code.textContent));
  await fits(other, name);
  await fill(other, fields);
  await press(other, button);
}

// `change` gives the live page other parts than the server's. The next refresh must restore them, and leave the focus where it is.
async function keepsFocus(page, change) {
  const parts = await page.$eval("[data-live]", (live) => [...live.children].map((part) => part.className).join());
  // In one step, because a refresh replaces the card until it has the focus.
  await page.evaluate(() => {
    const member = document.querySelector(".member");
    // The card of a healthy server has no button.
    member.tabIndex = 0;
    member.focus();
  });
  await page.$eval("[data-live]", change);
  await page.waitForFunction(
    (parts) => [...document.querySelector("[data-live]").children].map((part) => part.className).join() === parts, {}, parts);
  assert.ok(await page.evaluate(() => document.activeElement.matches(".member")), "the refresh has taken the focus away");
}

async function story(step) {
  const page = await enter(link);
  await page.waitForSelector(".member");
  const other = await blank();
  await other.setJavaScriptEnabled(false);
  await other.goto(link);
  await press(other, "Log in");
  assert.match(await other.content(), /This link was already used/);
  await fits(other, "login");
  step("the link logs in once");

  await keepsFocus(page, (live) => live.firstElementChild.remove());
  await keepsFocus(page, (live) => live.prepend(document.createElement("section")));
  step("the live page keeps the focus when it gains or loses a part");

  await press(page, "Invite somebody");
  await fill(page, { note: "For <b>Tybalt</b>" });
  await fits(page, "invite");
  await press(page, "Invite somebody");
  await fits(page, "invited");
  await follow(page, other, "invitation", { username: "tybalt", password: "the first one", repeated: "the first one" }, "Create the account");
  step("a guest has followed an invitation");

  await press(page, "Accounts");
  await page.type("input[type=search]", "Tyb");
  await page.waitForFunction(() => {
    // The first search starts to build the index. If that takes long, the page asks for another search.
    const remark = document.querySelector("#results .remark");
    if (!remark?.textContent.includes("still being indexed")) return document.querySelectorAll("#results tbody tr").length === 1;
    remark.remove();
    document.querySelector("input[type=search]").dispatchEvent(new Event("input", { bubbles: true }));
    return false;
  });
  await press(page, guest);
  await fits(page, "account");
  step("the search has found the account");

  await press(page, "Reset the password");
  await press(page, "Create");
  await fits(page, "reset-link");
  await follow(page, other, "reset", { password: "the second one", repeated: "the second one" }, "Change the password");
  assert.match(await other.content(), /Your password is changed/);
  assert.deepEqual(other.said.filter((line) => /Content.Security.Policy/.test(line)), []);
  step("the guest has a new password");

  await press(page, "← Back");
  await press(page, "Ban");
  await fill(page, { reason: "<b>spam</b>" });
  await press(page, "Try it first");
  await shows(page, ".notice", "Nothing was changed");
  await fits(page, "ban");
  await page.click("[name=_sure]");
  await Promise.all([page.waitForNavigation(), page.click("#submit")]);
  await page.waitForSelector(".notice.good");
  await page.goto(new URL(`/console/accounts?show=${guest}`, link).href);
  await shows(page, "h1 .badge", "Disabled");
  await shows(page, ".notice", "<b>spam</b>");
  await fits(page, "banned");
  step("the account is banned, after a dry run");

  await page.goto(new URL("/console/spreadsheet", link).href);
  const choose = (bytes) => page.$eval("[type=file]", (chooser, content) => {
    const chosen = new DataTransfer();
    chosen.items.add(new File([Uint8Array.from(content)], "staff.csv"));
    chooser.files = chosen.files;
    chooser.dispatchEvent(new Event("change"));
  }, bytes);
  await choose([0xd0, 0xcf, 0x11, 0xe0, 0xa1, 0xb1, 0x1a, 0xe1]);
  await page.waitForSelector(".chooser p:not([hidden])");
  await press(page, "Preview the changes");
  await shows(page, ".notice.bad", "old format .xls");
  await page.click(".chooser button");
  await page.waitForSelector("textarea:not([hidden])");
  await choose([...Buffer.from("Name\r\n"), 0xc8, 0xe2, 0xe0, 0xed, 0x20, 0xcf, 0xe5, 0xf2, 0xf0, 0xee, 0xe2]);
  await page.waitForSelector(".chooser p:not([hidden])");
  await fits(page, "attached-file");
  await press(page, "Preview the changes");
  await shows(page, "td", "Иван Петров");
  step("the server reads the bytes of a chosen file, here in Windows-1251");

  for (const name of await page.$$eval("nav a", (links) => links.map((one) => one.textContent))) {
    await press(page, name);
    assert.equal(await page.$eval("nav [aria-current]", (one) => one.textContent), name);
    assert.doesNotMatch(await page.title(), /^(Not |That did not|Server error)/);
    await fits(page, name.toLowerCase().replaceAll(" ", "-"));
  }
  await press(page, "Audit log");
  await shows(page, "td", "user ban");
  isClean(page, link);
  step("each page of the menu fits, and the audit log has the ban");

  await press(page, "Log out");
  await page.waitForSelector("input[name=address]");
}

const code = await tell(story, consoles);
await close();
process.exit(code);
