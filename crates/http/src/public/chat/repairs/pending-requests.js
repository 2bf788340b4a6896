// When the connection drops, Strophe deletes the handlers of its requests, and their timeouts. Whatever waits for a response then waits
// for ever: the list of contacts, a room, the keys for an encrypted message.
import { u } from "../shared/converse.js";
import { isOnline, onBadStanza, onOnline, onReceive } from "../shared/stream.js";

// Beyond this number, a request fails as after a timeout.
const REQUESTS_MAX = 10_000;

export default function keepRequests({ api, state }) {
  const requests = new Map();

  function finish(id, response) {
    const request = requests.get(id);
    requests.delete(id);
    clearTimeout(request?.timer);
    request?.settle(response);
  }

  function transmit(iq) {
    api.connection.get().send(iq);
    api.trigger("send", iq);
  }

  // The timeout runs only while there is a stream.
  function pursue(request) {
    if (!request.isSent) transmit(request.iq);
    request.isSent = true;
    clearTimeout(request.timer);
    request.timer = setTimeout(() => isOnline({ api, state }) && finish(request.iq.id, null), request.timeout);
  }

  api.sendIQ = (stanza, timeout, rejects = true) => new Promise((resolve, reject) => {
    const iq = stanza.tree?.() ?? stanza;
    iq.id ||= u.getUniqueId();
    // A known request comes here again when Converse repeats it on a resumed stream.
    const isNewRequest = ["get", "set"].includes(iq.getAttribute("type")) && !requests.has(iq.id);
    if (!isNewRequest) {
      if (isOnline({ api, state })) transmit(iq);
      return resolve();
    }
    const settle = (response) => (rejects && response?.getAttribute("type") !== "result" ? reject : resolve)(response);
    if (requests.size >= REQUESTS_MAX) return settle(null);
    const request = { iq, settle, timeout: timeout || api.settings.get("stanza_timeout"), isSent: false };
    requests.set(iq.id, request);
    if (isOnline({ api, state })) pursue(request);
  });

  onReceive((element) => {
    if (element.nodeName === "iq" && ["result", "error"].includes(element.getAttribute("type"))) finish(element.id, element);
    // A new stream knows nothing of the old one's requests.
    if (element.nodeName === "enabled") requests.forEach((request) => { request.isSent = false; });
  });
  onBadStanza(api, () => requests.forEach(({ iq }) => finish(iq.id, null)));
  onOnline(api, () => requests.forEach(pursue));
}
