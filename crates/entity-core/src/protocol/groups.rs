//! The messages between the groups of a host, its accounts and its rooms. Each is JSON in an internal element.

use crate::groups::{GroupChange, GroupChangeOutcome, GroupMemberState};
use serde::{Deserialize, Serialize};

as_json! { "urn:stentor:groups:1";
    GroupChange = "change" -> GroupChangeOutcome, GroupChangeOutcome = "verdict", GroupUpdate = "update", GroupUpdateAck = "updated",
    GroupRoomUpdate = "room-update", GroupRoomUpdateAck = "room-updated", GroupMemberRemoval = "removed", GroupRoomLoss = "room-loss",
    GroupAccountCreation = "created", GroupMemberChange = "member-change",
    KeepRestriction = "keep-restriction" -> (),
}

/// Notifies an account of what a group gives it.
#[derive(Debug, Serialize, Deserialize)]
pub struct GroupUpdate {
    /// The group's id.
    pub id: String,
    /// The version of the host's groups. An account ignores one that is older than the last.
    pub version: u64,
    /// `None` if the account has left.
    pub membership: Option<GroupMembership>,
    /// True if the group's restriction was lifted while the account was a member. From format level 8.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_restriction_lifted: bool,
    /// True if an import has added the account.
    pub is_imported: bool,
    /// The localparts and names of the members that belong on its roster.
    pub contacts: Vec<(String, Option<String>)>,
    /// The localparts of those `contacts` whose names the group gives. The others have their accounts' names.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub named_by_group: Vec<String>,
    /// The localparts of the members that would belong on it, if neither they nor the account were dormant. From format
    /// level 7.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub dormant: Vec<String>,
    /// With `None`, the two lists are complete. Otherwise they have only the members that have changed, and this one
    /// has those that belong in neither any more. From format level 7.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub removed: Option<Vec<String>>,
}

/// An account's membership in a group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupMembership {
    /// When the member's account was created.
    pub created: u64,
    /// The group's name.
    pub name: String,
    /// The address of the group's room.
    pub room: Option<String>,
    /// See [`crate::groups::GroupRecord::is_restricted`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_restricted: bool,
    /// See [`crate::groups::GroupRecord::is_dormant`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_dormant: bool,
    /// True if the account is a member only because the group has, or has had, everybody. From format level 8.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_automatic: bool,
}

/// An account has stored an [`GroupUpdate`].
#[derive(Debug, Serialize, Deserialize)]
pub struct GroupUpdateAck {
    /// The group's id.
    pub id: String,
    /// The version of the update.
    pub version: u64,
    /// The account's localpart.
    pub local: String,
    /// The number of contacts for which its roster had no room. `None` if the account cannot be a member.
    pub missing: Option<usize>,
    /// The account's [name on rosters](crate::account_model::profile::contact_name).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub profile_name: Option<String>,
    /// Whether the account is disabled, deleted or excluded.
    #[serde(default, skip_serializing_if = "GroupMemberState::is_active")]
    pub state: GroupMemberState,
}

/// Notifies a group's room of its name, and of some of its members.
#[derive(Debug, Serialize, Deserialize)]
pub struct GroupRoomUpdate {
    /// The group's host.
    pub host: String,
    /// The version of the host's groups, as in [`GroupUpdate`].
    pub version: u64,
    /// See [`crate::groups::GroupRecord::created`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub created: Option<u64>,
    /// The group's name.
    pub name: String,
    /// False if the group has no room any more. Then none is created.
    pub is_wanted: bool,
    /// True if the group is dormant, so that its members have no affiliation for now. From format level 8.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_dormant: bool,
    /// True if the group may take an imported room.
    pub is_imported: bool,
    /// Localparts, each with true for a member.
    pub people: Vec<(String, bool)>,
    /// Those of `people` who get a notice if they are new to the group.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub announced: Vec<String>,
}

/// A room has stored a [`GroupRoomUpdate`].
#[derive(Debug, Serialize, Deserialize)]
pub struct GroupRoomUpdateAck {
    /// The group's id.
    pub id: String,
    /// The version of the update.
    pub version: u64,
    /// The localparts in the update.
    pub people: Vec<String>,
    /// The version since which the room is the group's. `None` if it is not.
    pub since: Option<u64>,
}

/// A group's room has lost something that the group may have given it. It is a reliable message.
#[derive(Debug, Serialize, Deserialize)]
pub struct GroupRoomLoss {
    /// The group's id.
    pub id: String,
    /// The localpart of somebody who has no affiliation any more. `None` if the room has ended.
    pub local: Option<String>,
}

/// An account was created, and belongs into this group of everybody. It is a reliable message.
#[derive(Debug, Serialize, Deserialize)]
pub struct GroupAccountCreation {
    /// The group's id.
    pub id: String,
    /// When the account was created.
    pub created: u64,
}

/// A member's state or the name in its profile may have changed, so the account needs an update to respond to. It is a
/// reliable message.
#[derive(Debug, Serialize, Deserialize)]
pub struct GroupMemberChange {
    /// The group's id.
    pub id: String,
}

/// A member's account was removed. It is a reliable message.
#[derive(Debug, Serialize, Deserialize)]
pub struct GroupMemberRemoval {
    /// The group's id.
    pub id: String,
    /// When the account was created, as in its [`GroupMembership`].
    pub created: u64,
}

/// Gives an account a restriction that needs no restricted group, or lifts it. From format level 8.
#[derive(Debug, Serialize, Deserialize)]
pub struct KeepRestriction {
    /// False lifts it.
    pub is_kept: bool,
}
