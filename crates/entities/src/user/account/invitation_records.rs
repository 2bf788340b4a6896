//! How a host stores its invitations, so that no request reads more than a few of them.
//!
//! An invitation has one record under the hash of its token. The store does not compare keys in constant time, so a key
//! must not be the token. Copies of the record are in three lists: by reserved name, by contact, and by expiry time.

use crate::stored;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use data_encoding::HEXLOWER;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use stentor_engine::{Collection, Effects, Query, Record, Rows};

/// All these records. A key is a sequence of parts, and its first part names the list.
const INVITED: Collection = Collection("invited");
/// The records of earlier versions, each under its token.
const BY_TOKEN: Collection = Collection("invitations");
/// Ends each part of a key. XML cannot contain this character, so no name does.
const END: char = '\u{1}';
/// Invitations that are moved or removed at a time.
pub(super) const PORTION: usize = 200;
/// Bytes of a hash that are in an id. They fill whole digits of Base64.
const ID_BYTES: usize = 9;

/// An invitation as it is stored.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Invitation {
    v: u8,
    /// The hash of its token.
    #[serde(default)]
    pub hash: Box<str>,
    /// The localpart of the account, unless the invited person may choose it.
    pub name: Option<Box<str>>,
    /// The address that becomes a contact of the account.
    pub contact: Option<Box<str>>,
    /// The groups that the account joins, as [`crate::protocol::invitations::Shown`] has them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub groups: Option<Box<str>>,
    /// When it ends, milliseconds since 1970 UTC.
    pub ends: u64,
    /// When a session last claimed it. The copies in lists do not have this.
    pub claimed: Option<u64>,
}

/// A list of invitations.
#[derive(Clone, Copy)]
pub(super) enum List<'a> {
    /// Those that reserve this name. The one that ends last comes first.
    Name(&'a str),
    /// Those with this contact, in the same order.
    Contact(&'a str),
    /// All. The one that ends first comes first.
    Expiry,
}

impl List<'_> {
    fn prefix(self) -> String {
        match self {
            Self::Name(name) => format!("name{END}{name}{END}"),
            Self::Contact(contact) => format!("contact{END}{contact}{END}"),
            Self::Expiry => format!("ends{END}"),
        }
    }

    fn key(self, invitation: &Invitation) -> String {
        format!("{}{:020}{END}{}", self.prefix(), self.place(invitation.ends), invitation.hash)
    }

    fn place(self, ends: u64) -> u64 {
        if matches!(self, Self::Expiry) { ends } else { u64::MAX - ends }
    }

    /// The position of an invitation in the list, for [`Self::query_valid`].
    pub(super) fn position(self, invitation: &Invitation) -> String {
        format!("{:020}.{}", self.place(invitation.ends), invitation.hash)
    }

    /// Asks for the invitations behind a position that end after `now`.
    pub(super) fn query_valid(self, now: u64, position: Option<&str>, limit: u32) -> Query {
        let key = |ends: u64| format!("{}{:020}", self.prefix(), self.place(ends));
        let (first, end) = match self {
            Self::Expiry => (key(now + 1), format!("{}:", self.prefix())),
            Self::Name(_) | Self::Contact(_) => (self.prefix(), key(now)),
        };
        let position = position.map(|position| self.prefix() + &position.replacen('.', &END.to_string(), 1));
        let (after, before) = (position.max(Some(first)).map(Into::into), Some(end.into()));
        Query::RecordsBetween { collection: INVITED, after, before, is_backward: false, limit }
    }

    /// Asks for the beginning of the list.
    pub(super) fn query(self, count: usize) -> Query {
        Query::Records { collection: INVITED, after: Some(self.prefix().into()), limit: count as u32 }
    }

    /// The invitations in the answer to [`Self::query`]. It may also have records of the next list.
    pub(super) fn read(self, rows: Option<&Rows>) -> Vec<Invitation> {
        let prefix = self.prefix();
        let own = records(rows).iter().take_while(|record| record.key.starts_with(&prefix));
        own.filter_map(|record| stored::read(&record.value)).collect()
    }
}

impl Invitation {
    /// An invitation that nobody has claimed.
    pub(super) fn new(token: &str, name: Option<&str>, contact: Option<&str>, ends: u64) -> Self {
        let (name, contact) = (name.map(Into::into), contact.map(Into::into));
        Self { v: 1, hash: hash_of(token), name, contact, groups: None, ends, claimed: None }
    }

    /// Asks for the invitation with this token.
    pub(super) fn query(token: &str) -> Query {
        Query::Record { collection: INVITED, key: key_of(&hash_of(token)).into() }
    }

    /// See [`invitation_id`].
    pub(super) fn id(&self) -> String {
        let hash = URL_SAFE_NO_PAD.decode(&*self.hash).unwrap_or_default();
        HEXLOWER.encode(hash.get(..ID_BYTES).unwrap_or_default())
    }

    /// Asks for a list that has only the invitation with this id. `None` if the text is no id.
    pub(super) fn query_id(id: &str) -> Option<Query> {
        let start = HEXLOWER.decode(id.as_bytes()).ok().filter(|start| start.len() == ID_BYTES)?;
        let start = key_of(&URL_SAFE_NO_PAD.encode(start));
        let (before, after) = (Some(format!("{start}~").into()), Some(start.into()));
        Some(Query::RecordsBetween { collection: INVITED, after, before, is_backward: false, limit: 1 })
    }

    /// The answer to [`Self::query`].
    pub(super) fn read(rows: Option<&Rows>) -> Option<Self> {
        let Rows::Record(record) = rows? else { return None };
        stored::read(&record.as_ref()?.value)
    }

    fn keys(&self) -> impl Iterator<Item = String> {
        let lists = [
            self.name.as_deref().map(List::Name),
            self.contact.as_deref().map(List::Contact),
            Some(List::Expiry),
        ];
        lists.into_iter().flatten().map(|list| list.key(self)).chain([key_of(&self.hash)])
    }

    /// Stores a new invitation.
    pub(super) fn insert(&self, effects: &mut Effects) {
        self.keys().for_each(|key| self.put(key, effects));
    }

    /// Stores when it was claimed, or that it is free again.
    pub(super) fn set_claimed(&mut self, claimed: Option<u64>, effects: &mut Effects) {
        self.claimed = claimed;
        self.put(key_of(&self.hash), effects);
    }

    /// Removes it, also from its lists.
    pub(super) fn remove(&self, effects: &mut Effects) {
        self.keys().for_each(|key| effects.delete(INVITED, key));
    }

    fn put(&self, key: String, effects: &mut Effects) {
        effects.put(INVITED, key, stored::write(self));
    }
}

/// Asks for a portion of the invitations that earlier versions have stored.
pub(super) fn query_old() -> Query {
    Query::Records { collection: BY_TOKEN, after: None, limit: PORTION as u32 }
}

/// Stores the invitations in the answer to [`query_old`] in today's form. Returns whether there were any.
pub(super) fn migrate(rows: Option<&Rows>, effects: &mut Effects) -> bool {
    for record in records(rows) {
        if let Some(old) = stored::read::<Invitation>(&record.value) {
            Invitation { hash: hash_of(&record.key), ..old }.insert(effects);
        }
        effects.delete(BY_TOKEN, record.key.clone());
    }
    !records(rows).is_empty()
}

fn records(rows: Option<&Rows>) -> &[Record] {
    match rows {
        Some(Rows::Records(records)) => records,
        _ => &[],
    }
}

/// The id by which operators know the invitation with this token: the beginning of its hash, in hexadecimal.
pub fn invitation_id(token: &str) -> String {
    Invitation::new(token, None, None, 0).id()
}

/// Questions to the store that find no row at a host without invitations.
pub fn invitation_probe() -> Vec<Query> {
    [INVITED, BY_TOKEN].map(|collection| Query::Records { collection, after: None, limit: 1 }).into()
}

fn hash_of(token: &str) -> Box<str> {
    URL_SAFE_NO_PAD.encode(Sha256::digest(token)).into()
}

fn key_of(hash: &str) -> String {
    format!("token{END}{hash}")
}
