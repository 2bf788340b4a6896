//! One effect for any number of receivers (`docs/decisions/0044-large-audiences.md`).

use std::sync::Arc;
use stentor_xmpp::{Jid, Stanza};

/// A stanza for each address of a list. It yields the copies, which differ only in `to`.
#[derive(Debug)]
pub struct Broadcast {
    stanza: Stanza,
    to: Arc<Vec<Jid>>,
    except: Vec<Jid>,
    /// The index in `to` of the next receiver.
    next: usize,
}

impl Broadcast {
    /// The sender shares its list, so the cost does not depend on its length. The addresses in `except` get nothing.
    pub fn new(stanza: Stanza, to: Arc<Vec<Jid>>, mut except: Vec<Jid>) -> Self {
        except.sort_unstable();
        Self { stanza, to, except, next: 0 }
    }

    /// The stanza, without a recipient.
    pub fn stanza(&self) -> &Stanza {
        &self.stanza
    }

    /// Its share of the memory of the list, in addresses.
    pub fn list_share(&self) -> usize {
        self.to.len() / Arc::strong_count(&self.to)
    }

    /// The number of addresses that are left.
    pub fn remaining(&self) -> usize {
        self.to.len().saturating_sub(self.next)
    }
}

impl Iterator for Broadcast {
    type Item = Stanza;

    fn next(&mut self) -> Option<Stanza> {
        loop {
            let to = self.to.get(self.next)?;
            self.next += 1;
            if self.except.binary_search(to).is_err() {
                return Some(self.stanza.clone().with_to(to.clone()));
            }
        }
    }
}
