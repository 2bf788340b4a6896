//! Ends the subscriptions of people who may no longer read a node (XEP-0060 14.3).
//!
//! A change of a node's configuration or affiliations does this at once. A change of the roster concerns all nodes, so
//! it is left to [maintenance](super::maintenance). Until then, the check of each notification keeps items private.

use super::PepView;
use stentor_entity_core::node_model::{NodeRecord, OwnerRelation, event};
use stentor_xmpp::{BareJid, Jid};

/// A contact whose roster item is changing, and its groups before the change.
pub(super) type ChangingContact = (BareJid, Vec<Box<str>>);

impl PepView<'_> {
    /// Removes and notifies the subscribers who may not read the node. Returns true if there were any. The caller
    /// stores the node.
    pub(super) fn end_unauthorized_subscriptions(&mut self, name: &str, node: &mut NodeRecord) -> bool {
        let subscribers = node.subscribers().filter_map(|subscriber| Jid::parse(subscriber).ok());
        let unauthorized: Vec<Jid> = subscribers
            .filter(|subscriber| node.check_access(subscriber.bare(), &self.relation(subscriber)).is_err())
            .collect();
        let mut is_changed = false;
        for subscriber in unauthorized {
            is_changed |= node.unsubscribe(subscriber.as_str()).is_ok();
            let event = event::subscription(name, subscriber.as_str(), "none");
            let notice = self.notification(&event);
            self.send_copy(&notice, subscriber);
            if node.config.notifies_owners() {
                self.notify_owner(&event);
            }
        }
        is_changed
    }

    /// Remembers the groups of a contact whose roster item is about to change.
    pub(super) fn record_changing_contact(&mut self, contact: &BareJid) {
        if self.has_nodes()
            && let OwnerRelation::Contact(groups) = self.relation(&contact.to_jid())
        {
            let groups = groups.to_vec();
            self.changing_contacts.push((contact.clone(), groups));
        }
    }

    /// Has all subscribers checked if a contact has left a group, or no longer sees the account's presence.
    pub(super) fn check_changed_contacts(&mut self) {
        if self.existing_state().is_none_or(|pep| pep.changing_contacts.is_empty()) {
            return;
        }
        let changed = std::mem::take(&mut self.changing_contacts);
        let may_lose_access = |(contact, before): &ChangingContact| match self.relation(&contact.to_jid()) {
            OwnerRelation::Contact(groups) => before.iter().any(|group| !groups.contains(group)),
            OwnerRelation::Owner => false,
            OwnerRelation::NonContact => true,
        };
        if changed.iter().any(may_lose_access) && !self.status().is_closed {
            self.set_recheck_due(true);
            self.start_maintenance();
        }
    }
}
