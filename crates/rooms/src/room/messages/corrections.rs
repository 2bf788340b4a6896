//! Finds the other versions of a message in a room's log: the original and its corrections (XEP-0308 4). They are
//! retracted together, and after a moderator's retraction the room accepts no further one.

use super::authors::{has_same_author, known_author, occupant_id};
use crate::room::Room;
use std::collections::{BTreeMap, BTreeSet};
use stentor_engine::{LogId, QueryResult, StoreQuery};
use stentor_entity_core::delivery::entry::{LogEntry, contact};
use stentor_xmpp::{BareJid, Stanza, StanzaCondition, StanzaError, ns};

const NS: &str = "urn:xmpp:message-correct:0";
/// Messages that are searched on each side. Clients correct only their last ones.
const SEARCH_WINDOW: u32 = 200;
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

/// The id of the message that this one corrects.
fn replaced_id(stanza: &Stanza) -> Option<String> {
    stanza.child("replace", NS)?.attribute("id").map(Into::into)
}

/// The queries for the later messages, and for the earlier ones if this is a correction. Only archived messages can
/// be found by their author.
pub(super) fn queries(id: LogId, message: &LogEntry) -> impl Iterator<Item = StoreQuery> {
    let contact = match known_author(message) {
        Some(author) if message.is_archived => Some(contact(&author.to_jid())),
        _ => None,
    };
    let earlier = replaced_id(&message.stanza).map(|_| (LogId(0), id, true));
    [(id, LogId::END, false)].into_iter().chain(earlier).map(move |(after, before, is_backward)| {
        StoreQuery::LogBetween { contact: contact.clone(), after, before, is_backward, limit: SEARCH_WINDOW }
    })
}

/// The other versions, in the results of [`queries`]. Some clients name the last correction instead of the original,
/// and some use an id again for a new message.
pub(super) fn versions(message: &LogEntry, results: &[QueryResult]) -> Vec<(LogId, LogEntry)> {
    let of_author = |side| {
        let query_result = if let Some(QueryResult::Log(query_result)) = results.get(side) {
            &query_result[..]
        } else {
            &[]
        };
        let entries = query_result.iter().filter_map(|row| Some((row.id, LogEntry::from_row(row).ok()?)));
        entries.filter(|(_, entry)| has_same_author(message, entry))
    };
    let ids = |entry: &LogEntry| [entry.stanza.id().map(String::from), replaced_id(&entry.stanza)];
    let mut names: BTreeSet<String> = ids(message).into_iter().flatten().collect();
    let mut found = Vec::new();
    for side in [1, 0] {
        for (id, entry) in of_author(side) {
            let ids = ids(&entry);
            let is_original = ids[1].is_none();
            let is_earlier = side == 1;
            if ids.iter().flatten().any(|id| names.contains(id)) {
                if is_earlier || !is_original {
                    found.push((id, entry));
                }
                if is_original {
                    break;
                }
                names.extend(ids.into_iter().flatten());
            }
        }
    }
    found
}
