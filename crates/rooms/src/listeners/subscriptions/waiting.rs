//! The members whom a room still owes a subscription. Each has an obstacle, and is tried again when that may be gone:
//!
//! | obstacle | tried again |
//! |---|---|
//! | no account, banned | when the account reports that it was created or enabled |
//! | excluded | when the rules of the server change |
//! | refused | when the scripts or the account's claims change |
//! | undecided, outage | by a timer, with growing delays |
//!
//! Setting or declaring the affiliation again tries all but a ban. The room stores who waits, and not who has opted out.
//! So a member who has unsubscribed in an earlier release stays unsubscribed.

use super::changes::ChangeNotice;
use super::room::{RETRY_TIMER, RoomMucSubView};
use crate::room::{RoomMemberDelivery, WaitingRoomMember};
use stentor_engine::LogId;
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::declarations::SubscriptionObstacle;
use stentor_entity_core::protocol::subscriptions::{RoomSubscription, SubscriptionActor};
use stentor_xmpp::{BareJid, Jid, Stanza, StanzaCondition, StanzaError};

/// Milliseconds until the first retry by the timer, and between the later ones at most.
const RETRY_DELAY_MIN: u64 = 5_000;
const RETRY_DELAY_MAX: u64 = 120_000;

fn needs_timer(member: &WaitingRoomMember) -> bool {
    matches!(member.obstacle, SubscriptionObstacle::Undecided | SubscriptionObstacle::Outage)
}

impl RoomMucSubView<'_> {
    /// Stores that a member is not subscribed because of this obstacle.
    pub(super) fn wait(&mut self, user: &BareJid, member: WaitingRoomMember, obstacle: SubscriptionObstacle) {
        if !self.members().has_deliveries() {
            self.record_scripts();
        }
        let member = WaitingRoomMember { obstacle, ..member };
        if needs_timer(&member) {
            self.schedule_retry();
        }
        self.transition(user, |delivery| delivery.wait(member));
    }

    /// Forgets that a member waits.
    pub(super) fn stop_waiting(&mut self, user: &BareJid) {
        self.transition(user, RoomMemberDelivery::stop_waiting);
    }

    pub(super) fn stop_all_waiting(&mut self) {
        for user in self.members().waiting().map(|(user, _)| user.clone()).collect::<Vec<_>>() {
            self.stop_waiting(&user);
        }
    }

    /// Ends the subscription of somebody who is not admitted at the moment. A member gets a new one when the obstacle is
    /// gone, without the messages in between.
    pub(super) fn interrupt(&mut self, users: Vec<BareJid>, obstacle: SubscriptionObstacle) {
        self.unsubscribe(users.iter().cloned(), ChangeNotice::Text);
        for user in users {
            if self.lacks_subscription(&user) {
                let person = user.to_string();
                let member =
                    WaitingRoomMember { person, obstacle, after: None, actor: None, is_announced: false };
                self.wait(&user, member, obstacle);
            }
        }
    }

    /// Ends a subscription that its account has rejected. A member waits, unless the account does not want it.
    pub(super) fn on_rejected(&mut self, id: LogId, message: &Stanza, error: &StanzaError) {
        let Some(subscription) = RoomSubscription::from_stanza(message) else { return };
        let Some(user) = message.to().map(Jid::to_bare) else { return };
        if self.members().subscriber(&user).is_none_or(|subscriber| subscriber.sent > id) {
            return;
        }
        // An account reports its creation only to the rooms whose notice of membership it has got.
        let mut earlier = self.delivery().outbox_entries().take_while(|entry| entry.id < id);
        let is_notice_lost = earlier.any(|entry| *entry.target.jid() == user);
        drop(earlier);
        self.unsubscribe([user.clone()], ChangeNotice::None);
        let obstacle = match error.condition {
            _ if !self.lacks_subscription(&user) => return,
            StanzaCondition::ItemNotFound if is_notice_lost => SubscriptionObstacle::Undecided,
            StanzaCondition::ItemNotFound => SubscriptionObstacle::NoAccount,
            StanzaCondition::ResourceConstraint => SubscriptionObstacle::Full,
            _ => return,
        };
        let member = WaitingRoomMember {
            person: user.to_string(),
            obstacle,
            after: Some(subscription.log.start),
            actor: SubscriptionActor::from_stanza(message).map(|actor| actor.jid.to_string()),
            is_announced: false,
        };
        self.wait(&user, member, obstacle);
    }

    /// Tries again to subscribe this member, if it waits.
    pub(super) fn retry_member(&mut self, user: &BareJid) {
        if let Some(member) = self.members().delivery(user).waiting()
            && member.obstacle != SubscriptionObstacle::Banned
        {
            self.begin_member(user, member.clone());
        }
    }

    /// Tries again to subscribe a member whom a declaration has named, unless the account is known to be still missing.
    pub(super) fn retry_declared(&mut self, user: &BareJid, has_no_account: bool) {
        let Some(member) = self.members().delivery(user).waiting() else { return };
        let is_still_missing = has_no_account && member.obstacle == SubscriptionObstacle::NoAccount;
        if !is_still_missing {
            self.retry_member(user);
        }
    }

    /// Tries again to subscribe the members who wait because of this obstacle.
    pub(super) fn retry_members(&mut self, obstacle: SubscriptionObstacle) {
        let due = self.members().waiting().filter(|(_, member)| member.obstacle == obstacle);
        for user in due.map(|(user, _)| user.clone()).collect::<Vec<_>>() {
            self.retry_member(&user);
        }
    }

    /// Sets the timer for the members who were undecided when the room was lost.
    pub(super) fn resume_waiting(&mut self) {
        if self.members().waiting().any(|(_, member)| needs_timer(member)) {
            self.schedule_retry();
        }
    }

    fn schedule_retry(&mut self) {
        self.out.ensure_timer(self.retry_delay.max(RETRY_DELAY_MIN), RETRY_TIMER);
        self.out.stay_loaded_for(RETRY_TIMER);
    }

    pub(super) fn on_retry_timer(&mut self) {
        if !self.members().waiting().any(|(_, member)| needs_timer(member)) {
            self.retry_delay = 0;
            return;
        }
        self.retry_delay = (2 * self.retry_delay.max(RETRY_DELAY_MIN)).min(RETRY_DELAY_MAX);
        // A room whose outbox is full of requests does not add to them.
        if self.delivery().outbox_entries().nth(self.hosts().limits.outbox_max).is_some() {
            self.schedule_retry();
            return;
        }
        self.retry_members(SubscriptionObstacle::Undecided);
        self.retry_members(SubscriptionObstacle::Outage);
    }
}
