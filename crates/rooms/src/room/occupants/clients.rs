//! The clients in a room, by domain. The list of a domain is shared with the broadcasts to it.

use std::sync::Arc;
use stentor_xmpp::{BareJid, FullJid, Jid};

/// The clients of one domain. There is at least one.
#[derive(Debug, Default)]
struct DomainClients {
    /// Sorted. A change copies the list if a broadcast still uses it.
    clients: Arc<Vec<Jid>>,
    /// The address of each client in the room.
    addresses: Vec<FullJid>,
}

/// The clients in a room, grouped and sorted by domain.
#[derive(Debug, Default)]
pub(crate) struct ClientsByDomain(Vec<DomainClients>);

impl DomainClients {
    fn position(&self, address: &str) -> Result<usize, usize> {
        self.clients.binary_search_by(|client| client.as_str().cmp(address))
    }
}

impl ClientsByDomain {
    fn position(&self, domain: &str) -> Result<usize, usize> {
        self.0.binary_search_by(|group| group.clients.first().map(Jid::domain).cmp(&Some(domain)))
    }

    fn domain(&self, domain: &str) -> Option<&DomainClients> {
        self.0.get(self.position(domain).ok()?)
    }

    /// A client's address in the room.
    pub(super) fn address_of(&self, client: &FullJid) -> Option<&FullJid> {
        let domain = self.domain(client.domain())?;
        domain.addresses.get(domain.position(client.as_str()).ok()?)
    }

    /// Adds a client, or changes its address in the room.
    pub(super) fn insert(&mut self, client: &FullJid, address: &FullJid) {
        let at = match self.position(client.domain()) {
            Ok(at) => at,
            Err(at) => {
                insert_tightly(&mut self.0, at, DomainClients::default());
                at
            }
        };
        let Some(domain) = self.0.get_mut(at) else { return };
        match domain.position(client.as_str()) {
            Ok(at) => {
                if let Some(current) = domain.addresses.get_mut(at) {
                    current.clone_from(address);
                }
            }
            Err(at) => {
                insert_tightly(Arc::make_mut(&mut domain.clients), at, client.to_jid());
                insert_tightly(&mut domain.addresses, at, address.clone());
            }
        }
    }

    pub(super) fn remove(&mut self, client: &FullJid) {
        let Ok(position) = self.position(client.domain()) else { return };
        let Some(domain) = self.0.get_mut(position) else { return };
        let Ok(at) = domain.position(client.as_str()) else { return };
        Arc::make_mut(&mut domain.clients).remove(at);
        domain.addresses.remove(at);
        if domain.addresses.is_empty() {
            self.0.remove(position);
        }
    }

    /// The clients of each domain.
    pub(crate) fn by_domain(&self) -> impl Iterator<Item = &Arc<Vec<Jid>>> {
        self.0.iter().map(|domain| &domain.clients)
    }

    /// The clients of this domain.
    pub(crate) fn at_domain(&self, domain: &str) -> impl Iterator<Item = FullJid> {
        self.domain(domain).into_iter().flat_map(|group| group.clients.iter()).filter_map(Jid::to_full)
    }

    /// The clients of a person.
    pub(crate) fn of_user(&self, user: &BareJid) -> impl Iterator<Item = FullJid> {
        let later = self.domain(user.domain()).and_then(|domain| {
            let (Ok(at) | Err(at)) = domain.position(&format!("{user}/"));
            domain.clients.get(at..)
        });
        later
            .into_iter()
            .flatten()
            .take_while(|client| client.bare() == user.as_str())
            .filter_map(Jid::to_full)
    }
}

/// Inserts a value. A full vector grows by an eighth, because doubling would leave much capacity unused.
pub(super) fn insert_tightly<T>(values: &mut Vec<T>, at: usize, value: T) {
    if values.len() == values.capacity() {
        values.reserve_exact(1.max(values.len() / 8));
    }
    values.insert(at, value);
}
