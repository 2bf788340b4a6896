//! The link with which a person chooses a new password. An operator creates it, and its web page uses it. An account
//! has
//! at most one link, so a new one invalidates the previous one.
//!
//! The record has a hash of the token and of the account's credentials. So a backup does not reveal the token, and any
//! change of the password invalidates the link.

use crate::user::User;
use crate::user::iq::{HandlerResponse, HandlerResult, IqRequest, exclusive};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use stentor_engine::{Effects, QueryResult, StoreQuery};
use stentor_entity_core::account_model::CREDENTIALS;
use stentor_entity_core::account_model::collection::{ACCOUNT, STATE};
use stentor_entity_core::protocol::accounts::{CheckReset, CreateReset, PasswordResetRequest, UseReset};
use stentor_entity_core::protocol::json;
use stentor_entity_core::state::stored;
use stentor_xmpp::{StanzaCondition, StanzaError};

/// The key of the record, in the collection `state`.
pub(super) const RESET: &str = "reset";

#[derive(Serialize, Deserialize)]
struct StoredResetLink {
    v: u8,
    hash: String,
    /// The expiry time, in milliseconds since 1970 UTC.
    ends: u64,
}

/// Handles a request about the link. Each request reads the records first, so they run one at a time.
pub(super) fn handle_request(user: &mut User, _: &IqRequest<'_>, _: &mut Effects) -> HandlerResult {
    // A guest cannot have a password.
    if stentor_xmpp::is_guest(&user.jid) {
        return Err(StanzaCondition::ItemNotFound.into());
    }
    // A link that was created before the provider was configured is no longer valid.
    user.ensure_no_provider().map_err(|_| StanzaCondition::ItemNotFound)?;
    exclusive(|_, _, _| {
        let credentials = StoreQuery::Record { collection: ACCOUNT, key: CREDENTIALS.into() };
        let link = StoreQuery::Record { collection: STATE, key: RESET.into() };
        Ok(HandlerResponse::Query(vec![credentials, link], Box::new(decide)))
    })
}

fn decide(
    user: &mut User,
    request: &IqRequest<'_>,
    query_result: Vec<QueryResult>,
    effects: &mut Effects,
) -> HandlerResult {
    let [QueryResult::Record(Some(credentials)), QueryResult::Record(link)] = query_result.as_slice() else {
        return Err(StanzaCondition::ItemNotFound.into());
    };
    let reset_request = request.decode()?;
    let (PasswordResetRequest::CreateReset(CreateReset { token, .. })
    | PasswordResetRequest::CheckReset(CheckReset { token })
    | PasswordResetRequest::UseReset(UseReset { token, .. })) = &reset_request;
    let hash = Sha256::new().chain_update(token).chain_update([0]).chain_update(&credentials.value);
    let hash = URL_SAFE_NO_PAD.encode(hash.finalize());
    let link: Option<StoredResetLink> = link.as_ref().and_then(|link| stored::decode(&link.value));
    let is_valid = link.is_some_and(|link| link.hash == hash && request.now.unix < link.ends);
    match reset_request {
        PasswordResetRequest::CreateReset(_) if user.disabled.is_some() => {
            let text = format!("{} is disabled; enable it first", user.jid);
            return Err(StanzaError::from(StanzaCondition::NotAllowed).with_text(text));
        }
        PasswordResetRequest::CreateReset(CreateReset { ends, .. }) => {
            effects.put(STATE, RESET, json(&StoredResetLink { v: 1, hash, ends }))
        }
        _ if !is_valid || user.status().check_active().is_err() => {
            return Err(StanzaCondition::ItemNotFound.into());
        }
        PasswordResetRequest::CheckReset(_) => {}
        PasswordResetRequest::UseReset(UseReset { keys, .. }) => {
            user.set_credentials(request.now, keys.into(), None, effects);
        }
    }
    Ok(HandlerResponse::Empty)
}
