//! Pieces in a temporary SQLite database, which sorts them with little memory. Only this process can open its file,
//! since that has no name.

use crate::error::{Error, Result};
use crate::limits::{PORTION_BYTES, PORTION_PIECES_MAX};
use rusqlite::{Connection, OptionalExtension, params};
use siphasher::sip::SipHasher13;
use std::cell::Cell;
use std::ops::RangeInclusive;
use stentor_transfer::{Owner, Piece, Portion};

/// The places of some kinds of pieces within their owner. `Portion` explains the order.
pub(crate) mod rank {
    pub(crate) const LAST_LOGOUT: u8 = 0;
    pub(crate) const NODES: u8 = 7;
    pub(crate) const MESSAGES: u8 = 10;
    pub(crate) const FILES: u8 = 16;
    /// The place of items within their node.
    pub(crate) const ITEMS: u8 = 3;
}

const SCHEMA: &str = "
    PRAGMA journal_mode = OFF; PRAGMA synchronous = OFF; PRAGMA temp_store = FILE; PRAGMA cache_size = -8192;
    CREATE TABLE pieces (owner, rank, node, part, key, position, tie, is_derived, hash, json,
        UNIQUE (owner, rank, node, part, key));
    CREATE TABLE notes (key PRIMARY KEY, json) WITHOUT ROWID;
    CREATE TABLE later (key, json);
    BEGIN";

/// See the module.
#[derive(Debug)]
pub struct Spool {
    pub(crate) database: Connection,
    added: Cell<i64>,
}

/// How a piece is put into the spool.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Placing<'a> {
    /// Orders messages and items. Those with the same position stay in the order of their arrival.
    pub position: u64,
    /// The id in the archive of a waiting message.
    pub archive_id: Option<&'a str>,
    /// True if the piece was made from an older form of the data. It yields to one that the source has itself.
    pub is_derived: bool,
}

/// The kind, the node, the kind within the node, and the key that make a piece unique within its owner.
fn place<'a>(owner: &Owner, piece: &'a Piece) -> (u8, &'a str, u8, Option<String>) {
    let single = Some(String::new());
    match piece {
        Piece::LastLogout { .. } => (rank::LAST_LOGOUT, "", 0, single),
        Piece::Contact(contact) => (1, "", 0, Some(contact.jid.clone())),
        Piece::Request { jid, .. } => (2, "", 0, Some(jid.clone())),
        Piece::Blocked(_) => (3, "", 0, single),
        Piece::Private(xml) => (4, "", 0, xml.split('>').next().map(Into::into)),
        Piece::Preferences { .. } => (5, "", 0, single),
        Piece::Push { service, node, .. } => (6, "", 0, Some(format!("{service} {node}"))),
        Piece::Settings { node, .. } => (rank::NODES, node, 0, single),
        Piece::Affiliation { jid, .. } if matches!(owner, Owner::Room(_)) => (12, "", 0, Some(jid.clone())),
        Piece::Affiliation { node, jid, .. } => (rank::NODES, node, 1, Some(jid.clone())),
        Piece::Subscription { node, jid, .. } => (rank::NODES, node, 2, Some(jid.clone())),
        Piece::Item(item) => (rank::NODES, &item.node, rank::ITEMS, Some(item.id.clone())),
        Piece::Card(_) => (8, "", 0, single),
        Piece::CardIsReplaced => (9, "", 0, single),
        Piece::Message(message) => (rank::MESSAGES, "", 0, message.id.clone()),
        Piece::Subject { .. } => (11, "", 0, single),
        Piece::Disabled { .. } => (13, "", 0, single),
        Piece::RemovedName(name) => (14, "", 0, Some(name.clone())),
        Piece::Credentials(_) | Piece::OccupantKey(_) | Piece::Group(_) => (15, "", 0, single),
        Piece::File { slot, .. } => (rank::FILES, "", 0, Some(slot.clone())),
    }
}

/// The outcome when two pieces have the same place.
enum Merged {
    /// The second piece has taken in the first, and replaces it.
    Second,
    /// The first has taken in the second, and keeps its position.
    First,
    /// The second is a message with an id that is taken.
    Repeated,
}

/// Sources spread one piece over several rows, and have a waiting message both in the queue and in the archive.
fn merge(first: &mut Piece, second: &mut Piece) -> Merged {
    match (first, second) {
        (Piece::Message(first), Piece::Message(second)) => match (first.is_archived, second.is_archived) {
            (false, true) => second.is_waiting |= first.is_waiting,
            (true, false) => {
                first.is_waiting |= second.is_waiting;
                return Merged::First;
            }
            _ => return Merged::Repeated,
        },
        (Piece::Contact(first), Piece::Contact(second)) => {
            second.name = first.name.take().or(second.name.take());
            second.groups.append(&mut first.groups);
            second.groups.sort();
            second.groups.dedup();
            (second.is_to, second.is_from) = (first.is_to || second.is_to, first.is_from || second.is_from);
            (second.asks, second.is_approved) =
                (first.asks || second.asks, first.is_approved || second.is_approved);
        }
        (Piece::LastLogout { at: first, .. }, Piece::LastLogout { at: second, .. }) if *first > *second => {
            return Merged::First;
        }
        (Piece::Group(first), Piece::Group(second)) => second.members.append(&mut first.members),
        (Piece::Blocked(first), Piece::Blocked(second)) => {
            second.append(first);
            second.sort();
            second.dedup();
        }
        (Piece::Settings { fields: first, .. }, Piece::Settings { fields: second, .. }) => {
            first.append(second);
            return Merged::First;
        }
        (Piece::Credentials(first), Piece::Credentials(second)) => {
            second.keys.append(&mut first.keys);
            second.password = second.password.take().or(first.password.take());
        }
        _ => {}
    }
    Merged::Second
}

/// The text by which owners are sorted: by kind, and then by address.
pub(crate) fn owner_key(owner: &Owner) -> String {
    match owner {
        Owner::Account(jid) => format!("a{jid}"),
        Owner::Host(domain) => format!("h{domain}"),
        Owner::Room(jid) => format!("r{jid}"),
        Owner::Node { service, name } => format!("s{service}/{name}"),
        Owner::Group(jid) => format!("t{jid}"),
    }
}

pub(crate) fn owner_of(key: &str) -> Owner {
    let (kind, address) = key.split_at_checked(1).unwrap_or_default();
    match (kind, address.split_once('/')) {
        ("s", Some((service, name))) => Owner::Node { service: service.to_owned(), name: name.to_owned() },
        ("r", _) => Owner::Room(address.to_owned()),
        ("t", _) => Owner::Group(address.to_owned()),
        ("h", _) => Owner::Host(address.to_owned()),
        _ => Owner::Account(address.to_owned()),
    }
}

fn piece_in(json: &str) -> Result<Piece> {
    serde_json::from_str(json).map_err(|_| Error::unreadable("the temporary file", "it is damaged"))
}

pub(crate) fn json_of(value: &impl serde::Serialize) -> String {
    serde_json::to_string(value).unwrap_or_default()
}

impl Spool {
    /// An empty spool.
    ///
    /// # Errors
    /// SQLite cannot create its file.
    pub fn new() -> Result<Self> {
        let database = Connection::open("")?;
        database.execute_batch(SCHEMA)?;
        Ok(Self { database, added: Cell::new(0) })
    }

    /// The number of pieces that were added, also those that became part of another.
    pub fn added(&self) -> u64 {
        self.added.get().unsigned_abs()
    }

    /// Adds a piece of an export, at its position among messages or items.
    ///
    /// # Errors
    /// The temporary file has failed.
    pub fn add(&self, owner: &Owner, position: u64, piece: Piece) -> Result {
        let json = json_of(&piece);
        self.put(owner, (piece, json), Placing { position, ..Placing::default() }).map(drop)
    }

    /// Adds a piece, which comes with its JSON. Returns false if it is a message whose id is taken.
    pub(crate) fn put(
        &self,
        owner: &Owner,
        (mut piece, json): (Piece, String),
        placing: Placing<'_>,
    ) -> Result<bool> {
        self.added.set(self.added.get() + 1);
        let (rank, node, part, key) = place(owner, &piece);
        let (owner, node) = (owner_key(owner), node.to_owned());
        // NULL equals no other key.
        let key = key.or_else(|| placing.archive_id.map(Into::into));
        let is_ordered = rank == rank::MESSAGES || part == rank::ITEMS;
        let order = if is_ordered { (placing.position.cast_signed(), self.added.get()) } else { (0, 0) };
        let insert = |verb: &str, json: &str, (position, tie): (i64, i64)| {
            let hash = SipHasher13::new().hash(json.as_bytes()) as u32;
            let sql = format!("INSERT OR {verb} INTO pieces VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?)");
            let values = params![owner, rank, node, part, key, position, tie, placing.is_derived, hash, json];
            self.database.prepare(&sql)?.execute(values)
        };
        if insert("IGNORE", &json, order)? == 1 || placing.is_derived {
            return Ok(true);
        }
        let sql =
            "SELECT json, position, tie FROM pieces WHERE (owner, rank, node, part, key) = (?, ?, ?, ?, ?)";
        let (first, position, tie): (String, _, _) =
            self.database.query_row(sql, params![owner, rank, node, part, key], |row| row.try_into())?;
        let mut first = piece_in(&first)?;
        match merge(&mut first, &mut piece) {
            Merged::First => insert("REPLACE", &json_of(&first), (position, tie))?,
            Merged::Second => insert("REPLACE", &json_of(&piece), order)?,
            Merged::Repeated => return Ok(false),
        };
        Ok(true)
    }

    /// The owner after this one, or the first. Accounts come first.
    ///
    /// # Errors
    /// The temporary file has failed.
    pub fn owner_after(&self, owner: Option<&Owner>) -> Result<Option<Owner>> {
        let sql = "SELECT owner FROM pieces WHERE owner > ? ORDER BY owner LIMIT 1";
        let next = self.database.query_row(sql, [owner.map(owner_key).unwrap_or_default()], |row| row.get(0));
        Ok(next.optional()?.map(|key: String| owner_of(&key)))
    }

    /// Calls `take` with those pieces of an owner that have these ranks, in order, and with the size of each.
    pub(crate) fn each<E: From<Error>>(
        &self,
        owner: &Owner,
        ranks: RangeInclusive<u8>,
        mut take: impl FnMut(Piece, usize) -> Result<(), E>,
    ) -> Result<(), E> {
        let sql = "SELECT json FROM pieces WHERE owner = ? AND rank BETWEEN ? AND ? \
                   ORDER BY rank, node, part, position, tie, key";
        let mut statement = self.database.prepare(sql).map_err(Error::from)?;
        let mut rows =
            statement.query(params![owner_key(owner), ranks.start(), ranks.end()]).map_err(Error::from)?;
        while let Some(row) = rows.next().map_err(Error::from)? {
            let json: String = row.get(0).map_err(Error::from)?;
            take(piece_in(&json)?, json.len())?;
        }
        Ok(())
    }

    /// Calls `take` with each portion of an owner. Files are not among the pieces.
    ///
    /// # Errors
    /// The temporary file or `take` has failed.
    pub fn portions<E: From<Error>>(
        &self,
        owner: &Owner,
        mut take: impl FnMut(Portion) -> Result<(), E>,
    ) -> Result<(), E> {
        let sql = "SELECT count(*) || '-' || coalesce(sum(hash), 0) FROM pieces WHERE owner = ? AND rank < ?";
        let source = self.database.query_row(sql, params![owner_key(owner), rank::FILES], |row| row.get(0));
        let source: String = source.map_err(Error::from)?;
        let (mut from, mut pieces, mut bytes) = (0, Vec::new(), 0);
        self.each(owner, 0..=rank::FILES - 1, |piece, size| {
            if pieces.len() >= PORTION_PIECES_MAX || bytes >= PORTION_BYTES {
                let full = std::mem::take(&mut pieces);
                let portion = Portion { source: source.clone(), from, pieces: full, is_last: false };
                (from, bytes) = (from + portion.pieces.len() as u64, 0);
                take(portion)?;
            }
            pieces.push(piece);
            bytes += size;
            Ok::<_, E>(())
        })?;
        take(Portion { source, from, pieces, is_last: true })
    }

    /// Calls `take` with the slot and the path of each file of an owner.
    ///
    /// # Errors
    /// The temporary file or `take` has failed.
    pub fn files<E: From<Error>>(
        &self,
        owner: &Owner,
        mut take: impl FnMut(&str, &str) -> Result<(), E>,
    ) -> Result<(), E> {
        self.each(owner, rank::FILES..=rank::FILES, |piece, _| match piece {
            Piece::File { slot, path } => take(&slot, &path),
            _ => Ok(()),
        })
    }
}
