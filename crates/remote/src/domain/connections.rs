//! A component with several connections. Each has its own link, whose key is the component's host, a slash, and the
//! name of the connection. The link whose key is only the host queues stanzas while there is no connection.
//!
//! All queued and in-flight stanzas of one sender are in one link. So they keep their order, and duplicate messages are
//! detected. A sender also stays with the connection that has its presence. Otherwise, a hash of the sender and the
//! connection names decides. So adding or removing a connection only moves that connection's share of the senders.

use super::RemoteDomain;
use super::link::{RemoteLink, RemoteLinkState};
use core::hash::Hasher;
use siphasher::sip::SipHasher24;
use std::collections::HashMap;
use stentor_entity_core::hosts::privileged::delegating_account;
use stentor_xmpp::{Jid, Stanza};

/// The served domain in the key of a link.
pub(super) fn served_domain(key: &str) -> &str {
    key.split_once('/').map_or(key, |(domain, _)| domain)
}

/// The bare address by which the connection for a stanza is chosen. The host sends all delegated requests, so their
/// account counts instead.
fn sender_of(stanza: &Stanza) -> &str {
    let from = stanza.from();
    let delegating = from.filter(|from| from.local().is_none()).and_then(|_| delegating_account(stanza));
    delegating.or(from.map(Jid::bare)).unwrap_or_default()
}

fn is_open(link: &RemoteLink) -> bool {
    matches!(link.state, RemoteLinkState::Open(_))
}

impl RemoteDomain {
    /// The number of connections that the component may have. It is 1 for another server.
    pub(super) fn connections_max(&self) -> usize {
        self.hosts.components.get(self.domain.as_str()).map_or(1, |component| component.connections_max)
    }

    /// The key of the link for the connection with this name.
    pub(super) fn connection_key(&self, host: &str, name: &str) -> Box<str> {
        if self.connections_max() > 1 { format!("{host}/{name}").into() } else { host.into() }
    }

    /// The key of the link that carries a stanza to the component of this host.
    pub(super) fn choose_connection(&self, host: &str, stanza: &Stanza) -> Box<str> {
        let open = || self.links.iter().filter(|(_, link)| is_open(link));
        let sender = sender_of(stanza);
        let has_sender = |(_, link): &(_, &RemoteLink)| {
            link.has_sent_presence(sender) || link.unconfirmed().any(|item| sender_of(&item.stanza) == sender)
        };
        let weight = |key: &str| {
            // All domains of one component choose alike, so the host is no part of this.
            let mut hasher = SipHasher24::new();
            hasher.write(key.strip_prefix(host).unwrap_or_default().as_bytes());
            hasher.write(sender.as_bytes());
            hasher.finish()
        };
        let chosen = match open().count() {
            0 | 1 => open().next(),
            _ => open().find(has_sender).or_else(|| open().max_by_key(|(key, _)| weight(key))),
        };
        chosen.map_or_else(|| host.into(), |(key, _)| key.clone())
    }

    /// Reassigns the stanzas of lost connections, and the stanzas that were queued before the first connection.
    pub(super) fn redistribute_stanzas(&mut self) {
        if self.connections_max() == 1 {
            return;
        }
        let is_connected = self.links.values().any(is_open);
        let is_orphaned =
            |key: &str, link: &RemoteLink| !is_open(link) && (is_connected || served_domain(key) != key);
        let orphaned: Vec<_> = self.links.extract_if(.., |key, link| is_orphaned(key, link)).collect();
        let mut chosen: HashMap<Box<str>, Box<str>> = HashMap::new();
        for (key, link) in orphaned {
            for item in link.into_items() {
                let target_key = chosen.entry(sender_of(&item.stanza).into());
                let target_key =
                    target_key.or_insert_with(|| self.choose_connection(served_domain(&key), &item.stanza));
                self.links.entry(target_key.clone()).or_default().adopt(item);
            }
        }
    }
}
