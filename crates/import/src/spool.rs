//! Records in a temporary SQLite database, which sorts them with little memory. Only this process can open its file,
//! since that has no name.

use crate::archives::{MessageBatch, RowCache, SpoolLocation};
use crate::error::{MigrationError, Result};
use crate::history::ImportSourceIdentity;
use rusqlite::{Connection, OptionalExtension, params};
use siphasher::sip::SipHasher13;
use std::cell::{Cell, RefCell};
use std::ops::RangeInclusive;
use stentor_transfer::{TransferOwner, TransferRecord, TransferRecordKind};

/// The sort order of some kinds of records within their owner. `ImportBatch` explains the order.
pub(crate) mod rank {
    pub(crate) const LAST_LOGOUT: u8 = 0;
    pub(crate) const CONTACTS: u8 = 1;
    pub(crate) const REQUESTS: u8 = 2;
    pub(crate) const NODES: u8 = 7;
    pub(crate) const CARD_IS_REPLACED: u8 = 9;
    pub(crate) const MESSAGES: u8 = 10;
    /// The affiliations and the subscribers of a room.
    pub(crate) const MEMBERS: u8 = 12;
    pub(crate) const LAST: u8 = 15;
    pub(crate) const FILES: u8 = 16;
    /// The only row of an owner that an earlier run has imported, and that the sources no longer have.
    pub(crate) const ABSENT: u8 = 17;
    /// The row of an account that was not read, because its fingerprint is that of an earlier run.
    pub(crate) const UNCHANGED: u8 = 18;
    /// The sort order of items within their node.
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

/// A temporary database that holds the records of an import or an export, sorted by owner.
#[derive(Debug)]
pub struct ImportSpool {
    pub(crate) database: Connection,
    pub(crate) added: Cell<i64>,
    pub(crate) message_batch: RefCell<MessageBatch>,
    pub(crate) origin: ImportSourceIdentity,
    /// True if the sources are a server's own data, which has all its accounts. XML may have any part of them.
    pub(crate) is_whole_server: bool,
}

/// How a record is put into the spool.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct PiecePlacement {
    /// Orders messages and items. Those with the same position stay in the order of their arrival.
    pub position: u64,
    /// True if the record was made from an older form of the data. It yields to one that the source has itself.
    pub is_derived: bool,
}

/// The kind, the node, the kind within the node, and the key that make a record unique within its owner.
fn piece_key<'a>(owner: &TransferOwner, record: &'a TransferRecord) -> (u8, &'a str, u8, Option<String>) {
    let single = Some(String::new());
    match record {
        TransferRecord::LastLogout { .. } => (rank::LAST_LOGOUT, "", 0, single),
        TransferRecord::Contact(contact) => (rank::CONTACTS, "", 0, Some(contact.jid.clone())),
        TransferRecord::Request { jid, .. } => (rank::REQUESTS, "", 0, Some(jid.clone())),
        TransferRecord::Blocked(_) => (3, "", 0, single),
        TransferRecord::Private(xml) => (4, "", 0, xml.split('>').next().map(Into::into)),
        TransferRecord::Preferences { .. } => (5, "", 0, single),
        TransferRecord::Chat { with, .. } => (5, "", 1, Some(with.clone())),
        TransferRecord::Push { service, node, .. } => (6, "", 0, Some(format!("{service} {node}"))),
        TransferRecord::Settings { node, .. } => (rank::NODES, node, 0, single),
        TransferRecord::Affiliation { jid, .. } if matches!(owner, TransferOwner::Room(_)) => {
            (rank::MEMBERS, "", 0, Some(jid.clone()))
        }
        TransferRecord::RoomSubscriber { jid, .. } => (rank::MEMBERS, "", 1, Some(jid.clone())),
        TransferRecord::Affiliation { node, jid, .. } => (rank::NODES, node, 1, Some(jid.clone())),
        TransferRecord::Subscription { node, jid, .. } => (rank::NODES, node, 2, Some(jid.clone())),
        TransferRecord::Item(item) => (rank::NODES, &item.node, rank::ITEMS, Some(item.id.clone())),
        TransferRecord::Restricted => (5, "", 1, single),
        TransferRecord::Card(_) => (8, "", 0, single),
        TransferRecord::CardIsReplaced => (rank::CARD_IS_REPLACED, "", 0, single),
        TransferRecord::Message(_) => (rank::MESSAGES, "", 0, None),
        TransferRecord::Subject { .. } => (11, "", 0, single),
        TransferRecord::Disabled { cause, .. } => (13, "", 0, cause.clone().or(single)),
        TransferRecord::RemovedName(name) => (14, "", 0, Some(name.clone())),
        TransferRecord::Credentials(_) | TransferRecord::OccupantKey(_) | TransferRecord::Group(_) => {
            (rank::LAST, "", 0, single)
        }
        TransferRecord::File { slot, .. } => (rank::FILES, "", 0, Some(slot.clone())),
    }
}

/// The kind of the records with this rank.
pub(crate) fn kind_for_rank(rank: u8) -> TransferRecordKind {
    match rank {
        rank::LAST_LOGOUT => TransferRecordKind::Logout,
        rank::CONTACTS | rank::REQUESTS => TransferRecordKind::Contacts,
        3 => TransferRecordKind::Blocked,
        5 => TransferRecordKind::Preferences,
        6 => TransferRecordKind::Push,
        4 | rank::NODES | 8 | 9 => TransferRecordKind::Nodes,
        rank::MESSAGES => TransferRecordKind::Messages,
        11 => TransferRecordKind::Subject,
        rank::MEMBERS => TransferRecordKind::Affiliations,
        13 => TransferRecordKind::Disabled,
        _ => TransferRecordKind::Last,
    }
}

/// The rank of a record.
pub(crate) fn piece_rank(owner: &TransferOwner, record: &TransferRecord) -> u8 {
    piece_key(owner, record).0
}

/// A hash that is the same in each run.
pub(crate) fn stable_hash(text: &str) -> u64 {
    SipHasher13::new().hash(text.as_bytes())
}

/// The outcome when two records have the same key.
enum MergeWinner {
    /// The first record was merged into the second, which replaces it.
    Second,
    /// The second record was merged into the first, which keeps its position.
    First,
}

/// Merges two records with the same key, since sources spread one record over several rows.
fn merge(first: &mut TransferRecord, second: &mut TransferRecord) -> MergeWinner {
    match (first, second) {
        (TransferRecord::Contact(first), TransferRecord::Contact(second)) => {
            second.name = first.name.take().or(second.name.take());
            second.groups.append(&mut first.groups);
            second.groups.sort();
            second.groups.dedup();
            second.is_to = first.is_to || second.is_to;
            second.is_from = first.is_from || second.is_from;
            second.asks = first.asks || second.asks;
            second.is_approved = first.is_approved || second.is_approved;
        }
        (TransferRecord::LastLogout { at: first, .. }, TransferRecord::LastLogout { at: second, .. })
            if *first > *second =>
        {
            return MergeWinner::First;
        }
        (TransferRecord::Group(first), TransferRecord::Group(second)) => {
            second.members.append(&mut first.members)
        }
        (TransferRecord::Blocked(first), TransferRecord::Blocked(second)) => {
            second.append(first);
            second.sort();
            second.dedup();
        }
        (TransferRecord::Settings { fields: first, .. }, TransferRecord::Settings { fields: second, .. }) => {
            first.append(second);
            return MergeWinner::First;
        }
        (TransferRecord::Credentials(first), TransferRecord::Credentials(second)) => {
            second.keys.append(&mut first.keys);
            second.password = second.password.take().or(first.password.take());
        }
        _ => {}
    }
    MergeWinner::Second
}

/// The text by which owners are sorted: by kind, and then by address.
pub(crate) fn owner_key(owner: &TransferOwner) -> String {
    match owner {
        TransferOwner::Account(jid) => format!("a{jid}"),
        TransferOwner::Host(domain) => format!("h{domain}"),
        TransferOwner::Room(jid) => format!("r{jid}"),
        TransferOwner::Group(jid) => format!("t{jid}"),
        TransferOwner::Node { service, name } => format!("u{service}/{name}"),
    }
}

pub(crate) fn parse_owner_key(key: &str) -> TransferOwner {
    let (kind, address) = key.split_at_checked(1).unwrap_or_default();
    match (kind, address.split_once('/')) {
        ("u", Some((service, name))) => {
            TransferOwner::Node { service: service.to_owned(), name: name.to_owned() }
        }
        ("r", _) => TransferOwner::Room(address.to_owned()),
        ("t", _) => TransferOwner::Group(address.to_owned()),
        ("h", _) => TransferOwner::Host(address.to_owned()),
        _ => TransferOwner::Account(address.to_owned()),
    }
}

pub(crate) fn parse_piece(json: &str) -> Result<TransferRecord> {
    serde_json::from_str(json)
        .map_err(|_| MigrationError::unreadable("the temporary file", "it is damaged; run the import again"))
}

pub(crate) fn to_json(value: &impl serde::Serialize) -> String {
    // A usual message then needs no second allocation.
    let mut json = Vec::with_capacity(1_024);
    serde_json::to_writer(&mut json, value)
        .ok()
        .and_then(|()| String::from_utf8(json).ok())
        .unwrap_or_default()
}

impl ImportSpool {
    /// An empty spool.
    ///
    /// # Errors
    /// SQLite cannot create its file.
    pub fn new() -> Result<Self> {
        let database = Connection::open("")?;
        database.execute_batch(SCHEMA)?;
        Ok(Self {
            database,
            added: Cell::new(0),
            message_batch: RefCell::default(),
            origin: ImportSourceIdentity::default(),
            is_whole_server: false,
        })
    }

    /// The number of records that were added, also those that became part of another.
    pub fn added(&self) -> u64 {
        self.added.get().unsigned_abs()
    }

    /// Adds a record of an export, at its position among messages or items.
    ///
    /// # Errors
    /// The temporary file has failed.
    pub fn add(&self, owner: &TransferOwner, position: u64, record: TransferRecord) -> Result {
        let json = to_json(&record);
        self.put(owner, (record, json), PiecePlacement { position, ..PiecePlacement::default() })
    }

    /// Adds a record together with its JSON.
    pub(crate) fn put(
        &self,
        owner: &TransferOwner,
        (mut record, json): (TransferRecord, String),
        placement: PiecePlacement,
    ) -> Result {
        self.added.set(self.added.get() + 1);
        if let TransferRecord::Message(message) = &record {
            return self.put_message(owner, message, &json, placement.position);
        }
        let (rank, node, part, key) = piece_key(owner, &record);
        let owner = owner_key(owner);
        let node = node.to_owned();
        let order =
            if part == rank::ITEMS { (placement.position.cast_signed(), self.added.get()) } else { (0, 0) };
        let insert = |sql, json: &str, (position, tie): (i64, i64)| {
            let hash = stable_hash(json).cast_signed();
            let is_derived = placement.is_derived;
            let values = params![owner, rank, node, part, key, position, tie, is_derived, hash, json];
            self.database.prepare_cached(sql)?.execute(values)
        };
        let sql = "INSERT OR IGNORE INTO pieces VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, NULL, ?)";
        if insert(sql, &json, order)? == 1 || placement.is_derived {
            return Ok(());
        }
        let sql =
            "SELECT json, position, tie FROM pieces WHERE (owner, rank, node, part, key) = (?, ?, ?, ?, ?)";
        let mut select = self.database.prepare_cached(sql)?;
        let (first, position, tie): (String, _, _) =
            select.query_row(params![owner, rank, node, part, key], |row| row.try_into())?;
        let mut first = parse_piece(&first)?;
        let sql = "INSERT OR REPLACE INTO pieces VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, NULL, ?)";
        match merge(&mut first, &mut record) {
            MergeWinner::First => insert(sql, &to_json(&first), (position, tie))?,
            MergeWinner::Second => insert(sql, &to_json(&record), order)?,
        };
        Ok(())
    }

    /// The owner after this one, or the first. Accounts come first.
    ///
    /// # Errors
    /// The temporary file has failed.
    pub fn owner_after(&self, owner: Option<&TransferOwner>) -> Result<Option<TransferOwner>> {
        self.flush_batch()?;
        let sql = "SELECT owner FROM pieces WHERE owner > ? ORDER BY owner LIMIT 1";
        let after = owner.map(owner_key).unwrap_or_default();
        let next = self.database.prepare_cached(sql)?.query_row([after], |row| row.get(0));
        Ok(next.optional()?.map(|key: String| parse_owner_key(&key)))
    }

    /// True if a vCard4 has replaced the owner's vCard, which may then have data that the owner has deleted or hidden.
    pub(crate) fn is_card_replaced(&self, owner: &TransferOwner) -> Result<bool> {
        let rows = self.rows(owner, &(rank::CARD_IS_REPLACED..=rank::CARD_IS_REPLACED))?;
        Ok(!rows.is_empty())
    }

    /// Calls `take` with those records of an owner that have these ranks, in order.
    pub(crate) fn for_each_piece<E: From<MigrationError>>(
        &self,
        owner: &TransferOwner,
        ranks: RangeInclusive<u8>,
        mut take: impl FnMut(TransferRecord) -> Result<(), E>,
    ) -> Result<(), E> {
        let mut row_cache = RowCache::default();
        for (rank, _, location) in self.rows(owner, &ranks)? {
            if rank != rank::MESSAGES {
                take(row_cache.piece(self, location)?)?;
                continue;
            }
            for header in self.messages(owner)?.0 {
                take(row_cache.piece(self, header.location)?)?;
            }
        }
        Ok(())
    }

    /// The rank, the hash and the location of an owner's records with these ranks, in order. One entry stands for all
    /// messages.
    pub(crate) fn rows(
        &self,
        owner: &TransferOwner,
        ranks: &RangeInclusive<u8>,
    ) -> Result<Vec<(u8, u64, SpoolLocation)>> {
        self.flush_batch()?;
        let sql = "SELECT rank, hash, rowid FROM pieces WHERE owner = ? AND rank BETWEEN ? AND ? \
                   ORDER BY rank, node, part, position, tie, key";
        let mut select = self.database.prepare_cached(sql)?;
        let rows = select.query_map(params![owner_key(owner), ranks.start(), ranks.end()], |row| {
            let (rank, hash, row): (u8, i64, i64) = row.try_into()?;
            Ok((
                rank,
                hash.cast_unsigned(),
                SpoolLocation { row, byte_range: None, is_plain: false, is_pending: false, drops_id: false },
            ))
        })?;
        let mut rows = rows.collect::<Result<Vec<_>, _>>()?;
        rows.dedup_by(|second, first| [first.0, second.0] == [rank::MESSAGES; 2]);
        Ok(rows)
    }
}
