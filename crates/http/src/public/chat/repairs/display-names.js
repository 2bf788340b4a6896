// A person's name replaces a label that only repeats the username: the default nickname in a room, or the name that the server gave
// a contact. A label that somebody chose stays, and so does the nickname in a room that hides addresses.
import { Strophe } from "../shared/converse.js";

export default function preferNames({ exports }) {
  for (const [{ prototype }, attribute] of [[exports.MUCOccupant, "nick"], [exports.RosterContact, "nickname"]]) {
    const { getDisplayName } = prototype;
    prototype.getDisplayName = function (options) {
      const jid = this.get("jid"), label = this.get(attribute);
      const isDefault = jid && (!label || label === Strophe.getNodeFromJid(jid));
      const name = this.vcard?.get("nickname") || this.vcard?.get("fullname");
      return isDefault && name ? name : getDisplayName.call(this, options);
    };
  }
}
