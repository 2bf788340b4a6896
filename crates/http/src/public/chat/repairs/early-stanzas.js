// After a login, Converse acknowledges stanzas at once, but adds its handlers only later. So it drops what the server has kept for a
// resumed stream.
import { Strophe, sizzle } from "../shared/converse.js";
import { HOLD, deliver, isOnline, isStanza, onReady, onReceive } from "../shared/stream.js";

// Further stanzas go to Converse at once.
const HELD_MAX = 10_000;

// Converse waits for responses while it starts.
function isResponse(stanza) {
  if (stanza.nodeName === "iq") return ["result", "error"].includes(stanza.getAttribute("type"));
  return sizzle(`> result[xmlns="${Strophe.NS.MAM}"]`, stanza).length > 0;
}

export default function holdEarlyStanzas({ api, state }) {
  let held = [];
  let isStarting = true;

  onReceive((element) => {
    if (["enabled", "resumed"].includes(element.nodeName)) isStarting = true;
    // The presence and the requests of an earlier stream are out of date.
    if (element.nodeName === "enabled") held = held.filter((stanza) => stanza.nodeName === "message");
    const isEarly = isStarting && isOnline({ api, state }) && isStanza(element) && !isResponse(element);
    if (!isEarly || held.length >= HELD_MAX) return undefined;
    held.push(element);
    state.session.save("num_stanzas_handled", state.session.get("num_stanzas_handled") + 1);
    return HOLD;
  });

  onReady({ api, state }, () => {
    isStarting = false;
    for (const stanza of held.splice(0)) deliver({ api, state }, stanza);
  });
}
