//! A room begins and ends subscriptions, and notifies their accounts.

use super::room::RoomMucSubView;
use crate::room::{RoomLifecycle, RoomMemberDelivery, RoomSubscriber};
use stentor_engine::{EntityKey, LogId};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::declarations::SubscriptionObstacle;
use stentor_entity_core::protocol::subscriptions::{
    RoomLogRange, RoomSubscription, RoomSubscriptionEnd, SubscriptionActor,
};
use stentor_entity_core::stanza::limit;
use stentor_entity_core::stanza::mucsub::{self, MucSubNode};
use stentor_xml::ElementBuilder;
use stentor_xmpp::{BareJid, Jid, MessageType, Stanza, StanzaCondition, StanzaError, ns};

/// Subscribers of one room.
const SUBSCRIBERS_MAX: usize = 10_000;

/// The notice to a person's clients when a subscription begins or ends. It is part of the message to the account,
/// which passes it on only if it has accepted the subscription.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ChangeNotice {
    /// Nothing. A client has asked for the change, or an import makes it.
    None,
    /// An event for the connected apps.
    Transient,
    /// An event for apps. It follows a change of membership, which has its own notice.
    Event,
    /// An event with a text, which wakes phones.
    Text,
}

impl RoomMucSubView<'_> {
    /// Checks that the room can have this subscriber.
    pub(super) fn check_subscriber(&self, user: &BareJid) -> Result<(), StanzaError> {
        if user.local().is_none() || self.hosts().get(user.domain()).is_none() {
            let error = StanzaError::new(StanzaCondition::NotAllowed);
            return Err(error.with_text("Only accounts of this server can subscribe."));
        }
        match self.members().subscriber_count() < SUBSCRIBERS_MAX || self.members().subscriber(user).is_some()
        {
            true => Ok(()),
            false => Err(limit::quota("subscribers of a room", SUBSCRIBERS_MAX)),
        }
    }

    /// Applies a transition to a person's state of delivery, and keeps the record of the scripts' check in step with
    /// it. Returns the state before.
    pub(super) fn transition(
        &mut self,
        user: &BareJid,
        transition: impl FnOnce(RoomMemberDelivery) -> RoomMemberDelivery,
    ) -> RoomMemberDelivery {
        let before = self.change_delivery(user, transition);
        let after = self.members().delivery(user);
        if after.awaits_scripts() && self.progress.unchecked_after.is_none() {
            let held_after = after.held_after().map(|id| id.0);
            self.progress.unchecked_after = held_after;
            self.put_progress();
        } else if before.awaits_scripts() && !self.members().awaits_scripts() {
            self.progress.unchecked_after = None;
            if self.lifecycle().exists() {
                self.put_progress();
            }
        }
        before
    }

    /// Stores a new or changed subscriber, whose account learns of it by [`Self::send_subscription`].
    pub(super) fn store_subscriber(&mut self, user: &BareJid, nick: String, nodes: u16) {
        if !self.members().has_deliveries() {
            self.record_scripts();
        }
        self.lift_ban(user);
        let joined_after = self.hidden_until(user).0;
        let confirmed = self.last_message();
        let subscriber = RoomSubscriber { nick, nodes, joined_after, confirmed, ..RoomSubscriber::default() };
        self.transition(user, |delivery| delivery.subscribe(subscriber));
    }

    /// Gives a subscriber another nickname. With `before`, only if the subscription has that one.
    pub(super) fn rename_subscriber(&mut self, user: &BareJid, before: Option<&str>, nick: &str) {
        let Some(subscriber) = self.members().subscriber(user) else { return };
        if subscriber.nick == nick || before.is_some_and(|before| before != subscriber.nick) {
            return;
        }
        let can_update = self.can_update_subscription(user);
        self.transition(user, |delivery| delivery.rename(nick));
        if can_update {
            self.send_subscription(user, None, ChangeNotice::None);
        }
    }

    /// True if a subscriber's account may be sent its subscription again, with a change.
    pub(super) fn can_update_subscription(&self, user: &BareJid) -> bool {
        let Some(subscriber) = self.members().subscriber(user) else { return false };
        // The account of an unchecked subscriber must not learn where the log ends.
        let is_sent = self.members().delivery(user).is_on();
        // A subscription that the account has not accepted yet would be accepted without its actor.
        let is_accepted = !self.delivery().is_unconfirmed(subscriber.sent);
        is_sent && is_accepted
    }

    /// Sends a subscription to its account. If somebody else has asked for it, the account may decline it.
    pub(super) fn send_subscription(&mut self, user: &BareJid, actor: Option<&Jid>, notice: ChangeNotice) {
        self.send_subscription_since(self.last_message(), user, actor, notice);
    }

    /// Like [`Self::send_subscription`], for a new subscription that includes the messages after `start`.
    pub(super) fn send_subscription_since(
        &mut self,
        start: LogId,
        user: &BareJid,
        actor: Option<&Jid>,
        notice: ChangeNotice,
    ) {
        if let Some(subscription) = self.subscription_since(start, user) {
            self.post_subscription(user, &subscription, actor, notice);
        }
    }

    /// A person's subscription for their account, with the messages after `start`.
    pub(super) fn subscription_since(&self, start: LogId, user: &BareJid) -> Option<RoomSubscription> {
        let RoomSubscriber { nick, nodes, .. } = self.members().subscriber(user)?.clone();
        let last = self.last_message().0;
        let start = start.max(self.hidden_until(user)).0.min(last);
        let log = RoomLogRange { ids: self.ids().for_reader(), nodes, start, last, position: start };
        let room = self.jid().to_string();
        Some(RoomSubscription {
            room,
            nick,
            is_over: false,
            log,
            gaps: Vec::new(),
            undecided_after: None,
            details: Some(self.config().into()),
            since: None,
            last_messages: Vec::new(),
        })
    }

    /// Sends this subscription to its account by reliable delivery.
    pub(super) fn post_subscription(
        &mut self,
        user: &BareJid,
        subscription: &RoomSubscription,
        actor: Option<&Jid>,
        notice: ChangeNotice,
    ) {
        let text = format!("You now get the messages of the room {}.", self.jid());
        let mut message = self.change_notice(user, ("subscribe", &subscription.nick), notice, &text);
        message.push(&subscription.to_element());
        if let Some(actor) = actor
            && actor.bare() != user.as_str()
        {
            message.push(&SubscriptionActor { jid: actor.clone() }.to_element());
        }
        self.post([(EntityKey::User(user.clone()), message)]);
        let sent = self.delivery().tail();
        self.record_sent(user, sent);
    }

    /// Ends a subscription on purpose, so that a member does not get another one.
    pub(super) fn opt_out(&mut self, user: BareJid, notice: ChangeNotice) {
        self.stop_waiting(&user);
        self.unsubscribe([user], notice);
    }

    /// Ends the subscriptions of these people. They still get the messages up to now, or the recent ones if the room has
    /// ended.
    pub(super) fn unsubscribe(&mut self, users: impl IntoIterator<Item = BareJid>, notice: ChangeNotice) {
        let mut ended = Vec::new();
        for user in users {
            if self.members().subscriber(&user).is_some() {
                ended.push((self.transition(&user, RoomMemberDelivery::unsubscribe), user));
            }
        }
        for (before, user) in ended {
            let Some(subscriber) = before.subscriber() else { continue };
            let last_readable = before.held_after().unwrap_or(self.last_message());
            let last = self.lifecycle().exists().then_some(last_readable);
            if !before.is_banned() {
                self.publish_subscriber("unsubscribe", &subscriber.nick);
            }
            let mut message = if last.is_none() && notice == ChangeNotice::Text {
                self.end_notice(&user)
            } else {
                let text = format!("You no longer get the messages of the room {}.", self.jid());
                self.change_notice(&user, ("unsubscribe", &subscriber.nick), notice, &text)
            };
            message.push(&RoomSubscriptionEnd { last }.to_element());
            if let Some(last_messages) = self.last_messages.remove(&user) {
                message.push(&last_messages.to_element());
            }
            if let RoomLifecycle::Destroyed(tombstone) = self.lifecycle()
                && (tombstone.reason.is_some() || tombstone.alternate.is_some())
                && let Some(actor) = &tombstone.actor
                && actor.bare() != user.as_str()
            {
                message.push(&SubscriptionActor { jid: actor.clone() }.to_element());
            }
            self.post([(EntityKey::User(user.clone()), message)]);
            self.add_unconfirmed_end(user);
        }
    }

    /// Ends all subscriptions.
    pub(super) fn unsubscribe_all(&mut self, notice: ChangeNotice) {
        self.stop_all_waiting();
        let users = self.members().subscribed();
        self.unsubscribe(users, notice);
    }

    /// Ends the subscriptions of those who have no access any more.
    pub(super) fn unsubscribe_excluded(&mut self) {
        let mut users = self.members().subscribed();
        users.retain(|user| self.check_access(user).is_err());
        self.interrupt(users, SubscriptionObstacle::Excluded);
    }

    /// A message to an account, with the notice for its clients.
    fn change_notice(
        &self,
        user: &BareJid,
        (change, nick): (&str, &str),
        notice: ChangeNotice,
        text: &str,
    ) -> Stanza {
        let element =
            ElementBuilder::new(change, ns::MUCSUB).attr("jid", user.as_str()).attr("nick", nick).build();
        let event = mucsub::event_element(MucSubNode::Subscribers, None, &element);
        let message = Stanza::message(MessageType::Normal).with_from(self.jid()).with_to(user);
        match notice {
            ChangeNotice::None => message,
            ChangeNotice::Transient => {
                message.with(&event).with(&ElementBuilder::new("no-store", ns::HINTS).build())
            }
            ChangeNotice::Event => self.notice(user, &event, None),
            ChangeNotice::Text => self.notice(user, &event, Some(text)),
        }
    }
}
