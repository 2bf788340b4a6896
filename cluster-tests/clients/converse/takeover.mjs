// node takeover.mjs LINK MEMBER COMMAND...: the console's first page is open while the command kills a member of three.
// SECONDS_BEFORE and SECONDS_AFTER let the charts fill, for a picture.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { setTimeout } from "node:timers/promises";
import { tell } from "../common.mjs";
import { close, consoles } from "./browser.mjs";
import { enter, fits, isClean, press, shows } from "./console-pages.mjs";

const [link, victim, command, ...words] = process.argv.slice(2);

// Waits until so many members have all slots among them, and all of them report their sessions.
const served = (page, count) => page.waitForFunction((count) => {
  const owners = [...document.querySelectorAll(".member")].filter((one) => one.dataset.slots !== "0");
  const slots = owners.reduce((sum, one) => sum + Number(one.dataset.slots), 0);
  return owners.length === count && slots === 4096 && owners.every((one) => /\d/.test(one.querySelector("dd").textContent));
}, {}, count);

async function story(step) {
  const page = await enter(link);
  await served(page, 3);
  await page.waitForFunction(() => [...document.querySelectorAll(".figure")].filter(
    (one) => parseFloat(one.textContent) > 0).length >= 3);
  await page.evaluate(() => { globalThis.isSamePage = true; });
  await setTimeout(1000 * (process.env.SECONDS_BEFORE ?? 0));
  await fits(page, "cluster");
  step("three members share the slots, and the charts show their traffic");

  execFileSync(command, words);
  await shows(page, `[data-member=${victim}]`, "Crashed");
  await served(page, 2);
  await shows(page, ".concerns", `${victim} has crashed`);
  await shows(page, "[data-live] table", "A cluster member has crashed");
  assert.ok(await page.evaluate(() => globalThis.isSamePage));
  await setTimeout(1000 * (process.env.SECONDS_AFTER ?? 0));
  await fits(page, "takeover");
  await page.emulateMediaFeatures([{ name: "prefers-color-scheme", value: "dark" }]);
  await fits(page, "takeover-dark");
  step(`without a reload, the page shows that the others have the slots of ${victim}`);

  await press(page, "Dismiss");
  await fits(page, "dismiss");
  await press(page, "Dismiss");
  await shows(page, "main", `The cluster member ${victim} is dismissed`);
  assert.equal(await page.$(`[data-member=${victim}]`), null);
  isClean(page, link);
  step(`${victim} is dismissed`);
}

const code = await tell(story, consoles);
await close();
process.exit(code);
