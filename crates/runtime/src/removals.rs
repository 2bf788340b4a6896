//! Reports accounts whose removal is on disk, so that their data outside the store can be deleted.

use crate::start::{Administration, Shared};
use std::sync::OnceLock;
use stentor_engine::{Epoch, Key, WriteSet};
use stentor_entities::Uploads;
use stentor_entities::standing::Permits;
use stentor_store::Committed;
use stentor_xmpp::BareJid;

/// Receives a removed account. It is called on an arbiter, and must not block.
pub type OnRemoval = Box<dyn Fn(&BareJid) + Send + Sync>;

/// The receiver of removed accounts, once there is one.
pub(crate) type Receiver = OnceLock<OnRemoval>;

/// The removed accounts in the write sets of an arbiter, until the store has answered. Each has the owner, the epoch
/// and the ticket of its write set.
#[derive(Default)]
pub(crate) struct Removals(Vec<(BareJid, Key, Epoch, u64)>);

impl Removals {
    /// Notes a write set on its way to the store.
    pub(crate) fn note(&mut self, set: &WriteSet) {
        self.0.extend(
            Uploads::removed_by(set).map(|account| (account, set.owner.clone(), set.epoch, set.ticket)),
        );
    }

    /// Reports the accounts of a write set, if the store has taken it.
    pub(crate) fn committed(&mut self, committed: &Committed, receiver: &Receiver) {
        let done = self.0.extract_if(.., |(_, owner, epoch, ticket)| {
            (&*owner, *epoch, *ticket) == (&committed.owner, committed.epoch, committed.ticket)
        });
        for (account, ..) in done {
            if let (Ok(()), Some(receiver)) = (&committed.result, receiver.get()) {
                receiver(&account);
            }
        }
    }
}

impl Shared {
    /// Sets the function that receives the accounts whose removal this member records from now on.
    pub fn on_removal(&self, receiver: OnRemoval) {
        // Only the first call counts.
        let _ = self.removed.set(receiver);
    }
}

impl Administration {
    /// Reads an account's standing from the store. It loads no entity. `None` if the store has failed.
    pub async fn permits(&self, account: &BareJid) -> Option<Permits> {
        let rows = self.read(Key::User(account.clone()), Permits::queries()).await;
        Permits::read(&rows, self.hosts().is_closed(account.domain()))
    }

    /// See [`Uploads::removed_until`].
    pub async fn removed_until(&self, account: BareJid) -> Option<u64> {
        let mut answers = Vec::new();
        for (owner, queries) in Uploads::removal_queries(&account)? {
            answers.extend(self.read(owner, queries).await);
        }
        Uploads::removed_until(&answers)
    }
}
