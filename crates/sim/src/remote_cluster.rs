//! The data that each cluster has about the other one, in a run with two clusters.
//!
//! Each cluster serves the domain `example.org`, and calls the other one `example.net`. The [wire](crate::wire) swaps
//! these names, and also the prefixes of message ids. So both clusters run the same code, with the same accounts.

use crate::context::{ProcessId, SimContext, SimMessageId};
use crate::member::DOMAIN;
use std::collections::{BTreeMap, BTreeSet};
use stentor_engine::{EntityKey, Epoch, PeerCommand};
use stentor_entity_core::FederationConfig;
use stentor_xmpp::{BareJid, Jid, Stanza};

/// The domain of the other cluster.
pub(crate) const REMOTE_DOMAIN: &str = "example.net";
/// How long a message waits for the other cluster. This is longer than a run.
const REMOTE_TIMEOUT: u64 = 24 * 3_600_000;

/// The names that the clusters give to the same thing: their own, and that of the other one.
const NAMES: [(&str, &str); 3] = [(DOMAIN, REMOTE_DOMAIN), (" id='m:", " id='f:"), ("<body>m:", "<body>f:")];

/// One cluster's state for the other cluster, in a run with two clusters.
#[derive(Debug, Default)]
pub(crate) struct RemoteCluster {
    /// The name of this cluster in traces.
    pub name: &'static str,
    /// The number of accounts at the other cluster.
    pub accounts: u64,
    /// The connections that still deliver.
    pub open: BTreeSet<u64>,
    /// Messages to the wire.
    pub to_wire: Vec<ToWire>,
    /// Messages of the other cluster's clients: how often each client here got them, by its stream.
    pub received: BTreeMap<SimMessageId, BTreeMap<(usize, u64), u32>>,
}

/// A message of a cluster to the wire.
#[derive(Debug)]
pub(crate) enum ToWire {
    Command(RemoteDomainRef, PeerCommand),
    /// The stanzas up to this number on this connection were handled.
    Handled(u64, u64),
}

/// The remote domain entity that issues a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RemoteDomainRef {
    pub process_id: ProcessId,
    pub key: EntityKey,
    pub epoch: Epoch,
}

/// The federation settings of both clusters.
pub(crate) fn settings() -> FederationConfig {
    FederationConfig { wait_milliseconds_max: REMOTE_TIMEOUT, accepts_non_contacts: true }
}

/// The address of an account at the other cluster.
pub(crate) fn account(number: u64) -> BareJid {
    BareJid::parse(&format!("user{number}@{REMOTE_DOMAIN}")).expect("an address of letters and digits")
}

/// True if the address belongs to the other cluster.
pub(crate) fn is_remote(address: &Jid) -> bool {
    address.domain() == REMOTE_DOMAIN
}

/// Rewrites a text with the names that the other cluster uses.
pub(crate) fn translate(text: &str) -> String {
    NAMES.iter().fold(text.to_owned(), |text, (ours, theirs)| {
        let parts: Vec<String> = text.split(ours).map(|part| part.replace(theirs, ours)).collect();
        parts.join(theirs)
    })
}

/// Rewrites a stanza with the names that the other cluster uses.
pub(crate) fn translated(stanza: &Stanza) -> Stanza {
    let bytes = stanza.to_bytes();
    let text = translate(&String::from_utf8_lossy(&bytes));
    Stanza::from_bytes(text.as_bytes()).expect("only names differ from a stanza that was read")
}

impl SimContext {
    pub(crate) fn send_to_wire(&mut self, message: ToWire) {
        if let Some(remote) = &mut self.remote {
            remote.to_wire.push(message);
        }
    }

    /// The stanzas up to this number are handled, so the other cluster may forget them.
    pub(crate) fn handled(&mut self, connection: u64, number: u64) {
        self.send_to_wire(ToWire::Handled(connection, number));
    }
}

#[cfg(test)]
mod tests {
    use super::translate;

    #[test]
    fn names_are_swapped_in_both_directions() {
        let ours = "<message id='m:1:2:' to='a@example.net' from='b@example.org'><body>m:1:2:</body>";
        let theirs = "<message id='f:1:2:' to='a@example.org' from='b@example.net'><body>f:1:2:</body>";
        assert_eq!((translate(ours), translate(theirs)), (theirs.to_owned(), ours.to_owned()));
    }
}
