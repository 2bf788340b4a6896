//! Scripts decide again about existing subscriptions. An occupant is asked at each visit, but a subscription lasts.
//!
//! A refusal ends a subscription. If the script may have been written only for people who enter, as a rule about opening
//! hours is, the subscription is suspended instead. It gives no access until the scripts admit the person again.

use super::room::RoomMucSubView;
use crate::room::AccessKind;
use stentor_engine::{EntityKey, LogId};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::declarations::SubscriptionObstacle;
use stentor_entity_core::protocol::subscriptions::{RoomLogTailNotice, SubscriberCheck};
use stentor_entity_core::scripts::ScriptHook;
use stentor_xmpp::{BareJid, Stanza, StanzaErrorType};

/// The least milliseconds between two checks of the suspended subscribers. Each can call a web service.
const SUSPENDED_CHECK_INTERVAL: u64 = 60_000;

impl RoomMucSubView<'_> {
    /// Lets changed scripts decide about each subscriber, and about the members whom they have refused.
    pub(super) fn recheck_if_scripts_changed(&mut self) {
        let are_new = self.record_scripts();
        self.recheck_subscribers(are_new && self.needs_claims());
        if are_new {
            self.retry_members(SubscriptionObstacle::Refused);
            // Events name these members, so the new scripts have to admit them.
            self.retry_members(SubscriptionObstacle::NoAccount);
        }
    }

    fn recheck_subscribers(&mut self, are_changed: bool) {
        // The previous entity of the room was lost during a check, or had suspended somebody.
        let interrupted = if self.all.unchecked.is_empty() { self.progress.unchecked_after } else { None };
        if (!are_changed && interrupted.is_none()) || self.all.all().is_empty() {
            self.recheck_suspended();
            return;
        }
        let last = interrupted.map_or(self.last_message(), |after| LogId(after.max(self.progress.told)));
        self.progress.unchecked_after.get_or_insert(last.0);
        self.put_progress();
        for (user, subscriber) in self.all.all().clone() {
            self.request_claims(&user, &SubscriberCheck {}.to_element());
            self.all.unchecked.entry(user).or_insert(subscriber.suspended_after.map_or(last, LogId));
        }
    }

    /// Lets the scripts decide about the suspended subscribers, unless they have just done so.
    pub(super) fn recheck_suspended_if_due(&mut self) {
        if self.now.monotonic >= self.next_suspended_check {
            self.recheck_suspended();
        }
    }

    fn recheck_suspended(&mut self) {
        let suspended: Vec<BareJid> =
            self.all.unchecked.keys().filter(|user| self.is_suspended(user)).cloned().collect();
        self.next_suspended_check = self.now.monotonic + SUSPENDED_CHECK_INTERVAL;
        for user in suspended {
            self.request_claims(&user, &SubscriberCheck {}.to_element());
        }
    }

    pub(super) fn is_suspended(&self, user: &BareJid) -> bool {
        self.all.all().get(user).is_some_and(|subscriber| subscriber.suspended_after.is_some())
    }

    /// Stops holding messages back from a subscriber. Returns the last one before that began, if it had.
    pub(super) fn end_check(&mut self, user: &BareJid) -> Option<LogId> {
        let last = self.all.unchecked.remove(user)?;
        if self.all.unchecked.is_empty() {
            self.progress.unchecked_after = None;
            if self.lifecycle().exists() {
                self.put_progress();
            }
        }
        Some(last)
    }

    /// Stores which scripts decide about access. Returns true if they have changed.
    pub(super) fn record_scripts(&mut self) -> bool {
        let scripts = self.hosts().scripts_for(ScriptHook::RoomEnter, self.jid().domain());
        let digests: Vec<_> = scripts.map(|script| script.digest.clone()).collect();
        if digests == self.progress.scripts {
            return false;
        }
        self.progress.scripts = digests;
        self.put_progress();
        true
    }

    /// Applies the scripts' verdict on a subscriber or a waiting member with these claims. A script that fails ends no
    /// subscription.
    pub(super) fn recheck_subscriber(&mut self, user: BareJid, claims: &Stanza) {
        if let Some(member) = self.all.waiting.get(&user) {
            self.decide_member(&user, member.clone(), claims);
            return;
        }
        if !self.all.all().contains_key(&user) {
            return;
        }
        match self.authorize_person(&user, AccessKind::Subscription, claims) {
            None => {}
            Some(Ok(terms)) if terms.is_suspended => self.suspend(user),
            Some(Err(error)) if error.kind != StanzaErrorType::Wait => {
                self.interrupt(vec![user], SubscriptionObstacle::Refused)
            }
            Some(Err(_)) if self.is_suspended(&user) => {}
            Some(_) => self.admit_again(user),
        }
    }

    fn suspend(&mut self, user: BareJid) {
        let last_message = self.last_message();
        let last = *self.all.unchecked.entry(user.clone()).or_insert(last_message);
        if self.progress.unchecked_after.is_none() {
            self.progress.unchecked_after = Some(last.0);
            self.put_progress();
        }
        self.set_suspension(&user, Some(last));
    }

    fn set_suspension(&mut self, user: &BareJid, after: Option<LogId>) {
        let Some(mut subscriber) = self.all.all().get(user).cloned() else { return };
        if subscriber.suspended_after.is_some() != after.is_some() {
            subscriber.suspended_after = after.map(|id| id.0);
            self.put_subscriber(user, subscriber);
        }
    }

    /// Lets a subscriber read the messages that were held back.
    fn admit_again(&mut self, user: BareJid) {
        self.set_suspension(&user, None);
        let last = self.last_message();
        let Some(notified) = self.end_check(&user).filter(|notified| *notified < last) else { return };
        self.poll_after(notified);
        // The notice must not overtake the end of an earlier subscription. The next poll takes its place.
        if !self.unconfirmed_ends.contains_key(&user) {
            let notice = RoomLogTailNotice { id: last }.to_message(self.jid(), &user);
            self.out.relay(EntityKey::User(user), notice);
        }
    }
}
