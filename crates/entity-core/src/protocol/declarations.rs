//! A backend declares the settings and the people of a room, and asks what has become of them.

use crate::room_model::RoomAffiliation;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

as_json! { super::rooms::NS;
    RoomDeclaration = "declare" -> RoomDeclared, RoomDeclared = "declared",
    DescribeRoomMembers = "describe" -> RoomMemberDescriptions, RoomMemberDescriptions = "described",
}

/// The state that a room is to have. The room is created if it does not exist, and applies all of it or nothing.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct RoomDeclaration {
    /// Settings by their short names. The others stay.
    pub settings: BTreeMap<String, String>,
    /// The people whose affiliations are set.
    pub people: Vec<DeclaredPerson>,
    /// True if all other members, admins and owners lose their affiliations.
    pub removes_others: bool,
    /// True if people who are banned from the room stay so, although they are named.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keeps_bans: bool,
    /// The policy for a room that a user has created.
    #[serde(default, skip_serializing_if = "UserCreatedPolicy::is_keep")]
    pub if_user_created: UserCreatedPolicy,
    /// The text for the people whose affiliations change. Without one, they are not notified.
    pub notice: Option<String>,
}

/// The policy of a declaration for a room or a node that a user has created.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum UserCreatedPolicy {
    /// It changes only what it names, as in any other.
    #[default]
    Keep,
    /// It is refused.
    Refuse,
    /// It applies as to a new one. Only the messages of a room stay.
    TakeOver,
    /// It is refused if the room knows its creator, and does not name that person as an owner. From format level 8.
    RefuseUnnamed,
}

impl UserCreatedPolicy {
    fn is_keep(&self) -> bool {
        *self == Self::Keep
    }
}

/// One person in a [`RoomDeclaration`].
#[derive(Debug, Serialize, Deserialize)]
pub struct DeclaredPerson {
    /// The person's address.
    pub jid: String,
    /// The affiliation from now on.
    pub affiliation: RoomAffiliation,
    /// The nickname to reserve. Without one, a reserved nickname stays.
    pub nick: Option<String>,
    /// The nickname for a person who has none. It gets a number if it is taken.
    pub default_nick: Option<String>,
    /// True if the sender has found no such account, so that the room need not ask it again.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_no_account: bool,
}

/// The response to a [`RoomDeclaration`].
#[derive(Debug, Serialize, Deserialize)]
pub struct RoomDeclared {
    /// True if the room did not exist before.
    pub is_created: bool,
    /// True if a user had created the room, and no earlier declaration has taken it over.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub was_user_created: bool,
    /// True if people who are no members can enter the room now.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_open: bool,
}

/// Asks for the state of these people in a room.
#[derive(Debug, Serialize, Deserialize)]
pub struct DescribeRoomMembers {
    /// Their addresses.
    pub people: Vec<String>,
}

/// The response to [`DescribeRoomMembers`].
#[derive(Debug, Serialize, Deserialize)]
pub struct RoomMemberDescriptions {
    /// In the order of the request.
    pub all: Vec<RoomMemberDescription>,
}

/// A person's state in a room.
#[derive(Debug, Serialize, Deserialize)]
pub struct RoomMemberDescription {
    /// The person's address.
    pub jid: String,
    /// The person's own affiliation.
    pub affiliation: RoomAffiliation,
    /// The nickname that the person has, or would get.
    pub nick: String,
    /// Whether the person gets the room's messages.
    pub subscription: SubscriptionState,
}

/// Whether a person gets the messages of a room without being in it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SubscriptionState {
    /// The account has stored the subscription.
    Subscribed,
    /// The account has not responded to the subscription yet.
    Unconfirmed,
    /// A member who is subscribed once this is out of the way.
    Waiting(SubscriptionObstacle),
    /// A member whose subscription was ended or declined on purpose.
    Unsubscribed,
    /// A member of another tenant or server, whom the room does not subscribe.
    Foreign,
    /// No member, or the room does not subscribe its members.
    None,
}

/// The reason why a member is not subscribed yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SubscriptionObstacle {
    /// The decision is under way.
    Undecided,
    /// A script has failed, and is asked again.
    Outage,
    /// A script has refused the person.
    Refused,
    /// The account does not exist.
    NoAccount,
    /// The account was banned, which has disabled it.
    Banned,
    /// A rule of the server excludes the address.
    Excluded,
    /// The room or the account has too many subscriptions.
    Full,
}
