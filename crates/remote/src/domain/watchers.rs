//! Clients whose users have contacts at the remote domain. While the domain cannot be reached, they miss presence of
//! these contacts, and the contacts miss theirs. When it can be reached again, their users exchange presence with the
//! contacts (RFC 6121 4.3).

use super::{RemoteDomain, RemoteLinkState};
use std::collections::BTreeSet;
use stentor_engine::{Effects, EntityEvent, EntityKey, Now};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::remote::{DomainReachableNotice, PresenceWatcherHandover};
use stentor_xmpp::{BareJid, Jid, MessageType, PresenceType, Stanza, StanzaKind};

/// Clients that are remembered for one pair of domains. Others see old presence after an outage, until it changes.
const CLIENTS_MAX: usize = 10_000;
/// Users that are notified at once. The next ones follow a tenth of a second later, so that the other server, which has
/// just started, gets the presence of all within a minute.
const NOTIFY_BATCH_SIZE: usize = 20;

#[derive(Debug, Default)]
pub(super) struct PresenceWatchers {
    clients: BTreeSet<Jid>,
    /// Clients whose users are to be notified, since the domain can be reached again. Clients that are still online are
    /// recorded again when they exchange presence.
    to_notify: BTreeSet<Jid>,
    /// True if the domain was reached before, so that its users may have presence of these clients.
    was_reached: bool,
    /// Set while the domain is lost. Until this time, in milliseconds since 1970 UTC, the server tries to reach it, even
    /// if there is nothing to send.
    retry_until: Option<u64>,
}

impl PresenceWatchers {
    /// Tracks which clients exchange presence with the domain's users, from a stanza to the domain. Presence to a full
    /// address is for a room.
    fn observe(&mut self, stanza: &Stanza, effects: &mut Effects) {
        let Some((from, _)) = stanza.from().zip(stanza.to().filter(|to| to.is_bare())) else { return };
        match stanza.presence_type() {
            _ if stanza.kind() != StanzaKind::Presence || from.is_bare() => {}
            PresenceType::Available | PresenceType::Probe
                if self.is_full() && !self.clients.contains(from) =>
            {
                effects.limit_reached(format!(
                    "After an outage of a domain, presence is exchanged again for at most {CLIENTS_MAX} clients."
                ));
            }
            PresenceType::Available | PresenceType::Probe => self.add(from.clone()),
            PresenceType::Unavailable => {
                self.clients.remove(from);
            }
            _ => {}
        }
    }

    fn is_full(&self) -> bool {
        self.clients.len() >= CLIENTS_MAX
    }

    fn add(&mut self, client: Jid) {
        if !self.is_full() {
            self.clients.insert(client);
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.clients.is_empty() && self.to_notify.is_empty()
    }

    /// The domain is lost. The server tries to reach it until this time.
    pub(super) fn on_lost(&mut self, until: u64) {
        self.clients.append(&mut self.to_notify);
        if !self.is_empty() {
            self.retry_until.get_or_insert(until);
        }
    }

    /// The domain is lost, and retries are pointless. If it is reached nevertheless, the users are notified.
    pub(super) fn stop_retrying(&mut self) {
        self.clients.append(&mut self.to_notify);
        if !self.was_reached {
            self.clients.clear();
        }
        self.retry_until = (!self.is_empty()).then_some(0);
    }

    /// The lost domain has connected to this server, so it is worth trying until this time.
    pub(super) fn resume_retrying(&mut self, until: u64) {
        self.retry_until = self.retry_until.map(|_| until);
    }

    /// True if a connection is needed, even if there is nothing to send.
    pub(super) fn needs_connection(&self, now: Now) -> bool {
        self.retry_until.is_some_and(|until| now.unix < until)
    }

    /// The domain is reached.
    pub(super) fn on_reached(&mut self) {
        self.was_reached = true;
        if self.retry_until.take().is_some() {
            self.to_notify.append(&mut self.clients);
        }
    }

    /// The next user to be notified.
    fn next_to_notify(&mut self) -> Option<BareJid> {
        let user = self.to_notify.pop_first()?.to_bare();
        while self.to_notify.first().is_some_and(|client| client.to_bare() == user) {
            self.to_notify.pop_first();
        }
        Some(user)
    }

    /// Messages that hand this state over to the next entity of the domain.
    pub(super) fn into_stanzas(self) -> impl Iterator<Item = Stanza> {
        let Self { clients, to_notify, retry_until, .. } = self;
        let retry_until = retry_until.or((!to_notify.is_empty()).then_some(0));
        clients.into_iter().chain(to_notify).map(move |client| {
            // An error gets no response. So the client does not receive a bounce if this is not delivered.
            Stanza::message(MessageType::Error)
                .with_from(client)
                .with(&PresenceWatcherHandover { lost: retry_until }.to_element())
        })
    }
}

impl RemoteDomain {
    /// Remembers the client that sends presence to people of another server.
    pub(super) fn track_watcher(&mut self, from: &str, stanza: &Stanza, effects: &mut Effects) {
        if !self.is_component()
            && let Some(link) = self.links.get_mut(from)
        {
            link.watchers.observe(stanza, effects);
        }
    }

    /// Restores a watcher that an earlier entity of the domain has handed over. Returns false for other stanzas.
    pub(super) fn inherit_watcher(&mut self, stanza: &Stanza) -> bool {
        let Some(PresenceWatcherHandover { lost }) = PresenceWatcherHandover::from_stanza(stanza) else {
            return false;
        };
        if let Some((from, client)) = self.link_key(stanza).zip(stanza.from()) {
            let watchers = &mut self.links.entry(from).or_default().watchers;
            watchers.add(client.clone());
            if let Some(until) = lost {
                watchers.on_lost(until);
            }
        }
        true
    }

    /// Notifies the next users of a domain that has returned, as long as there is room for their presence. Returns
    /// whether there are more.
    pub(super) fn notify_watchers(&mut self, is_timer: bool, effects: &mut Effects) -> bool {
        let mut users = Vec::new();
        let mut has_more = false;
        for link in self.links.values_mut() {
            if !matches!(link.state, RemoteLinkState::Open(_)) || link.is_full() {
                continue;
            }
            while is_timer && users.len() < NOTIFY_BATCH_SIZE {
                let Some(user) = link.watchers.next_to_notify() else { break };
                users.push(user);
            }
            has_more |= !link.watchers.to_notify.is_empty();
        }
        for user in users {
            let notice = DomainReachableNotice {}.to_message(&self.domain, &user);
            effects.send(EntityKey::User(user), EntityEvent::Relay(notice));
        }
        has_more
    }
}
