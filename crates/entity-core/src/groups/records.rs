//! The records of groups. Operations read them straight from the store.
//!
//! Each change has a version, which is its id in the entity's log. The records say in which version the accounts and
//! the room last needed an update, and up to which version all of them have confirmed.

use super::{CONTACTS_MAX, NewGroupMember};
use crate::account_model::collection::{ACCOUNT, STATE};
use crate::account_model::{CREDENTIALS, CreationRecord, DISABLED, DisabledRecord, GroupMemberships};
use crate::room_model::collection::ROOM;
use crate::stored::{self, ROWS_MAX};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::ops::Not;
use stentor_engine::{Collection, QueryResult, StoreQuery};
use stentor_xmpp::BareJid;

/// One record for each group, under its id.
pub const GROUP_RECORDS: Collection = Collection("groups");
/// One record for each member, under the group's id, a space, and the account's localpart.
pub(crate) const MEMBERS: Collection = Collection("members");
/// An empty record for each group whose accounts or room have yet to confirm a change.
pub(crate) const PENDING_GROUPS: Collection = Collection("busy");
/// The name of a room's [`RoomClaim`].
pub const ROOM_RECORD: &str = "group";
/// The name of an account's record with its memberships, in the collection `state`.
pub const ACCOUNT_RECORD: &str = "groups";

/// The data that a group keeps about its import.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum GroupImport {
    /// The hash of the imported data.
    Hash(String),
    /// From format level 3 on: all that a second run needs. The revision is that hash. Any change here is a use.
    Renewable(Box<stentor_transfer::ImportedOwner>),
}

/// A group without its members.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupRecord {
    pub(super) v: u8,
    /// The name that people see.
    pub name: String,
    /// True if it has a room.
    pub has_room: bool,
    /// True if a directory keeps it.
    pub is_directory: bool,
    /// True if its members reach only the people and rooms of their own groups.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub is_restricted: bool,
    /// True if each account of the host is a member, also one that is created later.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub has_everybody: bool,
    /// False once it is deleted. The record stays until all members know, or for an `entry` that had a room or
    /// was restricted.
    pub exists: bool,
    /// True while its directory lacks it. It keeps its members and restricts them, but gives them no contacts, no room
    /// and nobody to reach. From format level 8.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub is_dormant: bool,
    /// The number of members, in any state.
    pub size: usize,
    /// The number of members that are [`GroupMemberState::Disabled`].
    #[serde(default, skip_serializing_if = "stored::is_zero")]
    pub(super) disabled: usize,
    /// The number of members that are [`GroupMemberState::Deleted`].
    #[serde(default, skip_serializing_if = "stored::is_zero")]
    pub(super) deleted: usize,
    /// The number of members that are [`GroupMemberState::Excluded`].
    #[serde(default, skip_serializing_if = "stored::is_zero")]
    pub excluded: usize,
    /// The version that has lifted its restriction. Zero if it is restricted, or never was. From format level 8.
    #[serde(default, skip_serializing_if = "stored::is_zero")]
    pub(super) lifted: u64,
    /// The import that has made it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub imported: Option<GroupImport>,
    /// The version that created it, which distinguishes it from other groups with its id. `None` before format level 3.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub created: Option<u64>,
    /// The directory's id for it, from format level 3.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub entry: Option<String>,
    /// The last version that concerns all active members.
    pub(super) changed: u64,
    /// The last version that concerns all dormant members.
    #[serde(default, skip_serializing_if = "stored::is_zero")]
    pub(super) dormant_changed: u64,
    /// The last version after which the room needs the name and all members.
    pub(super) room_changed: u64,
    /// [`RoomClaim::since`] of the room that has the members. Zero before its first response.
    pub(super) room_since: u64,
    /// The version up to which everybody has confirmed.
    pub(super) settled: u64,
}

impl GroupRecord {
    /// Decodes a record of [`GROUP_RECORDS`].
    pub fn parse(value: &[u8]) -> Option<Self> {
        stored::decode_checked(value).ok()
    }

    /// True if it exists, or if this entry of the directory brings it back. Otherwise its id goes to a new group.
    pub fn continues_with(&self, entry: Option<&str>) -> bool {
        self.exists || entry.is_some() && self.entry.as_deref() == entry
    }

    /// The number of members that are neither deleted nor excluded.
    pub fn listed_size(&self) -> usize {
        self.size.saturating_sub(self.deleted + self.excluded)
    }

    /// The number of members that are not dormant.
    pub fn active_size(&self) -> usize {
        self.listed_size().saturating_sub(self.disabled)
    }

    /// True if its active members are on each other's rosters.
    pub fn has_contacts(&self) -> bool {
        self.active_size() <= CONTACTS_MAX
    }

    /// True if the rosters keep hidden items for its dormant members. In a larger group, each change of members would
    /// load all its leavers.
    pub fn keeps_dormant_contacts(&self) -> bool {
        self.size <= CONTACTS_MAX
    }

    /// The last version that concerns a member's account.
    pub(super) fn last_change_for(&self, member: &GroupMemberRecord) -> u64 {
        let for_all = if member.state.is_active() { self.changed } else { self.dormant_changed };
        for_all.max(member.changed)
    }
}

/// The state of a membership, which follows that of the account. Records from before format level 6 are all active.
///
/// A member that is not active is *dormant*. No client sees it as a contact. It keeps its restriction, and moves with
/// its group. Unless it is excluded, it also keeps its affiliation in the room.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum GroupMemberState {
    /// The account is enabled.
    #[default]
    Active,
    /// The account is disabled.
    Disabled,
    /// The account is deleted, and can still be restored. Lists leave it out.
    Deleted,
    /// The account is restricted, and [the group does not count for it](GroupMemberships::is_excluded_from). Lists and the
    /// room leave it out. From format level 8.
    Excluded,
}

impl GroupMemberState {
    /// The state for an account that has this record, or none.
    pub fn of_account(disabled: Option<&DisabledRecord>) -> Self {
        match disabled {
            None => Self::Active,
            Some(DisabledRecord { deletion: None, .. }) => Self::Disabled,
            Some(_) => Self::Deleted,
        }
    }

    /// False if the member is dormant.
    pub fn is_active(&self) -> bool {
        *self == Self::Active
    }
}

/// A member of a group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupMemberRecord {
    pub(super) v: u8,
    /// When the account was created. A later account with the same name is no member.
    pub created: u64,
    /// The name under which the others see it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The account's [name on rosters](crate::account_model::profile::contact_name), which the others see if `name` is
    /// `None`. From format level 6.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) profile_name: Option<String>,
    /// The state that the account has last reported.
    #[serde(default, skip_serializing_if = "GroupMemberState::is_active")]
    pub state: GroupMemberState,
    /// True if it has stayed from a time when the group had everybody, and nobody has added it since. From format level 8.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub is_automatic: bool,
    /// The number of other members for whom its roster had no room.
    #[serde(default)]
    pub missing: usize,
    /// True if it has left. The record stays until everybody knows.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub(super) has_left: bool,
    /// True if an import has added it, and the group has got no room since. The account then has the bookmarks that it
    /// wants, and needs no notice of the room.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub(super) is_imported: bool,
    /// The last version that concerns this account.
    pub(super) changed: u64,
}

impl GroupMemberRecord {
    /// The member with this localpart, as it joins another group.
    pub fn to_new_member(&self, local: &str) -> NewGroupMember {
        NewGroupMember {
            local: local.to_owned(),
            created: self.created,
            name: self.name.clone(),
            state: self.state,
            is_automatic: false,
        }
    }
}

/// All records of a group.
#[derive(Clone, Debug, Default)]
pub struct StoredGroup {
    /// The default if there is no such group.
    pub head: GroupRecord,
    /// By localpart.
    pub(super) members: BTreeMap<String, GroupMemberRecord>,
}

impl StoredGroup {
    /// The store queries for the group with this id.
    pub fn queries(id: &str) -> Vec<StoreQuery> {
        let after = Some(format!("{id} ").into());
        let before = Some(format!("{id}!").into());
        vec![
            StoreQuery::Record { collection: GROUP_RECORDS, key: id.into() },
            StoreQuery::RecordsBetween {
                collection: MEMBERS,
                after,
                before,
                is_backward: false,
                limit: ROWS_MAX,
            },
        ]
    }

    /// Parses the query results. `None` if the store has failed, or the group's own record cannot be read.
    pub fn from_rows(query_result: &[QueryResult]) -> Option<Self> {
        let [QueryResult::Record(group_record), QueryResult::Records(members)] = query_result else {
            return None;
        };
        let group_record = group_record.as_ref().map_or_else(
            || Some(GroupRecord::default()),
            |group_record| GroupRecord::parse(&group_record.value),
        )?;
        let members = members.iter().filter_map(|record| {
            Some((record.key.split_once(' ')?.1.to_owned(), stored::decode_checked(&record.value).ok()?))
        });
        Some(Self { head: group_record, members: members.collect() })
    }

    /// The members in any state, by localpart.
    pub fn members(&self) -> impl Iterator<Item = (&String, &GroupMemberRecord)> {
        self.members.iter().filter(|(_, member)| !member.has_left)
    }

    /// The addresses of the members in any state. `domain` is the group's.
    pub fn accounts(&self, domain: &str) -> Vec<BareJid> {
        self.members().filter_map(|(local, _)| BareJid::new(Some(local), domain).ok()).collect()
    }

    /// The members that are neither deleted nor excluded, by localpart.
    pub fn listed_members(&self) -> impl Iterator<Item = (&String, &GroupMemberRecord)> {
        self.members().filter(|(_, member)| {
            !matches!(member.state, GroupMemberState::Deleted | GroupMemberState::Excluded)
        })
    }

    /// The member with this localpart, in any state.
    pub fn member(&self, local: &str) -> Option<&GroupMemberRecord> {
        self.members.get(local).filter(|member| !member.has_left)
    }

    /// The localparts of the accounts that are affected by unconfirmed changes.
    pub fn pending(&self) -> impl Iterator<Item = &String> {
        let is_pending = |member: &GroupMemberRecord| self.head.last_change_for(member) > self.head.settled;
        self.members.iter().filter(move |(_, member)| is_pending(member)).map(|(local, _)| local)
    }
}

/// The record by which a room belongs to the group with the same localpart.
#[derive(Debug, Serialize, Deserialize)]
pub struct RoomClaim {
    /// The version of the record's format.
    pub v: u8,
    /// The group's host.
    pub host: String,
    /// The group's name, as the room last got it.
    pub name: String,
    /// The version in which the room became the group's. A room that was destroyed and made again has another one.
    pub since: u64,
    /// The last version that the room has applied.
    pub version: u64,
    /// True if the room stores who is in the group. Claims from before format level 4 lack it.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub lists_members: bool,
}

impl RoomClaim {
    /// False if the group with this [`GroupRecord::created`] is newer than the claim, which then is an earlier group's.
    pub fn belongs_to(&self, created: Option<u64>) -> bool {
        created.is_none_or(|created| created <= self.since)
    }
}

/// The store queries about a room, for [`is_room_free`].
pub fn room_queries() -> Vec<StoreQuery> {
    ["founded", ROOM_RECORD].map(|name| StoreQuery::Record { collection: ROOM, key: name.into() }).into()
}

/// True if the room does not exist, or belongs to the group with this [`GroupRecord::created`].
pub fn is_room_free(query_result: &[QueryResult], created: Option<u64>) -> bool {
    let [QueryResult::Record(Some(_)), QueryResult::Record(claim)] = query_result else { return true };
    claim
        .as_ref()
        .and_then(|record| stored::decode::<RoomClaim>(&record.value))
        .is_some_and(|claim| claim.belongs_to(created))
}

/// The store queries about an account, for [`account_created_at`].
pub fn account_query() -> Vec<StoreQuery> {
    vec![StoreQuery::Record { collection: ACCOUNT, key: CREDENTIALS.into() }, CreationRecord::query()]
}

/// When the account was created, in milliseconds since 1970 UTC. `None` if there is no account.
pub fn account_created_at(query_result: &[QueryResult]) -> Option<u64> {
    let [QueryResult::Record(Some(_)), QueryResult::Record(created)] = query_result else { return None };
    Some(CreationRecord::time_of(created.as_ref()))
}

impl NewGroupMember {
    /// The store queries about an account, for [`Self::from_account`].
    pub fn queries() -> Vec<StoreQuery> {
        let mut queries = account_query();
        queries.push(StoreQuery::Record { collection: STATE, key: DISABLED.into() });
        queries
    }

    /// The member for the account with this localpart. `None` if there is no account.
    pub fn from_account(local: &str, query_result: &[QueryResult]) -> Option<Self> {
        let [account @ .., QueryResult::Record(disabled)] = query_result else { return None };
        let disabled = disabled.as_ref().map(|record| DisabledRecord::recover(&record.value));
        let state = GroupMemberState::of_account(disabled.as_ref());
        Some(Self {
            local: local.to_owned(),
            created: account_created_at(account)?,
            state,
            ..Self::default()
        })
    }
}

/// The store queries about an account, for [`GroupMemberships::from_rows`] and [`restricting_groups`].
pub fn restriction_query() -> Vec<StoreQuery> {
    vec![StoreQuery::Record { collection: STATE, key: ACCOUNT_RECORD.into() }]
}

/// The ids of the restricted groups of which the account knows that it is a member.
pub fn restricting_groups(query_result: &[QueryResult]) -> Vec<String> {
    GroupMemberships::from_rows(query_result).restricting_groups().cloned().collect()
}
