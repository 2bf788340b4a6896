//! Occupants from other servers. They may disappear without notice, if their server dies or the connection to it is
//! lost. So a client that has been silent for long gets an empty message. If the client does not exist any more, the
//! error removes the occupant (XEP-0045 18.1.2).

use crate::room::{Room, RoomTimer};
use std::collections::HashSet;
use stentor_engine::{Effects, EntityKey};
use stentor_xml::ElementBuilder;
use stentor_xmpp::{FullJid, Jid, ns};

/// Milliseconds of silence after which a client is checked.
const IDLE_TIMEOUT: u64 = 10 * 60_000;

/// Clients that have sent something since the last check.
#[derive(Debug, Default)]
pub(crate) struct RemoteActivity {
    active: HashSet<FullJid>,
}

impl Room {
    /// True if a client belongs to another server.
    pub(crate) fn is_remote(&self, client: &FullJid) -> bool {
        self.hosts.is_remote(&client.to_jid())
    }

    /// The entity of these clients of one domain, if that is another server or a component.
    pub(crate) fn remote_domain_key(&self, clients: &[Jid]) -> Option<EntityKey> {
        self.hosts.entity_of(clients.first()?).filter(|key| matches!(key, EntityKey::Domain(_)))
    }

    /// The entities of the other servers and components that have occupants.
    pub(crate) fn remote_domains(&self) -> Vec<EntityKey> {
        self.occupants.clients().by_domain().filter_map(|clients| self.remote_domain_key(clients)).collect()
    }

    /// Remembers that this client has sent something.
    pub(crate) fn record_activity(&mut self, from: Option<&Jid>, effects: &mut Effects) {
        let client = from.and_then(Jid::to_full).filter(|from| self.is_remote(from));
        let Some(client) = client.filter(|client| self.occupants.by_client(client).is_some()) else { return };
        self.remote_activity.active.insert(client);
        Self::schedule_remote_check(effects);
    }

    /// Starts the timer for the next check, unless it runs.
    pub(crate) fn schedule_remote_check(effects: &mut Effects) {
        RoomTimer::RemoteCheck.ensure(IDLE_TIMEOUT, effects);
    }

    /// Checks every client that has been silent.
    pub(crate) fn check_remote_clients(&mut self, effects: &mut Effects) {
        let active = std::mem::take(&mut self.remote_activity.active);
        let domains = self.remote_domains();
        let clients =
            domains.iter().flat_map(|domain| self.occupants.clients().at_domain(domain.jid().domain()));
        for client in clients.filter(|client| !active.contains(client)) {
            self.probe_remote_client(&client, effects);
        }
        if !domains.is_empty() {
            Self::schedule_remote_check(effects);
        }
    }

    /// Sends a client a message that its server refuses if the client does not exist any more.
    pub(crate) fn probe_remote_client(&self, client: &FullJid, effects: &mut Effects) {
        let x = ElementBuilder::new("x", ns::MUC_USER).build();
        self.send_to(&self.empty_message().with(&x), client, effects);
    }
}
