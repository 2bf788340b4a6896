// A room's invitation has a text (XEP-0045 7.8.2), for which Converse opens a private chat. It then cannot open a room at that address.
import { Strophe, sizzle } from "../shared/converse.js";

export default function keepInvitationsOutOfChats({ exports }) {
  const { handleMessageStanza } = exports;
  exports.handleMessageStanza = (message) => {
    const isInvitation = sizzle(`> x[xmlns="${Strophe.NS.MUC_USER}"] > invite`, message).length > 0;
    return isInvitation || handleMessageStanza(message);
  };
}
