//! Tells accounts that they have an affiliation or a subscription, so that it ends with the account.
//!
//! A removed account notifies only its own host's service, and the services that it knows of. So a node notifies the
//! accounts of other hosts. It also notifies an account if the report to the service was delayed, since the service may
//! have handled the account's removal before. If the right is that of a removed account, the node gets its removal
//! in response.

use super::ServiceNode;
use std::collections::BTreeMap;
use stentor_engine::{Effects, EntityKey, ForwardConfirmation, ForwardOutcome, LogId, Now};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::nodes::{GrantNotice, NodeUserUpdates};
use stentor_xmpp::{BareJid, Stanza, is_guest};

/// The last report about each person among those that the node retransmits after a crash. Only that one causes a notice.
/// An earlier one can be about a removed account, and would revoke a right that the name has got since.
#[derive(Debug, Default)]
pub(super) struct RecoveredReports(BTreeMap<BareJid, LogId>);

impl RecoveredReports {
    /// Notes an entry of the outbox, if it is a report. Entries are added in order.
    pub(super) fn add(&mut self, id: LogId, stanza: &Stanza) {
        if let Some(report) = NodeUserUpdates::from_stanza(stanza) {
            self.0.extend(report.all.into_iter().map(|rights| (rights.jid, id)));
        }
    }

    /// Notes that a report about this person was confirmed. Returns false if a later one follows.
    fn confirm(&mut self, who: &BareJid, id: LogId) -> bool {
        let is_last = self.0.get(who).is_none_or(|last| *last <= id);
        if is_last {
            self.0.remove(who);
        }
        is_last
    }
}

impl ServiceNode {
    /// Notifies each of these people who has a relation with the node, and an account at another host.
    pub(super) fn notify_other_hosts(&mut self, now: Now, users: &[BareJid], effects: &mut Effects) {
        for who in users {
            if self.hosts.pubsub_domain(who.domain()) != Some(self.service.as_str()) {
                self.send_grant(now, who, now.unix, effects);
            }
        }
    }

    /// Notifies the people in a report that is about to be confirmed, if it had to be retransmitted.
    pub(super) fn notify_after_late_report(
        &mut self,
        now: Now,
        confirmation: &ForwardConfirmation,
        effects: &mut Effects,
    ) {
        let Some(entry) = self.delivery.outbox_entry(confirmation.id) else { return };
        if !entry.is_retry || confirmation.outcome != ForwardOutcome::Accepted {
            return;
        }
        let Some(report) = NodeUserUpdates::from_stanza(entry.stanza) else { return };
        let granted_at = entry.at;
        for rights in report.all {
            if self.recovered_reports.confirm(&rights.jid, confirmation.id) {
                self.send_grant(now, &rights.jid, granted_at, effects);
            }
        }
    }

    /// Notifies a local account that has a relation with the node.
    fn send_grant(&mut self, now: Now, who: &BareJid, granted_at: u64, effects: &mut Effects) {
        let has_relation =
            self.node.affiliation(who.as_str()).is_some() || self.subscribers.for_user(who).next().is_some();
        if has_relation
            && !is_guest(who)
            && let Some(account @ EntityKey::User(_)) = self.hosts.entity_of(&who.to_jid())
        {
            let notice = GrantNotice { at: Some(granted_at) }.to_message(self.key.jid(), who);
            self.delivery.post(now, account, notice, effects);
        }
    }
}
