// Converse looks an occupant up only by its id, which the list of members lacks. So a member who joins later, or who is the author of
// an archived message, is shown twice.
import { Strophe } from "../shared/converse.js";

export default function showMembersOnce({ api }) {
  api.listen.on("chatRoomInitialized", ({ occupants }) => occupants.on("add change:jid", (occupant) => {
    const jid = occupant.get("occupant_id") && Strophe.getBareJidFromJid(occupant.get("jid"));
    const member = jid && occupants.find((other) => other.get("jid") === jid && !other.get("occupant_id"));
    if (!member) return;
    const affiliation = occupant.get("affiliation") ?? member.get("affiliation");
    member.destroy();
    occupant.save({ affiliation });
  }));
}
