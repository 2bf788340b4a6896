//! SASL failures (RFC 6120 6.5) and their XML. Section numbers without a specification are those of RFC 6120.

use std::fmt;

/// The namespace of SASL in XMPP (RFC 6120 6.4).
pub const NS_SASL: &str = "urn:ietf:params:xml:ns:xmpp-sasl";

/// Why an authentication failed: all conditions of RFC 6120 6.5. Each ends the exchange, but not the stream. Another
/// exchange may follow.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, thiserror::Error)]
#[error("{}", self.name())]
pub enum SaslFailure {
    /// 6.5.1: the initiating entity sent `<abort/>`.
    Aborted,
    /// 6.5.2: the account is temporarily disabled.
    AccountDisabled,
    /// 6.5.3: the credentials have expired.
    CredentialsExpired,
    /// 6.5.4: the mechanism cannot be used before TLS.
    EncryptionRequired,
    /// 6.5.5: the base64 is wrong.
    IncorrectEncoding,
    /// 6.5.6: the authorization identity is malformed, or differs from the authenticated account.
    InvalidAuthzid,
    /// 6.5.7: no mechanism was named, or one that was not offered.
    InvalidMechanism,
    /// 6.5.8: the data violates the mechanism's syntax, or arrives out of order.
    MalformedRequest,
    /// 6.5.9: the mechanism is weaker than policy permits for the entity.
    MechanismTooWeak,
    /// 6.5.10: wrong credentials, or a reason that is kept secret.
    NotAuthorized,
    /// 6.5.11: a temporary server error.
    TemporaryAuthFailure,
}

impl SaslFailure {
    /// All conditions, in the order of RFC 6120 6.5.
    pub const ALL: [Self; 11] = [
        Self::Aborted,
        Self::AccountDisabled,
        Self::CredentialsExpired,
        Self::EncryptionRequired,
        Self::IncorrectEncoding,
        Self::InvalidAuthzid,
        Self::InvalidMechanism,
        Self::MalformedRequest,
        Self::MechanismTooWeak,
        Self::NotAuthorized,
        Self::TemporaryAuthFailure,
    ];

    /// True if the server reports this only for a password, token or certificate that it has verified. Such an attempt
    /// guesses nothing.
    pub fn follows_verification(self) -> bool {
        matches!(self, Self::AccountDisabled | Self::CredentialsExpired)
    }

    /// The name of the condition's XML element.
    pub fn name(self) -> &'static str {
        match self {
            Self::Aborted => "aborted",
            Self::AccountDisabled => "account-disabled",
            Self::CredentialsExpired => "credentials-expired",
            Self::EncryptionRequired => "encryption-required",
            Self::IncorrectEncoding => "incorrect-encoding",
            Self::InvalidAuthzid => "invalid-authzid",
            Self::InvalidMechanism => "invalid-mechanism",
            Self::MalformedRequest => "malformed-request",
            Self::MechanismTooWeak => "mechanism-too-weak",
            Self::NotAuthorized => "not-authorized",
            Self::TemporaryAuthFailure => "temporary-auth-failure",
        }
    }

    /// Appends the `<failure/>` element of RFC 6120 6.4.5.
    pub fn write_to(self, out: &mut String) {
        for part in ["<failure xmlns='", NS_SASL, "'><", self.name(), "/></failure>"] {
            out.push_str(part);
        }
    }
}

/// A credential lookup failed because the store, or another source of credentials, has failed. The error is logged,
/// and the client receives `temporary-auth-failure`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("credentials could not be looked up: {reason}")]
pub struct AuthBackendError {
    reason: String,
}

impl AuthBackendError {
    /// Creates the error with a reason for the log.
    pub fn new(reason: impl fmt::Display) -> Self {
        Self { reason: reason.to_string() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_is_written_with_its_condition() {
        let mut out = String::new();
        SaslFailure::NotAuthorized.write_to(&mut out);
        assert_eq!(out, "<failure xmlns='urn:ietf:params:xml:ns:xmpp-sasl'><not-authorized/></failure>");
    }

    #[test]
    fn each_failure_has_its_own_name() {
        let names: std::collections::BTreeSet<_> = SaslFailure::ALL.iter().map(|f| f.name()).collect();
        assert_eq!(names.len(), SaslFailure::ALL.len());
    }
}
