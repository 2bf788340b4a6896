// Converse sends stanzas as soon as the socket is open. Before the authentication, such a stanza ends the stream. Before `<enabled/>`,
// Converse does not count it, and later takes the acknowledgement of one stanza for that of the next.
import { isOnline, isStanza, onReceive } from "../shared/stream.js";

export default function sendOnlyWhenOnline({ api, state }) {
  // Converse repeats the stanzas that were not acknowledged before it sets this itself.
  onReceive((element) => {
    if (element.nodeName === "resumed") api.connection.get().authenticated = true;
  });

  const { send } = api;
  api.send = (stanza) => {
    const element = stanza.tree?.() ?? stanza;
    if (element.nodeName === "iq") return api.sendIQ(element);
    if (isStanza(element) && !isOnline({ api, state })) return undefined;
    return send(element);
  };
}
