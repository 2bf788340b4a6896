//! The names that a new account should not get: lookalikes, and those that invitations reserve.

use crate::start::RuntimeHandle;
use stentor_engine::{EntityKey, QueryResult, StoreQuery};
use stentor_entity_core::account_model::invitations::{
    reserved_lookalikes_query, reserved_name_query, reserved_names,
};
use stentor_store::{OwnerList, StoreError, skeleton_digest};
use stentor_xmpp::BareJid;

impl RuntimeHandle {
    /// True if a reader could confuse the name (UTS 39) with that of an account of the same host, or with one that an
    /// invitation reserves. A name that is reserved itself has none: it was accepted then, and its guest has no other.
    ///
    /// # Errors
    /// The store could not be read.
    pub async fn has_lookalike(&self, jid: &BareJid) -> Result<bool, StoreError> {
        let query = reserved_lookalikes_query(&self.invitation_skeleton(jid), crate::now().unix);
        let is_taken = !self.read_reserved_names(jid, query).await?.is_empty()
            || !self.shared.index_page(OwnerList::Lookalikes(jid.as_str().into()), None, 1).await?.is_empty();
        Ok(is_taken && !self.is_reserved_by_invitation(jid).await?)
    }

    /// The skeleton under which an invitation that reserves this address is stored.
    pub fn invitation_skeleton(&self, jid: &BareJid) -> String {
        format!("{:032x}", u128::from_be_bytes(skeleton_digest(jid.as_str())))
    }

    /// True if a valid invitation reserves this address.
    ///
    /// # Errors
    /// The store could not be read.
    pub async fn is_reserved_by_invitation(&self, jid: &BareJid) -> Result<bool, StoreError> {
        let query = reserved_name_query(jid.local().unwrap_or_default(), crate::now().unix);
        Ok(!self.read_reserved_names(jid, query).await?.is_empty())
    }

    async fn read_reserved_names(
        &self,
        jid: &BareJid,
        query: StoreQuery,
    ) -> Result<Vec<Box<str>>, StoreError> {
        match self.read(EntityKey::User(jid.to_domain()), vec![query]).await.as_slice() {
            [QueryResult::Records(records)] => Ok(reserved_names(records)),
            _ => Err(StoreError::Engine("could not read the invitations; try again".to_owned())),
        }
    }
}
