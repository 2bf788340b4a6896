//! When an account is removed, the nodes of publish-subscribe services delete its relations with them. Otherwise, the
//! next person who takes the name would own the same nodes.

use crate::pubsub::service::leaving::removal;
use crate::user::User;
use stentor_engine::{Effects, Event, Key};
use stentor_xmpp::{BareJid, is_guest};

impl User {
    /// Notifies the publish-subscribe services, which know the nodes. The removed account has no log from which this
    /// could be sent again. So the message is lost if a member dies at this moment.
    pub(super) fn leave_nodes(&self, effects: &mut Effects) {
        // Guests have no relations with nodes.
        if is_guest(&self.jid) {
            return;
        }
        for service in self.hosts.node_services().filter_map(|domain| BareJid::parse(domain).ok()) {
            let mut told = removal(&self.jid);
            told.set_to(Some(service.to_jid()));
            effects.send(Key::Service(service), Event::Relay(told));
        }
    }
}
