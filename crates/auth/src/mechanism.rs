//! The SASL mechanisms, and the names by which administrators choose them.

use crate::{ChannelBindingType, HashAlgorithm};

/// A group of mechanisms that an administrator can choose.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MechanismFamily {
    /// [`Mechanism::External`].
    External,
    /// [`Mechanism::Scram`] with this hash function, with and without channel binding.
    Scram(HashAlgorithm),
    /// [`Mechanism::Plain`], which shows the password to the server, and to anybody who can read the connection.
    Plain,
    /// [`Mechanism::OAuthBearer`]. It needs a provider.
    OAuthBearer,
    /// [`Mechanism::Anonymous`].
    Anonymous,
}

/// A SASL mechanism.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Mechanism {
    /// RFC 4422 appendix A, by the client's certificate (XEP-0178).
    External,
    /// RFC 5802, RFC 7677.
    Scram {
        /// The hash function.
        hash: HashAlgorithm,
        /// True for the variant with channel binding, `-PLUS`.
        is_plus: bool,
    },
    /// RFC 4616, only with TLS.
    Plain,
    /// RFC 7628: a token from a provider.
    OAuthBearer,
    /// A token from the server, with or without channel binding (XEP-0484). It is offered separately.
    HashedToken(Option<ChannelBindingType>),
    /// RFC 4505: login without an account (XEP-0175).
    Anonymous,
}

impl Mechanism {
    const ALL: [Self; 10] = [
        Self::External,
        Self::Scram { hash: HashAlgorithm::Sha512, is_plus: true },
        Self::Scram { hash: HashAlgorithm::Sha256, is_plus: true },
        Self::Scram { hash: HashAlgorithm::Sha1, is_plus: true },
        Self::Scram { hash: HashAlgorithm::Sha512, is_plus: false },
        Self::Scram { hash: HashAlgorithm::Sha256, is_plus: false },
        Self::Scram { hash: HashAlgorithm::Sha1, is_plus: false },
        Self::Plain,
        Self::OAuthBearer,
        Self::Anonymous,
    ];

    /// The registered name of the mechanism.
    pub fn name(self) -> &'static str {
        match self {
            Self::External => "EXTERNAL",
            Self::Scram { hash: HashAlgorithm::Sha1, is_plus: false } => "SCRAM-SHA-1",
            Self::Scram { hash: HashAlgorithm::Sha1, is_plus: true } => "SCRAM-SHA-1-PLUS",
            Self::Scram { hash: HashAlgorithm::Sha256, is_plus: false } => "SCRAM-SHA-256",
            Self::Scram { hash: HashAlgorithm::Sha256, is_plus: true } => "SCRAM-SHA-256-PLUS",
            Self::Scram { hash: HashAlgorithm::Sha512, is_plus: false } => "SCRAM-SHA-512",
            Self::Scram { hash: HashAlgorithm::Sha512, is_plus: true } => "SCRAM-SHA-512-PLUS",
            Self::Plain => "PLAIN",
            Self::OAuthBearer => "OAUTHBEARER",
            Self::HashedToken(Some(ChannelBindingType::TlsExporter)) => "HT-SHA-256-EXPR",
            Self::HashedToken(Some(ChannelBindingType::TlsServerEndPoint)) => "HT-SHA-256-ENDP",
            Self::HashedToken(None) => "HT-SHA-256-NONE",
            Self::Anonymous => "ANONYMOUS",
        }
    }

    /// The mechanism with this name, which is case-sensitive (RFC 4422 3.1). Mechanisms for tokens are not included.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|mechanism| mechanism.name() == name)
    }
}
