// @ts-check
// The backend: it creates the accounts and the group, checks passwords, signs tokens, and serves the page.
// No message passes through it.
import { createHash, createHmac, randomUUID, timingSafeEqual } from "node:crypto";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { text } from "node:stream/consumers";

/** @typedef {import("node:http").IncomingMessage} Request */
/** @typedef {[status: number, headers?: Record<string, string>, body?: string]} Answer */

const PORT = 8000;
const WEBSOCKET = "ws://127.0.0.1:8001/ws";
const UPLOADS = "http://127.0.0.1:8001/upload/";
const API = "http://127.0.0.1:8002/api/v1";
const DOMAIN = "localhost";
const ROOMS = `rooms.${DOMAIN}`;
const FULL_NAMES = { alice: "Alice Ames", bob: "Bob Brandt", carol: "Carol Chen" };
const USERS = Object.keys(FULL_NAMES);
const TOKEN_SECONDS = 300;
const FORM_BYTES_MAX = 1000;

/** The path and the type of each file that the browser may get. */
const FILES = new Map([
  ["/", ["public/index.html", "text/html"]],
  ["/style.css", ["public/style.css", "text/css"]],
  ["/page.js", ["public/page.js", "text/javascript"]],
  ["/account.js", ["public/account.js", "text/javascript"]],
  ["/worker.js", ["public/worker.js", "text/javascript"]],
  ["/xmpp.js", ["node_modules/@xmpp/client/dist/xmpp.min.js", "text/javascript"]],
]);

/** @param {string} path */
const read = (path) => readFileSync(new URL(path, import.meta.url), "utf8");
const [API_TOKEN, JWT_SECRET, PASSWORD] = ["api.token", "jwt.secret", "password"].map((name) => read(`state/${name}`).trim());

/**
 * Calls an operation of Stentor's API. It is no error if the thing to create exists already.
 * @param {string} operation
 * @param {object} input
 */
async function call(operation, input = {}) {
  const headers = { authorization: `Bearer ${API_TOKEN}` };
  const answer = await fetch(`${API}/${operation}`, { method: "POST", headers, body: JSON.stringify(input) });
  const output = await answer.json();
  if (!answer.ok && answer.status !== 409) throw new Error(`${operation}: ${output.error}`);
  return output;
}

/** The people become each other's contacts, and get a room in which they have the names of their profiles. */
async function createTeam() {
  const members = USERS.map((name) => `${name}@${DOMAIN}`);
  for (const [user, name] of Object.entries(FULL_NAMES)) {
    await call("user.add", { jid: `${user}@${DOMAIN}` });
    await call("profile.change", { jid: `${user}@${DOMAIN}`, name });
  }
  await call("group.create", { group: `team@${DOMAIN}`, name: "Team", members });
  await call("room.set", { room: `team@${ROOMS}`, roomname: "Team", members, remove_others: true });
}

/**
 * Replace this with the login of your own product. Here, all users have one password.
 * @param {string} name
 * @param {string} password
 */
function isUser(name, password) {
  const [given, expected] = [password, PASSWORD].map((it) => createHash("sha256").update(it).digest());
  return USERS.includes(name) && timingSafeEqual(given, expected);
}

/**
 * A JWT, which the page sends to Stentor as its password.
 * @param {string} name
 */
function signToken(name) {
  // By `iat`, the server refuses the token for a later account of the same name.
  const iat = Math.floor(Date.now() / 1000);
  const parts = [{ alg: "HS256", typ: "JWT" }, { sub: name, iat, exp: iat + TOKEN_SECONDS }];
  const signed = parts.map((part) => Buffer.from(JSON.stringify(part)).toString("base64url")).join(".");
  return `${signed}.${createHmac("sha256", JWT_SECRET).update(signed).digest("base64url")}`;
}

/** @type {Map<string, string>} The user's name for each cookie. */
const logins = new Map();

/**
 * @param {Request} request
 * @returns {Promise<Answer>}
 */
async function logIn(request) {
  if (request.headers["sec-fetch-site"] === "cross-site") return [403];
  if (Number(request.headers["content-length"] ?? Infinity) > FORM_BYTES_MAX) return [413];
  const { name = "", password = "" } = Object.fromEntries(new URLSearchParams(await text(request)));
  if (!isUser(name, password)) return [303, { location: "/#refused" }];
  const cookie = randomUUID();
  logins.set(cookie, name);
  return [303, { location: "/", "set-cookie": `messenger=${cookie}; HttpOnly; SameSite=Strict` }];
}

/**
 * @param {Request} request
 * @returns {Promise<Answer>}
 */
async function answer(request) {
  const cookie = request.headers.cookie?.match(/\bmessenger=([\w-]+)/)?.[1] ?? "";
  switch (`${request.method} ${request.url}`) {
    case "POST /login":
      return logIn(request);
    case "POST /logout":
      logins.delete(cookie);
      return [204];
    case "GET /session": {
      const name = logins.get(cookie);
      if (!name) return [401];
      const session = { name, token: signToken(name), domain: DOMAIN, websocket: WEBSOCKET, pushKey };
      return [200, { "content-type": "application/json", "cache-control": "no-store" }, JSON.stringify(session)];
    }
    default: {
      const [path, type] = FILES.get(request.url ?? "") ?? [];
      if (!path) return [404];
      const policy = `default-src 'self'; connect-src 'self' ${WEBSOCKET} ${UPLOADS}; frame-ancestors 'none'`;
      return [200, { "content-type": `${type}; charset=utf-8`, "content-security-policy": policy }, read(path)];
    }
  }
}

await createTeam();
/** @type {string} The key with which a browser subscribes to Web Push. */
const pushKey = (await call("push.list")).entries[0].public_key;

createServer(async (request, response) => {
  try {
    const [status, headers, body] = await answer(request);
    response.writeHead(status, headers).end(body);
  } catch (error) {
    console.error(error);
    response.writeHead(500).end();
  }
}).listen(PORT, "127.0.0.1", () => {
  console.log(`Open http://localhost:${PORT}/ and log in as one of ${USERS.join(", ")}, with the password ${PASSWORD}`);
});
