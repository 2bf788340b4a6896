//! Why a login was refused. The client learns only the condition, and the operator's log has the reason.

use stentor_xmpp::BareJid;

use crate::SaslFailure;

/// The reason for which an authentication was refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LoginRefusal {
    /// A reason that the condition states in full.
    Condition(SaslFailure),
    /// The client of this account asked for a type of channel binding that the stream does not have.
    UnsupportedChannelBinding(BareJid),
    /// The client of this account claims that no channel binding was offered, although it was (RFC 5802 6).
    ChannelBindingDowngrade(BareJid),
    /// The client's channel binding data is not that of this stream, as when a proxy ends TLS.
    WrongChannelBinding,
    /// The client's final message of SCRAM does not have the nonce of this exchange.
    WrongNonce,
    /// The username is no valid localpart.
    InvalidUsername,
    /// The account does not exist.
    UnknownAccount,
    /// The account has no keys for the mechanism, as may happen after an import.
    MissingKeys,
    /// The password is not the account's.
    WrongPassword,
    /// The token (XEP-0484) is not one of this account and device.
    InvalidToken,
    /// The domain's login provider did not accept the password or token.
    DeniedByProvider,
    /// Too many logins from the client's address have failed.
    TooManyFailures,
}

impl LoginRefusal {
    /// The reason for which a password is checked against fake keys. `None` if the account's own keys are used.
    pub(crate) fn for_fake_keys(has_account: bool, has_keys: bool) -> Option<Self> {
        match (has_account, has_keys) {
            (false, _) => Some(Self::UnknownAccount),
            (true, false) => Some(Self::MissingKeys),
            (true, true) => None,
        }
    }

    /// The condition for the client. It does not reveal whether an account exists.
    pub fn condition(&self) -> SaslFailure {
        match self {
            Self::Condition(condition) => *condition,
            Self::TooManyFailures => SaslFailure::TemporaryAuthFailure,
            Self::UnsupportedChannelBinding(_)
            | Self::ChannelBindingDowngrade(_)
            | Self::WrongChannelBinding
            | Self::WrongNonce
            | Self::InvalidUsername
            | Self::UnknownAccount
            | Self::MissingKeys
            | Self::WrongPassword
            | Self::InvalidToken
            | Self::DeniedByProvider => SaslFailure::NotAuthorized,
        }
    }

    /// The name of the reason in the log.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Condition(condition) => condition.name(),
            Self::UnsupportedChannelBinding(_) => "unsupported-channel-binding",
            Self::ChannelBindingDowngrade(_) => "channel-binding-downgrade",
            Self::WrongChannelBinding => "wrong-channel-binding",
            Self::WrongNonce => "wrong-nonce",
            Self::InvalidUsername => "invalid-username",
            Self::UnknownAccount => "unknown-account",
            Self::MissingKeys => "missing-keys",
            Self::WrongPassword => "wrong-password",
            Self::InvalidToken => "invalid-token",
            Self::DeniedByProvider => "denied-by-provider",
            Self::TooManyFailures => "too-many-failures",
        }
    }

    /// The account that the client named, if it was refused before that account was looked up.
    pub fn account(&self) -> Option<&BareJid> {
        match self {
            Self::UnsupportedChannelBinding(account) | Self::ChannelBindingDowngrade(account) => {
                Some(account)
            }
            _ => None,
        }
    }

    /// True if the mechanism cannot be used in the way that the client asked for. No account was looked up and no
    /// password was tried, and a client usually goes on to its next mechanism.
    pub fn is_about_mechanism(&self) -> bool {
        matches!(
            self,
            Self::UnsupportedChannelBinding(_)
                | Self::ChannelBindingDowngrade(_)
                | Self::Condition(SaslFailure::InvalidMechanism | SaslFailure::EncryptionRequired)
        )
    }

    /// True if the refusal counts as a guess of a password. The reasons that a client cannot tell from a wrong password
    /// all count, or else the throttling would reveal which accounts exist.
    pub fn is_guess(&self) -> bool {
        self.condition() == SaslFailure::NotAuthorized && !self.is_about_mechanism()
    }
}

impl From<SaslFailure> for LoginRefusal {
    fn from(condition: SaslFailure) -> Self {
        Self::Condition(condition)
    }
}
