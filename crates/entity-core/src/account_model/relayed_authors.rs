//! The people for whom rooms have passed private messages and invitations to an account.
//!
//! The log finds such a message by its room, which may be anonymous, or may have ended. By these records, a ban or an
//! erasure finds the rooms. An account has one for each author and each address under which that author has written.
//! From format level 8.

use crate::delivery::DedupKey;
use crate::stored;
use serde::{Deserialize, Serialize};
use stentor_engine::{Collection, Effects, QueryResult, StoreQuery};
use stentor_xmpp::{BareJid, Jid};

const RELAYED_AUTHORS: Collection = Collection("relayed");

/// A person who has written to the account through a room.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RelayedAuthor {
    v: u8,
    /// The person's own bare address.
    pub author: String,
    /// The sender that the account has seen: the room, or a nickname in it.
    pub from: String,
}

/// An address as a part of a key. Two addresses may be too long for one key.
fn digest(address: &str) -> DedupKey {
    DedupKey::from_parts([address])
}

impl RelayedAuthor {
    /// The record of a message from the address `from`.
    pub fn new(author: &BareJid, from: &Jid) -> Self {
        Self { v: 1, author: author.to_string(), from: from.to_string() }
    }

    fn key(&self) -> String {
        format!("{}{}", digest(&self.author), digest(&self.from))
    }

    /// Stores the record.
    pub fn put(&self, effects: &mut Effects) {
        effects.put(RELAYED_AUTHORS, self.key(), stored::encode(self));
    }

    /// Deletes the record.
    pub fn delete(&self, effects: &mut Effects) {
        effects.delete(RELAYED_AUTHORS, self.key());
    }

    /// The query for the records of all authors.
    pub fn query_all(limit: u32) -> StoreQuery {
        StoreQuery::Records { collection: RELAYED_AUTHORS, after: None, limit }
    }

    /// The query for the records of one author.
    pub fn query(author: &BareJid, limit: u32) -> StoreQuery {
        let prefix = digest(author.as_str()).to_string();
        // `g` follows the hexadecimal digits.
        let before = Some(format!("{prefix}g").into());
        let after = Some(prefix.into());
        StoreQuery::RecordsBetween { collection: RELAYED_AUTHORS, after, before, is_backward: false, limit }
    }

    /// The records in the result of a query.
    pub fn read(query_result: &QueryResult) -> Vec<Self> {
        let QueryResult::Records(records) = query_result else { return Vec::new() };
        records.iter().filter_map(|record| stored::decode_checked(&record.value).ok()).collect()
    }
}
