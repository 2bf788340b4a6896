//! Scripts decide again about existing subscriptions. An occupant is asked at each visit, but a subscription lasts.
//!
//! A refusal ends a subscription. After a ban, it is suspended: it gives no access until the scripts have admitted the
//! person, and they are asked again if they fail.

use super::room::RoomMucSubView;
use crate::room::{AccessKind, RoomMemberDelivery};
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
        let interrupted =
            if std::mem::take(&mut self.is_check_lost) { self.progress.unchecked_after } else { None };
        if (!are_changed && interrupted.is_none()) || !self.members().has_subscribers() {
            self.recheck_suspended();
            return;
        }
        let last = interrupted.map_or(self.last_message(), |after| LogId(after.max(self.progress.told)));
        self.progress.unchecked_after.get_or_insert(last.0);
        self.put_progress();
        for user in self.members().subscribed() {
            // The response would lift the ban.
            if self.members().delivery(&user).is_banned() {
                continue;
            }
            self.request_claims(&user, &SubscriberCheck {}.to_element());
            self.transition(&user, |delivery| delivery.begin_check(last));
        }
    }

    /// Lets the scripts decide about the suspended subscribers, unless they have just done so.
    pub(super) fn recheck_suspended_if_due(&mut self) {
        if self.now.monotonic >= self.next_suspended_check {
            self.recheck_suspended();
        }
    }

    fn recheck_suspended(&mut self) {
        let suspended = self.members().subscribers().filter(|(.., delivery)| delivery.is_suspended());
        let suspended: Vec<BareJid> = suspended.map(|(user, ..)| user.clone()).collect();
        self.next_suspended_check = self.now.monotonic + SUSPENDED_CHECK_INTERVAL;
        for user in suspended {
            self.request_claims(&user, &SubscriberCheck {}.to_element());
        }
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
        if let Some(member) = self.members().delivery(&user).waiting() {
            self.decide_member(&user, member.clone(), claims);
            return;
        }
        if self.members().subscriber(&user).is_none() {
            return;
        }
        self.lift_ban(&user);
        match self.authorize_person(&user, AccessKind::Subscription, claims) {
            None => {}
            Some(Err(error)) if error.kind != StanzaErrorType::Wait => {
                self.interrupt(vec![user], SubscriptionObstacle::Refused)
            }
            Some(Err(_)) if self.members().delivery(&user).is_suspended() => {}
            Some(_) => self.admit_again(user),
        }
    }

    /// Lets a subscriber read the messages that were held back.
    fn admit_again(&mut self, user: BareJid) {
        let before = self.transition(&user, RoomMemberDelivery::admit);
        let last = self.last_message();
        let Some(notified) = before.held_after().filter(|notified| *notified < last) else { return };
        self.poll_after(notified);
        // The notice must not overtake the end of an earlier subscription. The next poll takes its place.
        if !self.unconfirmed_ends.contains_key(&user) {
            let notice = RoomLogTailNotice { id: last }.to_message(self.jid(), &user);
            self.out.relay(EntityKey::User(user), notice);
        }
    }
}
