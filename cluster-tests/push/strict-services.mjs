// @ts-check
// Mocks of APNs, FCM and Web Push that enforce the rules in the services' documentation. Each notes the rules that a request
// has broken in `violations`, and refuses it as the service would.
import { verify } from "node:crypto";
import { readFileSync } from "node:fs";
import { createSecureServer } from "node:http2";
import { createServer } from "node:https";
import { buffer } from "node:stream/consumers";
import { setTimeout as pause } from "node:timers/promises";

const TLS = { cert: readFileSync("service.crt"), key: readFileSync("service.key") };
/** Milliseconds that a service takes to respond. */
const LATENCY = 50;
const PAYLOAD_BYTES_MAX = 4096;
/** Mozilla takes no more for Firefox on Android. */
const ANDROID_BYTES_MAX = 3070;
const TOPIC = "org.example.chat";

/** @type {string[]} */
export const violations = [];

/**
 * The claims of a token that the key of the test has signed with ES256.
 * @param {string} token
 */
function claimsOf(token) {
  const [header, claims, signature] = token.split(".");
  const key = { key: readFileSync("p256.pub"), dsaEncoding: /** @type {const} */ ("ieee-p1363") };
  const isSigned = verify("sha256", Buffer.from(`${header}.${claims}`), key, Buffer.from(signature, "base64url"));
  return isSigned ? JSON.parse(Buffer.from(claims, "base64url").toString()) : undefined;
}

/**
 * The reason for which Apple would refuse a notification, whether it comes directly or through FCM.
 * @param {Record<string, unknown>} headers
 * @param {{ aps?: Record<string, unknown> }} payload
 */
function appleRefusal(headers, payload) {
  const type = headers["apns-push-type"];
  const isShown = ["alert", "badge", "sound"].some((key) => key in (payload.aps ?? {}));
  if (Buffer.byteLength(JSON.stringify(payload)) > PAYLOAD_BYTES_MAX) return "PayloadTooLarge";
  if (type !== "voip" && type !== (isShown ? "alert" : "background")) return "InvalidPushType";
  if (type === "background" && headers["apns-priority"] !== "5") return "BadPriority";
  if (String(headers["apns-collapse-id"] ?? "").length > 64) return "BadCollapseId";
  return undefined;
}

export const apple = {
  connections: 0,
  /** @type {{ at: number, token: string, headers: Record<string, unknown>, payload: any }[]} */
  accepted: [],
};

/** Allows one stream until a request has shown its token. A token lasts an hour, and changes at most every 20 minutes. */
function startApple() {
  const server = createSecureServer({ ...TLS, settings: { maxConcurrentStreams: 1 } });
  server.on("session", (session) => {
    apple.connections += 1;
    let known = { bearer: "", iat: 0 };
    let lastStream = -1;
    session.on("stream", async (stream, headers) => {
      // Node refuses a stream above the limit by itself, which leaves a gap in the numbers.
      if (stream.id !== lastStream + 2) violations.push("APNs: a stream was opened above the limit");
      lastStream = stream.id ?? 0;
      stream.on("error", () => violations.push("APNs: a stream was reset"));
      const payload = JSON.parse((await buffer(stream)).toString());
      const bearer = String(headers.authorization).replace("bearer ", "");
      const iat = bearer === known.bearer ? known.iat : claimsOf(bearer)?.iat;
      const topic = headers["apns-push-type"] === "voip" ? `${TOPIC}.voip` : TOPIC;
      const reason = (!iat && "InvalidProviderToken")
        || (Date.now() / 1000 - iat > 3600 && "ExpiredProviderToken")
        || (bearer !== known.bearer && iat - known.iat < 1200 && "TooManyProviderTokenUpdates")
        || (headers["apns-topic"] !== topic && "BadTopic")
        || appleRefusal(headers, payload);
      await pause(LATENCY);
      if (reason) {
        violations.push(`APNs: ${reason}`);
      } else {
        if (!known.bearer) session.settings({ maxConcurrentStreams: 1000 });
        known = { bearer, iat };
        apple.accepted.push({ at: performance.now(), token: String(headers[":path"]).split("/")[3], headers, payload });
      }
      stream.respond({ ":status": reason ? 400 : 200 });
      stream.end(reason ? JSON.stringify({ reason }) : "");
    });
  });
  server.listen(8443, "127.0.0.1");
}

export const google = {
  /** @type {{ at: number, message: any }[]} */
  accepted: [],
  /** @type {Map<string, number>} When each token that begins with `quota` was refused. */
  refusedAt: new Map(),
};

/**
 * The number on an Android app's icon. Each notification adds its count, or else one, and replaces the one with its tag.
 * @param {string} token
 */
export function androidBadge(token) {
  const shown = google.accepted.flatMap(({ message }) => (message.token === token && message.android?.notification) || []);
  const tray = new Map(shown.map((notification) => [notification.tag ?? notification, notification.notification_count || 1]));
  return [...tray.values()].reduce((sum, count) => sum + count, 0);
}

/**
 * Refuses the first message for a token that begins with `quota`. Its retry has to wait for a minute.
 * @param {Buffer} body
 * @returns {[status: number, response: object]}
 */
function respondAsGoogle(body) {
  const { message } = JSON.parse(body.toString());
  const values = [...Object.values(message.data), ...Object.values(message.apns?.headers ?? {})];
  const problem = (body.length > PAYLOAD_BYTES_MAX && "the message is too big")
    || (values.some((value) => typeof value !== "string") && "a value is no string")
    || (!message.apns && "no iPhone would show it")
    || appleRefusal(message.apns.headers, message.apns.payload);
  if (problem) {
    violations.push(`FCM: ${problem}`);
    return [400, { error: { status: "INVALID_ARGUMENT" } }];
  }
  const refusedAt = google.refusedAt.get(message.token);
  if (message.token.startsWith("quota") && refusedAt === undefined) {
    google.refusedAt.set(message.token, performance.now());
    return [429, { error: { details: [{ errorCode: "QUOTA_EXCEEDED" }] } }];
  }
  if (refusedAt !== undefined && performance.now() - refusedAt < 60_000) violations.push("FCM: a retry came too soon");
  google.accepted.push({ at: performance.now(), message });
  return [200, {}];
}

export const webPush = {
  /** @type {{ at: number, path: string }[]} */
  accepted: [],
  hanging: 0,
  /** @type {Map<string, number>} When each path that begins with `/edge` was throttled. */
  throttledAt: new Map(),
};
/** Longer than the server's first pause after a failure, so that a retry which ignores `Retry-After` is too early. */
const THROTTLE_SECONDS = 50;
export const HEALTHY_ORIGIN = "https://localhost:8444";
export const HANGING_ORIGIN = "https://localhost:8445";

/**
 * Throttles the first message for a path that begins with `/edge` as Microsoft does: with 406 instead of 429.
 * @param {import("node:http").IncomingMessage} request
 * @param {Buffer} body
 * @returns {[status: number, response: object, headers?: Record<string, number>]}
 */
function respondAsWebPush({ url = "", headers }, body) {
  const claims = claimsOf(/t=([^,]+)/.exec(headers.authorization ?? "")?.[1] ?? "..");
  const problem = (claims?.aud !== HEALTHY_ORIGIN && "the token is for another origin")
    || (claims.exp - Date.now() / 1000 > 86_400 && "the token lasts over a day")
    || (!/^\d+$/.test(String(headers.ttl)) && "TTL is missing")
    || (body.length > PAYLOAD_BYTES_MAX && "the message is too big");
  if (problem) {
    violations.push(`Web Push: ${problem}`);
    return [400, {}];
  }
  if (body.length > ANDROID_BYTES_MAX) return [413, {}];
  const throttledAt = webPush.throttledAt.get(url);
  if (url.startsWith("/edge") && throttledAt === undefined) {
    webPush.throttledAt.set(url, performance.now());
    return [406, {}, { "retry-after": THROTTLE_SECONDS }];
  }
  if (throttledAt !== undefined && performance.now() - throttledAt < THROTTLE_SECONDS * 1000) violations.push("Web Push: a retry came too soon");
  webPush.accepted.push({ at: performance.now(), path: url });
  return [201, {}];
}

export function startServices() {
  startApple();
  createServer({ ...TLS, keepAliveTimeout: 120_000 }, async (request, response) => {
    const body = await buffer(request);
    await pause(LATENCY);
    const [status, json, headers] = request.url === "/token" ? [200, { access_token: "granted", expires_in: 3600 }]
      : request.url?.startsWith("/v1/") ? respondAsGoogle(body) : respondAsWebPush(request, body);
    response.writeHead(status, headers).end(JSON.stringify(json));
  }).listen(8444, "127.0.0.1");
  createServer(TLS, () => (webPush.hanging += 1)).listen({ port: 8445, host: "127.0.0.1", backlog: 1024 });
}
