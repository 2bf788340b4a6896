//! Decides a login in a domain that has a provider. Reasons go to the log, and never to the client.

use crate::requests::understood;
use std::sync::Arc;
use stentor_engine::{Command, Key};
use stentor_entities::protocol::{Internal, scripts::Claims};
use stentor_entities::scripts::Hook;

use stentor_auth::{Asked, Fault, LoginProviders, ProviderLogin, ProviderVerdict, SaslFailure};
use stentor_logins::{Jwt, Login, Person, Provider, Refusal, Standing, Steps, Unavailable};
use stentor_xmpp::BareJid;

use super::{Admission, Gate, Outcome, Providers};
use crate::limits::TRUSTED_IN_OUTAGE;
use crate::{Answer, Context, ControlError};

impl LoginProviders for Providers {
    fn has_provider(&self, domain: &str) -> bool {
        self.of(domain).is_some()
    }

    /// The call continues if the client leaves. Otherwise leaving would be a way past the limit on calls.
    fn verify(self: Arc<Self>, login: ProviderLogin) -> Asked<ProviderVerdict> {
        let call = tokio::spawn(async move { self.log_in(&login).await });
        Box::pin(async move { call.await.unwrap_or(Err(SaslFailure::TemporaryAuthFailure)) })
    }

    fn confirm(self: Arc<Self>, account: BareJid, seen: u64) -> Asked<Result<bool, Fault>> {
        let call = tokio::spawn(async move { self.still_admits(&account, seen).await });
        Box::pin(async move { call.await.map_err(Fault::new)?.map_err(Fault::new) })
    }
}

impl Gate {
    /// The account whose password or token this is. It changes nothing.
    pub async fn identify(
        &self,
        login: &ProviderLogin,
        steps: &mut Steps,
    ) -> Result<(BareJid, Person), Refusal> {
        let ProviderLogin { domain, account, secret } = login;
        let user = account.as_ref().and_then(BareJid::local);
        let person = self.verify(Login { user, domain, secret }, steps).await?;
        match (BareJid::new(Some(&person.user), domain), account) {
            (Err(why), _) => {
                Err(Refusal::Denied(format!("no address can have the name {:?}: {why}", person.user)))
            }
            (Ok(proved), Some(named)) if proved != *named => {
                Err(Refusal::Denied(format!("this is the login of {proved}, not of {named}")))
            }
            (Ok(proved), _) => Ok((proved, person)),
        }
    }
}

impl Admission {
    /// Why the person cannot log in, if that is so.
    pub fn obstacle(self) -> Option<&'static str> {
        match self {
            Self::Created | Self::Admitted => None,
            Self::Disabled => Some("an operator has disabled the account"),
            Self::OtherPerson => Some(
                "the account belongs to an earlier person with this name; `stentor user enable` hands it over with its data",
            ),
            Self::Reserved => Some(
                "the name is that of a removed account, which only `stentor user create` gives out again, or no account may have it",
            ),
        }
    }
}

/// The time before which a signed token no longer keeps sessions and devices logged in.
pub(super) fn lapsed_before(jwt: &Jwt) -> u64 {
    Context::now().saturating_sub(jwt.session_time().as_millis() as u64)
}

impl Providers {
    async fn log_in(&self, login: &ProviderLogin) -> ProviderVerdict {
        // A reload has removed the provider since the stream began.
        let gate = self.of(&login.domain).ok_or(SaslFailure::TemporaryAuthFailure)?;
        let (failure, reason) = match self.decide(&gate, login).await {
            Ok((account, admission)) => match admission.obstacle() {
                None => {
                    self.count(Outcome::Accepted);
                    return Ok(account);
                }
                Some(reason) => (SaslFailure::AccountDisabled, reason.to_owned()),
            },
            Err(Refusal::Denied(reason)) => (SaslFailure::NotAuthorized, reason),
            Err(Refusal::Unavailable(Unavailable(reason))) => {
                self.count(Outcome::Unavailable);
                gate.report(&login.domain, &reason);
                return Err(SaslFailure::TemporaryAuthFailure);
            }
        };
        self.count(Outcome::Denied);
        // The limits on failures of an address also limit these lines.
        let account = login.account.as_ref().map_or(login.domain.as_str(), BareJid::as_str);
        tracing::info!(account, reason, "refused a login for its provider");
        Err(failure)
    }

    async fn decide(&self, gate: &Gate, login: &ProviderLogin) -> Result<(BareJid, Admission), Refusal> {
        let (account, person) = gate.identify(login, &mut Steps::default()).await?;
        let admission = match gate.provider {
            Provider::Jwt(_) => self.admit_confirmed(&account, &person).await,
            _ => self.admit(&account, &person).await,
        };
        let admission = admission.map_err(|error| Unavailable(error.message))?;
        let hosts = self.administration.hosts();
        let has_scripts = Hook::NAMED.iter().any(|(_, hook)| hosts.has_hook(*hook, account.domain()));
        if let Some(json) = person.claims.filter(|_| has_scripts && admission.obstacle().is_none()) {
            let key = Key::User(account.clone());
            let reply = self.administration.ask(key.clone(), Command::Request(Claims { json }.to_iq())).await;
            understood(&key, reply).map_err(|error| Unavailable(error.message))?;
        }
        Ok((account, admission))
    }

    /// See [`LoginProviders::confirm`]. If the provider says no, the account is disabled.
    pub async fn still_admits(&self, account: &BareJid, seen: u64) -> Answer<bool> {
        let Some(gate) = self.of(account.domain()) else { return Ok(true) };
        if let Provider::Jwt(jwt) = &gate.provider {
            return Ok(self
                .external_state(account)
                .await?
                .is_some_and(|it| it.person.confirmed >= lapsed_before(jwt)));
        }
        match gate
            .standing(account.local().unwrap_or_default(), account.domain(), &mut Steps::default())
            .await
        {
            Ok(Standing::Enabled(person)) => {
                // The permit was checked before the account learns of the new password, which ends it.
                let known = self.external_state(account).await?;
                let has_ended =
                    known.is_some_and(|it| it.person.password_changed.is_some() && it.lags_behind(&person));
                Ok(self.admit(account, &person).await?.obstacle().is_none() && !has_ended)
            }
            Ok(Standing::Disabled(reason)) => self.suspend(account, &reason).await.map(|()| false),
            Ok(Standing::Unknown) => Ok(true),
            Err(Unavailable(reason)) => {
                gate.report(account.domain(), &reason);
                let is_trusted = Context::now() < seen.saturating_add(TRUSTED_IN_OUTAGE.as_millis() as u64);
                is_trusted
                    .then_some(true)
                    .ok_or_else(|| ControlError::unavailable("the login provider does not answer"))
            }
        }
    }
}
