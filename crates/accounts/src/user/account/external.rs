//! Accounts whose logins a provider checks, such as a directory. A record marks them. It is read when it is needed, so it
//! takes no memory.
//!
//! The keys of an earlier password stay, and nothing uses them while the domain has a provider. A provider never
//! enables an account that an operator has disabled.

use super::access::{AccessScope, expire_tokens};
use super::xep_0484_clients::with_clients;
use super::{NameHolder, disabled};
use crate::user::iq::{HandlerResponse, HandlerResult, IqRequest, exclusive, respond_with};
use crate::user::{AccountFact, User};
use stentor_auth::Credential;
use stentor_engine::{self as engine, Effects, Now, QueryResult, StoreQuery, StoredRecord};
use stentor_entity_core::account_model::collection::STATE;
use stentor_entity_core::account_model::{
    DisableCause, DisabledBy, DisabledRecord, Disabling, EXTERNAL, ExternalIdentity, is_new_password,
};
use stentor_entity_core::protocol::accounts::{
    self, AdmitLogin, CreateExternalAccount, ExpireSessions, IdentityMismatch, LoginAdmitted,
    ProviderRequest, SuspendAccount,
};
use stentor_xmpp::{StanzaCondition, StanzaError, StreamCondition, StreamError, is_guest};

/// Creates an account without a password.
pub(super) fn create(
    user: &mut User,
    now: Now,
    create: CreateExternalAccount,
    effects: &mut Effects,
) -> engine::CommandReply {
    // A new account would discard the data that an import has stored so far. Only an operator may decide that.
    let is_imported = user.imported.as_ref().is_some_and(|imported| !imported.is_finished);
    if is_imported && !create.is_by_operator {
        return engine::CommandReply::Failed;
    }
    if is_guest(&user.jid) {
        return engine::CommandReply::Exists;
    }
    let holder = if create.is_successor { NameHolder::New } else { NameHolder::Same };
    let reply = user.create(now, Credential::default().to_json().into(), holder, effects);
    if reply == engine::CommandReply::Done {
        let mut new = ExternalIdentity::default();
        new.password_changed = create.password_changed;
        new.updated(create.id, create.issuer, create.is_confirmed, now).put(effects);
        if create.is_restricted {
            user.emit(now, AccountFact::CreatedRestricted, effects);
        }
    }
    reply
}

/// Handles a provider's request. Each request reads records first, so they are handled in turn.
pub(super) fn handle_request(user: &mut User, request: &IqRequest<'_>, _: &mut Effects) -> HandlerResult {
    if user.account.is_none() {
        return Err(StanzaCondition::ItemNotFound.into());
    }
    let provider_request = request.decode()?;
    exclusive(|_, _, _| match provider_request {
        ProviderRequest::AdmitLogin(login) => {
            with_record(|user, now, known, effects| admit(user, now, login, known, effects))
        }
        ProviderRequest::SuspendAccount(SuspendAccount { reason }) => {
            with_clients(move |user, request, records, effects| {
                if user.disabled.is_none() {
                    suspend(user, request.now, DisabledBy::Provider, reason.as_deref(), &records, effects);
                }
                Ok(HandlerResponse::Empty)
            })
        }
        ProviderRequest::ExpireSessions(ExpireSessions { before }) => {
            with_record(move |user, now, known, effects| {
                if known.unwrap_or_default().confirmed < before {
                    // RFC 6120 4.9.3.16
                    let error =
                        StreamError::new(StreamCondition::Reset).with_text("log in again with a new token");
                    user.end_access(now, AccessScope::Sessions(&|_| true), &error, effects);
                }
                Ok(HandlerResponse::Empty)
            })
        }
    })
}

/// Disables the account for its provider.
fn suspend(
    user: &mut User,
    now: Now,
    by: DisabledBy,
    reason: Option<&str>,
    installations: &[StoredRecord],
    effects: &mut Effects,
) {
    let disabling = Disabling { by: Some(by), ..Disabling::new(DisableCause::Suspended, reason) };
    disabled::disable(user, now, disabling, installations, effects);
}

fn with_record(
    next: impl FnOnce(&mut User, Now, Option<ExternalIdentity>, &mut Effects) -> HandlerResult + Send + 'static,
) -> HandlerResult {
    let next = move |user: &mut User,
                     request: &IqRequest<'_>,
                     query_result: Vec<QueryResult>,
                     effects: &mut Effects| {
        let [QueryResult::Record(record)] = query_result.as_slice() else {
            return Err(StanzaCondition::InternalServerError.into());
        };
        next(
            user,
            request.now,
            record.as_ref().and_then(|record| ExternalIdentity::parse(&record.value)),
            effects,
        )
    };
    Ok(HandlerResponse::Query(
        vec![StoreQuery::Record { collection: STATE, key: EXTERNAL.into() }],
        Box::new(next),
    ))
}

/// Handles a login that the provider has admitted.
fn admit(
    user: &mut User,
    now: Now,
    login: AdmitLogin,
    known: Option<ExternalIdentity>,
    effects: &mut Effects,
) -> HandlerResult {
    let id = login.id.as_deref();
    let issuer = login.issuer.as_deref();
    // A new issuer cannot tell which of two people has the name now.
    let provider_cause = user.disabled.as_ref().and_then(|disabled| disabled.provider_cause());
    let is_disputed = provider_cause == Some(DisabledBy::OtherPerson);
    let compared_issuer = if is_disputed { None } else { issuer };
    let is_different_user = |known: &ExternalIdentity| known.is_different_user(id, compared_issuer);
    if known.as_ref().is_some_and(is_different_user) && !login.relinks {
        return with_clients(move |user, request, records, effects| {
            if !is_disputed && user.disabled.as_ref().is_none_or(|disabled| disabled.is_by_provider()) {
                let reason = Some("the login provider has reassigned this username to another person");
                suspend(user, request.now, DisabledBy::OtherPerson, reason, &records, effects);
            }
            respond_with(&IdentityMismatch {})
        });
    }
    let last_confirmed = known.as_ref().map_or(0, |known| known.confirmed);
    let has_expired = login.expiry_cutoff.is_some_and(|cutoff| last_confirmed < cutoff);
    let mut updated =
        known.clone().unwrap_or_default().updated(login.id, login.issuer, login.is_confirmed, now);
    let is_changed = is_new_password(login.password_changed.as_deref(), updated.password_changed.as_deref());
    let ends_generation = login.relinks || is_changed && updated.password_changed.is_some();
    if is_changed || login.relinks {
        updated.password_changed = login.password_changed;
    }
    if ends_generation {
        return with_clients(|user, request, records, effects| {
            let error = StreamError::new(StreamCondition::Reset).with_text("the password was changed");
            let scope = AccessScope::Account { except: None, installations: &records };
            user.end_access(request.now, scope, &error, effects);
            updated.put(effects);
            complete_admission(user, request.now, effects)
        });
    }
    // Until now, only the time of the last confirmation has kept devices' tokens and logins to pages from working.
    if has_expired {
        updated.reconfirmed = Some(now.unix);
        return with_clients(|user, request, records, effects| {
            expire_tokens(&records, effects);
            updated.put(effects);
            complete_admission(user, request.now, effects)
        });
    }
    if known.as_ref() != Some(&updated) {
        updated.put(effects);
    }
    complete_admission(user, now, effects)
}

fn complete_admission(user: &mut User, now: Now, effects: &mut Effects) -> HandlerResult {
    if user.disabled.as_ref().is_some_and(|disabled| !disabled.is_by_provider()) {
        return respond_with(&accounts::AccountDisabled {});
    }
    if user.disabled.is_some() {
        disabled::put_remaining(user, now, DisabledRecord::new(now.unix), effects);
    }
    respond_with(&LoginAdmitted {})
}

impl User {
    /// Refuses to change a password or to give up an account, if that is up to a provider.
    pub(super) fn ensure_no_provider(&self) -> Result<(), StanzaError> {
        if !self.host.as_ref().is_some_and(|host| host.has_provider) {
            return Ok(());
        }
        let text = "The accounts and passwords of this domain are managed by another service. Change your \
             password there.";
        Err(StanzaError::from(StanzaCondition::NotAllowed).with_text(text))
    }
}
