// A restriction or a block takes the user out of a room as if they had left, with no status code. Converse then still shows them in it.
import { converse } from "../shared/converse.js";

export default function showRemovals({ exports }) {
  const { prototype } = exports.MUC;
  const { handleDisconnection } = prototype;
  prototype.handleDisconnection = function (presence) {
    const isJoined = this.session.get("connection_status") === converse.ROOMSTATUS.ENTERED && presence.nick === this.get("nick");
    const hasReason = presence.codes.some((code) => code.startsWith("3"));
    if (isJoined && !hasReason) return this.setDisconnectionState("You are no longer in this groupchat.");
    return handleDisconnection.call(this, presence);
  };
}
