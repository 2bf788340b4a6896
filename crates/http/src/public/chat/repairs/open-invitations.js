// Converse has a room's invitation only in its dialog, so a reload loses it, and a private room cannot be found again. Here it stays in a
// journal until the user has answered.
import { sizzle } from "../shared/converse.js";
import { Journal } from "../shared/storage.js";
import { onReady, onReceive, parse } from "../shared/stream.js";

const roomOf = (message) => sizzle('> x[xmlns="jabber:x:conference"]', message).pop()?.getAttribute("jid");

export default function keepInvitations({ api, exports, state }) {
  const journal = new Journal("invitations", state);
  const { onDirectMUCInvitation } = exports;
  // One dialog at a time.
  let dialogs = Promise.resolve();

  function askAll() {
    dialogs = dialogs.then(async () => {
      for (const { id, xml } of journal.entries()) {
        await onDirectMUCInvitation(parse(xml)).catch(reportError);
        journal.delete(id);
      }
    });
  }

  onReceive((element) => {
    const room = element.nodeName === "message" && element.getAttribute("type") !== "error" && roomOf(element);
    if (room) journal.put(room, { xml: element.outerHTML });
  });
  exports.onDirectMUCInvitation = askAll;
  onReady({ api, state }, askAll);
}
