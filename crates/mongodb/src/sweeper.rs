//! Deletes the entries of erased logs, see [`Sweeper`]. They are of a generation that nobody reads or writes any more, so
//! it needs no lane and no transaction.

use crate::connection::Level;
use crate::layout::{BY_MARK, ERASED, Keys, Place, ROWS, after, key_of, parse};
use crate::limits::ANSWER_TIME_MAX;
use crate::lookups::{Scan, within};
use crate::store::Target;
use mongodb::bson::{Document, RawDocumentBuf, doc};
use std::sync::Arc;
use stentor_store::limits::SWEPT_ENTRIES_MAX;
use stentor_store::{Fault, Sweeper};

pub(crate) struct MongoSweeper(pub(crate) Arc<Target>);

impl MongoSweeper {
    fn find(&self, command: Document) -> Result<Vec<RawDocumentBuf>, Fault> {
        Ok(self.0.connection.find(command, Level::Committed, ANSWER_TIME_MAX).wait()?.documents)
    }

    fn delete(&self, filter: Document) -> Result<(), Fault> {
        let command = doc! { "delete": ROWS, "deletes": [{ "q": filter, "limit": 0 }] };
        Ok(self.0.connection.write(command, ANSWER_TIME_MAX).wait().map(drop)?)
    }
}

impl Sweeper for MongoSweeper {
    fn sweep(&mut self) -> Result<Option<usize>, Fault> {
        let notes =
            self.find(doc! { "find": ROWS, "filter": { "m": ERASED }, "hint": BY_MARK, "limit": 1 })?;
        let Some(note) = notes.first() else { return Ok(None) };
        let (owner, Place::Erasure { generation }) = parse(note)? else {
            return Err(Fault::Corrupt("the note of an erased log has no generation"));
        };
        let log = Keys::of(&owner).log(generation);
        let portion = Scan::keys(log.clone(), SWEPT_ENTRIES_MAX).command();
        let entries = self.find(portion.clone())?;
        if let Some(last) = entries.last() {
            self.delete(within("_id", &[(log.0, after(key_of(last)?))]))?;
        }
        // A deletion can miss documents whose range is moving to another shard.
        if entries.len() < SWEPT_ENTRIES_MAX && self.find(portion)?.is_empty() {
            self.delete(doc! { "_id": key_of(note)? })?;
        }
        Ok(Some(entries.len()))
    }
}
