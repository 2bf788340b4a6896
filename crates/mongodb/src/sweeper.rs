//! Deletes the entries of erased logs, see [`LogSweeper`]. Their generation is no longer read or written, so the
//! sweeper needs no lane and no transaction.

use crate::connection::ReadIsolation;
use crate::layout::{BY_INDEX_ENTRY, DocumentKeys, DocumentKind, ERASED, ROWS, after, key_of, parse};
use crate::limits::COMMAND_TIMEOUT;
use crate::lookups::{RangeScan, range_filter};
use crate::store::MongoContext;
use mongodb::bson::{Document, RawDocumentBuf, doc};
use std::sync::Arc;
use stentor_store::limits::SWEPT_ENTRIES_MAX;
use stentor_store::{LogSweeper, StoreError};

pub(crate) struct MongoSweeper(pub(crate) Arc<MongoContext>);

impl MongoSweeper {
    fn find(&self, command: Document) -> Result<Vec<RawDocumentBuf>, StoreError> {
        Ok(self.0.connection.find(command, ReadIsolation::Committed, COMMAND_TIMEOUT).wait()?.documents)
    }

    fn delete(&self, filter: Document) -> Result<(), StoreError> {
        let command = doc! { "delete": ROWS, "deletes": [{ "q": filter, "limit": 0 }] };
        Ok(self.0.connection.write(command, COMMAND_TIMEOUT).wait().map(drop)?)
    }
}

impl LogSweeper for MongoSweeper {
    fn sweep(&mut self) -> Result<Option<usize>, StoreError> {
        let erasures =
            self.find(doc! { "find": ROWS, "filter": { "m": ERASED }, "hint": BY_INDEX_ENTRY, "limit": 1 })?;
        let Some(erasure) = erasures.first() else { return Ok(None) };
        let (owner, DocumentKind::Erasure { generation }) = parse(erasure)? else {
            return Err(StoreError::Corrupt("the note of an erased log has no generation"));
        };
        let log = DocumentKeys::new(&owner).log(generation);
        let batch = RangeScan::keys(log.clone(), SWEPT_ENTRIES_MAX).command();
        let entries = self.find(batch.clone())?;
        if let Some(last) = entries.last() {
            self.delete(range_filter("_id", &[(log.0, after(key_of(last)?))]))?;
        }
        // A deletion can miss documents whose range is moving to another shard.
        if entries.len() < SWEPT_ENTRIES_MAX && self.find(batch)?.is_empty() {
            self.delete(doc! { "_id": key_of(erasure)? })?;
        }
        Ok(Some(entries.len()))
    }
}
