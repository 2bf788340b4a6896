// Steps in the console that its stories share. With the variable SCREENSHOTS, each page is saved to that folder.
import assert from "node:assert/strict";
import axe from "axe-core";
import { blank } from "./browser.mjs";

export const shows = (page, selector, text) => page.waitForFunction(
  (selector, text) => [...document.querySelectorAll(selector)].some((one) => one.textContent.includes(text)), {}, selector, text);

// Follows the link or presses the button with this text, by the keyboard.
export async function press(page, text) {
  // In one step, because a live page replaces the parts that do not have the focus.
  await page.waitForFunction((text) => {
    const target = [...document.querySelectorAll("main a, main button, header a, header button")].find(
      (one) => one.textContent.trim() === text);
    target?.focus();
    return target !== undefined;
  }, {}, text);
  await Promise.all([page.waitForNavigation(), page.keyboard.press("Enter")]);
}

export async function fill(page, fields) {
  for (const [name, value] of Object.entries(fields)) {
    await page.$eval(`[name=${name}]:not([type=hidden])`, (input, value) => { input.value = value; }, value);
  }
}

// Clicks the box whose label begins with this text. In one step, because a search replaces the boxes.
export const tick = (page, label) => page.evaluate((label) => [...document.querySelectorAll("[type=checkbox]")].find(
  (box) => (box.ariaLabel ?? box.labels[0].textContent).startsWith(label)).click(), label);

// The page fits a phone and a desktop, and axe-core finds nothing in it.
export async function fits(page, name) {
  for (const width of [390, 1280]) {
    await page.setViewport({ width, height: 720 });
    if (process.env.SCREENSHOTS) await page.screenshot({ path: `${process.env.SCREENSHOTS}/${name}-${width}.png`, fullPage: true });
    const isCut = () => [document.documentElement, ...document.querySelectorAll(".scroll")].some(
      (one) => one.scrollWidth > one.clientWidth);
    assert.ok(!await page.evaluate(isCut), `${name} is wider than ${width}`);
  }
  if (!page.isJavaScriptEnabled()) return;
  await page.evaluate(axe.source);
  const { violations } = await page.evaluate(() => globalThis.axe.run({ resultTypes: ["violations"], preload: false }));
  assert.deepEqual(violations.map(({ id, nodes }) => `${name}: ${id}: ${nodes[0].html}`), []);
}

// A new browser that has opened the link.
export async function enter(link) {
  const page = await blank();
  await page.goto(link);
  await page.waitForSelector("nav");
  return page;
}

// The page has asked no other site, and neither a script nor the Content-Security-Policy has complained.
export function isClean(page, link) {
  assert.deepEqual(page.requests.filter((url) => new URL(url).origin !== new URL(link).origin), []);
  assert.deepEqual(page.said.filter((line) => /^error: |Content.Security.Policy/.test(line)), []);
}
