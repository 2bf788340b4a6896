//! The addresses of subscribers, for all nodes of a process. A person who has subscribed to many nodes has one address
//! in memory, and not one for each node. A lock protects the table. It is held for one look-up, when somebody
//! subscribes or a node is loaded.

use std::collections::HashSet;
use std::sync::{Mutex, PoisonError};
use stentor_xmpp::Jid;

/// Addresses in the table. If there are more, it is cleared, and the nodes that have older addresses keep them.
const ADDRESSES_MAX: usize = 16_384;

#[derive(Debug, Default)]
pub struct JidInterner(Mutex<HashSet<Jid>>);

impl JidInterner {
    /// Returns a copy of the address whose memory all nodes share.
    pub fn intern(&self, jid: &Jid) -> Jid {
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(known) = known.get(jid) {
            return known.clone();
        }
        if known.len() >= ADDRESSES_MAX {
            known.clear();
        }
        known.insert(jid.clone());
        jid.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_addresses_share_memory() {
        let interner = JidInterner::default();
        let pointer = |text: &str| interner.intern(&Jid::parse(text).unwrap()).as_str().as_ptr();
        let first = pointer("sensor@a.example");
        assert_eq!(pointer("sensor@a.example"), first);
        assert_ne!(pointer("sensor@a.example/1"), first);
        for number in 0..2 * ADDRESSES_MAX {
            pointer(&format!("{number}@a.example"));
        }
        assert!(interner.0.lock().unwrap().len() <= ADDRESSES_MAX);
    }
}
