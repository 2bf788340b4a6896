//! The first and the last message of an archive (XEP-0313 5).

use super::{ArchiveQuery, ArchiveSource, ArchiveStep, aliases};
use crate::delivery::entry::LogEntry;
use crate::stanza::xep_0203_delay::timestamp;
use stentor_engine::{LogId, LogRow, StoreQuery};
use stentor_xml::ElementBuilder;
use stentor_xmpp::ns;

/// Log entries that are read at once. Some of them may not be in the archive.
const BATCH_SIZE: u32 = 20;

/// A search for the first message, and then for the last.
pub struct MetadataQuery {
    first: Option<ArchiveBound>,
}

/// The id of a message, and its time.
type ArchiveBound = (String, u64);

impl MetadataQuery {
    /// Starts with the first message after this entry.
    pub(super) fn start(after: LogId) -> (Self, StoreQuery) {
        (Self { first: None }, between(after, false))
    }

    /// Continues with the entries that the store has read.
    pub(super) fn resume(self, archive: &impl ArchiveSource, rows: &[LogRow]) -> ArchiveStep {
        let found = rows.iter().find(|row| archive.message(row, None).is_some());
        let found = found.map(|row| (aliases::public_id(row, archive.ids()), LogEntry::time(&row.value)));
        let is_full = rows.len() == BATCH_SIZE as usize;
        let last = if is_full { rows.last().map(|row| row.id) } else { None };
        match (found, last, self.first.clone()) {
            (Some(last), _, Some(first)) => metadata(Some((first, last))),
            (Some(first), ..) => ArchiveStep::Query(
                ArchiveQuery::Metadata(Self { first: Some(first) }),
                vec![between(LogId::END, true)],
            ),
            (None, Some(last), first) => {
                ArchiveStep::Query(ArchiveQuery::Metadata(self), vec![between(last, first.is_some())])
            }
            (None, None, _) => metadata(None),
        }
    }
}

fn between(from: LogId, is_backward: bool) -> StoreQuery {
    let (after, before) = if is_backward { (LogId(0), from) } else { (from, LogId::END) };
    StoreQuery::LogBetween { contact: None, after, before, is_backward, limit: BATCH_SIZE }
}

/// Builds the response. It is empty if the archive is empty.
fn metadata(edges: Option<(ArchiveBound, ArchiveBound)>) -> ArchiveStep {
    let mut metadata = ElementBuilder::new("metadata", ns::ARCHIVE);
    for (name, (id, at)) in edges.into_iter().flat_map(|(first, last)| [("start", first), ("end", last)]) {
        let archive_bound = metadata.open(name, ns::ARCHIVE).attr("id", id);
        metadata = archive_bound.attr("timestamp", timestamp(at)).close();
    }
    ArchiveStep::Respond(Vec::new(), metadata.build())
}
