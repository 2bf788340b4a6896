//! Checks a password that arrives outside a stream, such as at the console.

use crate::Services;
use crate::addresses::Attempt;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Instant;
use stentor_auth::{Iterations, PlainCheck, ProviderLogin, SaslFailure};
use stentor_xmpp::{BareJid, Condition};

impl Services {
    /// Checks an account's password, within the limits that logins of `address` have. For an account that does not
    /// exist, this takes as long as with so many `iterations`.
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
    ) -> Result<(), Condition> {
        let entered = self.addresses.enter(address, Instant::now());
        let (_counted, mut login) = entered.ok_or(Condition::ResourceConstraint)?;
        let Attempt::After(delay) = login.begin_attempt(account, Instant::now()) else {
            return Err(Condition::ResourceConstraint);
        };
        tokio::time::sleep(delay).await;
        let is_right = match self.providers.has_provider(account.domain()) {
            true => self.ask_provider(account, password).await,
            false => self.check_stored(account, password, iterations).await,
        };
        if login.is_barred(Instant::now()) {
            return Err(Condition::ResourceConstraint);
        }
        login.end_attempt();
        if !is_right.inspect_err(|_| login.excuse())? {
            login.failed(Some(account), Instant::now());
            tracing::info!(%account, %address, "authentication failed");
            return Err(Condition::NotAuthorized);
        }
        login.succeeded(account, Instant::now());
        Ok(())
    }

    async fn check_stored(
        &self,
        account: &BareJid,
        password: &str,
        iterations: Iterations,
    ) -> Result<bool, Condition> {
        let found = self.credentials.credential(account).await.map_err(|_| Condition::InternalServerError)?;
        let Ok(password) = stentor_xmpp::prepare_password(password) else { return Ok(false) };
        let secret = self.settings.load().secret().clone();
        let check = PlainCheck::new(found, account, password.into_owned().into(), &secret, iterations);
        let _permit = self.checks.acquire().await.ok();
        let verdict = tokio::task::spawn_blocking(move || check.run()).await;
        Ok(verdict.map_err(|_| Condition::InternalServerError)?.is_right())
    }

    async fn ask_provider(&self, account: &BareJid, password: &str) -> Result<bool, Condition> {
        let (domain, secret) = (account.domain().to_owned(), password.to_owned().into());
        let login = ProviderLogin { domain, account: Some(account.clone()), secret };
        match Arc::clone(&self.providers).verify(login).await {
            Err(SaslFailure::TemporaryAuthFailure) => Err(Condition::RemoteServerTimeout),
            verdict => Ok(verdict.is_ok()),
        }
    }
}
