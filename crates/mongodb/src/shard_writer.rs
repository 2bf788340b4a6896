//! The part of a lane on one shard: its document, and the transactions that it guards.
//!
//! The document has the number of the part's transactions (`n`), the session that may write the next one (`session`),
//! and the oldest version of the routing table by which it may be written (`table`). Every transaction begins by
//! changing this document, if all three are as it expects. So a transaction is applied once, and any other writer of
//! the document knows that no earlier transaction is still open.

use crate::connection::{MongoConnection, PendingCall, milliseconds};
use crate::error::MongoCallError;
use crate::layout::{KeyRange, ROWS, WriterId, slot_start};
use crate::limits::{COMMAND_BYTES_MAX, COMMAND_STATEMENTS_MAX, COMMAND_TIMEOUT, FILTER_KEYS_MAX};
use mongodb::bson::raw::{CStr, cstr};
use mongodb::bson::{Document, RawArrayBuf, RawDocumentBuf, doc, rawdoc};
use mongodb::options::{Acknowledgment, ReadConcern, SelectionCriteria, WriteConcern};
use mongodb::{ClientSession, Database};

/// Changes of rows. Deletions come first, and no row is written twice.
#[derive(Default)]
pub(crate) struct WriteStatements {
    /// Ranges that are deleted.
    pub(crate) cleared: Vec<KeyRange>,
    pub(crate) deleted: Vec<String>,
    pub(crate) inserted: Vec<RawDocumentBuf>,
    updated: Vec<RawDocumentBuf>,
}

impl WriteStatements {
    /// Changes a document. `may_insert` creates it if it is missing.
    pub(crate) fn update(&mut self, key: String, change: RawDocumentBuf, may_insert: bool) {
        self.updated.push(rawdoc! { "q": { "_id": key }, "u": change, "upsert": may_insert });
    }

    /// Writes a whole document, which may exist.
    pub(crate) fn replace(&mut self, key: String, document: RawDocumentBuf) {
        self.update(key, document, true);
    }

    pub(crate) fn extend(&mut self, other: Self) {
        self.cleared.extend(other.cleared);
        self.deleted.extend(other.deleted);
        self.inserted.extend(other.inserted);
        self.updated.extend(other.updated);
    }

    fn commands(self) -> Vec<RawDocumentBuf> {
        let ranges = self.cleared.into_iter().map(|(start, end)| rawdoc! { "$gte": start, "$lt": end });
        let keys = self.deleted.chunks(FILTER_KEYS_MAX);
        let keys =
            keys.map(|keys| rawdoc! { "$in": RawArrayBuf::from_iter(keys.iter().map(String::as_str)) });
        let deletes = ranges.chain(keys).map(|keys| rawdoc! { "q": { "_id": keys }, "limit": 0 }).collect();
        let mut commands = commands(cstr!("delete"), cstr!("deletes"), deletes);
        commands.extend(self::commands(cstr!("insert"), cstr!("documents"), self.inserted));
        commands.extend(self::commands(cstr!("update"), cstr!("updates"), self.updated));
        commands
    }
}

/// Puts statements into as few commands as their size allows.
fn commands(name: &CStr, field: &CStr, statements: Vec<RawDocumentBuf>) -> Vec<RawDocumentBuf> {
    let mut commands = Vec::new();
    let mut rest = statements.into_iter().peekable();
    while let Some(first) = rest.next() {
        let mut bytes = first.as_bytes().len();
        let mut list = vec![first];
        while let Some(next) = rest.next_if(|next| {
            list.len() < COMMAND_STATEMENTS_MAX && bytes + next.as_bytes().len() <= COMMAND_BYTES_MAX
        }) {
            bytes += next.as_bytes().len();
            list.push(next);
        }
        let mut command = RawDocumentBuf::new();
        command.append(name, ROWS);
        command.append(field, RawArrayBuf::from_iter(list));
        command.append(cstr!("maxTimeMS"), milliseconds(COMMAND_TIMEOUT));
        commands.push(command);
    }
    commands
}

/// The part of a lane on one shard. It runs the transactions there, each guarded by the part's document.
pub(crate) struct ShardWriter {
    key: String,
    writer: WriterId,
    /// The number of its acknowledged transactions. `None` until the document exists.
    number: Option<i64>,
    /// The session that the document names. `None` while a transaction is in flight, and after one that failed.
    session: Option<ClientSession>,
    /// The id of the session whose transaction may still be open.
    unconfirmed: Option<Document>,
}

/// The state in which a claim finds the part's document.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClaimResult {
    /// The document has the acknowledged transactions.
    Unchanged,
    /// The document also has the transaction whose response was lost.
    Committed,
    /// The document is missing.
    Missing,
    /// The document lacks acknowledged transactions.
    Behind,
    /// The document has transactions of another writer.
    Ahead,
}

impl ShardWriter {
    /// The part whose document is in this slot. It must be claimed before its first transaction.
    pub(crate) fn new(slot: u16, writer: WriterId, lane: u16) -> Self {
        let key = format!("{}{writer}.{lane}", slot_start(slot));
        Self { key, writer, number: None, session: None, unconfirmed: None }
    }

    pub(crate) fn is_claimed(&self) -> bool {
        self.session.is_some()
    }

    /// Gives the document a new session, and creates it the first time. After that, no earlier transaction can commit.
    /// The caller must read the routing table afterwards: a change does not know a document that is newer than it.
    pub(crate) fn claim(&mut self, connection: &MongoConnection) -> Result<ClaimResult, MongoCallError> {
        if let Some(unconfirmed) = &self.unconfirmed {
            // If this fails, the write below waits, and the next attempt tries again.
            let _ = connection.kill_sessions(vec![unconfirmed.clone()]).wait();
        }
        let session = connection.session()?;
        let claim = doc! {
            "findAndModify": ROWS,
            "query": { "_id": &self.key },
            // The counter makes it a real write, which only the true primary can have replicated.
            "update": {
                "$set": { "session": session.id() },
                "$inc": { "claims": 1_i64 },
                "$setOnInsert": { "m": self.writer.to_string(), "n": 0_i64, "table": 0_i64 },
            },
            "upsert": self.number.is_none(),
            "new": true,
        };
        let response = connection.write(claim, COMMAND_TIMEOUT).wait()?;
        connection.advance_time(response.get_timestamp("operationTime").ok());
        let Ok(document) = response.get_document("value") else { return Ok(ClaimResult::Missing) };
        let stored = document.get_i64("n")?;
        let claim_result = match stored - self.number.unwrap_or(0) {
            0 => ClaimResult::Unchanged,
            1 if self.unconfirmed.is_some() => ClaimResult::Committed,
            ..0 => return Ok(ClaimResult::Behind),
            1.. => return Ok(ClaimResult::Ahead),
        };
        self.number = Some(stored);
        self.session = Some(session);
        self.unconfirmed = None;
        Ok(claim_result)
    }

    /// Begins the next transaction, which was planned by this version of the routing table.
    pub(crate) fn begin(
        &mut self,
        connection: &MongoConnection,
        table: u64,
        statements: WriteStatements,
    ) -> Result<PendingCall<ClientSession>, MongoCallError> {
        let unclaimed = || MongoCallError::Transient("a lane's document was not claimed".to_owned());
        let session = self.session.take().ok_or_else(unclaimed)?;
        self.unconfirmed = Some(session.id().clone());
        let expected = doc! { "_id": &self.key, "n": self.number, "session": session.id(), "table": { "$lte": table.cast_signed() } };
        let guard = doc! {
            "update": ROWS,
            "updates": [{ "q": expected, "u": { "$inc": { "n": 1_i64 } } }],
            "maxTimeMS": milliseconds(COMMAND_TIMEOUT),
        };
        let commands = statements.commands();
        connection.count_commands(commands.len() + 2);
        Ok(connection.spawn(
            COMMAND_TIMEOUT,
            transact(
                (connection.database().clone(), connection.routers.selection_criteria()),
                session,
                guard,
                commands,
            ),
        ))
    }

    /// Waits for a transaction. After an error, only [`ShardWriter::claim`] can determine whether it was committed.
    pub(crate) fn finish(
        &mut self,
        connection: &MongoConnection,
        call: PendingCall<ClientSession>,
    ) -> Result<(), MongoCallError> {
        let session = call.wait()?;
        connection.advance_time(session.operation_time());
        self.number = self.number.map(|number| number + 1);
        self.session = Some(session);
        self.unconfirmed = None;
        Ok(())
    }

    /// Deletes the document that a removed writer has created too late. Nothing depends on the result.
    pub(crate) fn remove(&self, connection: &MongoConnection) {
        let delete = doc! { "delete": ROWS, "deletes": [{ "q": { "_id": &self.key }, "limit": 1 }] };
        let _ = connection.write(delete, COMMAND_TIMEOUT).wait();
    }
}

/// The transaction reads nothing, so it needs no snapshot that all shards share. That would cost each a further write.
async fn transact(
    (database, routers): (Database, SelectionCriteria),
    mut session: ClientSession,
    guard: Document,
    commands: Vec<RawDocumentBuf>,
) -> Result<ClientSession, MongoCallError> {
    let durable = WriteConcern::builder().w(Acknowledgment::Majority).journal(true).build();
    let start = session.start_transaction().read_concern(ReadConcern::local()).write_concern(durable);
    start.max_commit_time(COMMAND_TIMEOUT).await?;
    // The first command chooses the router for all. The driver aborts the transaction of a session that is dropped.
    let guarded = database.run_command(guard).selection_criteria(routers).session(&mut session).await?;
    if MongoCallError::check(guarded)?.get_i32("n")? != 1 {
        return Err(MongoCallError::Transient("the routing table has changed".to_owned()));
    }
    for command in commands {
        MongoCallError::check(database.run_raw_command(command).session(&mut session).await?)?;
    }
    session.commit_transaction().await?;
    Ok(session)
}
