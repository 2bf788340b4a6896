//! The store's lists of owners, read from an arbiter.

use crate::start::{RuntimeHandle, RuntimeShared};
use stentor_engine::EntityKey;
use stentor_store::{IndexEntry, OwnerList, RowOwner, StoreError};
use stentor_xmpp::BareJid;
use tokio::task::spawn_blocking;

impl RuntimeShared {
    /// Reads a page of a list of owners with [`stentor_store::StoreReader::index_entries`], on a blocking thread.
    pub(crate) async fn index_page(
        &self,
        list: OwnerList,
        after: Option<IndexEntry>,
        limit: usize,
    ) -> Result<Vec<IndexEntry>, StoreError> {
        let store = self.store.clone();
        let page = spawn_blocking(move || store.index_entries(&list, after.as_ref(), limit));
        page.await.map_err(|error| StoreError::Engine(error.to_string()))?
    }
}

impl RuntimeHandle {
    /// A page of a list of owners: at most `limit` after `after`.
    pub async fn index_entries(
        &self,
        list: OwnerList,
        after: Option<IndexEntry>,
        limit: usize,
    ) -> Result<Vec<IndexEntry>, StoreError> {
        self.shared.index_page(list, after, limit).await
    }

    /// Resolves when this member has loaded the entities of the slots that it has gained. Only one task may wait.
    pub async fn wait_for_preload(&self) {
        self.shared.preload_queue.finished.notified().await;
    }

    /// The accounts of one domain, or of all, in the order of their addresses: at most `limit` after `after`. If there
    /// are fewer, the list is complete.
    ///
    /// # Errors
    /// The store could not be read.
    pub async fn accounts(
        &self,
        domain: Option<&str>,
        after: Option<BareJid>,
        limit: usize,
    ) -> Result<Vec<RowOwner>, StoreError> {
        let list = domain.map_or(OwnerList::Accounts, |domain| OwnerList::AccountsOf(domain.into()));
        let after = after.map(|jid| list.position(RowOwner::from(&EntityKey::User(jid))));
        Ok(self.shared.index_page(list, after, limit).await?.into_iter().map(|entry| entry.owner).collect())
    }
}

#[cfg(test)]
mod tests {
    use stentor_entity_core::account_model::SUSPENDED;
    use stentor_entity_core::account_model::collection::ONLINE;
    use stentor_entity_core::room_model::collection::OCCUPANTS;
    use stentor_store::PreloadReason;

    #[test]
    fn store_indexes_the_collections_of_entities() {
        let indexed = [PreloadReason::Online, PreloadReason::Occupants, PreloadReason::Resting]
            .map(PreloadReason::collection);
        assert_eq!(indexed, [ONLINE, OCCUPANTS, SUSPENDED].map(Some));
    }
}
