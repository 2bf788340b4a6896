// @ts-check
// The push services of the trial, each as a function that makes a new device.
import assert from "node:assert/strict";
import { createECDH, randomBytes, verify } from "node:crypto";
import { readFileSync } from "node:fs";
import { createServer } from "node:https";
import { createRequire } from "node:module";
import { text } from "node:stream/consumers";
import { start, stentorJson, until } from "./trial.mjs";
import { startWebPush, subscribe } from "./web-push.mjs";

/** @type {{ decrypt(body: Buffer, keys: object): Buffer }} */
const ece = createRequire(import.meta.url)("http_ece");

/**
 * @typedef {object} Device
 * @property {Record<string, string>} form The fields with which its app registers.
 * @property {() => Promise<string[]>} received The payloads that the service has accepted for it, decrypted.
 * @property {() => Promise<unknown>} [uninstall] Makes the service answer that it is gone.
 */

const newToken = () => randomBytes(32).toString("hex");

const apns = start("java", "-Dfile.encoding=UTF-8", "-cp", `.:${process.env.JARS}/*`, "MockApns", "8443");

/** @param {string} command */
function tellApns(command) {
  apns.child.stdin.write(`${command}\n`);
  return until(() => apns.lines.includes(command));
}

/** @returns {Promise<Required<Device>>} */
export async function iPhone() {
  const token = newToken();
  await tellApns(`install ${token}`);
  const accepted = () => apns.lines.filter((line) => line.startsWith(`${token}\taccepted\t`));
  return {
    form: { device_id: token },
    received: async () => accepted().map((line) => line.split("\t")[3]),
    uninstall: () => tellApns(`uninstall ${token}`),
  };
}

/** @returns {Promise<Required<Device>>} */
export async function browser() {
  /** @type {{ entries: { name: string, public_key: string }[] }} */
  const { entries } = await stentorJson("push", "list");
  const { endpoint, keys, received, expire } = await subscribe(entries.find((app) => app.name === "web")?.public_key ?? "");
  return { form: { endpoint, ...keys }, received, uninstall: expire };
}

/** The keys of a subscription (RFC 8291), and a function that decrypts with them. */
export function newKeys() {
  const [privateKey, authSecret] = [createECDH("prime256v1"), randomBytes(16)];
  return {
    keys: { p256dh: privateKey.generateKeys("base64url"), auth: authSecret.toString("base64url") },
    /** @param {Buffer} body */
    decrypt: (body) => ece.decrypt(body, { version: "aes128gcm", privateKey, authSecret }).toString(),
  };
}

const NTFY = "http://127.0.0.1:8091";

/** @returns {Promise<Device>} A phone with UnifiedPush. */
export async function ntfyPhone() {
  const [topic, { keys, decrypt }] = [`${NTFY}/up${newToken().slice(0, 12)}`, newKeys()];
  const received = async () => {
    const lines = (await (await fetch(`${topic}/json?poll=1`)).text()).split("\n").filter(Boolean);
    return lines.map((line) => decrypt(Buffer.from(JSON.parse(line).message, "base64")));
  };
  return { form: { endpoint: `${topic}?up=1`, ...keys }, received };
}

/** The port of our own mock. It plays FCM, for which there is none to install, and a Web Push service with TLS. */
export const MOCK_PORT = 8444;
/** @type {Map<string, string[]>} The accepted requests for each token of FCM. */
const androids = new Map();
/** @type {string[]} The paths of all requests. */
export const mockPaths = [];

/**
 * @param {import("node:http").IncomingMessage} request
 * @param {string} body
 * @returns {[status: number, answer: object]}
 */
function answerAsMock({ url = "", headers }, body) {
  mockPaths.push(url);
  if (url.startsWith("/web-push/")) return [201, {}];
  if (url === "/token") {
    const [header, claims, signature] = new URLSearchParams(body).get("assertion")?.split(".") ?? [];
    const signed = Buffer.from(`${header}.${claims}`);
    const isSigned = verify("sha256", signed, readFileSync("rsa.key"), Buffer.from(signature, "base64url"));
    return isSigned ? [200, { access_token: "granted", expires_in: 3600 }] : [400, { error: "invalid_grant" }];
  }
  if (headers.authorization !== "Bearer granted") return [401, { error: { status: "UNAUTHENTICATED" } }];
  if (url !== "/v1/projects/chat/messages:send") return [404, { error: { status: "NOT_FOUND" } }];
  const { token, data } = JSON.parse(body).message;
  const isValid = !("from" in data) && Object.values(data).every((value) => typeof value === "string");
  if (!isValid) return [400, { error: { status: "INVALID_ARGUMENT" } }];
  if (!androids.has(token)) return [404, { error: { status: "NOT_FOUND", details: [{ errorCode: "UNREGISTERED" }] } }];
  androids.get(token)?.push(body);
  return [200, { name: "projects/chat/messages/1" }];
}

/** @returns {Promise<Required<Device>>} */
export async function android() {
  const token = newToken();
  androids.set(token, []);
  return {
    form: { device_id: token },
    received: async () => androids.get(token) ?? [],
    uninstall: async () => assert.ok(androids.delete(token)),
  };
}

export async function startServices() {
  createServer({ cert: readFileSync("service.crt"), key: readFileSync("service.key") }, async (request, response) => {
    const [status, answer] = answerAsMock(request, await text(request));
    response.writeHead(status).end(JSON.stringify(answer));
  }).listen(MOCK_PORT, "127.0.0.1");
  // Without the exemption, ntfy would answer 429 to the trial's polling.
  start("env", "NTFY_LOG_LEVEL=error", "ntfy", "serve", "--listen-http", new URL(NTFY).host,
    "--visitor-request-limit-exempt-hosts", "127.0.0.1");
  await Promise.all([startWebPush(), until(() => fetch(`${NTFY}/v1/health`))]);
}
