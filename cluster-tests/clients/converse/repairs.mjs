// node repairs.mjs URL SERVER DOMAIN PASSWORD with|without [MODULE...]: runs the check of each module in the chat's folder `repairs/`.
// With `with`, it must pass. With `without`, the page gets that one module emptied, and the check must fail.
import assert from "node:assert/strict";
import { tell } from "../common.mjs";
import { blank, close } from "./browser.mjs";
import { network, parameters, url } from "./network.mjs";
import { Scene } from "./repair-scene.mjs";
import connection from "./repairs-connection.mjs";
import contacts from "./repairs-contacts.mjs";
import logins from "./repairs-logins.mjs";
import messages from "./repairs-messages.mjs";
import rooms from "./repairs-rooms.mjs";

// Announcements reach each account, and failed logins count against the address, so these come last.
const CHECKS = { ...connection, ...rooms, ...contacts, ...messages, ...logins };
const [mode, ...chosen] = parameters;

async function modules() {
  const page = await blank();
  const script = await (await page.goto(`${url}start.js`)).text();
  await page.close();
  return [...script.matchAll(/repairs\/([a-z-]+)\.js"/g)].map((found) => found[1]);
}

// The error of a check, or null.
async function failure(name) {
  const scene = await Scene.create(name, mode === "without" ? name : null);
  try {
    await CHECKS[name](scene);
    return null;
  } catch (error) {
    if (mode === "with") console.log(scene.consoles());
    return error;
  } finally {
    network.mend();
    await scene.close();
  }
}

async function story(step) {
  assert.deepEqual((await modules()).sort(), Object.keys(CHECKS).sort(), "each module has a check");
  const wrong = [];
  for (const name of chosen.length > 0 ? chosen : Object.keys(CHECKS)) {
    const error = await failure(name);
    const place = error?.stack.match(/repairs-\w+\.mjs:\d+/)?.[0];
    const outcome = `${mode} ${name}: ${error ? `fails at ${place}: ${error.message.split("\n")[0]}` : "passes"}`;
    if ((error === null) !== (mode === "with")) wrong.push(outcome);
    step(outcome);
  }
  assert.deepEqual(wrong, []);
}

process.exitCode = await tell(story);
await close();
process.exit();
