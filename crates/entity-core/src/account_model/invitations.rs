//! How a host stores its invitations, so that no request reads more than a few of them.
//!
//! An invitation has one record under the hash of its token. The store does not compare keys in constant time, so a key
//! must not be the token. Copies of the record are in four lists: by reserved name, by that name's skeleton, by
//! contact, and by expiry time.
//!
//! An invitation from a spreadsheet is also all that the server knows of its person, so it outlasts its link. Some time
//! after the expiry, it moves from the list by expiry time to a fifth list, which follows that one in the order of keys.

use crate::admin_tasks::{InvitationPage, InvitationSummary};
use crate::stored;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use data_encoding::HEXLOWER;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use stentor_engine::{Collection, Effects, QueryResult, StoreQuery, StoredRecord};
use stentor_upload::percent_encode;

/// The collection of all invitation records. A key is a sequence of parts, and its first part names the list.
pub const INVITED: Collection = Collection("invited");
/// The records of earlier versions, each under its token.
const BY_TOKEN: Collection = Collection("invitations");
/// Ends each part of a key. XML cannot contain this character, so no name does.
const KEY_SEPARATOR: char = '\u{1}';
/// The number of invitations that are migrated or removed in one batch.
pub const BATCH_SIZE: usize = 200;
/// The most reserved names with one skeleton that are read. A host that refuses lookalikes reserves only one.
const LOOKALIKES_MAX: u32 = 16;
/// Bytes of a hash that are in an id. They fill whole digits of Base64.
const ID_BYTES: usize = 9;

/// The first part of the keys of invited people whose links have expired. From format level 7.
const EXPIRED_LIST: &str = "expired";

/// An invitation as it is stored.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct StoredInvitation {
    v: u8,
    /// The hash of its token.
    #[serde(default)]
    pub hash: Box<str>,
    /// The localpart of the account, unless the invited person may choose it.
    pub name: Option<Box<str>>,
    /// A text that all names which look like `name` share (UTS 39).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub skeleton: Option<Box<str>>,
    /// The address that becomes a contact of the account.
    pub contact: Option<Box<str>>,
    /// The groups that the account joins, as [`crate::protocol::invitations::InvitationDetails`] has them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub groups: Option<Box<str>>,
    /// The person's name, which the account gets.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub full_name: Option<Box<str>>,
    /// The operator's note, which the guest does not see.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<Box<str>>,
    /// The token, if the link can be printed again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token: Option<Box<str>>,
    /// The expiry time, in milliseconds since 1970 UTC.
    pub ends: u64,
    /// When a session last claimed it. The copies in lists do not have this.
    pub claimed: Option<u64>,
}

/// A list of invitations.
#[derive(Clone, Copy)]
pub enum InvitationIndex<'a> {
    /// The invitations that reserve this name, latest expiry first.
    Name(&'a str),
    /// The invitations that reserve a name with this skeleton, latest expiry first.
    Skeleton(&'a str),
    /// The invitations with this contact, latest expiry first.
    Contact(&'a str),
    /// All invitations, earliest expiry first.
    Expiry,
}

impl InvitationIndex<'_> {
    /// The invitations for one name that are read. One is valid at most, one may be of a listed person, and the others are
    /// about to be removed.
    pub const FOR_ONE_NAME_MAX: usize = 16;

    fn prefix(self) -> String {
        match self {
            Self::Name(name) => format!("name{KEY_SEPARATOR}{name}{KEY_SEPARATOR}"),
            Self::Skeleton(skeleton) => format!("skeleton{KEY_SEPARATOR}{skeleton}{KEY_SEPARATOR}"),
            Self::Contact(contact) => format!("contact{KEY_SEPARATOR}{contact}{KEY_SEPARATOR}"),
            Self::Expiry => format!("ends{KEY_SEPARATOR}"),
        }
    }

    fn key(self, invitation: &StoredInvitation) -> String {
        format!("{}{:020}{KEY_SEPARATOR}{}", self.prefix(), self.sort_key(invitation.ends), invitation.hash)
    }

    fn sort_key(self, ends: u64) -> u64 {
        if matches!(self, Self::Expiry) { ends } else { u64::MAX - ends }
    }

    /// The position of an invitation in the list, for [`Self::query_valid`].
    pub fn position(self, invitation: &StoredInvitation) -> String {
        format!("{:020}.{}", self.sort_key(invitation.ends), invitation.hash)
    }

    /// The query for the invitations after `position` that are still valid at `now`.
    pub fn query_valid(self, now: u64, position: Option<&str>, limit: u32) -> StoreQuery {
        let key = |ends: u64| format!("{}{:020}", self.prefix(), self.sort_key(ends));
        let (first, end) = match self {
            Self::Expiry => (key(now + 1), format!("{}:", self.prefix())),
            Self::Name(_) | Self::Skeleton(_) | Self::Contact(_) => (self.prefix(), key(now)),
        };
        let position =
            position.map(|position| self.prefix() + &position.replacen('.', &KEY_SEPARATOR.to_string(), 1));
        let after = position.max(Some(first)).map(Into::into);
        let before = Some(end.into());
        StoreQuery::RecordsBetween { collection: INVITED, after, before, is_backward: false, limit }
    }

    /// The query for the first `count` entries of the list.
    pub fn query(self, count: usize) -> StoreQuery {
        StoreQuery::Records { collection: INVITED, after: Some(self.prefix().into()), limit: count as u32 }
    }

    /// The invitations in the result of [`Self::query`]. Records of the next list in that result are ignored.
    pub fn read(self, query_result: Option<&QueryResult>) -> Vec<StoredInvitation> {
        let prefix = self.prefix();
        let own = records(query_result).iter().take_while(|record| record.key.starts_with(&prefix));
        own.filter_map(|record| stored::decode(&record.value)).collect()
    }
}

impl StoredInvitation {
    /// An invitation that nobody has claimed.
    pub fn new(token: &str, name: Option<&str>, contact: Option<&str>, ends: u64) -> Self {
        let name = name.map(Into::into);
        let contact = contact.map(Into::into);
        Self {
            v: 1,
            hash: token_hash(token),
            name,
            skeleton: None,
            contact,
            groups: None,
            full_name: None,
            note: None,
            token: None,
            ends,
            claimed: None,
        }
    }

    /// The query for the invitation with this token.
    pub fn query(token: &str) -> StoreQuery {
        StoreQuery::Record { collection: INVITED, key: record_key(&token_hash(token)).into() }
    }

    /// The id by which operators refer to the invitation ([`invitation_id`]).
    pub fn id(&self) -> String {
        let hash = URL_SAFE_NO_PAD.decode(&*self.hash).unwrap_or_default();
        HEXLOWER.encode(hash.get(..ID_BYTES).unwrap_or_default())
    }

    /// The invitation as operators see it.
    pub fn summary(&self) -> InvitationSummary {
        let text = |text: &Option<Box<str>>| text.as_deref().map(str::to_owned);
        InvitationSummary {
            id: self.id(),
            name: text(&self.name),
            contact: text(&self.contact),
            ends: self.ends,
            groups: text(&self.groups),
            full_name: text(&self.full_name),
            note: text(&self.note),
            token: text(&self.token),
        }
    }

    /// The query for a list that has only the invitation with this id. `None` if `id` is malformed.
    pub fn query_id(id: &str) -> Option<StoreQuery> {
        let start = HEXLOWER.decode(id.as_bytes()).ok().filter(|start| start.len() == ID_BYTES)?;
        let start = record_key(&URL_SAFE_NO_PAD.encode(start));
        let before = Some(format!("{start}~").into());
        let after = Some(start.into());
        Some(StoreQuery::RecordsBetween { collection: INVITED, after, before, is_backward: false, limit: 1 })
    }

    /// Decodes the result of [`Self::query`].
    pub fn read(query_result: Option<&QueryResult>) -> Option<Self> {
        let QueryResult::Record(record) = query_result? else { return None };
        stored::decode(&record.as_ref()?.value)
    }

    fn keys(&self) -> impl Iterator<Item = String> {
        let lists = [
            self.name.as_deref().map(InvitationIndex::Name),
            self.skeleton.as_deref().map(InvitationIndex::Skeleton),
            self.contact.as_deref().map(InvitationIndex::Contact),
            Some(InvitationIndex::Expiry),
        ];
        lists.into_iter().flatten().map(|index| index.key(self)).chain([record_key(&self.hash)])
    }

    /// True if it stands for a person from a spreadsheet, and so stays until it is used or removed.
    pub fn is_of_listed_person(&self) -> bool {
        self.name.is_some() && self.token.is_some()
    }

    /// True if its link is valid at `now`, or it stands for a listed person.
    pub fn is_open(&self, now: u64) -> bool {
        self.ends > now || self.is_of_listed_person()
    }

    fn expired_key(&self) -> String {
        format!("{EXPIRED_LIST}{KEY_SEPARATOR}{}", self.hash)
    }

    /// Takes an expired invitation off the list by expiry time. That removes it, unless it is of a listed person.
    pub fn expire(&self, effects: &mut Effects) {
        if self.is_of_listed_person() {
            effects.delete(INVITED, InvitationIndex::Expiry.key(self));
            self.put(self.expired_key(), effects);
        } else {
            self.remove(effects);
        }
    }

    /// Stores the invitation and its index entries.
    pub fn insert(&self, effects: &mut Effects) {
        self.leave_expired_list(effects);
        for key in self.keys() {
            self.put(key, effects);
        }
    }

    /// Stores when the invitation was claimed, or that it is free again.
    pub fn set_claimed(&mut self, claimed: Option<u64>, effects: &mut Effects) {
        self.claimed = claimed;
        self.put(record_key(&self.hash), effects);
    }

    /// Removes the invitation and its index entries.
    pub fn remove(&self, effects: &mut Effects) {
        self.leave_expired_list(effects);
        for key in self.keys() {
            effects.delete(INVITED, key);
        }
    }

    fn leave_expired_list(&self, effects: &mut Effects) {
        if self.is_of_listed_person() {
            effects.delete(INVITED, self.expired_key());
        }
    }

    fn put(&self, key: String, effects: &mut Effects) {
        effects.put(INVITED, key, stored::encode(self));
    }
}

/// The query for a page of all of a host's invitations, valid or not. `after` is the `next` of [`parse_page`]. An
/// invitation that moves to the expired ones between two pages can be in both.
pub fn query_all(after: Option<&str>, limit: u32) -> StoreQuery {
    let position = after.unwrap_or_default().replace('.', &KEY_SEPARATOR.to_string());
    let after = Some(position.max(InvitationIndex::Expiry.prefix()).into());
    let before = Some(format!("{EXPIRED_LIST}{KEY_SEPARATOR}~").into());
    StoreQuery::RecordsBetween { collection: INVITED, after, before, is_backward: false, limit }
}

/// The invitations in the result of [`query_all`] that are [open](StoredInvitation::is_open) at `now`.
pub fn parse_page(found: &[StoredRecord], limit: u32, now: u64) -> InvitationPage {
    let invitations = found.iter().filter_map(|record| stored::decode::<StoredInvitation>(&record.value));
    let open = invitations.filter(|invitation| invitation.is_open(now));
    let last = if found.len() < limit as usize { None } else { found.last() };
    InvitationPage {
        entries: open.map(|invitation| invitation.summary()).collect(),
        next: last.map(|last| last.key.replace(KEY_SEPARATOR, ".")),
    }
}

/// The localpart that a record of a host reserves, if it is one of an invitation.
pub fn invited_name<'a>(collection: &str, key: &'a str) -> Option<&'a str> {
    let mut parts = key.split(KEY_SEPARATOR);
    if collection == INVITED.0 && parts.next() == Some("name") { parts.next() } else { None }
}

/// The query for a batch of the invitations that earlier versions have stored.
pub fn query_legacy() -> StoreQuery {
    StoreQuery::Records { collection: BY_TOKEN, after: None, limit: BATCH_SIZE as u32 }
}

/// Stores the invitations in the result of [`query_legacy`] in the current format. Returns whether there were any.
pub fn migrate(query_result: Option<&QueryResult>, effects: &mut Effects) -> bool {
    for record in records(query_result) {
        if let Some(old) = stored::decode::<StoredInvitation>(&record.value) {
            StoredInvitation { hash: token_hash(&record.key), ..old }.insert(effects);
        }
        effects.delete(BY_TOKEN, record.key.clone());
    }
    !records(query_result).is_empty()
}

fn records(query_result: Option<&QueryResult>) -> &[StoredRecord] {
    match query_result {
        Some(QueryResult::Records(records)) => records,
        _ => &[],
    }
}

/// The id by which operators know the invitation with this token: the beginning of its hash, in hexadecimal.
pub fn invitation_id(token: &str) -> String {
    StoredInvitation::new(token, None, None, 0).id()
}

/// The query for a host's invitation that reserves this localpart at `now`. [`reserved_names`] reads its result.
pub fn reserved_name_query(name: &str, now: u64) -> StoreQuery {
    InvitationIndex::Name(name).query_valid(now, None, 1)
}

/// The query for a host's invitations that reserve a name with this skeleton at `now`. [`reserved_names`] reads its
/// result.
pub fn reserved_lookalikes_query(skeleton: &str, now: u64) -> StoreQuery {
    InvitationIndex::Skeleton(skeleton).query_valid(now, None, LOOKALIKES_MAX)
}

/// The localparts that these records of invitations reserve.
pub fn reserved_names(found: &[StoredRecord]) -> Vec<Box<str>> {
    found.iter().filter_map(|record| stored::decode::<StoredInvitation>(&record.value)?.name).collect()
}

/// Store queries that find no row at a host without invitations.
pub fn invitation_probe() -> Vec<StoreQuery> {
    [INVITED, BY_TOKEN].map(|collection| StoreQuery::Records { collection, after: None, limit: 1 }).into()
}

fn token_hash(token: &str) -> Box<str> {
    URL_SAFE_NO_PAD.encode(Sha256::digest(token)).into()
}

fn record_key(hash: &str) -> String {
    format!("token{KEY_SEPARATOR}{hash}")
}

/// The address that opens an invitation in an app (XEP-0401 4.1, 4.4). If `name` is set, the guest gets the account
/// `name` at the host. Otherwise, the guest becomes a contact of `contact`, and can also create an account at the
/// host if `with_account` is set. RFC 5122 2.2: names are percent-encoded.
pub fn invitation_uri(
    host: &str,
    token: &str,
    name: Option<&str>,
    contact: Option<&str>,
    with_account: bool,
) -> String {
    match (name, contact) {
        (Some(name), _) => format!("xmpp:{}@{host}?register;preauth={token}", percent_encode(name)),
        (None, Some(contact)) => {
            let ibr = if with_account { ";ibr=y" } else { "" };
            let (local, domain) = contact.split_once('@').unwrap_or(("", contact));
            format!("xmpp:{}@{domain}?roster;preauth={token}{ibr}", percent_encode(local))
        }
        (None, None) => format!("xmpp:{host}?register;preauth={token}"),
    }
}
