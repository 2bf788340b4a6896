// The checks of repairs.mjs for logins, devices and the logout.
import assert from "node:assert/strict";
import { operate } from "../common.mjs";
import { logIn, turnTo } from "./browser.mjs";
import { domain, network, password, url } from "./network.mjs";
import { click, photograph, shows } from "./repair-scene.mjs";

const ERROR = "#converse-login .alert-danger";
const NOTICE = "#converse-login .alert-info";

const passwordField = async (page) => (await page.waitForSelector("input[name=password]")).evaluate((input) => input.value);

// Everything that the site has stored in the browser, as text.
const storedText = (page) => page.evaluate(async () => {
  const result = (request) => new Promise((resolve) => { request.onsuccess = () => resolve(request.result); });
  const values = [{ ...localStorage }, { ...sessionStorage }];
  for (const { name } of await indexedDB.databases()) {
    const database = await result(indexedDB.open(name));
    for (const store of database.objectStoreNames) values.push(await result(database.transaction(store).objectStore(store).getAll()));
    database.close();
  }
  return JSON.stringify(values);
});

async function logOut(page) {
  await click(page, "a.show-profile");
  await click(page, "converse-profile-modal.show .modal-footer .btn-danger");
  await Promise.all([page.waitForNavigation(), click(page, "converse-confirm-modal.show [type=submit]")]);
}

async function isLoggedOut(page, jid) {
  assert.equal(await passwordField(page), "");
  const stored = await storedText(page);
  for (const secret of [password, "scram_keys", "token"]) assert.ok(!stored.includes(secret), `${secret} is stored`);
  assert.deepEqual(await operate("device", "list", jid), []);
  await page.reload();
  assert.equal(await passwordField(page), "");
}

export default {
  async "domain-heading"(scene) {
    await shows(await scene.visit(), "converse-brand-logo", domain);
  },

  async "account-link"(scene) {
    const page = await scene.open();
    assert.equal(await (await page.waitForSelector("a.account-link", { visible: true })).evaluate((link) => link.pathname), "/account/");
    await photograph(page, "account-link");
  },

  async "address-spaces"(scene) {
    const page = await scene.visit();
    await logIn(page, `${scene.alice.split("@")[0]} `, password);
    await turnTo(page, scene.bob);
  },

  async "device-login"(scene) {
    const laptop = await scene.open();
    const phone = await scene.visit();
    await phone.setUserAgent({ userAgent: "Mozilla/5.0 (Android 15; Mobile; rv:140.0) Gecko/140.0 Firefox/140.0" });
    await logIn(phone, scene.alice, password);
    await turnTo(phone, scene.bob);
    await laptop.reload();
    await turnTo(await scene.visit(laptop), scene.bob);
    assert.ok(!(await storedText(phone)).includes("scram_keys"));
    await phone.goto("about:blank");

    const account = await scene.visit(laptop);
    await account.goto(new URL("/account/", url).href);
    await account.type("form input:not([type=hidden], [type=password])", scene.alice);
    await account.type("input[type=password]", password);
    await Promise.all([account.waitForNavigation(), account.keyboard.press("Enter")]);
    const devices = await account.$$eval(".row:has(button[name=id]) bdi", (names) => names.map((one) => one.textContent));
    assert.deepEqual(devices.sort(), ["Chrome, Linux", "Firefox, Android", "Web chat", "Web chat"]);
    await account.$eval("button[name=id]", (button) => button.scrollIntoView({ block: "center" }));
    await photograph(account, "devices");
    await Promise.all([account.waitForNavigation(), account.$$eval(".row:has(button[name=id])", (rows) => {
      rows.find((row) => row.textContent.includes("Android")).querySelector("button").click();
    })]);

    await phone.goto(url);
    await shows(phone, NOTICE, "You were logged out");
    await laptop.bringToFront();
    await laptop.reload();
    await turnTo(laptop, scene.bob);
  },

  async "ended-login"(scene) {
    const page = await scene.chat();
    await operate("device", "remove", scene.alice, (await operate("device", "list", scene.alice))[0].id);
    await shows(page, NOTICE, "You were logged out");
    await photograph(page, "ended");
    await logIn(page, scene.alice, password);
    await turnTo(page, scene.bob);

    await page.goto((await operate("user", "reset", scene.alice)).url);
    for (const input of await page.$$("input[type=password]")) await input.type("another long password");
    await Promise.all([page.waitForNavigation(), page.keyboard.press("Enter")]);
    await page.goto(url);
    await shows(page, NOTICE, "You were logged out");
    await logIn(page, scene.alice, "another long password");
    await turnTo(page, scene.bob);
  },

  async logout(scene) {
    const page = await scene.chat();
    const tab = await scene.visit(page);
    await turnTo(tab, scene.bob);
    await page.bringToFront();
    await logOut(page);
    await isLoggedOut(page, scene.alice);
    await tab.bringToFront();
    await tab.waitForSelector("input[name=password]");

    const shared = await scene.visit();
    await click(shared, "input[name=trusted]");
    await logIn(shared, scene.alice, password);
    await turnTo(shared, scene.bob);
    await shared.reload();
    await turnTo(shared, scene.bob);
    await (await scene.visit(shared)).waitForSelector("input[name=password]");
    await shared.bringToFront();
    await logOut(shared);
    await isLoggedOut(shared, scene.alice);
    assert.ok(!(await storedText(shared)).includes(scene.bob), "a device that is not trusted keeps no contact");
  },

  async "refilled-form"(scene) {
    await operate("user", "disable", scene.alice);
    const page = await scene.visit();
    await logIn(page, scene.alice, password);
    await page.waitForSelector(ERROR, { visible: true });
    assert.equal(await passwordField(page), "");
  },

  async "disabled-account"(scene) {
    await operate("user", "disable", scene.alice);
    const page = await scene.visit();
    await logIn(page, scene.alice, password);
    await shows(page, ERROR, "This account is disabled or deleted");
  },

  async "login-errors"(scene) {
    const page = await scene.visit();
    await page.waitForSelector("input[name=password]");
    network.cut();
    await logIn(page, scene.alice, password);
    await shows(page, ERROR, "The server did not respond");
    network.mend();
    for (let attempt = 0; attempt < 10; attempt += 1) {
      await page.reload();
      await logIn(page, scene.alice, "a wrong password");
      await page.waitForSelector(ERROR, { visible: true });
    }
    await logIn(page, scene.alice, password);
    await shows(page, ERROR, "Too many logins");
    await photograph(page, "too-many");
  },
};
