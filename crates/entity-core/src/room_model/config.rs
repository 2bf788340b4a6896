//! A room's configuration (XEP-0045 10.2), as it is stored.

use super::privileges::OccupantRole;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use stentor_xmpp::nickname_comparison_key;
use subtle::ConstantTimeEq;

/// Occupants of a room that has no limit of its own.
const OCCUPANTS_MAX: usize = 100_000;
/// Occupants that a room shows at most, whatever its configuration.
pub const VISIBLE_LIMIT: usize = 10_000;
/// The most messages that a room shows to somebody who enters.
pub const HISTORY_MAX: usize = 200;
/// The default number of occupants that a room shows to the others, besides moderators.
const VISIBLE_DEFAULT: usize = 500;

/// The occupants who may send private messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum PrivateMessagePolicy {
    /// Every occupant.
    Anyone,
    /// Participants and moderators.
    Participants,
    /// Only moderators.
    Moderators,
    /// Nobody.
    None,
}

impl PrivateMessagePolicy {
    /// The value in forms.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Anyone => "anyone",
            Self::Participants => "participants",
            Self::Moderators => "moderators",
            Self::None => "none",
        }
    }
}

/// A room's configuration. A value that is not stored has its default.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RoomConfig {
    v: u8,
    /// The room's name. It may be empty.
    pub name: String,
    /// The room's description.
    pub description: String,
    /// The language of the discussion.
    pub language: String,
    /// True if every participant may change the subject. If not, only moderators may.
    pub is_subject_open: bool,
    /// A client that asks for another person's nickname gets a similar one, instead of an error.
    pub finds_nicknames: bool,
    /// True if members may invite others to a members-only room.
    pub members_invite: bool,
    /// Who may send private messages.
    pub private_messages: PrivateMessagePolicy,
    /// `None` if only the server's limit applies.
    pub(crate) occupants_max: Option<usize>,
    /// The roles whose presence is shown to others.
    pub shown_roles: BTreeSet<OccupantRole>,
    /// The number of occupants that are shown to the others, besides moderators. Zero means all.
    pub shown_max: usize,
    /// The roles that may learn who the members and subscribers are. Admins and owners always may.
    pub list_readers: BTreeSet<OccupantRole>,
    /// True if the service lists the room.
    pub is_public: bool,
    /// True if the room stays when the last occupant leaves.
    pub is_persistent: bool,
    /// True if only occupants with voice may speak.
    pub is_moderated: bool,
    /// True if only members may enter.
    pub is_members_only: bool,
    pub(crate) is_password_protected: bool,
    pub(crate) password: String,
    /// True if everybody in the room sees the addresses of the others. If not, only moderators do.
    pub is_non_anonymous: bool,
    /// The most messages that somebody gets on entering.
    pub history_max: usize,
    /// True if old messages can be read by everybody who may enter.
    pub is_archived: bool,
    /// A message is forwarded to members who are mentioned in it and are not in the room.
    pub forwards_mentions: bool,
    /// The room announces its picture by presence from its own address.
    pub announces_picture: bool,
    /// Days for which messages are kept. Zero: as long as the host allows.
    pub archive_days: usize,
    /// True if each member with an account here becomes a subscriber.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub subscribes_members: bool,
    /// The URI of the node that belongs to the room, such as its space (XEP-0503).
    #[serde(skip_serializing_if = "String::is_empty")]
    pub node_uri: String,
    /// True if people can read only the messages from the time since they joined.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub hides_history: bool,
    /// True if nobody can write in the room. A backend can still post.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_read_only: bool,
    /// True if changes of membership and the room's end cause no invitation, and no text of the server.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_silent_changes: bool,
    /// True if people cannot choose their nicknames.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_fixed_nicknames: bool,
    /// The nickname that is reserved for a backend's posts. It may be empty.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub post_nickname: String,
}

impl Default for RoomConfig {
    fn default() -> Self {
        let everybody =
            BTreeSet::from([OccupantRole::Visitor, OccupantRole::Participant, OccupantRole::Moderator]);
        Self {
            v: 1,
            name: String::new(),
            description: String::new(),
            language: String::new(),
            is_subject_open: false,
            finds_nicknames: false,
            members_invite: false,
            private_messages: PrivateMessagePolicy::Anyone,
            occupants_max: None,
            shown_roles: everybody.clone(),
            shown_max: VISIBLE_DEFAULT,
            list_readers: everybody,
            is_public: true,
            is_persistent: true,
            is_moderated: false,
            is_members_only: false,
            is_password_protected: false,
            password: String::new(),
            is_non_anonymous: false,
            history_max: 50,
            is_archived: true,
            forwards_mentions: true,
            announces_picture: true,
            archive_days: 0,
            subscribes_members: false,
            node_uri: String::new(),
            hides_history: false,
            is_read_only: false,
            has_silent_changes: false,
            has_fixed_nicknames: false,
            post_nickname: String::new(),
        }
    }
}

impl RoomConfig {
    /// The status code that notifies occupants of a change (10.2.1).
    pub const CHANGED: u16 = 104;

    /// The status codes for the change from `before` (10.2.1).
    pub fn status_codes_since(&self, before: Self) -> Vec<u16> {
        let is_non_anonymous = self.is_non_anonymous;
        let whois =
            (before.is_non_anonymous != is_non_anonymous).then_some(if is_non_anonymous { 172 } else { 173 });
        whois
            .into_iter()
            .chain((Self { is_non_anonymous, ..before } != *self).then_some(Self::CHANGED))
            .collect()
    }

    /// True if this nickname looks like the one that is reserved for a backend's posts.
    pub fn is_post_nickname(&self, nick: &str) -> bool {
        !self.post_nickname.is_empty()
            && nickname_comparison_key(nick) == nickname_comparison_key(&self.post_nickname)
    }

    /// Occupants that the room admits. Owners and admins may exceed this (7.2.9).
    pub fn occupants_max(&self) -> usize {
        self.occupants_max.unwrap_or(OCCUPANTS_MAX).min(OCCUPANTS_MAX)
    }

    /// The password that is needed to enter, if there is one.
    pub fn password(&self) -> Option<&str> {
        self.is_password_protected.then_some(&self.password)
    }

    /// True if this password allows somebody to enter. The time of the check reveals nothing about the right
    /// password.
    pub fn accepts_password(&self, given: Option<&str>) -> bool {
        let given = given.unwrap_or_default().as_bytes();
        self.password().is_none_or(|needed| needed.as_bytes().ct_eq(given).into())
    }

    /// The features that describe the kind of room (6.4, 15.3).
    pub fn features(&self) -> [&'static str; 6] {
        let one = |is: bool, yes, no| if is { yes } else { no };
        [
            one(self.is_password_protected, "muc_passwordprotected", "muc_unsecured"),
            one(self.is_public, "muc_public", "muc_hidden"),
            one(self.is_persistent, "muc_persistent", "muc_temporary"),
            one(self.is_members_only, "muc_membersonly", "muc_open"),
            one(self.is_moderated, "muc_moderated", "muc_unmoderated"),
            one(self.is_non_anonymous, "muc_nonanonymous", "muc_semianonymous"),
        ]
    }
}
