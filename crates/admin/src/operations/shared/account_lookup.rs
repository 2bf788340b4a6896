//! Tells whether a name has an account, or is that of an erased person.

use stentor_engine::{EntityKey, QueryResult, StoreQuery};
use stentor_entity_core::account_model::{
    CREDENTIALS, NOT_ERASED, collection, is_imported_removal, removed_name_query,
};
use stentor_xmpp::BareJid;

use crate::{AdminContext, OperationResult};

/// True if a name without an account was erased everywhere, or was removed before the server recorded that.
pub(crate) async fn may_be_erased(context: &AdminContext, person: &BareJid) -> OperationResult<bool> {
    if context.administration.removed_until(person.clone()).await != Some(u64::MAX) {
        return Ok(false);
    }
    let query = StoreQuery::Record { collection: NOT_ERASED, key: person.local().unwrap_or_default().into() };
    let results = context.read_with_retry(&EntityKey::User(person.to_domain()), vec![query]).await?;
    Ok(!matches!(results[..], [QueryResult::Record(Some(_))]))
}

/// True if a name [may be erased](may_be_erased), and its account was on this server.
pub(crate) async fn may_be_erased_here(context: &AdminContext, person: &BareJid) -> OperationResult<bool> {
    let Some(name) = person.local() else { return Ok(false) };
    let results = context.read(EntityKey::User(person.to_domain()), vec![removed_name_query(name)]).await?;
    let [QueryResult::Record(Some(removed))] = &results[..] else { return Ok(false) };
    Ok(!is_imported_removal(removed) && may_be_erased(context, person).await?)
}

/// The warning of a declaration that names an erased person.
pub(crate) fn left_out_warning(person: &str) -> String {
    format!("{person} is left out, because the account was erased")
}

/// True if the store has this account.
pub(crate) async fn exists(context: &AdminContext, jid: &BareJid) -> OperationResult<bool> {
    let credentials = StoreQuery::Record { collection: collection::ACCOUNT, key: CREDENTIALS.into() };
    Ok(matches!(
        context.read_with_retry(&EntityKey::User(jid.clone()), vec![credentials]).await?[..],
        [QueryResult::Record(Some(_))]
    ))
}
