//! The request that changes a group, and its response.

use super::GroupMemberState;
use crate::protocol::InternalElement;
use serde::{Deserialize, Serialize};
use stentor_engine::{CommandReply, EntityCommand};

/// A request to the groups of a host. It is applied whole or not at all.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct GroupChange {
    /// The group's id, a prepared localpart.
    pub id: String,
    /// True if the request is from a directory. It can change only its own groups, and nobody else can change those.
    pub is_directory: bool,
    /// [`super::GroupRecord::created`] of the intended group. Without it, any group with the id matches.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub created: Option<u64>,
    /// The change itself.
    pub edit: GroupEdit,
}

/// The ways to change a group.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum GroupEdit {
    /// Creates the group, or gives it exactly these properties and members. A dormant group becomes active.
    Put {
        /// The name that people see.
        name: String,
        /// True if it has a room.
        has_room: bool,
        /// All members.
        members: Vec<NewGroupMember>,
        /// True if the group must not exist yet.
        is_new: bool,
        /// Set if the request is from an import.
        imported: Option<super::GroupImport>,
        /// See [`super::GroupRecord::entry`].
        #[serde(default, skip_serializing_if = "Option::is_none")]
        entry: Option<String>,
    },
    /// Changes the properties that are given.
    Configure {
        /// The name that people see.
        name: Option<String>,
        /// True if it has a room. A room that was destroyed is made again.
        has_room: Option<bool>,
    },
    /// Adds members. An existing member is notified again, and keeps its name unless a new one is given.
    Add(Vec<NewGroupMember>),
    /// Removes the members with these localparts.
    Remove(Vec<String>),
    /// Asks the accounts with these localparts for their state, if they are members.
    Refresh(Vec<String>),
    /// Makes the group [dormant](super::GroupRecord::is_dormant). From format level 8.
    MakeDormant,
    /// Deletes the group.
    Delete,
    /// Applies an edit, and sets flags in the same write.
    WithFlags(GroupFlags, Box<Self>),
}

impl GroupEdit {
    /// The edit without the flags around it.
    pub(super) fn without_flags(&self) -> &Self {
        match self {
            Self::WithFlags(_, edit) => edit.without_flags(),
            edit => edit,
        }
    }
}

/// New values of a group's flags. One that is `None` stays as it is. A directory never sets them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupFlags {
    /// See [`super::GroupRecord::is_restricted`].
    pub is_restricted: Option<bool>,
    /// See [`super::GroupRecord::has_everybody`].
    pub has_everybody: Option<bool>,
}

/// An account that becomes a member.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct NewGroupMember {
    /// Its localpart.
    pub local: String,
    /// When it was created: see [`super::account_created_at`].
    pub created: u64,
    /// The name under which the others see it.
    pub name: Option<String>,
    /// Its state until the account reports one, so that a dormant member never appears on a roster.
    #[serde(default, skip_serializing_if = "GroupMemberState::is_active")]
    pub state: GroupMemberState,
    /// See [`super::GroupMemberRecord::is_automatic`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_automatic: bool,
}

/// The response to a [`GroupChange`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum GroupChangeOutcome {
    /// The change is on disk. Contains the new number of members, without the deleted ones.
    Stored(usize),
    /// There is no such group.
    NotFound,
    /// The group exists already.
    Exists,
    /// The group is a directory's and the request is not, or the other way round.
    OtherSource,
    /// The group would have more than [`super::MEMBERS_MAX`] members.
    TooLarge,
    /// Nobody can be removed from a group of everybody.
    HasEverybody,
}

impl GroupChange {
    /// The command for the entity of [`super::key`].
    pub fn command(&self) -> EntityCommand {
        EntityCommand::Request(self.to_iq())
    }
}

impl GroupChangeOutcome {
    /// The outcome in the entity's reply. `None` if the entity has failed.
    pub fn from_reply(reply: &CommandReply) -> Option<Self> {
        let CommandReply::Response(response) = reply else { return None };
        Self::from_stanza(response)
    }
}
