//! The interface to the source of credentials: the store, a directory, or another service.

use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::sync::LazyLock;

use stentor_xmpp::BareJid;

use crate::{AuthBackendError, Credential};

/// A future that resolves to the result of a credential lookup.
pub type CredentialFuture = Pin<Box<dyn Future<Output = Result<CredentialLookup, AuthBackendError>> + Send>>;

/// The result of a credential lookup. All variants take the same work, and the exchange continues in the same way, so
/// the timing does not reveal whether an account exists.
#[derive(Clone)]
pub enum CredentialLookup {
    /// The account's credential.
    Account(Credential),
    /// The credential of a disabled account. Only a client that proves that it has the credential is told that the
    /// account is disabled.
    Disabled(Credential),
    /// The account does not exist.
    NotFound(DecoyCredential),
}

/// Stands in for the credential of an account that does not exist. No password matches it.
#[derive(Clone)]
pub struct DecoyCredential(Credential);

/// The JSON from which a decoy is parsed. It has the length of a real credential.
static DECOY: LazyLock<String> = LazyLock::new(|| Credential::zeros().to_json());

impl CredentialLookup {
    /// The result for an account that does not exist. This does the same work as [`Credential::from_json`].
    pub fn not_found() -> Self {
        Self::NotFound(DecoyCredential(Credential::from_json(&DECOY).expect("it was written here")))
    }

    /// The credential, if the account exists. The account may be disabled.
    pub fn into_account(self) -> Option<Credential> {
        match self {
            Self::Account(credential) | Self::Disabled(credential) => Some(credential),
            Self::NotFound(_) => None,
        }
    }

    /// The credential or the decoy, and whether the account exists.
    pub(crate) fn into_parts(self) -> (Credential, bool) {
        match self {
            Self::Account(credential) | Self::Disabled(credential) => (credential, true),
            Self::NotFound(DecoyCredential(credential)) => (credential, false),
        }
    }
}

impl From<Option<Credential>> for CredentialLookup {
    fn from(found: Option<Credential>) -> Self {
        found.map_or_else(Self::not_found, Self::Account)
    }
}

impl fmt::Debug for CredentialLookup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Account(_) => "Account(..)",
            Self::Disabled(_) => "Disabled(..)",
            Self::NotFound(_) => "Nobody",
        })
    }
}

/// Looks up the credentials of accounts. Pass the result to [`SaslExchange::on_credentials`] unchanged.
///
/// [`SaslExchange::on_credentials`]: crate::SaslExchange::on_credentials
pub trait CredentialSource: Send + Sync {
    /// Looks up the credential of an account. With [`CredentialLookup::NotFound`], the account does not exist, and the
    /// exchange continues as if it did.
    ///
    /// The future must own everything that it needs, because it can outlive the borrow of `self`. An error means a
    /// server failure, never a missing account.
    fn credential(&self, account: &BareJid) -> CredentialFuture;
}
