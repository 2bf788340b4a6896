//! The accounts of a provider's users. Each change is idempotent, and is on disk when the call returns.

use std::future::ready;

use stentor_engine::{CommandReply, EntityCommand, EntityKey, FormatChange, QueryResult, StoreQuery};
use stentor_entity_core::account_model::{
    CREDENTIALS, CreationRecord, DISABLED, DisabledBy, DisabledRecord, EXTERNAL, ExternalIdentity,
    PASSWORD_WAS_RESET, collection, is_issued_before_removal, is_name_reserved, is_new_password,
    removed_name_query,
};
use stentor_entity_core::protocol::accounts::{
    AdmitLogin, AdmitLoginResponse, CreateExternalAccount, ExpireSessions, SuspendAccount,
};
use stentor_entity_core::protocol::{InternalElement, IqPayload};
use stentor_logins::ProviderIdentity;
use stentor_xmpp::{BareJid, IqType, Stanza};

use super::ProviderRegistry;
use crate::requests::check_reply;
use crate::{ControlError, ControlResult, JobContext};

/// The outcome of admitting a person whom the provider knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AdmissionOutcome {
    /// The account is new.
    Created,
    /// The account existed, and can be used.
    Admitted,
    /// An operator has disabled it.
    Disabled,
    /// It belongs to an earlier person with this name. It is disabled until an operator removes or enables it.
    OtherIdentity,
    /// The name was that of a removed account, or no account may have it.
    Reserved,
}

/// An account, as far as its provider is concerned.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExternalAccountState {
    /// True if a provider has admitted it.
    pub is_external: bool,
    /// The stored record of its person.
    pub identity: ExternalIdentity,
    /// True if anybody has disabled it.
    pub is_disabled: bool,
    /// The reason for which the provider has disabled it, if it has.
    pub suspension: Option<DisabledBy>,
}

impl ExternalAccountState {
    /// True if the account belongs to an earlier person with this name.
    pub fn has_other_identity(&self, identity: &ProviderIdentity) -> bool {
        self.identity.is_different_user(identity.id.as_deref(), Some(&identity.issuer))
    }

    /// True if the account has all that the provider says about who the person is.
    pub(super) fn is_linked_to(&self, identity: &ProviderIdentity) -> bool {
        let has_issuer = self.identity.issuer.as_ref() == Some(&identity.issuer);
        self.is_external && (identity.id.is_none() || identity.id == self.identity.id && has_issuer)
    }

    /// True if the account has yet to learn of the last change of the person's password.
    pub(super) fn is_password_outdated(&self, identity: &ProviderIdentity) -> bool {
        is_new_password(password_change(identity), self.identity.password_changed.as_deref())
    }

    fn is_up_to_date(&self, identity: &ProviderIdentity) -> bool {
        !self.is_disabled && self.is_linked_to(identity) && !self.is_password_outdated(identity)
    }
}

impl ProviderRegistry {
    /// Reads the store, and loads no entity. `None` if there is no account, or only a guest's temporary one, which
    /// never belongs to a provider's user.
    ///
    /// # Errors
    /// The store did not respond.
    pub async fn external_state(&self, jid: &BareJid) -> ControlResult<Option<ExternalAccountState>> {
        if stentor_xmpp::is_guest(jid) {
            return Ok(None);
        }
        let record = |collection, key: &str| StoreQuery::Record { collection, key: key.into() };
        let state = |key| record(collection::STATE, key);
        let queries = vec![record(collection::ACCOUNT, CREDENTIALS), state(EXTERNAL), state(DISABLED)];
        let query_result = self.administration.read(EntityKey::User(jid.clone()), queries).await;
        let [QueryResult::Record(account), QueryResult::Record(external), QueryResult::Record(disabled)] =
            &query_result[..]
        else {
            return Err(no_response_error());
        };
        let external = external.as_ref().and_then(|record| ExternalIdentity::parse(&record.value));
        let disabled = disabled.as_ref().map(|record| DisabledRecord::recover(&record.value));
        Ok(account.as_ref().map(|_| ExternalAccountState {
            is_external: external.is_some(),
            identity: external.unwrap_or_default(),
            is_disabled: disabled.is_some(),
            suspension: disabled
                .filter(DisabledRecord::is_by_provider)
                .and_then(|disabled| disabled.provider_cause()),
        }))
    }

    /// True if only an operator may give this name out, or nobody.
    pub async fn is_reserved(&self, jid: &BareJid) -> ControlResult<bool> {
        // An address may follow RFC 6122, but the name of an account must follow RFC 7622.
        let name = jid.local().filter(|name| stentor_xmpp::prepare_localpart(name).is_ok());
        let Some(name) = name else { return Ok(true) };
        if stentor_xmpp::is_guest(jid) {
            return Ok(true);
        }
        match &self
            .administration
            .read(EntityKey::User(jid.to_domain()), vec![removed_name_query(name)])
            .await[..]
        {
            [removed @ QueryResult::Record(_)] => {
                let host = self.administration.hosts().get(jid.domain()).cloned();
                let expiry_time = self.administration.hosts().expiry_time(JobContext::now());
                let was_removed = matches!(removed, QueryResult::Record(Some(_)));
                Ok(is_name_reserved(Some(removed), host.as_deref(), expiry_time)
                    || was_removed && crate::cleanups::is_being_erased(&self.administration, jid).await?)
            }
            _ => Err(no_response_error()),
        }
    }

    /// True if the person's token was issued before its domain or an account with this name was removed, and so was
    /// meant for an earlier account. A token without `iat` can be of any age. False while the name is reserved, which
    /// has its own error.
    ///
    /// # Errors
    /// The store did not respond.
    pub(super) async fn is_for_removed_account(
        &self,
        jid: &BareJid,
        identity: &ProviderIdentity,
    ) -> ControlResult<bool> {
        let (Some(_), Some(name)) = (&identity.claims, jid.local()) else { return Ok(false) };
        let issued_at = identity.issued_at.unwrap_or(0);
        // The removal of a domain erases its records of removed names.
        let next_second = issued_at.saturating_add(1).saturating_mul(1_000);
        if self.administration.hosts().domains.is_removed_since(jid.domain(), next_second) {
            return Ok(true);
        }
        let host = EntityKey::User(jid.to_domain());
        let removed = match self.administration.read(host, vec![removed_name_query(name)]).await.pop() {
            Some(QueryResult::Record(Some(removed))) => removed,
            Some(QueryResult::Record(None)) => return Ok(false),
            _ => return Err(no_response_error()),
        };
        let Some(QueryResult::Record(created)) =
            self.administration.read(EntityKey::User(jid.clone()), vec![CreationRecord::query()]).await.pop()
        else {
            return Err(no_response_error());
        };
        if created.is_none() && self.is_reserved(jid).await? {
            return Ok(false);
        }
        Ok(is_issued_before_removal(issued_at, &removed, created.as_ref()))
    }

    /// Creates the account or links it to the provider, and lifts a suspension by the provider. It writes nothing if
    /// nothing changes.
    ///
    /// # Errors
    /// The store did not respond, or the account is being imported.
    pub async fn admit(&self, jid: &BareJid, identity: &ProviderIdentity) -> ControlResult<AdmissionOutcome> {
        self.admit_newcomer(jid, identity, ready(Ok(false))).await
    }

    /// Admits a person as [`Self::admit`] does. `is_restricted` is awaited only if the account has to be created.
    pub(super) async fn admit_newcomer(
        &self,
        jid: &BareJid,
        identity: &ProviderIdentity,
        is_restricted: impl Future<Output = ControlResult<bool>>,
    ) -> ControlResult<AdmissionOutcome> {
        self.admit_with(jid, identity, None, false, is_restricted).await
    }

    /// Admits a person as `admit` does, and replaces the id that the account has with this person's.
    ///
    /// # Errors
    /// The store did not respond, or the account is being imported.
    pub async fn relink(
        &self,
        jid: &BareJid,
        identity: &ProviderIdentity,
    ) -> ControlResult<AdmissionOutcome> {
        self.admit_with(jid, identity, None, true, ready(Ok(false))).await
    }

    /// Admits a person as [`Self::admit`] does, and records that the person has just shown a signed token.
    /// If the previous one was shown before `expiry_cutoff`, the tokens of the account's devices are revoked.
    pub(super) async fn admit_confirmed(
        &self,
        jid: &BareJid,
        identity: &ProviderIdentity,
        expiry_cutoff: u64,
    ) -> ControlResult<AdmissionOutcome> {
        self.admit_with(jid, identity, Some(expiry_cutoff), false, ready(Ok(false))).await
    }

    /// Only a login with a signed token has an `expiry_cutoff`.
    async fn admit_with(
        &self,
        jid: &BareJid,
        identity: &ProviderIdentity,
        expiry_cutoff: Option<u64>,
        relinks: bool,
        is_restricted: impl Future<Output = ControlResult<bool>>,
    ) -> ControlResult<AdmissionOutcome> {
        let is_bad = |text: &String| {
            text.len() > crate::limits::EXTERNAL_ID_BYTES_MAX || text.contains(char::is_control)
        };
        if identity.id.iter().chain(&identity.password_changed).any(is_bad) {
            return Err(ControlError::refused(
                "the provider's id or timestamp for the user is too long, or is not text",
            ));
        }
        let is_confirmed = expiry_cutoff.is_some();
        let password_changed = password_change(identity).map(str::to_owned);
        let issuer = || identity.id.is_some().then(|| identity.issuer.clone());
        match self.external_state(jid).await? {
            Some(state) if !is_confirmed && !relinks && state.is_up_to_date(identity) => {
                return Ok(AdmissionOutcome::Admitted);
            }
            Some(_) => {}
            None if self.is_reserved(jid).await? => return Ok(AdmissionOutcome::Reserved),
            None => match self
                .send_command(
                    jid,
                    CreateExternalAccount {
                        id: identity.id.clone(),
                        issuer: issuer(),
                        is_confirmed,
                        is_by_operator: false,
                        is_restricted: is_restricted.await?
                            && self.administration.level().allows(FormatChange::KeptRestrictions),
                        is_successor: false,
                        password_changed: password_changed.clone(),
                    },
                )
                .await?
            {
                Some(CommandReply::Done) => {
                    tracing::info!(account = %jid, "created an account for a login provider's user");
                    return Ok(AdmissionOutcome::Created);
                }
                // Another login was quicker.
                Some(CommandReply::Exists) => {}
                _ => {
                    return Err(ControlError::unavailable(
                        "could not create the account; an import may be in progress",
                    ));
                }
            },
        }
        let Some(CommandReply::Response(response)) = self
            .send_command(
                jid,
                AdmitLogin {
                    id: identity.id.clone(),
                    issuer: issuer(),
                    is_confirmed,
                    relinks,
                    password_changed,
                    expiry_cutoff,
                },
            )
            .await?
        else {
            return Err(no_response_error());
        };
        match AdmitLoginResponse::decode(response.payload().as_ref()) {
            Some(AdmitLoginResponse::LoginAdmitted(_)) => Ok(AdmissionOutcome::Admitted),
            Some(AdmitLoginResponse::AccountDisabled(_)) => Ok(AdmissionOutcome::Disabled),
            Some(AdmitLoginResponse::IdentityMismatch(_)) => Ok(AdmissionOutcome::OtherIdentity),
            _ => Err(no_response_error()),
        }
    }

    /// Creates an account for an operator, who may also give out the name of a removed one.
    pub async fn create(&self, jid: &BareJid) -> ControlResult<()> {
        let reply = self
            .send_command(
                jid,
                CreateExternalAccount {
                    id: None,
                    issuer: None,
                    is_confirmed: false,
                    is_by_operator: true,
                    is_restricted: false,
                    is_successor: self.is_reserved(jid).await?,
                    password_changed: None,
                },
            )
            .await?;
        check_reply(&EntityKey::User(jid.clone()), reply).map(drop)
    }

    /// Disables an account for its provider, which ends its sessions, tokens and pushes. Does nothing if there is none,
    /// or if it is disabled. Only the log gets the reason.
    ///
    /// # Errors
    /// The store did not respond.
    pub async fn suspend(&self, jid: &BareJid, reason: &str) -> ControlResult<()> {
        if self.external_state(jid).await?.is_none_or(|state| state.is_disabled) {
            return Ok(());
        }

        self.execute_command(
            jid,
            SuspendAccount { reason: Some("the login provider no longer admits this person".into()) },
        )
        .await?;
        tracing::info!(account = %jid, reason, "disabled an account because its login provider no longer admits the user");
        Ok(())
    }

    /// Ends the sessions of an account that has shown no signed token since this time.
    pub(super) async fn expire_sessions(&self, jid: &BareJid, before: u64) -> ControlResult<()> {
        self.execute_command(jid, ExpireSessions { before }).await
    }

    async fn execute_command(&self, jid: &BareJid, element: impl InternalElement) -> ControlResult<()> {
        match self.send_command(jid, element).await? {
            Some(CommandReply::Response(response)) if !response.is_error() => Ok(()),
            Some(CommandReply::NotFound) => Ok(()),
            _ => Err(no_response_error()),
        }
    }

    async fn send_command(
        &self,
        jid: &BareJid,
        element: impl InternalElement,
    ) -> ControlResult<Option<CommandReply>> {
        let mut request = Stanza::iq(IqType::Set, "provider");
        request.push(&element.to_element());
        Ok(self.administration.request(EntityKey::User(jid.clone()), EntityCommand::Request(request)).await)
    }
}

/// The last change of a person's password, as an account records it.
fn password_change(identity: &ProviderIdentity) -> Option<&str> {
    match (identity.issuer.as_str(), identity.password_changed.as_deref()) {
        // Active Directory sets `pwdLastSet` to zero while the user must change the password. From a web service, zero
        // means that the password has never changed.
        ("ldap", Some("0")) => Some(PASSWORD_WAS_RESET),
        (_, time) => time,
    }
}

fn no_response_error() -> ControlError {
    ControlError::unavailable("the store did not respond; try again")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn zero_is_a_password_reset_only_in_a_directory() {
        let mut identity = ExternalIdentity::default();
        identity.password_changed = Some("134432757000000000".to_owned());
        let account =
            ExternalAccountState { is_external: true, identity, is_disabled: false, suspension: None };
        for (issuer, expected) in [("ldap", true), ("http", false)] {
            let person = ProviderIdentity {
                issuer: issuer.to_owned(),
                password_changed: Some("0".to_owned()),
                ..ProviderIdentity::default()
            };
            assert_eq!(account.is_password_outdated(&person), expected, "{issuer}");
        }
    }
}
