//! XEP-0045 section 5: affiliations and roles.

use serde::{Deserialize, Serialize};

/// A lasting relation of a person to the room (5.2), lowest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum RoomAffiliation {
    /// Banned.
    Outcast,
    /// No relation.
    None,
    /// May enter a members-only room.
    Member,
    /// May ban people, and change the list of members.
    Admin,
    /// May also configure and destroy the room.
    Owner,
}

/// The privileges of an occupant during a visit (5.1), lowest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum OccupantRole {
    /// Not in the room.
    None,
    /// May read, but has no voice.
    Visitor,
    /// May speak.
    Participant,
    /// May also kick occupants, and grant voice.
    Moderator,
}

impl RoomAffiliation {
    const ALL: [Self; 5] = [Self::Outcast, Self::None, Self::Member, Self::Admin, Self::Owner];

    /// Its name in XML.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Outcast => "outcast",
            Self::None => "none",
            Self::Member => "member",
            Self::Admin => "admin",
            Self::Owner => "owner",
        }
    }

    /// The value with this name in XML.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|affiliation| affiliation.name() == name)
    }

    /// The role of a person who enters (5.1.2).
    pub const fn default_role(self, is_moderated: bool) -> OccupantRole {
        match self {
            Self::Outcast => OccupantRole::None,
            Self::None if is_moderated => OccupantRole::Visitor,
            Self::None | Self::Member => OccupantRole::Participant,
            Self::Admin | Self::Owner => OccupantRole::Moderator,
        }
    }
}

impl OccupantRole {
    const ALL: [Self; 4] = [Self::None, Self::Visitor, Self::Participant, Self::Moderator];

    /// Its name in XML.
    pub const fn name(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Visitor => "visitor",
            Self::Participant => "participant",
            Self::Moderator => "moderator",
        }
    }

    /// The value with this name in XML.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|role| role.name() == name)
    }
}
