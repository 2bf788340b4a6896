//! Authenticates an account at the console or at the account page. Both follow the rules of an app's login.

use std::net::IpAddr;

use stentor_auth::Iterations;
use stentor_entity_core::protocol::scripts::LoginCheck;
use stentor_net::LoginAttempt;
use stentor_xmpp::{BareJid, StanzaCondition};

use crate::{AdminContext, Caller, ControlError, OperationResult};

/// A web page at which an account logs in.
#[derive(Clone, Copy)]
pub(crate) enum LoginPageKind {
    Console,
    Account,
}

impl LoginPageKind {
    /// The value of `mechanism` in a script's `login` hook.
    fn mechanism(self) -> &'static str {
        match self {
            Self::Console => LoginCheck::CONSOLE,
            Self::Account => LoginCheck::ACCOUNT_PAGE,
        }
    }
}

/// The outcome of a login to the account page.
#[derive(Debug)]
pub enum OwnerLoginOutcome {
    /// The login, with its secret.
    Admitted(String),
    /// The password is right, but the account is disabled. An app learns that too (RFC 6120 6.5.2).
    Disabled,
    /// The password is right, but the account is deleted.
    Deleted {
        /// The time until which it can be restored, in milliseconds since 1970 UTC.
        erase_at: u64,
    },
    /// The password is wrong, or the login is refused without a reason.
    Refused,
}

impl AdminContext {
    /// Logs in to the console by password. Returns the caller and the login's secret. `None` if the password is wrong, or
    /// the account has no role in force.
    ///
    /// # Errors
    /// The second factor or a script refuses the login, there were too many wrong passwords, or the store has not
    /// responded.
    pub async fn log_in_administrator(
        &self,
        address: IpAddr,
        jid: &BareJid,
        password: &str,
        code: &str,
    ) -> OperationResult<Option<(Caller, String)>> {
        let Some(proof) = self.prove_password(address, jid, password).await? else { return Ok(None) };
        let Some(caller) = self.caller_for_account(jid).await? else { return Ok(None) };
        // This comes first, so that a refused login does not use up a recovery code.
        if !self.admit_page_login(LoginPageKind::Console, jid, address).await? {
            return Ok(None);
        }
        self.check_second_factor(jid, code).await?;
        Ok(Some((caller, self.store_administrator_login(proof, address).await?)))
    }

    /// Logs in to the account page.
    ///
    /// # Errors
    /// A script refuses the login, a rate limit is exceeded, or the store has not responded.
    pub async fn log_in_owner(
        &self,
        address: IpAddr,
        jid: &BareJid,
        password: &str,
    ) -> OperationResult<OwnerLoginOutcome> {
        let Some(proof) = self.prove_password(address, jid, password).await? else {
            return Ok(OwnerLoginOutcome::Refused);
        };
        if self.admit_page_login(LoginPageKind::Account, jid, address).await? {
            return self.store_owner_login(jid, proof, address).await.map(OwnerLoginOutcome::Admitted);
        }
        Ok(match self.disabled_record(jid).await?.map(|record| record.deletion) {
            Some(Some(deletion)) => OwnerLoginOutcome::Deleted { erase_at: deletion.erase_at },
            Some(None) => OwnerLoginOutcome::Disabled,
            None => OwnerLoginOutcome::Refused,
        })
    }

    /// Returns the secret of a new login for an owner who has just set this password on the account page. `None` if it
    /// has changed again.
    ///
    /// # Errors
    /// A rate limit is exceeded, or the store has not responded.
    pub async fn renew_owner_login(
        &self,
        address: IpAddr,
        jid: &BareJid,
        password: &str,
    ) -> OperationResult<Option<String>> {
        let Some(proof) = self.prove_password(address, jid, password).await? else { return Ok(None) };
        self.store_owner_login(jid, proof, address).await.map(Some)
    }

    /// Applies the rules of all logins. False if the account is not active. A script's refusal is an error with its text.
    pub(crate) async fn admit_page_login(
        &self,
        page: LoginPageKind,
        jid: &BareJid,
        address: IpAddr,
    ) -> OperationResult<bool> {
        let attempt = LoginAttempt { account: jid.clone(), address, mechanism: page.mechanism() };
        let Err(refusal) = self.services.admit_login(attempt).await else { return Ok(true) };
        match (refusal.condition, refusal.text) {
            (StanzaCondition::InternalServerError, text) => Err(ControlError::unavailable(
                text.unwrap_or_else(|| "the login could not be checked; try again".to_owned()),
            )),
            (_, Some(text)) => Err(ControlError::forbidden(text)),
            (_, None) => Ok(false),
        }
    }

    /// True if this is the account's password. Wrong ones count against `address`, as at a client's login.
    ///
    /// # Errors
    /// There were too many wrong passwords, or the store or the login provider has not responded.
    pub async fn verify_password(
        &self,
        address: IpAddr,
        jid: &BareJid,
        password: &str,
    ) -> OperationResult<bool> {
        let iterations = u32::try_from(self.config().auth.scram_iterations).ok().and_then(Iterations::new);
        let iterations = iterations.ok_or_else(ControlError::failed)?;
        match self.services.check_password(address, jid, password, iterations).await {
            Ok(()) => Ok(true),
            Err(StanzaCondition::NotAuthorized) => Ok(false),
            Err(StanzaCondition::ResourceConstraint) => {
                Err(ControlError::too_many_requests("too many wrong passwords; try again in a few minutes"))
            }
            Err(StanzaCondition::RemoteServerTimeout) => {
                Err(ControlError::unavailable("the login provider did not respond; try again"))
            }
            Err(_) => Err(ControlError::unavailable("the store did not respond; try again")),
        }
    }
}
