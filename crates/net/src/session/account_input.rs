//! Checks the username and the password that somebody has chosen, in an app or on a web page.

use super::SessionServices;
use stentor_runtime::PasswordOrigin;
use stentor_xmpp::{BareJid, StanzaCondition, StanzaError};

/// Why a username or a password cannot be used. Apps get these texts. Web pages have their own, in each language.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AccountInputError {
    /// The username or the password is empty.
    #[error("A username and a password are needed.")]
    Incomplete,
    /// The username is not a valid localpart (RFC 7622).
    #[error(
        "The username is too long, or contains a character that is not allowed, such as a space or @. Choose a \
         different one."
    )]
    InvalidName,
    /// Servers that follow RFC 6122 would change the username to this one.
    #[error("Other servers cannot reach this username. Please choose {0} instead.")]
    UnreachableName(String),
    /// The password is not valid (RFC 8265).
    #[error("The password is too long, or contains a character that is not allowed. Choose a different one.")]
    InvalidPassword,
    /// The password has fewer characters than this.
    #[error("Too short: the password needs at least {0} characters.")]
    ShortPassword(usize),
}

impl From<AccountInputError> for StanzaError {
    fn from(error: AccountInputError) -> Self {
        Self::from(StanzaCondition::NotAcceptable).with_text(error.to_string())
    }
}

/// Why a web page could not create an account, or set a password.
#[derive(Clone, Debug)]
pub enum AccountFormError {
    /// The username or the password cannot be used.
    Input(AccountInputError),
    /// The error that an app would get. A text comes from an operator's script.
    Refused(StanzaError),
}

impl From<AccountInputError> for AccountFormError {
    fn from(error: AccountInputError) -> Self {
        Self::Input(error)
    }
}

impl From<StanzaError> for AccountFormError {
    fn from(error: StanzaError) -> Self {
        Self::Refused(error)
    }
}

impl From<StanzaCondition> for AccountFormError {
    fn from(condition: StanzaCondition) -> Self {
        Self::Refused(condition.into())
    }
}

impl SessionServices {
    /// Refuses a new password that is too short.
    pub(super) fn check_password_length(
        &self,
        password: &str,
        origin: PasswordOrigin,
    ) -> Result<(), AccountInputError> {
        let too_short = |_| AccountInputError::ShortPassword(self.runtime.password_length_min(origin));
        self.runtime.check_password_length(password, origin).map_err(too_short)
    }
}

/// The account with this username, if both the name and the password are allowed.
pub(super) fn validate_account(
    host: &str,
    username: &str,
    password: &str,
) -> Result<BareJid, AccountInputError> {
    if username.is_empty() || password.is_empty() {
        return Err(AccountInputError::Incomplete);
    }
    let account = validate_username(host, username)?;
    stentor_xmpp::prepare_password(password).map_err(|_| AccountInputError::InvalidPassword)?;
    Ok(account)
}

/// The account with this username.
///
/// # Errors
/// People may not register that name.
pub fn validate_username(host: &str, username: &str) -> Result<BareJid, AccountInputError> {
    let username = stentor_xmpp::prepare_localpart(username).map_err(|_| AccountInputError::InvalidName)?;
    if let Some(other) = stentor_xmpp::legacy_localpart(&username) {
        return Err(AccountInputError::UnreachableName(other));
    }
    let account =
        BareJid::parse(&format!("{username}@{host}")).map_err(|_| AccountInputError::InvalidName)?;
    if account.local() != Some(&*username) || account.domain() != host {
        return Err(AccountInputError::InvalidName);
    }
    Ok(account)
}
