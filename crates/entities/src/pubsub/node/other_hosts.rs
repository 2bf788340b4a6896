//! People whose accounts are at other hosts of this server. A removed account notifies only its own host's service,
//! and the services that it knows of. So a node notifies such an account when it has an affiliation or a subscription.

use super::ServiceNode;
use crate::protocol::InternalElement;
use crate::protocol::nodes::GrantNotice;
use stentor_engine::{Effects, EntityKey, Now};
use stentor_xmpp::{BareJid, is_guest};

impl ServiceNode {
    /// Notifies each of these people who has a relation with the node, and an account at another host.
    pub(super) fn notify_other_hosts(&mut self, now: Now, users: &[BareJid], effects: &mut Effects) {
        let needs_notice = |who: &&BareJid| {
            self.hosts.pubsub_domain(who.domain()) != Some(self.service.as_str())
                && !is_guest(who)
                && (self.node.affiliation(who.as_str()).is_some()
                    || self.subscribers.for_user(who).next().is_some())
        };
        let grant = |who: &BareJid| {
            let account =
                self.hosts.entity_of(&who.to_jid()).filter(|key| matches!(key, EntityKey::User(_)))?;
            Some((account, GrantNotice {}.to_message(self.key.jid(), who)))
        };
        let grants: Vec<_> = users.iter().filter(needs_notice).filter_map(grant).collect();
        if !grants.is_empty() {
            self.delivery.post_all(now, grants, effects);
        }
    }
}
