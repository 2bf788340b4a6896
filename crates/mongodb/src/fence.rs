//! Stops the previous owners of slots. A change of the routing table names them in its own write. The register returns
//! that table only after their lanes have been changed: so each of their batches is either committed before, or sees
//! the change. Any member finishes this work for one that dies.

use crate::cluster::{self, ClusterDocument, KEY};
use crate::connection::{MongoConnection, ReadIsolation};
use crate::error::MongoCallError;
use crate::layout::{BY_INDEX_ENTRY, ROWS, WriterId};
use crate::limits::{FENCE_TIMEOUT, REGISTER_TIMEOUT};
use mongodb::bson::{Document, doc};
use std::collections::BTreeSet;

/// The writers that must be stopped, as the field `m` of their lanes has them.
#[derive(Debug)]
pub(crate) struct WriterFence {
    /// The writers whose lanes are deleted.
    removed: Vec<String>,
    /// The writers that have lost slots. Their lanes must read the table again.
    outdated: Vec<String>,
}

impl WriterFence {
    /// `None` if nobody must be stopped.
    pub(crate) fn new(
        removed: impl Iterator<Item = WriterId>,
        outdated: impl Iterator<Item = WriterId>,
    ) -> Option<Self> {
        let removed: BTreeSet<String> = removed.map(|writer| writer.to_string()).collect();
        let outdated: BTreeSet<String> = outdated.map(|writer| writer.to_string()).collect();
        let outdated: Vec<String> = outdated.difference(&removed).cloned().collect();
        (removed.len() + outdated.len() > 0).then(|| Self { removed: Vec::from_iter(removed), outdated })
    }

    pub(crate) fn document(&self) -> Document {
        doc! { "removed": &self.removed, "outdated": &self.outdated }
    }

    pub(crate) fn read(document: &Document) -> Result<Self, MongoCallError> {
        let names = |field| {
            document
                .get_array(field)
                .map(|names| names.iter().filter_map(|name| Some(name.as_str()?.to_owned())).collect())
        };
        Ok(Self { removed: names("removed")?, outdated: names("outdated")? })
    }

    /// The documents of the lanes that could still commit by a table before this version.
    fn unfenced_lanes(
        &self,
        connection: &MongoConnection,
        version: i64,
    ) -> Result<Vec<Document>, MongoCallError> {
        let writers = [&*self.removed, &*self.outdated].concat();
        let filter = doc! { "m": { "$in": writers } };
        let find = doc! { "find": ROWS, "filter": filter, "hint": BY_INDEX_ENTRY };
        let mut lanes = Vec::new();
        for lane in connection.find(find, ReadIsolation::Committed, REGISTER_TIMEOUT).wait()?.documents {
            let lane = Document::try_from(lane)?;
            if self.removes(&lane) || lane.get_i64("table")? < version {
                lanes.push(lane);
            }
        }
        Ok(lanes)
    }

    fn removes(&self, lane: &Document) -> bool {
        lane.get_str("m").is_ok_and(|writer| self.removed.iter().any(|removed| removed == writer))
    }

    /// Each write waits for the transaction that has the lane's document. The transactions of removed writers are ended
    /// at once, and those of others when they take too long.
    fn stop(
        &self,
        connection: &MongoConnection,
        lanes: &[Document],
        version: i64,
    ) -> Result<(), MongoCallError> {
        let kill = |lanes: &[&Document]| {
            let sessions = lanes.iter().filter_map(|lane| lane.get_document("session").ok().cloned());
            // The writes show whether it has worked.
            drop(connection.kill_sessions(sessions.collect()));
        };
        let (removed, outdated): (Vec<_>, Vec<_>) = lanes.iter().partition(|lane| self.removes(lane));
        let filter = |lane: &Document| doc! { "_id": lane.get("_id") };
        if !removed.is_empty() {
            kill(&removed);
            let deletes: Vec<_> = removed.iter().map(|lane| doc! { "q": filter(lane), "limit": 1 }).collect();
            let delete = doc! { "delete": ROWS, "deletes": deletes, "ordered": false };
            connection.write(delete, REGISTER_TIMEOUT).wait()?;
        }
        if !outdated.is_empty() {
            let raise = |lane: &&Document| doc! { "q": filter(lane), "u": { "$max": { "table": version } } };
            let update = doc! { "update": ROWS, "updates": Vec::from_iter(outdated.iter().map(raise)), "ordered": false };
            let call = connection.write(update, REGISTER_TIMEOUT);
            call.result_within(FENCE_TIMEOUT).unwrap_or_else(|| {
                kill(&outdated);
                call.wait()
            })?;
        }
        Ok(())
    }
}

/// Stops the writers that this revision names, if nobody has yet.
pub(crate) fn finish(
    connection: &MongoConnection,
    cluster: &mut ClusterDocument,
) -> Result<(), MongoCallError> {
    let Some(fence) = &cluster.fence else { return Ok(()) };
    let version = cluster.table.version().cast_signed();
    let lanes = fence.unfenced_lanes(connection, version)?;
    if !lanes.is_empty() {
        fence.stop(connection, &lanes, version)?;
        // A write that changes nothing proves nothing: a replaced primary may have acknowledged it.
        if !fence.unfenced_lanes(connection, version)?.is_empty() {
            return Err(MongoCallError::Transient(
                "the lanes of a slot's previous owner are not stopped yet".to_owned(),
            ));
        }
    }
    let unchanged = doc! { "_id": KEY, "revision": cluster.revision };
    cluster::update(connection, unchanged, doc! { "$unset": { "fence": "" } }, REGISTER_TIMEOUT)?;
    cluster.fence = None;
    Ok(())
}
