// node console-state.mjs LINK DOMAIN: the console's script keeps what a person has chosen, and says when a page is out of date.
import assert from "node:assert/strict";
import { operate, tell } from "../common.mjs";
import { close, consoles } from "./browser.mjs";
import { enter, fill, fits, isClean, press, shows, tick } from "./console-pages.mjs";

const [link, domain] = process.argv.slice(2);
const SECOND = "shop.example";

// Runs a command whose JSON is followed by a warning. A command that fails ends the story by itself.
const operateWithWarning = (...words) => operate(...words).catch((error) => assert.ok(error instanceof SyntaxError));

async function search(page, text) {
  await page.$eval("input[type=search]", (input) => input.select());
  await page.type("input[type=search]", text);
  await page.waitForFunction((text) => {
    const rows = document.querySelectorAll("#results tbody tr");
    if (rows.length === 1 && rows[0].textContent.includes(text)) return true;
    // The first search starts to build the index.
    document.querySelector("input[type=search]").dispatchEvent(new Event("input", { bubbles: true }));
    return false;
  }, { polling: 500 }, text);
}

async function story(step) {
  await operateWithWarning("domain", "create", SECOND);
  await operateWithWarning("user", "create", `bert@${domain}`, "--password", "a-long-password");
  await operate("group", "create", `sales@${SECOND}`, "--name", "Sellers");
  const page = await enter(link);

  await page.waitForFunction(() => {
    document.querySelector(".concerns a")?.focus();
    return document.activeElement.matches(".concerns a");
  });
  await operateWithWarning("domain", "create", "third.example");
  await shows(page, ".concerns", "third.example");
  assert.ok(await page.evaluate(() => document.activeElement.matches(".concerns a")), "the refresh has taken the focus away");
  step("a warning changes while its link has the focus");

  await page.setOfflineMode(true);
  await shows(page, "#stale", "not responding");
  await fits(page, "offline");
  await page.setOfflineMode(false);
  await page.waitForSelector("#stale", { hidden: true });
  await press(page, "Accounts");
  await page.setOfflineMode(true);
  await page.type("input[type=search]", "x");
  await shows(page, "#stale", "out of date");
  await page.setOfflineMode(false);
  step("the first page and a search say that the connection is lost");

  for (const name of ["alice", "bert"]) {
    await search(page, name);
    await tick(page, `Select ${name}`);
  }
  await Promise.all([page.waitForNavigation(), page.select("[name=domain]", domain)]);
  await shows(page, ".also", "alice");
  await fits(page, "ticks");
  await press(page, "Disable");
  await shows(page, "h2", "2 accounts");
  step("ticks outlast a search and a filter");

  await press(page, "Overview");
  await press(page, "Invite somebody");
  await fill(page, { name: "carl" });
  await page.select("[name=host]", SECOND);
  await shows(page, "#name-help", SECOND);
  await tick(page, "Sellers");
  await fits(page, "second-domain");
  await press(page, "Invite somebody");
  const [invitation] = await operate("invitation", "list");
  assert.deepEqual([invitation.host, invitation.name, invitation.groups.length], [SECOND, "carl", 1]);
  await press(page, "Spreadsheet");
  await page.select("[name=host]", SECOND);
  await page.waitForSelector(`a[href*="export"][href*="${SECOND}"]`);
  step("the chosen domain is used, with its groups");

  await press(page, "Overview");
  const [token] = await operate("token", "list");
  await operate("token", "delete", token.id);
  await page.waitForSelector("input[name=address]");
  isClean(page, link);
  step("the first page asks for a new login when its own has ended");
}

const code = await tell(story, consoles);
await close();
process.exit(code);
