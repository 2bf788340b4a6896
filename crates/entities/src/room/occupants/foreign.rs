//! Occupants from other servers. They may disappear without notice, if their server dies or the connection to it is
//! lost. So a client that has been silent for long gets an empty message. If the client does not exist any more, the
//! error removes the occupant (XEP-0045 18.1.2).

use crate::room::{Room, Timer};
use std::collections::HashSet;
use stentor_engine::{Effects, Key};
use stentor_xml::ElementBuilder;
use stentor_xmpp::{FullJid, Jid, ns};

/// Milliseconds of silence after which a client is checked.
const SILENT: u64 = 10 * 60_000;

/// Clients that have sent something since the last check.
#[derive(Debug, Default)]
pub(crate) struct Foreign {
    heard: HashSet<FullJid>,
    is_timed: bool,
}

impl Room {
    /// True if a client belongs to another server.
    pub(crate) fn is_foreign(&self, client: &FullJid) -> bool {
        matches!(self.hosts.entity_of(&client.to_jid()), Some(Key::Domain(_)))
    }

    /// The entity of these clients of one domain, if that is another server or a component.
    pub(crate) fn server_of(&self, clients: &[Jid]) -> Option<Key> {
        self.hosts.entity_of(clients.first()?).filter(|key| matches!(key, Key::Domain(_)))
    }

    /// The entities of the other servers and components that have occupants.
    pub(crate) fn foreign_domains(&self) -> Vec<Key> {
        self.occupants.clients().by_domain().filter_map(|clients| self.server_of(clients)).collect()
    }

    /// Remembers that this client has sent something.
    pub(crate) fn hear(&mut self, from: Option<&Jid>, effects: &mut Effects) {
        let client = from.and_then(Jid::to_full).filter(|from| self.is_foreign(from));
        let Some(client) = client.filter(|client| self.occupants.of(client).is_some()) else { return };
        self.foreign.heard.insert(client);
        self.look_after_foreign(effects);
    }

    /// Starts the timer for the next check, unless it runs.
    pub(crate) fn look_after_foreign(&mut self, effects: &mut Effects) {
        if !std::mem::replace(&mut self.foreign.is_timed, true) {
            Timer::Foreign.set(SILENT, effects);
        }
    }

    /// Checks every client that has been silent.
    pub(crate) fn look_at_foreign(&mut self, effects: &mut Effects) {
        self.foreign.is_timed = false;
        let heard = std::mem::take(&mut self.foreign.heard);
        let foreign = self.foreign_domains();
        let clients = foreign.iter().flat_map(|domain| self.occupants.clients().at(domain.jid().domain()));
        clients.filter(|client| !heard.contains(client)).for_each(|it| self.try_foreign(&it, effects));
        if !foreign.is_empty() {
            self.look_after_foreign(effects);
        }
    }

    /// Sends a client a message that its server refuses if the client does not exist any more.
    pub(crate) fn try_foreign(&self, client: &FullJid, effects: &mut Effects) {
        let x = ElementBuilder::new("x", ns::MUC_USER).build();
        self.send_to(&self.empty_message().with(&x), client, effects);
    }
}
