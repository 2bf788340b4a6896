//! Reports accounts whose removal is on disk, so that their data outside the store can be deleted.

use crate::start::{Administration, Shared};
use std::sync::OnceLock;
use stentor_engine::{Epoch, Key, Write, WriteSet};
use stentor_entities::Uploads;
use stentor_store::Committed;
use stentor_xmpp::BareJid;

/// Receives a removed account. It is called on an arbiter, and must not block.
pub type OnRemoval = Box<dyn Fn(&BareJid) + Send + Sync>;

/// The receiver of removed accounts, once there is one.
pub(crate) type Receiver = OnceLock<OnRemoval>;

/// The write sets of an arbiter that remove an account, until the store has answered: account, epoch and ticket.
#[derive(Default)]
pub(crate) struct Removals(Vec<(BareJid, Epoch, u64)>);

impl Removals {
    /// Notes a write set on its way to the store.
    pub(crate) fn note(&mut self, set: &WriteSet) {
        if let Key::User(account) = &set.owner
            && set.writes.iter().any(|write| matches!(write, Write::Erase))
            && !stentor_xmpp::is_guest(account)
        {
            self.0.push((account.clone(), set.epoch, set.ticket));
        }
    }

    /// Reports the account if this write set has removed one.
    pub(crate) fn committed(&mut self, committed: &Committed, receiver: &Receiver) {
        let Key::User(owner) = &committed.owner else { return };
        let is_it = |(account, epoch, ticket): &(BareJid, Epoch, u64)| {
            (account, *epoch, *ticket) == (owner, committed.epoch, committed.ticket)
        };
        let Some(index) = self.0.iter().position(is_it) else { return };
        self.0.swap_remove(index);
        if let (Ok(()), Some(receiver)) = (&committed.result, receiver.get()) {
            receiver(owner);
        }
    }
}

impl Shared {
    /// Sets the function that receives the accounts which this member removes from now on.
    pub fn on_removal(&self, receiver: OnRemoval) {
        // Only the first call counts.
        let _ = self.removed.set(receiver);
    }
}

impl Administration {
    /// See [`Uploads::removed_until`].
    pub async fn removed_until(&self, account: BareJid) -> Option<u64> {
        Uploads::removed_until(&self.read(Key::User(account), Uploads::removal_queries()).await)
    }
}
