//! Reads all rows of one state, in pages.
//!
//! MongoDB forgets a state after five minutes, unless it is told otherwise. If nothing was committed meanwhile, the
//! present state is the same, and the export continues with it. So a store of any size can be exported while its servers
//! are stopped.

use crate::cluster;
use crate::connection::{Connection, Level};
use crate::layout::{
    BY_KEY, BY_MARK, Head, Place, ROWS, Span, after, holders, is_lane, key_of, parse, value_of, version_of,
};
use crate::limits::{ANSWER_TIME_MAX, EXPORT_ROWS_MAX};
use crate::lookups::within;
use crate::store::Target;
use crate::trouble::Trouble;
use mongodb::bson::{Document, RawDocumentBuf, doc};
use stentor_engine::LogId;
use stentor_store::{Fault, OwnedRow, Owner, Row};

/// One state of the store.
struct Snapshot {
    level: Level,
    /// Every commit changes one of these: the revision of the cluster's document, and the numbers of all lanes.
    counters: (Option<Document>, Vec<RawDocumentBuf>),
}

impl Snapshot {
    fn take(connection: &Connection) -> Result<Self, Trouble> {
        let filter = within("m", &[holders()]);
        let lanes = doc! { "find": ROWS, "filter": filter, "hint": BY_MARK, "sort": { "_id": 1 }, "projection": { "n": 1 } };
        // This read goes to all shards, so its time includes every acknowledged write.
        let level =
            Level::Snapshot(connection.find(lanes.clone(), Level::Committed, ANSWER_TIME_MAX).wait()?.time);
        let revision = cluster::fields(connection, doc! { "revision": 1 }, level, ANSWER_TIME_MAX)?;
        Ok(Self {
            level,
            counters: (revision, connection.find(lanes, level, ANSWER_TIME_MAX).wait()?.documents),
        })
    }

    /// The first documents of a span. Only an empty page is the last.
    fn page(&mut self, connection: &Connection, span: &Span) -> Result<Vec<RawDocumentBuf>, Trouble> {
        let find = doc! {
            "find": ROWS,
            "filter": within("_id", std::slice::from_ref(span)),
            "hint": BY_KEY,
            "sort": { "_id": 1 },
            "limit": EXPORT_ROWS_MAX,
            "batchSize": EXPORT_ROWS_MAX,
            "singleBatch": true,
        };
        let found = connection.find(find, self.level, ANSWER_TIME_MAX).wait();
        if matches!(found, Err(Trouble::Outdated(_))) {
            let present = Self::take(connection)?;
            if present.counters != self.counters {
                return Err(Trouble::Final(
                    "MongoDB no longer has the state with which this backup began, and servers have written since: \
                     stop them for the backup, or raise minSnapshotHistoryWindowInSeconds on all shards"
                        .to_owned(),
                ));
            }
            *self = present;
        }
        Ok(found?.documents)
    }
}

/// See [`stentor_store::Reader::rows`].
pub(crate) fn rows(target: &Target, each: &mut dyn FnMut(OwnedRow) -> bool) -> Result<(), Fault> {
    let mut snapshot = target.patiently(|| Snapshot::take(&target.connection))?;
    let mut current = Current::default();
    for mut span in target.placement().spans() {
        loop {
            let page = target.patiently(|| snapshot.page(&target.connection, &span))?;
            let Some(last) = page.last() else { break };
            span.0 = after(key_of(last)?);
            for document in &page {
                if !current.read(document)?.into_iter().flatten().all(&mut *each) {
                    return Ok(());
                }
            }
        }
    }
    current.end().map(each);
    Ok(())
}

/// The owner whose documents are being read. Its head comes first.
#[derive(Default)]
struct Current {
    owner: Option<Owner>,
    head: Head,
}

impl Current {
    /// The tail of the previous owner if this document is another's, and the row of this document if it is one.
    fn read(&mut self, document: &RawDocumentBuf) -> Result<[Option<OwnedRow>; 2], Fault> {
        if is_lane(key_of(document)?) {
            return Ok([None, None]);
        }
        let (owner, place) = parse(document)?;
        let tail = if self.owner.as_ref() == Some(&owner) { None } else { self.end() };
        self.owner.get_or_insert_with(|| owner.clone());
        let row = match place {
            Place::Head => {
                self.head = Head::read(document)?;
                None
            }
            Place::Entry { generation, id } if generation == self.head.generation => {
                self.head.tail = self.head.tail.max(id);
                Some(Row::Entry {
                    id,
                    contact: document.get_str("c").ok().map(Into::into),
                    value: value_of(document)?,
                })
            }
            Place::Record { collection, key } => {
                let (version, value) = (version_of(document)?, value_of(document)?);
                Some(Row::Record { collection: collection.into(), key: key.into(), version, value })
            }
            Place::Entry { .. } | Place::Mark | Place::Erasure { .. } => None,
        };
        Ok([tail, row.map(|row| OwnedRow { owner, row })])
    }

    /// The owner's last row.
    fn end(&mut self) -> Option<OwnedRow> {
        let Self { owner, head } = std::mem::take(self);
        owner.filter(|_| head.tail > LogId(0)).map(|owner| OwnedRow { owner, row: Row::Tail(head.tail) })
    }
}
