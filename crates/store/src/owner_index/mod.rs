//! The store's index of owners. It finds the owners that have work to do, the accounts of a domain, similar names, and
//! old messages, without reading any other owner.
//!
//! The store derives an owner's index entries from its rows, and changes them in the same commit. So an export has no
//! index entries, and a restore builds them. `docs/decisions/0024-marks-of-owners.md` gives the reasons.
//!
//! An index entry has a kind, a sort key and an owner, and is ordered by them. An owner has at most one of each kind:
//!
//! | kind | sort key | the owner has |
//! |---|---|---|
//! | `o`, `p`, `r` | slot | a record of `online`, of `occupants`, of `resting` |
//! | `s` | slot | a log entry, and no record [`IDLE_RECORD`](stentor_engine::IDLE_RECORD) |
//! | `a` | nothing | a record of `account` |
//! | `d` | domain, NUL | a record of `account` |
//! | `k` | digest of the name's skeleton and the domain | a record of `account` |
//! | `e` | domain, NUL, day of the entry | a log entry that is not [checked](stentor_engine::CHECKED_RECORD); only users and rooms |
//! | `x` | the entry's day plus the room's days | an entry as for `e`, and `archive_days` in `config` of `room` |
//!
//! Numbers are big-endian: a slot has two bytes, and a day four. `facts.rs` has these rules, and
//! `postgres/sql/0006.sql` has them again for PostgreSQL.
//!
//! One exception keeps ordinary messages cheap: removing a log entry of an account changes no index entry. So `s` and
//! `e` may be outdated for an account, until it writes one of those two records. They are never missing or too late.

pub(crate) mod facts;
pub(crate) mod skeleton;

use crate::row::RowOwner;
use std::sync::Arc;
use stentor_engine::{Collection, Slot};

/// The collection whose record makes its owner an account.
pub(crate) const ACCOUNT: Collection = Collection("account");

/// The tag bytes of the kinds of index entries, besides those of [`PreloadReason`].
pub(crate) mod kind {
    pub(crate) const ACCOUNT: u8 = b'a';
    pub(crate) const DOMAIN: u8 = b'd';
    pub(crate) const SKELETON: u8 = b'k';
    pub(crate) const OLDEST: u8 = b'e';
    pub(crate) const DUE: u8 = b'x';
}

/// A reason to load an owner when a member acquires its slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PreloadReason {
    /// A user has clients that others see.
    Online,
    /// A room has occupants.
    Occupants,
    /// A user has streams that wait for a restart, or is a guest.
    Resting,
    /// The owner may have something to send.
    Sending,
}

impl PreloadReason {
    pub(crate) const ALL: [Self; 4] = [Self::Online, Self::Occupants, Self::Resting, Self::Sending];

    /// The collection in which such an owner has a record. `None` if the log decides.
    pub fn collection(self) -> Option<Collection> {
        match self {
            Self::Online => Some(Collection("online")),
            Self::Occupants => Some(Collection("occupants")),
            Self::Resting => Some(Collection("resting")),
            Self::Sending => None,
        }
    }

    pub(crate) fn kind(self) -> u8 {
        match self {
            Self::Online => b'o',
            Self::Occupants => b'p',
            Self::Resting => b'r',
            Self::Sending => b's',
        }
    }
}

/// A list of owners that the store reads from the owner index. Days are counted from 1970 UTC.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OwnerList {
    /// Owners in these slots with this reason to be loaded, by slot.
    InSlots(PreloadReason, Arc<[Slot]>),
    /// All accounts, by address.
    Accounts,
    /// The accounts of this domain, by address.
    AccountsOf(Box<str>),
    /// The accounts that a reader could confuse with this address. They have its domain.
    Lookalikes(Box<str>),
    /// The users or rooms of a domain that have a log entry from before a day, the oldest first.
    Before {
        /// The domain.
        domain: Box<str>,
        /// The first day whose entries do not count.
        day: u32,
    },
    /// The rooms that have a log entry whose retention time, by the room's own limit, ended before this day.
    Expired(u32),
}

/// An owner at its position in a list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IndexEntry {
    /// The kind and the sort key.
    pub(crate) prefix: Vec<u8>,
    /// The owner.
    pub owner: RowOwner,
}

impl IndexEntry {
    pub(crate) fn new(kind: u8, sort_key: &[u8], owner: RowOwner) -> Self {
        Self { prefix: [&[kind], sort_key].concat(), owner }
    }

    /// The index entry of this owner with this [key](IndexEntry::key). `None` if the key is another owner's.
    pub fn from_key(key: &[u8], owner: RowOwner) -> Option<Self> {
        let prefix = key.strip_suffix(owner.address.as_bytes())?.strip_suffix(&[owner.kind])?;
        Some(Self { prefix: prefix.into(), owner })
    }

    /// The bytes by which index entries are ordered. The first one is the kind.
    pub fn key(&self) -> Vec<u8> {
        [&self.prefix, &[self.owner.kind][..], self.owner.address.as_bytes()].concat()
    }
}

impl OwnerList {
    /// The position of an account in [`OwnerList::Accounts`] or [`OwnerList::AccountsOf`]. The account need not exist.
    pub fn position(&self, owner: RowOwner) -> IndexEntry {
        match self {
            Self::AccountsOf(domain) => IndexEntry::new(kind::DOMAIN, &domain_sort_key(domain), owner),
            _ => IndexEntry::new(kind::ACCOUNT, &[], owner),
        }
    }

    /// The ranges of [keys](IndexEntry::key) that the list has after a key, in order. Neither end belongs to a range.
    pub fn ranges(&self, after: Option<&[u8]>) -> Vec<(Vec<u8>, Vec<u8>)> {
        let one = |sort_key: Vec<u8>| vec![(sort_key.clone(), sort_key)];
        let days = |prefix: &[u8], end: u32| {
            let range = |last| (day_sort_key(prefix, 0), day_sort_key(prefix, last));
            end.checked_sub(1).map(range).into_iter().collect()
        };
        let (kind, sort_keys) = match self {
            Self::InSlots(reason, slots) => (reason.kind(), runs(slots)),
            Self::Accounts => (kind::ACCOUNT, one(Vec::new())),
            Self::AccountsOf(domain) => (kind::DOMAIN, one(domain_sort_key(domain))),
            Self::Lookalikes(address) => (kind::SKELETON, one(skeleton::digest(address).into())),
            Self::Before { domain, day } => (kind::OLDEST, days(&domain_sort_key(domain), *day)),
            Self::Expired(day) => (kind::DUE, days(&[], *day)),
        };
        let range = |(first, last): (Vec<u8>, Vec<u8>)| {
            // The owner's kind follows the sort key, and is below this byte.
            let start = [&[kind], &*first].concat();
            let end = [&[kind], &*last, &[u8::MAX]].concat();
            let start = after.filter(|after| **after > *start).map_or(start, <[u8]>::to_vec);
            (start < end).then_some((start, end))
        };
        sort_keys.into_iter().filter_map(range).collect()
    }
}

/// The first and the last sort key of each run of neighbouring slots.
fn runs(slots: &[Slot]) -> Vec<(Vec<u8>, Vec<u8>)> {
    let mut slots = slots.to_vec();
    slots.sort_unstable();
    let runs = slots.chunk_by(|one, next| next.number() - one.number() <= 1);
    runs.filter_map(|run| Some((slot_sort_key(*run.first()?), slot_sort_key(*run.last()?)))).collect()
}

fn slot_sort_key(slot: Slot) -> Vec<u8> {
    slot.number().to_be_bytes().into()
}

fn domain_sort_key(domain: &str) -> Vec<u8> {
    [domain.as_bytes(), b"\0"].concat()
}

fn day_sort_key(prefix: &[u8], day: u32) -> Vec<u8> {
    [prefix, &day.to_be_bytes()].concat()
}

/// The localpart of an address, which may be empty, and its domain.
fn split(address: &str) -> (&str, &str) {
    address.split_once('@').unwrap_or(("", address))
}
