//! The store's lists of owners, read from an arbiter.

use crate::start::{Administration, Shared};
use stentor_engine::Key;
use stentor_store::{Fault, List, Mark, Owner};
use stentor_xmpp::BareJid;
use tokio::task::spawn_blocking;

impl Shared {
    /// See [`stentor_store::Reader::marks`].
    pub(crate) async fn page(
        &self,
        list: List,
        after: Option<Mark>,
        limit: usize,
    ) -> Result<Vec<Mark>, Fault> {
        let store = self.store.clone();
        let page = spawn_blocking(move || store.marks(&list, after.as_ref(), limit));
        page.await.map_err(|error| Fault::Engine(error.to_string()))?
    }
}

impl Administration {
    /// A page of a list of owners: at most `limit` after `after`.
    pub async fn marks(&self, list: List, after: Option<Mark>, limit: usize) -> Result<Vec<Mark>, Fault> {
        self.shared.page(list, after, limit).await
    }

    /// Resolves when this member has loaded the entities of the slots that it has gained. Only one task may wait.
    pub async fn gained_slots(&self) {
        self.shared.waking.woken.notified().await;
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
    ) -> Result<Vec<Owner>, Fault> {
        let list = domain.map_or(List::Accounts, |domain| List::AccountsOf(domain.into()));
        let after = after.map(|jid| list.position(Owner::from(&Key::User(jid))));
        Ok(self.shared.page(list, after, limit).await?.into_iter().map(|mark| mark.owner).collect())
    }

    /// True if a reader could confuse the name with that of an account of the same host (UTS 39).
    ///
    /// # Errors
    /// The store could not be read.
    pub async fn has_lookalike(&self, jid: &BareJid) -> Result<bool, Fault> {
        Ok(!self.shared.page(List::Lookalikes(jid.as_str().into()), None, 1).await?.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use stentor_entities::room_collection::OCCUPANTS;
    use stentor_entities::user::RESTING;
    use stentor_entities::user::collection::ONLINE;
    use stentor_store::Having;

    #[test]
    fn store_marks_the_collections_of_entities() {
        let marked = [Having::Online, Having::Occupants, Having::Resting].map(Having::collection);
        assert_eq!(marked, [ONLINE, OCCUPANTS, RESTING].map(Some));
    }
}
