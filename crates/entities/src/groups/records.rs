//! The records of groups. Operations read them straight from the store.
//!
//! Each change has a version, which is its id in the entity's log. The records say in which version the accounts and the
//! room last had to be told, and up to which version all of them were.

use super::CONTACTS_MAX;
use crate::room::collection::ROOM;
use crate::stored::{self, ROWS_MAX};
use crate::user::CREDENTIALS;
use crate::user::collection::{ACCOUNT, STATE};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::ops::Not;
use stentor_engine::{Collection, Query, Rows};

/// One record for each group, under its id.
pub const HEADS: Collection = Collection("groups");
/// One record for each member, under the group's id, a space, and the account's localpart.
pub(crate) const MEMBERS: Collection = Collection("members");
/// An empty record for each group whose accounts or room have yet to confirm a change.
pub(crate) const BUSY: Collection = Collection("busy");
/// The name of a room's [`RoomClaim`].
pub(crate) const ROOM_RECORD: &str = "group";

/// What a group keeps of its import.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Imported {
    /// The hash of the imported data.
    Hash(String),
    /// From format level 3 on: all that a second run needs. The revision is that hash. Any change here is a use.
    Renewable(Box<stentor_transfer::Known>),
}

/// A group without its members.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Head {
    pub(super) v: u8,
    /// The name that people see.
    pub name: String,
    /// True if it has a room.
    pub has_room: bool,
    /// True if a directory keeps it.
    pub is_directory: bool,
    /// False once it is deleted. The record stays until all members know, or for an `entry` that had a room.
    pub exists: bool,
    /// The number of members.
    pub size: usize,
    /// The import that has made it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub imported: Option<Imported>,
    /// The version that created it. It tells this group from others that had its id. `None` before format level 3.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub created: Option<u64>,
    /// The directory's id for it, from format level 3.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub entry: Option<String>,
    /// The last version that concerns all accounts.
    pub(super) changed: u64,
    /// The last version after which the room needs the name and all members.
    pub(super) room_changed: u64,
    /// [`RoomClaim::since`] of the room that has the members. Zero before its first answer.
    pub(super) room_since: u64,
    /// The version up to which everybody has confirmed.
    pub(super) settled: u64,
}

impl Head {
    /// Decodes a record of [`HEADS`].
    pub fn parse(value: &[u8]) -> Option<Self> {
        stored::checked(value).ok()
    }

    /// True if it exists, or if this entry of the directory brings it back. Otherwise its id goes to a new group.
    pub fn goes_on_with(&self, entry: Option<&str>) -> bool {
        self.exists || entry.is_some() && self.entry.as_deref() == entry
    }

    /// True if its members are on each other's rosters.
    pub fn has_contacts(&self) -> bool {
        self.size <= CONTACTS_MAX
    }
}

/// A member of a group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    pub(super) v: u8,
    /// When the account was created. A later account with the same name is no member.
    pub created: u64,
    /// The name under which the others see it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The number of other members for whom its roster had no room.
    #[serde(default)]
    pub missing: usize,
    /// True if it has left. The record stays until everybody knows.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub(super) has_left: bool,
    /// True if an import has added it. The account then has the bookmarks that it wants.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub(super) is_imported: bool,
    /// The last version that concerns this account.
    pub(super) changed: u64,
}

/// All records of a group.
#[derive(Clone, Debug, Default)]
pub struct Stored {
    /// The default if there is no such group.
    pub head: Head,
    /// By localpart.
    pub(super) members: BTreeMap<String, Member>,
}

impl Stored {
    /// The questions to the store about the group with this id.
    pub fn queries(id: &str) -> Vec<Query> {
        let (after, before) = (Some(format!("{id} ").into()), Some(format!("{id}!").into()));
        vec![
            Query::Record { collection: HEADS, key: id.into() },
            Query::RecordsBetween { collection: MEMBERS, after, before, is_backward: false, limit: ROWS_MAX },
        ]
    }

    /// Reads the answers. `None` if the store has failed, or the group's own record cannot be read.
    pub fn read(rows: &[Rows]) -> Option<Self> {
        let [Rows::Record(head), Rows::Records(members)] = rows else { return None };
        let head = head.as_ref().map_or_else(|| Some(Head::default()), |head| Head::parse(&head.value))?;
        let members = members.iter().filter_map(|record| {
            Some((record.key.split_once(' ')?.1.to_owned(), stored::checked(&record.value).ok()?))
        });
        Some(Self { head, members: members.collect() })
    }

    /// The members, by localpart.
    pub fn members(&self) -> impl Iterator<Item = (&String, &Member)> {
        self.members.iter().filter(|(_, member)| !member.has_left)
    }

    /// The member with this localpart.
    pub fn member(&self, local: &str) -> Option<&Member> {
        self.members.get(local).filter(|member| !member.has_left)
    }

    /// The localparts of the accounts that the changes under way concern.
    pub fn pending(&self) -> impl Iterator<Item = &String> {
        let is_pending = |member: &Member| self.head.changed.max(member.changed) > self.head.settled;
        self.members.iter().filter(move |(_, member)| is_pending(member)).map(|(local, _)| local)
    }
}

/// The record by which a room belongs to the group with the same localpart.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct RoomClaim {
    pub v: u8,
    /// The group's host.
    pub host: String,
    /// The group's name, as the room last got it.
    pub name: String,
    /// The version in which the room became the group's. A room that was destroyed and made again has another one.
    pub since: u64,
    /// The last version that the room has applied.
    pub version: u64,
}

impl RoomClaim {
    /// False if the group with this [`Head::created`] is younger than the claim, which then is an earlier group's.
    pub(crate) fn is_of(&self, created: Option<u64>) -> bool {
        created.is_none_or(|created| created <= self.since)
    }
}

/// The questions to the store about a room, for [`is_room_free`].
pub fn room_queries() -> Vec<Query> {
    ["founded", ROOM_RECORD].map(|name| Query::Record { collection: ROOM, key: name.into() }).into()
}

/// True if the room does not exist, or belongs to the group with this [`Head::created`].
pub fn is_room_free(rows: &[Rows], created: Option<u64>) -> bool {
    let [Rows::Record(Some(_)), Rows::Record(claim)] = rows else { return true };
    claim.as_ref().and_then(|it| stored::read::<RoomClaim>(&it.value)).is_some_and(|it| it.is_of(created))
}

/// The questions to the store about an account, for [`created_in`].
pub fn account_query() -> Vec<Query> {
    vec![
        Query::Record { collection: ACCOUNT, key: CREDENTIALS.into() },
        Query::Record { collection: STATE, key: "created".into() },
    ]
}

/// When the account was created, in milliseconds since 1970 UTC. `None` if there is no account.
pub fn created_in(rows: &[Rows]) -> Option<u64> {
    let [Rows::Record(Some(_)), Rows::Record(created)] = rows else { return None };
    let at = || stored::read::<serde_json::Value>(&created.as_ref()?.value)?.get("at")?.as_u64();
    Some(at().unwrap_or(0))
}
