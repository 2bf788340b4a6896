//! The first and the last message of an archive (XEP-0313 5).

use super::{Archived, Question, Step, aliases};
use crate::mail::entry::Entry;
use crate::stanza::xep_0203_delay::timestamp;
use stentor_engine::{LogId, LogRow, Query};
use stentor_xml::ElementBuilder;
use stentor_xmpp::ns;

/// Log entries that are read at once. Some of them may not be in the archive.
const ENTRIES: u32 = 20;

/// A search for the first message, and then for the last.
pub(crate) struct Edges {
    first: Option<Edge>,
}

/// The id of a message, and its time.
type Edge = (String, u64);

impl Edges {
    /// Starts with the first message.
    pub(super) fn ask() -> (Self, Query) {
        (Self { first: None }, between(LogId(0), false))
    }

    /// Continues with the entries that the store has read.
    pub(super) fn goes_on(self, archive: &impl Archived, rows: &[LogRow]) -> Step {
        let found = rows.iter().find(|row| archive.message(row, None).is_some());
        let found = found.map(|row| (aliases::name_of(row, archive.ids()), Entry::time(&row.value)));
        let last = rows.last().filter(|_| rows.len() == ENTRIES as usize).map(|row| row.id);
        match (found, last, self.first.clone()) {
            (Some(last), _, Some(first)) => metadata(Some((first, last))),
            (Some(first), ..) => {
                Step::Ask(Question::Edges(Self { first: Some(first) }), vec![between(LogId::END, true)])
            }
            (None, Some(last), first) => {
                Step::Ask(Question::Edges(self), vec![between(last, first.is_some())])
            }
            (None, None, _) => metadata(None),
        }
    }
}

fn between(from: LogId, is_backward: bool) -> Query {
    let (after, before) = if is_backward { (LogId(0), from) } else { (from, LogId::END) };
    Query::LogBetween { contact: None, after, before, is_backward, limit: ENTRIES }
}

/// The answer. It is empty if the archive is empty.
fn metadata(edges: Option<(Edge, Edge)>) -> Step {
    let mut metadata = ElementBuilder::new("metadata", ns::ARCHIVE);
    for (name, (id, at)) in edges.into_iter().flat_map(|(first, last)| [("start", first), ("end", last)]) {
        let edge = metadata.open(name, ns::ARCHIVE).attr("id", id);
        metadata = edge.attr("timestamp", timestamp(at)).close();
    }
    Step::Answer(Vec::new(), metadata.build())
}
