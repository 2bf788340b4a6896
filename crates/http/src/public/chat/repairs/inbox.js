// Converse acknowledges a message before it has stored it. After a reload in between, neither the page nor the server has it any more.
// So each message stays in a journal until Converse has stored it. Converse recognises one that it gets twice.
import { Strophe, sizzle, u } from "../shared/converse.js";
import { Journal, untilStored } from "../shared/storage.js";
import { deliver, onReady, onReceive, parse } from "../shared/stream.js";

// The archive can be read again, and invitations have their own journal.
function isWorthKeeping(element) {
  const isKeptElsewhere = sizzle(`> result[xmlns="${Strophe.NS.MAM}"], > x[xmlns="jabber:x:conference"]`, element).length > 0;
  return element.nodeName === "message" && element.querySelector("body, encrypted, error") !== null && !isKeptElsewhere;
}

export default function keepReceivedMessages({ api, state }) {
  const journal = new Journal("inbox", state);
  const ids = new WeakMap();

  onReceive((element) => {
    if (!isWorthKeeping(element)) return;
    ids.set(element, u.getUniqueId());
    journal.put(ids.get(element), { xml: element.outerHTML });
  });

  api.listen.on("message", async ({ stanza, chatbox }) => {
    if (!ids.has(stanza) || !chatbox) return;
    // A room adds the message to its queue after this event.
    await Promise.resolve();
    await chatbox.msg_chain;
    await untilStored(chatbox.messages);
    journal.delete(ids.get(stanza));
  });

  let isRestored = false;
  onReady({ api, state }, () => {
    if (isRestored) return;
    isRestored = true;
    for (const { id, xml, at } of journal.entries()) {
      if (at >= performance.timeOrigin) continue;
      const stanza = parse(xml);
      ids.set(stanza, id);
      deliver({ api, state }, stanza);
    }
    // Converse has no event for an error, nor for a message that it ignores.
    journal.startExpiry(api);
  });
}
