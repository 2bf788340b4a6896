//! The requests to a provider, and their results. Reasons are meant for the operator, and never reach a client.

use crate::{HttpLoginProvider, JwtProvider, LdapProvider, LoginProviderKind, LoginSettings, LoginTrace};

/// The credentials that a client has sent. They have no `Debug`, because of the secret.
#[derive(Clone, Copy)]
pub struct LoginCredentials<'a> {
    /// The prepared localpart. Only OAUTHBEARER may lack it, which only tokens use.
    pub user: Option<&'a str>,
    /// The prepared domainpart. The domains of a profile share one provider.
    pub domain: &'a str,
    /// The password or token, as the client sent it. It is never empty.
    pub secret: &'a str,
}

/// A user whom the provider knows, and has not disabled.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProviderIdentity {
    /// The localpart. The caller prepares it, and refuses the login if the client has named another.
    pub user: String,
    /// The display name.
    pub name: Option<String>,
    /// An id that the provider never gives to anybody else. With it, a name that is used again opens no old account.
    pub id: Option<String>,
    /// When the password last changed, as a decimal number or as LDAP's generalized time. It is empty if the provider
    /// reports such changes, but knows of none.
    pub password_changed: Option<String>,
    /// Names the source of the id. Ids of two sources are never compared. It is stored, so its form must not change.
    pub issuer: String,
    /// The claims of a signed token, as JSON.
    pub claims: Option<String>,
    /// When a signed token was issued (`iat`), in whole seconds since 1970 UTC.
    pub issued_at: Option<u64>,
}

/// The provider gave no trustworthy response. This says nothing about the user.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct ProviderUnavailableError(pub String);

/// Why a login has not succeeded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProviderLoginError {
    /// The provider denied the login. This counts as a wrong password.
    #[error("{0}")]
    Denied(String),
    /// The token has a valid signature, but is too old. The client learns this, so that it gets a new one.
    #[error("{0}")]
    Expired(String),
    /// The client may try again later.
    #[error(transparent)]
    Unavailable(#[from] ProviderUnavailableError),
}

/// A user's status at the provider, looked up without a password.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ProviderUserStatus {
    /// The person may log in.
    Enabled(ProviderIdentity),
    /// The person is disabled or unknown, for this reason.
    Disabled(String),
    /// This provider does not support status lookups.
    Unknown,
}

/// A service that checks logins. Each future may be dropped at any time.
#[derive(Debug)]
pub enum LoginProvider {
    /// A directory.
    Ldap(Box<LdapProvider>),
    /// Signed tokens.
    Jwt(Box<JwtProvider>),
    /// A web service.
    Http(Box<HttpLoginProvider>),
}

impl LoginProvider {
    /// The provider of these settings, if they name one. This reads files, and connects to nothing.
    ///
    /// # Errors
    /// A file cannot be read, or has the wrong content.
    pub fn new(settings: &LoginSettings) -> Result<Option<Self>, String> {
        Ok(Some(match settings.provider {
            LoginProviderKind::Local => return Ok(None),
            LoginProviderKind::Ldap => Self::Ldap(Box::new(LdapProvider::new(settings)?)),
            LoginProviderKind::Jwt => Self::Jwt(Box::new(JwtProvider::new(settings)?)),
            LoginProviderKind::Http => Self::Http(Box::new(HttpLoginProvider::new(settings)?)),
        }))
    }

    /// Takes over the data that the provider instance before a reload has fetched, because the service may be down now.
    pub fn inherit(&self, before: &Self) {
        if let (Self::Jwt(jwt), Self::Jwt(before)) = (self, before) {
            jwt.inherit(before);
        }
    }

    /// Its kind, as the subject of a sentence.
    pub fn description(&self) -> &'static str {
        match self {
            Self::Ldap(_) => "a directory (LDAP)",
            Self::Jwt(_) => "a signed token (JWT)",
            Self::Http(_) => "a web service",
        }
    }

    /// Checks a password or token.
    ///
    /// # Errors
    /// See [`ProviderLoginError`].
    pub async fn verify(
        &self,
        login: LoginCredentials<'_>,
        login_trace: &mut LoginTrace,
    ) -> Result<ProviderIdentity, ProviderLoginError> {
        match self {
            Self::Ldap(ldap) => ldap.verify(login, login_trace).await,
            Self::Jwt(jwt) => jwt.verify(login, login_trace).await,
            Self::Http(service) => service.verify(login, login_trace).await,
        }
    }

    /// Checks whether a user may still log in.
    ///
    /// # Errors
    /// See [`ProviderUnavailableError`].
    pub async fn user_status(
        &self,
        user: &str,
        domain: &str,
        login_trace: &mut LoginTrace,
    ) -> Result<ProviderUserStatus, ProviderUnavailableError> {
        match self {
            Self::Ldap(ldap) => ldap.user_status(user, domain, login_trace).await,
            Self::Jwt(_) => Ok(ProviderUserStatus::Unknown),
            Self::Http(service) => service.user_status(user, domain, login_trace).await,
        }
    }
}
