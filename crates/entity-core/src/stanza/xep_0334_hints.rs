//! XEP-0334 Message Processing Hints, version 1.0.0: `<no-store/>` and `<store/>` decide whether a message is stored
//! for users who are offline. Not here: `<no-copy/>`, which is about carbons (XEP-0280), and `<no-permanent-store/>`,
//! which is about archives (XEP-0313). A message with the latter may wait until a client has it (3.3).

use stentor_xmpp::{Stanza, ns};

/// True if a message has more content than a typing notice (XEP-0085 5.4), and may be stored.
pub fn is_storable(stanza: &Stanza) -> bool {
    let mut has_content = false;
    for child in stanza.children() {
        match (child.namespace, child.name) {
            // A result of an archive is in that archive already (XEP-0313 4.2).
            (ns::HINTS, "no-store") | (ns::ARCHIVE, "result") => return false,
            (ns::HINTS, "store") => has_content = true,
            // A room adds the id of the occupant to every message.
            (ns::HINTS | ns::CHAT_STATES | ns::OCCUPANT_ID, _) | (ns::CLIENT, "thread") => {}
            _ => has_content = true,
        }
    }
    has_content
}
