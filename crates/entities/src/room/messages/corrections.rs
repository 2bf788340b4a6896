//! Finds the other versions of a message in a room's log: the original and its corrections (XEP-0308 4). They are
//! retracted together.

use crate::mail::entry::{Entry, Way, contact};
use std::collections::BTreeSet;
use stentor_engine::{LogId, Query, Rows};
use stentor_xmpp::Stanza;

const NS: &str = "urn:xmpp:message-correct:0";
/// Messages that are searched on each side. Clients correct only their last ones.
const SEARCHED: u32 = 200;

/// The id of the message that this one corrects.
fn replaced(stanza: &Stanza) -> Option<String> {
    stanza.child("replace", NS)?.attribute("id").map(Into::into)
}

/// The questions for the later messages, and for the earlier ones if this is a correction. Only archived messages can
/// be found by their author.
pub(super) fn queries(id: LogId, said: &Entry) -> impl Iterator<Item = Query> {
    let contact = match &said.way {
        Way::Said(author) if said.is_archived => Some(contact(&author.to_jid())),
        _ => None,
    };
    let earlier = replaced(&said.stanza).map(|_| (LogId(0), id, true));
    [(id, LogId::END, false)].into_iter().chain(earlier).map(move |(after, before, is_backward)| {
        Query::LogBetween { contact: contact.clone(), after, before, is_backward, limit: SEARCHED }
    })
}

/// The other versions, in the answers to [`queries`]. Some clients name the last correction instead of the original,
/// and some use an id again for a new message.
pub(super) fn versions(said: &Entry, answers: &[Rows]) -> Vec<(LogId, Entry)> {
    let of_author = |side| {
        let rows = if let Some(Rows::Log(rows)) = answers.get(side) { &rows[..] } else { &[] };
        let entries = rows.iter().filter_map(|row| Some((row.id, Entry::parse(&row.value).ok()?)));
        entries.filter(|(_, entry)| entry.way == said.way)
    };
    let ids = |entry: &Entry| [entry.stanza.id().map(String::from), replaced(&entry.stanza)];
    let mut names: BTreeSet<String> = ids(said).into_iter().flatten().collect();
    let mut found = Vec::new();
    for side in [1, 0] {
        for (id, entry) in of_author(side) {
            let ids = ids(&entry);
            let (is_original, is_earlier) = (ids[1].is_none(), side == 1);
            if ids.iter().flatten().any(|id| names.contains(id)) {
                found.extend((is_earlier || !is_original).then_some((id, entry)));
                if is_original {
                    break;
                }
                names.extend(ids.into_iter().flatten());
            }
        }
    }
    found
}
