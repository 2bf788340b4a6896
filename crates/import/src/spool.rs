//! Pieces in a temporary SQLite database, which sorts them with little memory. Only this process can open its file,
//! since that has no name.

use crate::archives::{Place, Run, Texts};
use crate::error::{Error, Result};
use rusqlite::{Connection, OptionalExtension, params};
use siphasher::sip::SipHasher13;
use std::cell::{Cell, RefCell};
use std::ops::RangeInclusive;
use stentor_transfer::{Kind, Owner, Piece};

/// The places of some kinds of pieces within their owner. `Portion` explains the order.
pub(crate) mod rank {
    pub(crate) const LAST_LOGOUT: u8 = 0;
    pub(crate) const NODES: u8 = 7;
    pub(crate) const MESSAGES: u8 = 10;
    pub(crate) const LAST: u8 = 15;
    pub(crate) const FILES: u8 = 16;
    /// The only row of an owner that an earlier run has brought, and that the sources no longer have.
    pub(crate) const ABSENT: u8 = 17;
    /// The row of an account that was not read, because its fingerprint is that of an earlier run.
    pub(crate) const UNCHANGED: u8 = 18;
    /// The place of items within their node.
    pub(crate) const ITEMS: u8 = 3;
}

const SCHEMA: &str = "
    PRAGMA page_size = 16384;
    PRAGMA journal_mode = OFF; PRAGMA synchronous = OFF; PRAGMA temp_store = FILE; PRAGMA cache_size = -8192;
    CREATE TABLE pieces (owner, rank, node, part, key, position, tie, is_derived, hash, heads, json,
        UNIQUE (owner, rank, node, part, key));
    CREATE TABLE known (owner PRIMARY KEY, origin, since, fingerprint, json) WITHOUT ROWID;
    CREATE TABLE fingerprints (owner PRIMARY KEY, hash) WITHOUT ROWID;
    CREATE TABLE notes (key PRIMARY KEY, json) WITHOUT ROWID;
    CREATE TABLE later (key, json);
    BEGIN";

/// See the module.
#[derive(Debug)]
pub struct Spool {
    pub(crate) database: Connection,
    pub(crate) added: Cell<i64>,
    pub(crate) run: RefCell<Run>,
    /// See [`stentor_transfer::Contents::origin`].
    pub(crate) origin: u64,
}

/// How a piece is put into the spool.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Placing {
    /// Orders messages and items. Those with the same position stay in the order of their arrival.
    pub position: u64,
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
        Piece::Message(_) => (rank::MESSAGES, "", 0, None),
        Piece::Subject { .. } => (11, "", 0, single),
        Piece::Disabled { .. } => (13, "", 0, single),
        Piece::RemovedName(name) => (14, "", 0, Some(name.clone())),
        Piece::Credentials(_) | Piece::OccupantKey(_) | Piece::Group(_) => (rank::LAST, "", 0, single),
        Piece::File { slot, .. } => (rank::FILES, "", 0, Some(slot.clone())),
    }
}

/// The kind of the pieces with this rank.
pub(crate) fn kind_of(rank: u8) -> Kind {
    match rank {
        rank::LAST_LOGOUT => Kind::Logout,
        1 | 2 => Kind::Contacts,
        3 => Kind::Blocked,
        5 => Kind::Preferences,
        6 => Kind::Push,
        4 | rank::NODES | 8 | 9 => Kind::Nodes,
        rank::MESSAGES => Kind::Messages,
        11 => Kind::Subject,
        12 => Kind::Affiliations,
        13 => Kind::Disabled,
        _ => Kind::Last,
    }
}

/// The rank of a piece.
pub(crate) fn rank_of(owner: &Owner, piece: &Piece) -> u8 {
    place(owner, piece).0
}

/// A hash that is the same in each run.
pub(crate) fn hash_of(text: &str) -> u64 {
    SipHasher13::new().hash(text.as_bytes())
}

/// The outcome when two pieces have the same place.
enum Merged {
    /// The second piece has taken in the first, and replaces it.
    Second,
    /// The first has taken in the second, and keeps its position.
    First,
}

/// Sources spread one piece over several rows.
fn merge(first: &mut Piece, second: &mut Piece) -> Merged {
    match (first, second) {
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

pub(crate) fn piece_in(json: &str) -> Result<Piece> {
    serde_json::from_str(json).map_err(|_| Error::unreadable("the temporary file", "it is damaged"))
}

pub(crate) fn json_of(value: &impl serde::Serialize) -> String {
    // A usual message then needs no second allocation.
    let mut json = Vec::with_capacity(1_024);
    serde_json::to_writer(&mut json, value)
        .ok()
        .and_then(|()| String::from_utf8(json).ok())
        .unwrap_or_default()
}

impl Spool {
    /// An empty spool.
    ///
    /// # Errors
    /// SQLite cannot create its file.
    pub fn new() -> Result<Self> {
        let database = Connection::open("")?;
        database.execute_batch(SCHEMA)?;
        Ok(Self { database, added: Cell::new(0), run: RefCell::default(), origin: 0 })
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
        self.put(owner, (piece, json), Placing { position, ..Placing::default() })
    }

    /// Adds a piece, which comes with its JSON.
    pub(crate) fn put(&self, owner: &Owner, (mut piece, json): (Piece, String), placing: Placing) -> Result {
        self.added.set(self.added.get() + 1);
        if let Piece::Message(message) = &piece {
            return self.put_message(owner, message, &json, placing.position);
        }
        let (rank, node, part, key) = place(owner, &piece);
        let (owner, node) = (owner_key(owner), node.to_owned());
        let order =
            if part == rank::ITEMS { (placing.position.cast_signed(), self.added.get()) } else { (0, 0) };
        let insert = |sql, json: &str, (position, tie): (i64, i64)| {
            let (hash, is_derived) = (hash_of(json).cast_signed(), placing.is_derived);
            let values = params![owner, rank, node, part, key, position, tie, is_derived, hash, json];
            self.database.prepare_cached(sql)?.execute(values)
        };
        let sql = "INSERT OR IGNORE INTO pieces VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, NULL, ?)";
        if insert(sql, &json, order)? == 1 || placing.is_derived {
            return Ok(());
        }
        let sql =
            "SELECT json, position, tie FROM pieces WHERE (owner, rank, node, part, key) = (?, ?, ?, ?, ?)";
        let mut select = self.database.prepare_cached(sql)?;
        let (first, position, tie): (String, _, _) =
            select.query_row(params![owner, rank, node, part, key], |row| row.try_into())?;
        let mut first = piece_in(&first)?;
        let sql = "INSERT OR REPLACE INTO pieces VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, NULL, ?)";
        match merge(&mut first, &mut piece) {
            Merged::First => insert(sql, &json_of(&first), (position, tie))?,
            Merged::Second => insert(sql, &json_of(&piece), order)?,
        };
        Ok(())
    }

    /// The owner after this one, or the first. Accounts come first.
    ///
    /// # Errors
    /// The temporary file has failed.
    pub fn owner_after(&self, owner: Option<&Owner>) -> Result<Option<Owner>> {
        self.end_run()?;
        let sql = "SELECT owner FROM pieces WHERE owner > ? ORDER BY owner LIMIT 1";
        let after = owner.map(owner_key).unwrap_or_default();
        let next = self.database.prepare_cached(sql)?.query_row([after], |row| row.get(0));
        Ok(next.optional()?.map(|key: String| owner_of(&key)))
    }

    /// Calls `take` with those pieces of an owner that have these ranks, in order.
    pub(crate) fn each<E: From<Error>>(
        &self,
        owner: &Owner,
        ranks: RangeInclusive<u8>,
        mut take: impl FnMut(Piece) -> Result<(), E>,
    ) -> Result<(), E> {
        let mut texts = Texts::default();
        for (rank, _, place) in self.rows(owner, &ranks)? {
            if rank != rank::MESSAGES {
                take(texts.piece(self, place)?)?;
                continue;
            }
            for head in self.messages(owner)?.0 {
                take(texts.piece(self, head.place)?)?;
            }
        }
        Ok(())
    }

    /// The rank, the hash and the place of an owner's pieces with these ranks, in order. One stands for all messages.
    pub(crate) fn rows(&self, owner: &Owner, ranks: &RangeInclusive<u8>) -> Result<Vec<(u8, u64, Place)>> {
        self.end_run()?;
        let sql = "SELECT rank, hash, rowid FROM pieces WHERE owner = ? AND rank BETWEEN ? AND ? \
                   ORDER BY rank, node, part, position, tie, key";
        let mut select = self.database.prepare_cached(sql)?;
        let rows = select.query_map(params![owner_key(owner), ranks.start(), ranks.end()], |row| {
            let (rank, hash, row): (u8, i64, i64) = row.try_into()?;
            Ok((rank, hash.cast_unsigned(), Place { row, part: None, is_plain: false, waits: false }))
        })?;
        let mut rows = rows.collect::<Result<Vec<_>, _>>()?;
        rows.dedup_by(|second, first| [first.0, second.0] == [rank::MESSAGES; 2]);
        Ok(rows)
    }
}
