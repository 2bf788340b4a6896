// @ts-check
// The push service of a browser, played by web-push-testing. It checks the VAPID signature, and decrypts.
import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { start, until } from "./trial.mjs";

const PORT = "8090";

/**
 * @param {string} path
 * @param {object} fields
 */
async function post(path, fields = {}) {
  const request = { method: "POST", headers: { "content-type": "application/json" }, body: JSON.stringify(fields) };
  const answer = await fetch(`http://localhost:${PORT}/${path}`, request);
  assert.equal(answer.status, 200, path);
  return answer;
}

export async function startWebPush() {
  start("node", fileURLToPath(import.meta.resolve("web-push-testing/src/bin/server.js")), PORT);
  await until(() => post("status"));
}

/**
 * A new subscription, as a browser makes it.
 * @param {string} applicationServerKey The public key of the app, in base64 for URLs.
 */
export async function subscribe(applicationServerKey) {
  /** @type {{ data: { endpoint: string, keys: { p256dh: string, auth: string }, clientHash: string } }} */
  const { data: { endpoint, keys, clientHash } } = await (await post("subscribe", { applicationServerKey })).json();
  return {
    endpoint,
    keys,
    /** @returns {Promise<string[]>} All decrypted payloads so far. */
    received: async () => (await (await post("get-notifications", { clientHash })).json()).data.messages,
    expire: () => post(`expire-subscription/${clientHash}`),
  };
}
