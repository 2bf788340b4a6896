//! The data that each cluster has about the other one, in a run with two clusters.
//!
//! Each cluster serves the domain `example.org`, and calls the other one `example.net`. The [wire](crate::wire) swaps
//! these names, and also the marks of message ids. So both clusters run the same code, with the same accounts.

use crate::member::DOMAIN;
use crate::stage::{Id, Place, Stage};
use std::collections::{BTreeMap, BTreeSet};
use stentor_engine::{Epoch, Key, PeerOrder};
use stentor_entities::Federation;
use stentor_xmpp::{BareJid, Jid, Stanza};

/// The domain of the other cluster.
pub(crate) const ABROAD: &str = "example.net";
/// How long a message waits for the other cluster. This is longer than a run.
const WAIT: u64 = 24 * 3_600_000;

/// The names that the clusters give to the same thing: their own, and that of the other one.
const NAMES: [(&str, &str); 3] = [(DOMAIN, ABROAD), (" id='m:", " id='f:"), ("<body>m:", "<body>f:")];

/// See the module.
#[derive(Debug, Default)]
pub(crate) struct Abroad {
    /// The name of this cluster in traces.
    pub name: &'static str,
    /// The number of accounts at the other cluster.
    pub accounts: u64,
    /// The connections that still deliver.
    pub open: BTreeSet<u64>,
    /// Messages to the wire.
    pub to_wire: Vec<ToWire>,
    /// Messages of the other cluster's clients: how often each client here got them, by its stream.
    pub received: BTreeMap<Id, BTreeMap<(usize, u64), u32>>,
}

/// A message of a cluster to the wire.
#[derive(Debug)]
pub(crate) enum ToWire {
    Order(Home, PeerOrder),
    /// The stanzas up to this number on this connection were handled.
    Handled(u64, u64),
}

/// The entity of a remote domain that gives an order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Home {
    pub place: Place,
    pub key: Key,
    pub epoch: Epoch,
}

/// The settings of servers that speak with each other.
pub(crate) fn settings() -> Federation {
    Federation { wait_milliseconds_max: WAIT, takes_strangers: true }
}

/// The address of an account at the other cluster.
pub(crate) fn account(number: u64) -> BareJid {
    BareJid::parse(&format!("user{number}@{ABROAD}")).expect("an address of letters and digits")
}

/// True if the address belongs to the other cluster.
pub(crate) fn is_abroad(address: &Jid) -> bool {
    address.domain() == ABROAD
}

/// The same text as the other cluster would write it.
pub(crate) fn translate(text: &str) -> String {
    NAMES.iter().fold(text.to_owned(), |text, (ours, theirs)| {
        let parts: Vec<String> = text.split(ours).map(|part| part.replace(theirs, ours)).collect();
        parts.join(theirs)
    })
}

/// The same stanza as the other cluster would write it.
pub(crate) fn translated(stanza: &Stanza) -> Stanza {
    let bytes = stanza.to_bytes();
    let text = translate(&String::from_utf8_lossy(&bytes));
    Stanza::from_bytes(text.as_bytes()).expect("only names differ from a stanza that was read")
}

impl Stage {
    pub(crate) fn tell_wire(&mut self, what: ToWire) {
        if let Some(abroad) = &mut self.abroad {
            abroad.to_wire.push(what);
        }
    }

    /// The stanzas up to this number are handled, so the other cluster may forget them.
    pub(crate) fn handled(&mut self, connection: u64, number: u64) {
        self.tell_wire(ToWire::Handled(connection, number));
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
