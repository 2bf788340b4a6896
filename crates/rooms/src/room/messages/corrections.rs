//! Refuses the corrections (XEP-0308) of a message that a moderator has retracted.

use crate::room::Room;
use std::collections::BTreeMap;
use stentor_engine::LogId;
use stentor_entity_core::room_model::versions::{occupant_id, replaced_id};
use stentor_xmpp::{BareJid, Stanza, StanzaCondition, StanzaError, ns};

/// Moderated messages that a room remembers.
const MODERATED_MAX: usize = 200;
/// The limit for the id that a client has given a remembered message.
const ID_BYTES_MAX: usize = 256;

/// The newest messages that moderators have retracted, each with its occupant id and the id that its client gave it.
#[derive(Debug, Default)]
pub(super) struct ModeratedMessages(BTreeMap<LogId, (String, String)>);

impl ModeratedMessages {
    /// Remembers a stored message if it is the tombstone of a moderated one.
    pub(super) fn record(&mut self, id: LogId, message: &Stanza) {
        let Some(retracted) = message.child("retracted", ns::RETRACT) else { return };
        if retracted.child("moderated", ns::MODERATE).is_some()
            && let Some(author) = occupant_id(message)
            && let Some(name) = message.id().filter(|name| name.len() <= ID_BYTES_MAX)
        {
            self.0.insert(id, (author, name.to_owned()));
        }
        if self.0.len() > MODERATED_MAX {
            self.0.pop_first();
        }
    }
}

impl Room {
    /// Refuses the correction of a message that a moderator has retracted, which would show its text again. A room may
    /// refuse a message for its content, and `forbidden` is what a sender without voice gets (XEP-0045 7.4).
    pub(super) fn check_correction(&self, user: &BareJid, correction: &Stanza) -> Result<(), StanzaError> {
        let Some(replaced) = replaced_id(correction) else { return Ok(()) };
        let target = (self.occupant_id_key.occupant_id(user).to_string(), replaced);
        let is_id_reused = |id: LogId| {
            self.history.since(id).any(|later| {
                later.stanza.id() == Some(&target.1) && self.has_occupant_id_of(user, &later.stanza)
            })
        };
        let moderated = self.log.moderated.0.iter().rfind(|(_, message)| **message == target);
        let text = if moderated.is_some_and(|(id, _)| !is_id_reused(*id)) {
            "A moderator has retracted this message."
        } else if self.is_being_moderated(&target.0) {
            "A moderator is retracting one of your messages."
        } else {
            return Ok(());
        };
        Err(StanzaError::new(StanzaCondition::Forbidden).with_text(text))
    }
}
