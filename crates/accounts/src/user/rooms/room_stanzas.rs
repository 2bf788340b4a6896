//! Builds the presence that an account sends in a room's name, and classifies the stanzas of rooms.

use crate::user::contacts::bare_presence;
use stentor_entity_core::stanza::xep_0045_status as status;
use stentor_xmpp::{FullJid, Jid, PresenceType, Stanza, StanzaCondition, StanzaErrorType};

/// The presence with these status codes that tells a client, in a room's name, that it no longer has this address there.
pub(crate) fn self_unavailable(address: Jid, client: &FullJid, codes: &[u16]) -> Stanza {
    let x = status::with_codes(status::absent(), codes).build();
    bare_presence(PresenceType::Unavailable, address).with_to(client).with(&x)
}

/// True for the `unavailable` of a nickname that an occupant changes (XEP-0045 7.6).
pub(super) fn is_nick_change(presence: &Stanza) -> bool {
    status::codes(presence).contains(&303)
}

/// True for the error with which the server refuses a stanza while a queue is full, or a room moves.
pub(super) fn is_overload_error(error: &Stanza) -> bool {
    error.error().is_some_and(|error| error.condition == StanzaCondition::ResourceConstraint)
}

/// True for an [overload error](is_overload_error), and for the error of a room that could not be loaded.
pub(super) fn is_temporary_error(error: &Stanza) -> bool {
    let is_load_failure = error.error().is_some_and(|error| {
        error.condition == StanzaCondition::InternalServerError && error.kind == StanzaErrorType::Wait
    });
    is_load_failure || is_overload_error(error)
}

/// The presence that notifies a client that it is not in a room, with the elements of the room's response.
pub(super) fn removal_presence(address: &Jid, client: &FullJid, response: &Stanza) -> Stanza {
    let mut removal_presence =
        bare_presence(PresenceType::Unavailable, address.clone()).with_to(client.to_jid());
    for child in response.children() {
        removal_presence.push(&response.element(child));
    }
    removal_presence
}
