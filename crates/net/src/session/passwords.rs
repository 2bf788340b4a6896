//! Checks a password that arrives outside a stream, such as at the console.

use crate::SessionServices;
use crate::addresses::LoginDecision;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Instant;
use stentor_auth::{Iterations, PasswordCheck, PasswordForms, ProviderLogin, SaslFailure};
use stentor_xmpp::{BareJid, StanzaCondition};

impl SessionServices {
    /// Checks an account's password, within the login limits of `address`. For an account that does not exist, this
    /// takes as long as a check with `iterations` iterations.
    ///
    /// # Errors
    /// `not-authorized` for a wrong password, `resource-constraint` after too many, otherwise a fault of the server
    /// or of the domain's provider.
    pub async fn check_password(
        self: &Arc<Self>,
        address: IpAddr,
        account: &BareJid,
        password: &str,
        iterations: Iterations,
    ) -> Result<(), StanzaCondition> {
        let guards = self.addresses.admit(address, Instant::now());
        let (_connection_guard, mut login) = guards.ok_or(StanzaCondition::ResourceConstraint)?;
        let LoginDecision::AllowedAfter(delay) = login.begin_attempt(account, Instant::now()) else {
            return Err(StanzaCondition::ResourceConstraint);
        };
        tokio::time::sleep(delay).await;
        let is_right = match self.providers.has_provider(account.domain()) {
            true => self.check_with_provider(account, password).await,
            false => self.check_stored(account, password, iterations).await,
        };
        if login.is_blocked(Instant::now()) {
            return Err(StanzaCondition::ResourceConstraint);
        }
        login.end_attempt();
        if is_right.is_err() {
            login.exempt();
        }
        if !is_right? {
            login.record_failure(Some(account), Instant::now());
            tracing::info!(%account, %address, "authentication failed");
            return Err(StanzaCondition::NotAuthorized);
        }
        login.record_success(account, Instant::now());
        Ok(())
    }

    async fn check_stored(
        &self,
        account: &BareJid,
        password: &str,
        iterations: Iterations,
    ) -> Result<bool, StanzaCondition> {
        let found =
            self.credentials.credential(account).await.map_err(|_| StanzaCondition::InternalServerError)?;
        let Some(password) = PasswordForms::new(password) else { return Ok(false) };
        let secret = self.settings.load().secret().clone();
        let check = PasswordCheck::new(found, account, password, &secret, iterations);
        let _permit = self.password_check_permits.acquire().await.ok();
        let verdict = tokio::task::spawn_blocking(move || check.run()).await;
        Ok(verdict.map_err(|_| StanzaCondition::InternalServerError)?.is_valid())
    }

    async fn check_with_provider(&self, account: &BareJid, password: &str) -> Result<bool, StanzaCondition> {
        let domain = account.domain().to_owned();
        let secret = password.to_owned().into();
        let login = ProviderLogin { domain, account: Some(account.clone()), secret };
        match Arc::clone(&self.providers).verify(login).await {
            Err(SaslFailure::TemporaryAuthFailure) => Err(StanzaCondition::RemoteServerTimeout),
            verdict => Ok(verdict.is_ok()),
        }
    }
}
