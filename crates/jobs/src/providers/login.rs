//! Decides a login in a domain that has a provider. Reasons go to the log, and never to the client.

use crate::requests::check_reply;
use std::sync::Arc;
use stentor_engine::{EntityCommand, EntityKey};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::scripts::LoginClaims;
use stentor_entity_core::scripts::ScriptHook;

use stentor_auth::{
    AuthBackendError, LoginProviders, ProviderFuture, ProviderLogin, ProviderVerdict, SaslFailure,
};
use stentor_logins::{
    JwtProvider, LoginCredentials, LoginProvider, LoginTrace, ProviderIdentity, ProviderLoginError,
    ProviderUnavailableError, ProviderUserStatus,
};
use stentor_xmpp::BareJid;

use super::{AdmissionOutcome, LimitedProvider, ProviderOutcome, ProviderRegistry};
use crate::limits::OUTAGE_GRACE_PERIOD;
use crate::{ControlError, ControlResult, JobContext};

impl LoginProviders for ProviderRegistry {
    fn has_provider(&self, domain: &str) -> bool {
        self.for_domain(domain).is_some()
    }

    fn uses_signed_tokens(&self, domain: &str) -> bool {
        self.for_domain(domain).is_some_and(|limited| matches!(limited.provider, LoginProvider::Jwt(_)))
    }

    /// The call continues if the client disconnects. Otherwise a disconnect would bypass the concurrency limit.
    fn verify(self: Arc<Self>, login: ProviderLogin) -> ProviderFuture<ProviderVerdict> {
        let call = tokio::spawn(async move { self.log_in(&login).await });
        Box::pin(async move { call.await.unwrap_or(Err(SaslFailure::TemporaryAuthFailure)) })
    }

    fn confirm(
        self: Arc<Self>,
        account: BareJid,
        seen: u64,
    ) -> ProviderFuture<Result<bool, AuthBackendError>> {
        let call = tokio::spawn(async move { self.is_still_admitted(&account, seen).await });
        Box::pin(async move { call.await.map_err(AuthBackendError::new)?.map_err(AuthBackendError::new) })
    }
}

impl LimitedProvider {
    /// Returns the account that the password or token belongs to. Changes nothing.
    pub async fn identify(
        &self,
        login: &ProviderLogin,
        login_trace: &mut LoginTrace,
    ) -> Result<(BareJid, ProviderIdentity), ProviderLoginError> {
        let ProviderLogin { domain, account, secret } = login;
        let user = account.as_ref().and_then(BareJid::local);
        let identity = self.verify(LoginCredentials { user, domain, secret }, login_trace).await?;
        match (BareJid::new(Some(&identity.user), domain), account) {
            (Err(why), _) => Err(ProviderLoginError::Denied(format!(
                "{:?} is not a valid account name: {why}",
                identity.user
            ))),
            (Ok(proved), Some(named)) if proved != *named => {
                Err(ProviderLoginError::Denied(format!("the credentials belong to {proved}, not to {named}")))
            }
            (Ok(proved), _) => Ok((proved, identity)),
        }
    }
}

impl AdmissionOutcome {
    /// The reason why the user cannot log in. `None` if the login is allowed.
    pub fn rejection_reason(self) -> Option<&'static str> {
        match self {
            Self::Created | Self::Admitted => None,
            Self::Disabled => Some("an operator has disabled the account"),
            Self::OtherIdentity => Some(
                "the account belongs to a previous user with this name; `stentor user enable` \
                 hands it over with its data",
            ),
            Self::Reserved => Some(
                "the name is not allowed, or belongs to a deleted account; only `stentor user \
                 create` can reuse a deleted account's name",
            ),
        }
    }
}

/// The time before which a signed token no longer keeps sessions and devices logged in.
pub(super) fn token_expiry_cutoff(jwt: &JwtProvider) -> u64 {
    JobContext::now().saturating_sub(jwt.session_ttl().as_millis() as u64)
}

impl ProviderRegistry {
    async fn log_in(&self, login: &ProviderLogin) -> ProviderVerdict {
        // A reload has removed the provider since the stream began.
        let provider = self.for_domain(&login.domain).ok_or(SaslFailure::TemporaryAuthFailure)?;
        let (failure, reason) = match self.decide(&provider, login).await {
            Ok((account, admission)) => match admission.rejection_reason() {
                None => {
                    self.record_outcome(ProviderOutcome::Accepted);
                    return Ok(account);
                }
                Some(reason) => (SaslFailure::AccountDisabled, reason.to_owned()),
            },
            Err(ProviderLoginError::Denied(reason)) => (SaslFailure::NotAuthorized, reason),
            Err(ProviderLoginError::Expired(reason)) => (SaslFailure::CredentialsExpired, reason),
            Err(ProviderLoginError::Unavailable(ProviderUnavailableError(reason))) => {
                self.record_outcome(ProviderOutcome::Unavailable);
                provider.log_outage(&login.domain, &reason);
                return Err(SaslFailure::TemporaryAuthFailure);
            }
        };
        self.record_outcome(ProviderOutcome::Denied);
        // The per-address limits bound these log lines, unless the client has genuine credentials.
        let account = login.account.as_ref().map_or(login.domain.as_str(), BareJid::as_str);
        tracing::info!(account, reason, "refused a login that needs a login provider");
        Err(failure)
    }

    async fn decide(
        &self,
        provider: &LimitedProvider,
        login: &ProviderLogin,
    ) -> Result<(BareJid, AdmissionOutcome), ProviderLoginError> {
        let (account, person) = provider.identify(login, &mut LoginTrace::default()).await?;
        self.check_token_age(&account, &person).await?;
        let admission = match &provider.provider {
            LoginProvider::Jwt(jwt) => {
                self.admit_confirmed(&account, &person, token_expiry_cutoff(jwt)).await
            }
            LoginProvider::Ldap(ldap) => {
                let is_restricted = Box::pin(self.is_restricted_newcomer(provider, ldap, &account));
                self.admit_newcomer(&account, &person, is_restricted).await
            }
            LoginProvider::Http(_) => self.admit(&account, &person).await,
        };
        let admission = admission.map_err(|error| ProviderUnavailableError(error.to_string()))?;
        let hosts = self.administration.hosts();
        let has_scripts = ScriptHook::NAMED.iter().any(|(_, hook)| hosts.has_hook(*hook, account.domain()));
        if has_scripts
            && admission.rejection_reason().is_none()
            && let Some(json) = person.claims
        {
            let key = EntityKey::User(account.clone());
            let reply = self
                .administration
                .request(key.clone(), EntityCommand::Request(LoginClaims { json }.to_iq()))
                .await;
            check_reply(&key, reply).map_err(|error| ProviderUnavailableError(error.to_string()))?;
        }
        Ok((account, admission))
    }

    /// Refuses a token that may have been issued for an earlier account with this name. Changes nothing.
    ///
    /// # Errors
    /// The token is that old, or the store did not respond.
    pub async fn check_token_age(
        &self,
        account: &BareJid,
        person: &ProviderIdentity,
    ) -> Result<(), ProviderLoginError> {
        match self.is_for_removed_account(account, person).await {
            Ok(false) => Ok(()),
            // A new token from this issuer would not help.
            Ok(true) if person.issued_at.is_none() => Err(ProviderLoginError::Denied(
                "the token has no iat, so it may be from before the deletion of an account with this name; make \
                 the issuer add that claim"
                    .to_owned(),
            )),
            Ok(true) => Err(ProviderLoginError::Expired(
                "the token's iat is before the deletion of an account with this name; if the token is new, check \
                 the clocks of this server and the issuer"
                    .to_owned(),
            )),
            Err(error) => Err(ProviderUnavailableError(error.to_string()).into()),
        }
    }

    /// Implements [`LoginProviders::confirm`]. If the provider reports the user as disabled, the account is disabled.
    pub async fn is_still_admitted(&self, account: &BareJid, seen: u64) -> ControlResult<bool> {
        let Some(provider) = self.for_domain(account.domain()) else { return Ok(true) };
        if let LoginProvider::Jwt(jwt) = &provider.provider {
            return Ok(self
                .external_state(account)
                .await?
                .is_some_and(|state| state.identity.confirmed >= token_expiry_cutoff(jwt)));
        }
        match provider
            .account_status(account.local().unwrap_or_default(), account.domain(), &mut LoginTrace::default())
            .await
        {
            Ok(ProviderUserStatus::Enabled(identity)) => {
                // The permit was checked before the account records the password change, which revokes it.
                let known = self.external_state(account).await?;
                let has_ended = known.is_some_and(|state| {
                    state.identity.password_changed.is_some() && state.is_password_outdated(&identity)
                });
                Ok(self.admit(account, &identity).await?.rejection_reason().is_none() && !has_ended)
            }
            Ok(ProviderUserStatus::Disabled(reason)) => self.suspend(account, &reason).await.map(|()| false),
            Ok(ProviderUserStatus::Unknown) => Ok(true),
            Err(ProviderUnavailableError(reason)) => {
                provider.log_outage(account.domain(), &reason);
                let is_trusted =
                    JobContext::now() < seen.saturating_add(OUTAGE_GRACE_PERIOD.as_millis() as u64);
                is_trusted.then_some(true).ok_or_else(|| {
                    ControlError::unavailable(
                        "the login provider does not respond; run \
                        `stentor check login` to find the failing step",
                    )
                })
            }
        }
    }
}
