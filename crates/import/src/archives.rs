//! The messages in the spool. Those that follow each other share a row, because SQLite needs longer for a row than a
//! reader for a message. So the order and the repeated ids of an owner's messages are found in memory.

use crate::error::Result;
use crate::limits::RUN_BYTES;
use crate::spool::{Spool, hash_of, owner_key, piece_in, rank};
use rusqlite::params;
use stentor_transfer::{Message, Owner, Piece};

/// The place of a piece's JSON.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Place {
    pub row: i64,
    /// Its first byte and its length, if the row has several messages.
    pub part: Option<(u32, u32)>,
    /// True for an archived message with an id that does not wait. Nobody has to look into it.
    pub is_plain: bool,
    /// True if the message waits, whatever its JSON says.
    pub waits: bool,
}

/// The facts about a message that need no look at its JSON.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Head {
    pub place: Place,
    position: u64,
    /// The hash of its id, or of its JSON if it has no id. The flags do not change the hash of an id, because a second
    /// run may skip the archived copy of a waiting message.
    pub hash: u64,
    pub at: u64,
    has_id: bool,
    pub is_archived: bool,
}

/// The messages for the next row.
#[derive(Debug, Default)]
pub(crate) struct Run {
    owner: Option<Owner>,
    /// For each message: its position, hash and time, and its length with three flags.
    heads: Vec<[[u8; 8]; 4]>,
    texts: String,
}

/// Reads the JSON of pieces. It keeps the last row, since the next piece is usually there too.
#[derive(Debug, Default)]
pub(crate) struct Texts(Option<(i64, String)>);

impl Texts {
    pub(crate) fn at(&mut self, spool: &Spool, Place { row, part, .. }: Place) -> Result<&str> {
        if self.0.as_ref().is_none_or(|(kept, _)| *kept != row) {
            let mut select = spool.database.prepare_cached("SELECT json FROM pieces WHERE rowid = ?")?;
            self.0 = Some((row, select.query_row([row], |row| row.get(0))?));
        }
        let all = self.0.as_ref().map_or("", |(_, all)| all);
        Ok(part.map_or(all, |(start, length)| {
            all.get(start as usize..(start + length) as usize).unwrap_or_default()
        }))
    }

    pub(crate) fn piece(&mut self, spool: &Spool, place: Place) -> Result<Piece> {
        let mut piece = piece_in(self.at(spool, place)?)?;
        if let Piece::Message(message) = &mut piece {
            message.is_waiting |= place.waits;
        }
        Ok(piece)
    }

    fn id(&mut self, spool: &Spool, head: &Head) -> Result<Option<String>> {
        Ok(if let Piece::Message(message) = self.piece(spool, head.place)? { message.id } else { None })
    }
}

impl Spool {
    /// Adds a message, which comes with the JSON of its piece.
    pub(crate) fn put_message(&self, owner: &Owner, message: &Message, json: &str, position: u64) -> Result {
        let is_due = |run: &Run| run.owner.as_ref() != Some(owner) || run.texts.len() >= RUN_BYTES;
        if is_due(&self.run.borrow()) {
            self.end_run()?;
            self.run.borrow_mut().owner = Some(owner.clone());
        }
        let flags = [message.id.is_some(), message.is_archived, message.is_waiting];
        let rest = flags.into_iter().fold(json.len() as u64, |rest, flag| rest << 1 | u64::from(flag));
        let run = &mut *self.run.borrow_mut();
        run.heads.push(
            [position, hash_of(message.id.as_deref().unwrap_or(json)), message.at, rest]
                .map(u64::to_le_bytes),
        );
        run.texts.push_str(json);
        Ok(())
    }

    /// Writes the row of the last messages. Call it before rows are read.
    pub(crate) fn end_run(&self) -> Result {
        let run = &mut *self.run.borrow_mut();
        if let Some(owner) = run.owner.take() {
            let sql = "INSERT INTO pieces (owner, rank, hash, heads, json) VALUES (?, ?, 0, ?, ?)";
            let values = params![
                owner_key(&owner),
                rank::MESSAGES,
                run.heads.as_flattened().as_flattened(),
                run.texts
            ];
            self.database.prepare_cached(sql)?.execute(values)?;
            run.heads.clear();
            run.texts.clear();
        }
        Ok(())
    }

    /// The messages of an owner in their order, and those that are left out because an earlier one has their id.
    pub(crate) fn messages(&self, owner: &Owner) -> Result<(Vec<Head>, Vec<Head>)> {
        let mut select =
            self.database.prepare_cached("SELECT rowid, heads FROM pieces WHERE owner = ? AND rank = ?")?;
        let mut all = Vec::new();
        for found in select.query_map(params![owner_key(owner), rank::MESSAGES], |row| row.try_into())? {
            let ((row, heads), mut start): ((i64, Vec<u8>), u32) = (found?, 0);
            for numbers in heads.as_chunks::<8>().0.as_chunks::<4>().0 {
                let [position, hash, at, rest] = numbers.map(u64::from_le_bytes);
                let (length, [has_id, is_archived, waits]) =
                    ((rest >> 3) as u32, [4, 2, 1].map(|bit| rest & bit != 0));
                let place = Place {
                    row,
                    part: Some((start, length)),
                    is_plain: has_id && is_archived && !waits,
                    waits,
                };
                all.push(Head { place, position, hash, at, has_id, is_archived });
                start += length;
            }
        }
        all.sort_unstable_by_key(|head| (head.hash, head.place.row, head.place.part));
        let (mut texts, mut repeated, mut failure) = (Texts::default(), Vec::new(), Ok(()));
        // Sources have a waiting message both in the queue and in the archive.
        all.dedup_by(|second, first| {
            let mut is_same = || -> Result<bool> { Ok(texts.id(self, first)? == texts.id(self, second)?) };
            if first.hash != second.hash
                || !first.has_id
                || !is_same().unwrap_or_else(|error| {
                    failure = Err(error);
                    false
                })
            {
                return false;
            }
            if first.is_archived == second.is_archived {
                repeated.push(*second);
                return true;
            }
            let waits = first.place.waits || second.place.waits;
            *first = if first.is_archived { *first } else { *second };
            (first.place.waits, first.place.is_plain) = (waits, !waits);
            true
        });
        all.sort_unstable_by_key(|head| (head.position, head.place.row, head.place.part));
        failure.map(|()| (all, repeated))
    }
}
