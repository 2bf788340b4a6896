//! Finds the other versions of a message in a room's log: its author's original and corrections (XEP-0308 4). A room
//! retracts them together, and a moderator's retraction deletes the files of all.

use crate::delivery::entry::{EntryDirection, LogEntry, contact};
use std::collections::BTreeSet;
use stentor_engine::{LogId, QueryResult, StoreQuery};
use stentor_xmpp::{BareJid, Stanza, ns};

const NS: &str = "urn:xmpp:message-correct:0";
/// Messages that are searched on each side. Clients correct only their last ones.
const SEARCH_WINDOW: u32 = 200;

/// The occupant id (XEP-0421) of a message's author.
pub fn occupant_id(message: &Stanza) -> Option<String> {
    message.child("occupant-id", ns::OCCUPANT_ID)?.attribute("id").map(Into::into)
}

/// The address of a message's author. `None` if the message was imported without one, or if the entry is no message.
pub fn known_author(message: &LogEntry) -> Option<&BareJid> {
    let EntryDirection::Groupchat(author) = &message.direction else { return None };
    let is_room = message.stanza.from().is_some_and(|from| from.bare() == author.as_str());
    if is_room && message.alias.is_some() { None } else { Some(author) }
}

/// True if the entry `other` is a message by the author of `message`. Without occupant ids, the nickname decides
/// between messages of unknown authors.
fn has_same_author(message: &LogEntry, other: &LogEntry) -> bool {
    if !matches!(other.direction, EntryDirection::Groupchat(_)) {
        return false;
    }
    if let Some((author, other_author)) = known_author(message).zip(known_author(other)) {
        return author == other_author;
    }
    match occupant_id(&message.stanza).zip(occupant_id(&other.stanza)) {
        Some((id, other_id)) => id == other_id,
        None => message.direction == other.direction && message.stanza.from() == other.stanza.from(),
    }
}

/// The id of the message that this one corrects.
pub fn replaced_id(stanza: &Stanza) -> Option<String> {
    stanza.child("replace", NS)?.attribute("id").map(Into::into)
}

/// The queries for the later messages, and for the earlier ones if this is a correction. Only archived messages can
/// be found by their author.
pub fn version_queries(id: LogId, message: &LogEntry) -> impl Iterator<Item = StoreQuery> {
    let contact = match known_author(message) {
        Some(author) if message.is_archived => Some(contact(&author.to_jid())),
        _ => None,
    };
    let earlier = replaced_id(&message.stanza).map(|_| (LogId(0), id, true));
    [(id, LogId::END, false)].into_iter().chain(earlier).map(move |(after, before, is_backward)| {
        StoreQuery::LogBetween { contact: contact.clone(), after, before, is_backward, limit: SEARCH_WINDOW }
    })
}

/// The other versions, in the results of [`version_queries`]. Some clients name the last correction instead of the original,
/// and some use an id again for a new message.
pub fn other_versions(message: &LogEntry, results: &[QueryResult]) -> Vec<(LogId, LogEntry)> {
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
