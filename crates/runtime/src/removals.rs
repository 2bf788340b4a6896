//! Reports accounts whose removal is on disk, so that their data outside the store can be deleted.

use crate::buffering_handler::BufferingHandler;
use crate::start::{RuntimeHandle, RuntimeShared};
use stentor_engine::{EntityKey, Epoch, WriteSet};
use stentor_entity_core::account_model::UploadCleanup;
use stentor_entity_core::account_model::status::{AccountStatus, GrantValidity};
use stentor_store::CommitResult;
use stentor_xmpp::BareJid;

/// Receives a removed account. It can be called on an arbiter, and must not block.
pub type RemovalHandler = Box<dyn Fn(&BareJid) + Send + Sync>;

/// The removed accounts in the write sets of an arbiter, until the store has responded. Each has the owner, the epoch
/// and the ticket of its write set.
#[derive(Default)]
pub(crate) struct PendingRemovals(Vec<(BareJid, EntityKey, Epoch, u64)>);

impl PendingRemovals {
    /// Notes a write set on its way to the store.
    pub(crate) fn record(&mut self, set: &WriteSet) {
        self.0.extend(
            UploadCleanup::removed_by(set).map(|account| (account, set.owner.clone(), set.epoch, set.ticket)),
        );
    }

    /// Reports the accounts of a write set, if the store has committed it.
    pub(crate) fn on_committed(&mut self, commit_result: &CommitResult, handler: &BufferingHandler<BareJid>) {
        let done = self.0.extract_if(.., |(_, owner, epoch, ticket)| {
            (&*owner, *epoch, *ticket) == (&commit_result.owner, commit_result.epoch, commit_result.ticket)
        });
        for (account, ..) in done {
            if commit_result.result.is_ok() {
                handler.handle(account);
            }
        }
    }
}

impl RuntimeShared {
    /// Sets the function that receives the accounts whose removal this member has recorded since its start.
    pub fn set_removal_handler(&self, receiver: RemovalHandler) {
        self.removal_handler.set(Box::new(move |account: BareJid| receiver(&account)));
    }
}

impl RuntimeHandle {
    /// Reads from the store whether an account can be used. It loads no entity. `None` if the store has failed.
    pub async fn account_status(&self, account: &BareJid) -> Option<AccountStatus> {
        let rows = self.read(EntityKey::User(account.clone()), AccountStatus::queries()).await;
        AccountStatus::read(&rows, self.hosts().is_closed(account.domain()))
    }

    /// Reads from the store whether an account's grants are valid. It loads no entity. `None` if the store has failed.
    pub async fn permits(&self, account: &BareJid) -> Option<GrantValidity> {
        let rows = self.read(EntityKey::User(account.clone()), GrantValidity::queries()).await;
        GrantValidity::read(&rows, self.hosts().is_closed(account.domain()))
    }

    /// Queries the store, and returns the result of [`UploadCleanup::removed_until`] for this account.
    pub async fn removed_until(&self, account: BareJid) -> Option<u64> {
        let mut results = Vec::new();
        for (owner, queries) in UploadCleanup::removal_queries(&account)? {
            results.extend(self.read(owner, queries).await);
        }
        UploadCleanup::removed_until(&results)
    }
}
