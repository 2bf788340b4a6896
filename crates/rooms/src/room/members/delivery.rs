//! Whether a person gets the messages of a room without being in it: the states, and all transitions between them. A
//! transition leaves a state to which it does not apply as it is.

use serde::{Deserialize, Serialize};
use stentor_engine::LogId;
use stentor_entity_core::protocol::declarations::SubscriptionObstacle;
use stentor_xmpp::Jid;

/// The state of delivery to one person. A [`LogId`] is the last message that the account may read in that state.
#[derive(Clone, Debug)]
pub(crate) enum RoomMemberDelivery {
    /// No subscription, and none is owed. In a room that subscribes its members, a member in this state has opted out.
    Off,
    /// The room owes the member a subscription.
    Waiting(WaitingRoomMember),
    /// The account is notified of each message.
    On(RoomSubscriber),
    /// Changed scripts have not decided about the subscriber yet, who is sent nothing meanwhile.
    Unchecked(RoomSubscriber, LogId),
    /// The subscription gives no access until the scripts admit the person again, as after a ban. Up to 0.5.0, a
    /// script's refusal could also cause this state.
    Suspended(RoomSubscriber, LogId),
    /// The account is banned from the server. It will not get the messages of that time.
    Banned(RoomSubscriber, LogId),
}

/// The room's side of a subscription.
#[derive(Clone, Debug, Default)]
pub(crate) struct RoomSubscriber {
    pub nick: String,
    /// The wanted nodes, with a bit for each.
    pub nodes: u16,
    /// In a room that hides its history: the last message that the person may not read. Otherwise zero.
    pub joined_after: u64,
    /// True if the registration form has shown it to the person as the field for messages during absence.
    pub is_in_form: bool,
    /// The last message of which the account is known to have been notified.
    pub confirmed: LogId,
    /// The entry of the outbox with which the subscription was last sent to the account.
    pub sent: LogId,
}

/// A member whom the room owes a subscription, as the room stores it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct WaitingRoomMember {
    pub person: String,
    pub obstacle: SubscriptionObstacle,
    /// The subscription will begin after this message. `None` for somebody who has lost one, and so gets only later
    /// messages.
    pub after: Option<u64>,
    /// The person who has made them a member. The account applies its rules about senders.
    pub actor: Option<String>,
    /// True if the event about the subscription waits for clients that are offline.
    pub is_announced: bool,
}

impl WaitingRoomMember {
    /// The address of the person who has made them a member.
    pub(crate) fn actor(&self) -> Option<Jid> {
        Jid::parse(self.actor.as_deref()?).ok()
    }
}

impl RoomMemberDelivery {
    /// The subscription, whether it gives access or not.
    pub(crate) fn subscriber(&self) -> Option<&RoomSubscriber> {
        match self {
            Self::Off | Self::Waiting(_) => None,
            Self::On(subscriber)
            | Self::Unchecked(subscriber, _)
            | Self::Suspended(subscriber, _)
            | Self::Banned(subscriber, _) => Some(subscriber),
        }
    }

    pub(super) fn subscriber_mut(&mut self) -> Option<&mut RoomSubscriber> {
        match self {
            Self::Off | Self::Waiting(_) => None,
            Self::On(subscriber)
            | Self::Unchecked(subscriber, _)
            | Self::Suspended(subscriber, _)
            | Self::Banned(subscriber, _) => Some(subscriber),
        }
    }

    /// The subscription, if it makes the person a participant.
    pub(crate) fn active(&self) -> Option<&RoomSubscriber> {
        match self {
            Self::On(subscriber) | Self::Unchecked(subscriber, _) => Some(subscriber),
            _ => None,
        }
    }

    /// The subscription that the room owes.
    pub(crate) fn waiting(&self) -> Option<&WaitingRoomMember> {
        match self {
            Self::Waiting(member) => Some(member),
            _ => None,
        }
    }

    /// The last message that a subscriber may read, if later ones are held back.
    pub(crate) fn held_after(&self) -> Option<LogId> {
        match self {
            Self::Unchecked(_, after) | Self::Suspended(_, after) | Self::Banned(_, after) => Some(*after),
            _ => None,
        }
    }

    /// True for a subscriber whom the current scripts have admitted.
    pub(crate) fn is_on(&self) -> bool {
        matches!(self, Self::On(_))
    }

    /// True for a subscriber who has no access until the scripts admit the person again.
    pub(crate) fn is_suspended(&self) -> bool {
        matches!(self, Self::Suspended(..))
    }

    /// True for a subscriber whose account is banned.
    pub(crate) fn is_banned(&self) -> bool {
        matches!(self, Self::Banned(..))
    }

    /// True for a subscriber whom the scripts have yet to admit.
    pub(crate) fn awaits_scripts(&self) -> bool {
        matches!(self, Self::Unchecked(..) | Self::Suspended(..))
    }

    /// A member cannot be subscribed at the moment.
    pub(crate) fn wait(self, member: WaitingRoomMember) -> Self {
        match self {
            Self::Off | Self::Waiting(_) => Self::Waiting(member),
            other => other,
        }
    }

    /// The room no longer owes a subscription.
    pub(crate) fn stop_waiting(self) -> Self {
        match self {
            Self::Waiting(_) => Self::Off,
            other => other,
        }
    }

    /// The person is admitted with a new or changed subscription.
    pub(crate) fn subscribe(self, mut new: RoomSubscriber) -> Self {
        if let Some(old) = self.subscriber() {
            new.confirmed = old.confirmed;
            new.is_in_form = old.is_in_form;
        }
        match self {
            Self::Unchecked(_, after) => Self::Unchecked(new, after),
            Self::Banned(_, after) => Self::Banned(new, after),
            _ => Self::On(new),
        }
    }

    /// The subscription ends.
    pub(crate) fn unsubscribe(self) -> Self {
        if self.subscriber().is_some() { Self::Off } else { self }
    }

    /// The scripts have changed after the message `last`.
    pub(crate) fn begin_check(self, last: LogId) -> Self {
        match self {
            Self::On(subscriber) => Self::Unchecked(subscriber, last),
            other => other,
        }
    }

    /// The scripts admit the subscriber.
    pub(crate) fn admit(self) -> Self {
        match self {
            Self::Unchecked(subscriber, _) | Self::Suspended(subscriber, _) => Self::On(subscriber),
            other => other,
        }
    }

    /// The account is banned after the message `last`.
    pub(crate) fn ban(self, last: LogId) -> Self {
        match self {
            Self::On(subscriber) => Self::Banned(subscriber, last),
            Self::Unchecked(subscriber, after) | Self::Suspended(subscriber, after) => {
                Self::Banned(subscriber, after)
            }
            other => other,
        }
    }

    /// The ban is lifted after the message `last`. The scripts have not decided about the person meanwhile.
    pub(crate) fn unban(self, last: LogId) -> Self {
        match self {
            Self::Banned(subscriber, _) => Self::Suspended(subscriber, last),
            other => other,
        }
    }

    /// The subscriber gets another nickname.
    pub(crate) fn rename(mut self, nick: &str) -> Self {
        if let Some(subscriber) = self.subscriber_mut() {
            nick.clone_into(&mut subscriber.nick);
        }
        self
    }

    /// The registration form has shown the subscription to the person.
    pub(crate) fn show_in_form(mut self) -> Self {
        if let Some(subscriber) = self.subscriber_mut() {
            subscriber.is_in_form = true;
        }
        self
    }
}
