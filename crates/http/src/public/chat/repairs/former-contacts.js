// Converse drops the contacts that a whole roster lacks only if it has not named a version, and then skips every second one. It also
// drops the entries of strangers, without which their open chats cannot be reached.
import { sizzle } from "../shared/converse.js";

export default function dropFormerContacts({ api, exports, state }) {
  const { prototype } = exports.RosterContacts;
  const { fetchFromServer } = prototype;
  prototype.fetchFromServer = function () {
    this.data.unset("version");
    return fetchFromServer.call(this);
  };

  api.listen.on("roster", (response) => {
    if (response.getAttribute("type") !== "result") return;
    const listed = new Set(sizzle("item", response).map((item) => item.getAttribute("jid")));
    const former = state.roster.filter((contact) => !contact.get("requesting") && !listed.has(contact.get("jid")));
    for (const contact of former) contact.destroy();
    for (const chat of state.chatboxes.filter((chat) => chat instanceof exports.ChatBox)) chat.setModelContact(chat.get("jid"));
  });
}
