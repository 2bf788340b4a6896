//! Sends the last item to subscribers when they come online (XEP-0060 8.2, `on_sub_and_presence`). The node asks the
//! accounts of its subscribers to report this. They then send it the presence of each client that becomes available
//! (`accounts/src/listeners/pep/followed.rs`).

use super::ServiceNode;
use stentor_engine::{Effects, EntityKey, Now};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::nodes::PresenceInterest;
use stentor_xmpp::{BareJid, PresenceType, Stanza};

impl ServiceNode {
    /// Notifies the accounts of these people whether the node wants to know when they come online. Skips people of
    /// other servers.
    pub(super) fn notify_presence_interest(&mut self, now: Now, users: Vec<BareJid>, effects: &mut Effects) {
        for who in users {
            let Some(account @ EntityKey::User(_)) = self.hosts.entity_of(&who.to_jid()) else { continue };
            let is_followed = self.creation.is_some()
                && self.node.config.sends_last_on_presence()
                && self.is_subscribed(&who);
            let report = PresenceInterest { is: is_followed }.to_message(self.key.jid(), &who);
            self.delivery.post(now, account, report, effects);
        }
    }

    /// Handles a client's presence. One that has become available gets the last item, if a subscription reaches it.
    pub(super) fn on_subscriber_presence(&mut self, now: Now, stanza: &Stanza, effects: &mut Effects) {
        let Some(from) = stanza.from() else {
            return;
        };
        match stanza.presence_type() {
            PresenceType::Available if self.node.config.sends_last_on_presence() => {
                self.send_last(from, effects)
            }
            PresenceType::Unavailable => self.on_subscriber_unavailable(now, from, effects),
            _ => {}
        }
    }
}
