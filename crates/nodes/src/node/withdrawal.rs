//! Withdraws the notifications that still wait, after a retraction, a purge, the node's deletion or the end of a
//! subscription (`docs/decisions/0056-devices.md`).
//!
//! Those in the node's outbox are [marked as ended](notification::ended). For those that an account has stored, a
//! [`NotificationWithdrawal`] follows them on the same way. Nothing is called back from another server.

use super::ServiceNode;
use stentor_engine::{Effects, EntityKey, FormatChange, LogId, Now};
use stentor_entity_core::node_model::notification::{self, NotificationOutcome, NotificationSubject};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::nodes::{
    NotificationMetadata, NotificationWithdrawal, RelaySubscriberUpdates,
};
use stentor_xmpp::{Jid, MessageType, Stanza};

impl ServiceNode {
    /// Withdraws the notifications of these items from all subscribers.
    pub(super) fn withdraw_items(&mut self, now: Now, ids: &[&str], effects: &mut Effects) {
        let items = ids.iter().map(|id| Box::from(*id)).collect();
        let withdrawal = NotificationWithdrawal { node: self.name.clone(), until: None, items };
        self.withdraw_from_all(now, &withdrawal, effects);
    }

    /// Withdraws the notifications of all publications from all subscribers.
    pub(super) fn withdraw_all(&mut self, now: Now, effects: &mut Effects) {
        // A new node of this name can notify a subscriber itself, ahead of the old node's relay.
        let until = self.subscribers.has_relays().then_some(now.unix);
        let withdrawal = NotificationWithdrawal { node: self.name.clone(), until, items: Vec::new() };
        self.withdraw_from_all(now, &withdrawal, effects);
    }

    /// Ends a subscription that its subscriber has not ended, and withdraws its notifications. Returns false if there is
    /// none.
    pub(super) fn revoke_subscription(&mut self, now: Now, jid: &Jid, effects: &mut Effects) -> bool {
        let Some(ended) = self.subscribers.remove(jid, effects) else { return false };
        if ended.is_approved {
            self.withdraw_from(now, jid, effects);
        }
        true
    }

    /// Repeats the withdrawals for the revocations that a relay has confirmed. The first ones may have overtaken a
    /// notification of the relay.
    pub(super) fn withdraw_after_relay(
        &mut self,
        now: Now,
        updates: &RelaySubscriberUpdates,
        effects: &mut Effects,
    ) {
        for update in &updates.all {
            if update.is_revocation() && self.subscribers.get(&update.jid).is_none() {
                self.withdraw_from(now, &update.jid, effects);
            }
        }
    }

    /// Removes the notifications of a publisher's items that wait for other servers, and those that have arrived. The
    /// others are about to reach their accounts, where an erasure finds them.
    pub(super) fn withdraw_remote_notifications(&mut self, now: Now, publisher: &str, effects: &mut Effects) {
        let withdrawn = self.delivery.outbox_entries().filter(|entry| {
            matches!(entry.target, EntityKey::Domain(_))
                && NotificationMetadata::is_published_by(entry.stanza, publisher)
        });
        let withdrawn: Vec<(LogId, Stanza)> =
            withdrawn.map(|entry| (entry.id, entry.stanza.clone())).collect();
        for (id, stanza) in withdrawn {
            self.delivery.remove_rejected(id);
            effects.remove(id);
            self.delivery.report_outcome(
                now,
                &self.hosts,
                &stanza,
                NotificationOutcome::Withdrawn,
                true,
                effects,
            );
        }
        self.settle(now, effects);
    }

    /// True if notifications of the node may wait, and all members understand their withdrawal.
    fn can_withdraw(&self) -> bool {
        let was_durable = self.creation.as_ref().is_some_and(|creation| creation.was_durable);
        (self.node.config.is_durable() || was_durable)
            && self.hosts.level.allows(FormatChange::NotificationOutcomes)
    }

    fn withdraw_from_all(&mut self, now: Now, withdrawal: &NotificationWithdrawal, effects: &mut Effects) {
        if !self.can_withdraw() {
            return;
        }
        self.withdraw_from_outbox(withdrawal, None, effects);
        let message = self.withdrawal_message(withdrawal);
        let mut direct = Vec::new();
        for (jid, subscription) in self.subscribers.direct() {
            if subscription.is_approved
                && let Some(account @ EntityKey::User(_)) = &subscription.key
            {
                direct.push((account.clone(), message.clone().with_to(jid.clone())));
            }
        }
        self.fan_out(now, direct, message, true, effects);
    }

    /// Withdraws the notifications of all publications from one subscribed address.
    fn withdraw_from(&mut self, now: Now, jid: &Jid, effects: &mut Effects) {
        let Some(target) = self.hosts.entity_or_host(jid) else { return };
        if !self.can_withdraw() {
            return;
        }
        let withdrawal = NotificationWithdrawal { node: self.name.clone(), until: None, items: Vec::new() };
        if self.delivery.last_unconfirmed(&target).is_some() {
            self.withdraw_from_outbox(&withdrawal, Some(jid), effects);
        }
        if matches!(target, EntityKey::User(_)) {
            let message = self.withdrawal_message(&withdrawal).with_to(jid.clone());
            self.delivery.post(now, target, message, effects);
        }
    }

    /// Marks the unconfirmed notifications to which a withdrawal applies: those to this address, or to all subscribers.
    fn withdraw_from_outbox(
        &mut self,
        withdrawal: &NotificationWithdrawal,
        to: Option<&Jid>,
        effects: &mut Effects,
    ) {
        let withdrawn = self.delivery.outbox_entries().filter(|entry| {
            !matches!(entry.target, EntityKey::Node(_))
                && (to.is_none() || entry.stanza.to() == to)
                && NotificationMetadata::from_stanza(entry.stanza)
                    .is_some_and(|metadata| metadata.end.is_none())
                && NotificationSubject::of(entry.stanza).is_some_and(|subject| withdrawal.covers(&subject))
        });
        let ended = withdrawn
            .map(|entry| (entry.id, notification::ended(entry.stanza, NotificationOutcome::Withdrawn)));
        for (id, stanza) in ended.collect::<Vec<_>>() {
            self.delivery.replace(id, stanza, effects);
        }
    }

    /// A message with this withdrawal, without a recipient.
    fn withdrawal_message(&self, withdrawal: &NotificationWithdrawal) -> Stanza {
        Stanza::message(MessageType::Normal).with_from(self.address()).with(&withdrawal.to_element())
    }
}
