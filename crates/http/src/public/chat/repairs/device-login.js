// Converse does not identify its browser, and stores keys that are as good as the password. So the server can neither list it as a device
// nor keep it out. Here it logs in by SASL2 (XEP-0388), and keeps only a device token (XEP-0484).
import { Strophe, stx } from "../shared/converse.js";
import { words } from "../shared/settings.js";
import { saveLogin, savedLogin, storageOf } from "../shared/storage.js";

const SASL2 = "urn:xmpp:sasl:2";
const FAST = "urn:xmpp:fast:0";
const TOKEN_MECHANISM = "HT-SHA-256-NONE";
const DEVICE_ID = "stentor-device-id";
// The first match counts, because each also names those from which it descends.
const BROWSERS = {
  Edge: /Edg/, Opera: /OPR/, "Samsung Internet": /SamsungBrowser/, Firefox: /Firefox|FxiOS/, Chrome: /Chrome|CriOS/, Safari: /Safari/,
};
const SYSTEMS = { Android: /Android/, iPhone: /iPhone/, iPad: /iPad/, ChromeOS: /CrOS/, Windows: /Windows/, Mac: /Mac/, Linux: /Linux/ };

// Such as "Firefox, Windows".
function deviceName() {
  const find = (patterns) => Object.keys(patterns).find((name) => patterns[name].test(navigator.userAgent));
  return [find(BROWSERS), find(SYSTEMS)].filter(Boolean).join(", ");
}

// Strophe's mechanisms have bytes as strings.
const utf8 = (text) => new TextEncoder().encode(text);
const byteString = (bytes) => String.fromCharCode(...new Uint8Array(bytes));

async function sign(token, text) {
  const key = await crypto.subtle.importKey("raw", utf8(token), { name: "HMAC", hash: "SHA-256" }, false, ["sign"]);
  return byteString(await crypto.subtle.sign("HMAC", key, utf8(text)));
}

// An exchange has a mechanism's `name`, its `initial` response, its `request` about tokens, and a check of the server's proof.
async function tokenExchange({ authcid, pass: { token } }) {
  const proof = await sign(token, "Responder");
  return {
    name: TOKEN_MECHANISM,
    initial: `${byteString(utf8(authcid))}\0${await sign(token, "Initiator")}`,
    request: stx`<fast xmlns="${FAST}"/>`,
    isProved: (data) => data === proof,
  };
}

function passwordExchange(connection, offered) {
  const mechanism = connection.sortMechanismsByPriority(offered).find((mechanism) => mechanism.test(connection));
  connection._sasl_data = {};
  mechanism.onStart(connection);
  return {
    name: mechanism.mechname,
    initial: mechanism.clientChallenge(connection),
    request: stx`<request-token xmlns="${FAST}" mechanism="${TOKEN_MECHANISM}"/>`,
    respond: (challenge) => mechanism.onChallenge(connection, challenge),
    isProved: (data) => !mechanism.mechname.startsWith("SCRAM") || data === `v=${connection._sasl_data["server-signature"]}`,
  };
}

export default function logInAsDevice({ api, state }) {
  if (!api.settings.get("jid")) api.settings.set("jid", savedLogin(state)?.jid);
  api.listen.on("beforeAttemptNonPreboundSession", (_, attempt) => {
    const login = savedLogin(state);
    const isOwn = login && login.jid === state.session.get("bare_jid");
    return { credentials: attempt.credentials ?? (isOwn ? { jid: login.jid, password: login } : null) };
  });

  function deviceId() {
    const id = storageOf(state).getItem(DEVICE_ID) ?? crypto.randomUUID();
    storageOf(state).setItem(DEVICE_ID, id);
    return id;
  }

  function succeed(connection, success, id) {
    const token = success.querySelector("token")?.getAttribute("token");
    if (token) {
      connection.pass = { jid: connection.authzid, id, token };
      saveLogin(state, connection.pass);
    }
    connection._sasl_data = {};
    // The SCRAM keys that this browser may have from before it had a token.
    state.login_info?.destroy();
    connection._addSysHandler((features) => connection._onStreamFeaturesAfterSASL(features), null, "stream:features");
  }

  Strophe.Connection.prototype.authenticate = async function (offered) {
    const { socket } = this._proto;
    const send = (element) => this._proto.socket === socket && this.send(element);
    const id = this.pass.id ?? deviceId();
    const exchange = this.pass.token ? await tokenExchange(this) : passwordExchange(this, offered);
    if (this._proto.socket !== socket) return;

    const respond = async (challenge) => {
      const response = await exchange.respond(atob(challenge.textContent));
      send(stx`<response xmlns="${SASL2}">${btoa(response || "")}</response>`);
    };
    this._addSysHandler((element) => {
      if (element.nodeName === "challenge") return respond(element);
      const proof = atob(element.querySelector("additional-data")?.textContent ?? "");
      if (element.nodeName === "success" && exchange.isProved(proof)) succeed(this, element, id);
      else if (element.querySelector("temporary-auth-failure")) this._doDisconnect();
      else this._changeConnectStatus(Strophe.Status.AUTHFAIL, null, element);
      return false;
    }, SASL2);
    send(stx`
      <authenticate xmlns="${SASL2}" mechanism="${exchange.name}">
        <initial-response>${btoa(exchange.initial)}</initial-response>
        <user-agent id="${id}"><software>${words["chat-name"]}</software><device>${deviceName()}</device></user-agent>
        ${exchange.request}
      </authenticate>`);
  };
}
