//! Password reset links, as their web page uses them. Setting a new password counts against the limits of its address
//! like a client's connection.

use super::SessionServices;
use super::account_input::{AccountFormError, AccountInputError};
use super::invitations::send_request;
use std::net::IpAddr;
use std::time::Instant;
use stentor_runtime::PasswordOrigin;
use stentor_runtime::protocol::accounts::{CheckReset, UseReset};
use stentor_xmpp::{BareJid, StanzaCondition};

impl SessionServices {
    /// Checks a link to reset a password.
    ///
    /// # Errors
    /// `item-not-found` if the link is unknown, was used, or has expired. The error does not reveal whether the account
    /// exists.
    pub async fn check_reset(&self, account: &BareJid, token: &str) -> Result<(), StanzaCondition> {
        let is_served = self.runtime.hosts().get(account.domain()).is_some();
        if !is_served || account.local().is_none() || !token.bytes().all(|byte| byte.is_ascii_hexdigit()) {
            return Err(StanzaCondition::ItemNotFound);
        }
        send_request(&self.runtime, account, CheckReset { token: token.into() }).await
    }

    /// Sets a password, and uses the link up. The account's sessions end.
    ///
    /// # Errors
    /// Those of [`Self::check_reset`], or no account may have this password.
    pub async fn reset_password(
        &self,
        address: IpAddr,
        account: &BareJid,
        token: &str,
        password: String,
    ) -> Result<(), AccountFormError> {
        let (_connection_guard, mut login) =
            self.addresses.admit(address, Instant::now()).ok_or(StanzaCondition::ResourceConstraint)?;
        // Checked before the password is hashed, which is the most expensive step.
        self.check_reset(account, token).await?;
        self.check_password_length(&password, PasswordOrigin::Page)?;
        let keys = self.runtime.derive_keys(password).await.ok_or(AccountInputError::InvalidPassword)?;
        let keys = str::from_utf8(&keys).map_err(|_| StanzaCondition::InternalServerError)?;
        send_request(&self.runtime, account, UseReset { token: token.into(), keys: keys.into() }).await?;
        login.exempt();
        tracing::info!(%account, %address, "changed a password through a reset link");
        Ok(())
    }
}
