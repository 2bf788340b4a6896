//! The messages in the spool. Consecutive messages share a row, because SQLite needs longer for a row than a reader for
//! a message. So an owner's messages are sorted and deduplicated in memory.

use crate::error::Result;
use crate::limits::SPOOL_ROW_BYTES;
use crate::spool::{ImportSpool, owner_key, parse_piece, rank, stable_hash};
use rusqlite::params;
use std::collections::BTreeMap;
use stentor_transfer::{TransferMessage, TransferOwner, TransferRecord};

/// The location of a record's JSON in the spool.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SpoolLocation {
    pub row: i64,
    /// Its first byte and its length, if the row has several messages.
    pub byte_range: Option<(u32, u32)>,
    /// True for an archived message with an id that is not an offline message. Its JSON can be copied unparsed.
    pub is_plain: bool,
    /// True for an offline message, whatever its JSON says.
    pub is_pending: bool,
    /// True if the id in its JSON is that of another message, so that it needs a new one.
    pub drops_id: bool,
}

/// The properties of a message that are available without parsing its JSON.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MessageHeader {
    pub location: SpoolLocation,
    position: u64,
    /// The hash of its id, or of its JSON if it has no id. The flags do not change the hash of an id, because a second
    /// run may skip the archived copy of an offline message.
    pub hash: u64,
    pub at: u64,
    has_id: bool,
    pub is_archived: bool,
}

/// The row and the byte range of a message. They ascend in the order in which messages were added.
type SpoolOffset = (i64, Option<(u32, u32)>);

impl MessageHeader {
    fn offset(&self) -> SpoolOffset {
        (self.location.row, self.location.byte_range)
    }

    /// Orders messages by position, and then as they were added. An offline message that is not archived follows the
    /// one before it in the queue, if both have the same position. `archived_copies` has the archive entries of offline
    /// messages, by the offsets of those in the queue.
    fn sort_key(
        &self,
        archived_copies: &BTreeMap<SpoolOffset, Self>,
    ) -> (u64, SpoolOffset, Option<SpoolOffset>) {
        if !self.is_archived
            && let Some((_, previous)) = archived_copies.range(..self.offset()).next_back()
            && previous.position == self.position
        {
            return (self.position, previous.offset(), Some(self.offset()));
        }
        (self.position, self.offset(), None)
    }
}

/// The messages for the next row.
#[derive(Debug, Default)]
pub(crate) struct MessageBatch {
    owner: Option<TransferOwner>,
    /// For each message: its position, hash and time, and its length with three flags.
    headers: Vec<[[u8; 8]; 4]>,
    texts: String,
}

/// Reads the JSON of records. It keeps the last row, since the next record is usually there too.
#[derive(Debug, Default)]
pub(crate) struct RowCache(Option<(i64, String)>);

impl RowCache {
    pub(crate) fn json_at(
        &mut self,
        spool: &ImportSpool,
        SpoolLocation { row, byte_range, .. }: SpoolLocation,
    ) -> Result<&str> {
        if self.0.as_ref().is_none_or(|(kept, _)| *kept != row) {
            let mut select = spool.database.prepare_cached("SELECT json FROM pieces WHERE rowid = ?")?;
            self.0 = Some((row, select.query_row([row], |row| row.get(0))?));
        }
        let all = self.0.as_ref().map_or("", |(_, all)| all);
        Ok(byte_range.map_or(all, |(start, length)| {
            all.get(start as usize..(start + length) as usize).unwrap_or_default()
        }))
    }

    pub(crate) fn piece(&mut self, spool: &ImportSpool, location: SpoolLocation) -> Result<TransferRecord> {
        let mut record = parse_piece(self.json_at(spool, location)?)?;
        if let TransferRecord::Message(message) = &mut record {
            message.is_waiting |= location.is_pending;
            if location.drops_id {
                message.id = None;
            }
        }
        Ok(record)
    }

    fn id(&mut self, spool: &ImportSpool, message_header: &MessageHeader) -> Result<Option<String>> {
        Ok(if let TransferRecord::Message(message) = self.piece(spool, message_header.location)? {
            message.id
        } else {
            None
        })
    }
}

impl ImportSpool {
    /// Adds a message. `json` is the JSON of its record.
    pub(crate) fn put_message(
        &self,
        owner: &TransferOwner,
        message: &TransferMessage,
        json: &str,
        position: u64,
    ) -> Result {
        let is_due = |message_batch: &MessageBatch| {
            message_batch.owner.as_ref() != Some(owner) || message_batch.texts.len() >= SPOOL_ROW_BYTES
        };
        if is_due(&self.message_batch.borrow()) {
            self.flush_batch()?;
            self.message_batch.borrow_mut().owner = Some(owner.clone());
        }
        let flags = [message.id.is_some(), message.is_archived, message.is_waiting];
        let rest = flags.into_iter().fold(json.len() as u64, |rest, flag| rest << 1 | u64::from(flag));
        let message_batch = &mut *self.message_batch.borrow_mut();
        message_batch.headers.push(
            [position, stable_hash(message.id.as_deref().unwrap_or(json)), message.at, rest]
                .map(u64::to_le_bytes),
        );
        message_batch.texts.push_str(json);
        Ok(())
    }

    /// Writes the row of the last messages. Call it before rows are read.
    pub(crate) fn flush_batch(&self) -> Result {
        let message_batch = &mut *self.message_batch.borrow_mut();
        if let Some(owner) = message_batch.owner.take() {
            let sql = "INSERT INTO pieces (owner, rank, hash, heads, json) VALUES (?, ?, 0, ?, ?)";
            let values = params![
                owner_key(&owner),
                rank::MESSAGES,
                message_batch.headers.as_flattened().as_flattened(),
                message_batch.texts
            ];
            self.database.prepare_cached(sql)?.execute(values)?;
            message_batch.headers.clear();
            message_batch.texts.clear();
        }
        Ok(())
    }

    /// ejabberd takes a message's time in microseconds for its id, so in an archive that came from a system with coarser
    /// times, different messages share one. The first keeps it, and the others get the hash of their JSON. `all` is
    /// sorted by hash. Returns true if a hash has changed.
    fn separate_simultaneous(&self, all: &mut [MessageHeader], row_cache: &mut RowCache) -> Result<bool> {
        let mut is_changed = false;
        for same_id in all.chunk_by_mut(|first, second| first.hash == second.hash) {
            let mut archived =
                same_id.iter_mut().filter(|header| header.has_id && header.is_archived).peekable();
            let (Some(first), Some(_)) = (archived.next(), archived.peek()) else { continue };
            let microseconds = row_cache.id(self, first)?.and_then(|id| id.parse::<u64>().ok());
            if microseconds.is_none_or(|microseconds| microseconds / 1_000 != first.at) {
                continue;
            }
            let first_hash = stable_hash(row_cache.json_at(self, first.location)?);
            for header in archived {
                let hash = stable_hash(row_cache.json_at(self, header.location)?);
                if hash != first_hash {
                    header.hash = hash;
                    header.location.drops_id = true;
                    header.location.is_plain = false;
                    is_changed = true;
                }
            }
        }
        Ok(is_changed)
    }

    /// The messages of an owner in their order, and those that are left out because an earlier one has their id.
    pub(crate) fn messages(&self, owner: &TransferOwner) -> Result<(Vec<MessageHeader>, Vec<MessageHeader>)> {
        let mut select =
            self.database.prepare_cached("SELECT rowid, heads FROM pieces WHERE owner = ? AND rank = ?")?;
        let mut all = Vec::new();
        for found in select.query_map(params![owner_key(owner), rank::MESSAGES], |row| row.try_into())? {
            let (row, heads): (i64, Vec<u8>) = found?;
            let mut start: u32 = 0;
            for numbers in heads.as_chunks::<8>().0.as_chunks::<4>().0 {
                let [position, hash, at, rest] = numbers.map(u64::from_le_bytes);
                let length = (rest >> 3) as u32;
                let [has_id, is_archived, is_pending] = [4, 2, 1].map(|bit| rest & bit != 0);
                let location = SpoolLocation {
                    row,
                    byte_range: Some((start, length)),
                    is_plain: has_id && is_archived && !is_pending,
                    is_pending,
                    drops_id: false,
                };
                all.push(MessageHeader { location, position, hash, at, has_id, is_archived });
                start += length;
            }
        }
        all.sort_unstable_by_key(|message_header| (message_header.hash, message_header.offset()));
        let mut row_cache = RowCache::default();
        if self.separate_simultaneous(&mut all, &mut row_cache)? {
            all.sort_unstable_by_key(|message_header| (message_header.hash, message_header.offset()));
        }
        let mut duplicates = Vec::new();
        let mut archived_copies = BTreeMap::new();
        let mut failure = Ok(());
        // Sources have an offline message both in the queue and in the archive.
        all.dedup_by(|second, first| {
            if first.hash != second.hash || !first.has_id {
                return false;
            }
            let mut has_same_id =
                || -> Result<bool> { Ok(row_cache.id(self, first)? == row_cache.id(self, second)?) };
            match has_same_id() {
                Ok(true) => {}
                Ok(false) => return false,
                Err(error) => {
                    failure = Err(error);
                    return false;
                }
            }
            if first.is_archived == second.is_archived {
                duplicates.push(*second);
                return true;
            }
            let is_pending = first.location.is_pending || second.location.is_pending;
            let (archived, queued) = if first.is_archived { (*first, *second) } else { (*second, *first) };
            archived_copies.insert(queued.offset(), archived);
            *first = archived;
            first.location.is_pending = is_pending;
            first.location.is_plain = !is_pending;
            true
        });
        all.sort_unstable_by_key(|message_header| message_header.sort_key(&archived_copies));
        failure.map(|()| (all, duplicates))
    }
}
