//! The questions to a provider, and its answers. Reasons are words for the operator, and never reach a client.

use crate::{Jwt, Ldap, LoginSettings, ProviderKind, Steps, WebService};

/// What a client has sent. It has no `Debug`, because of the secret.
#[derive(Clone, Copy)]
pub struct Login<'a> {
    /// The prepared localpart. Only OAUTHBEARER may lack it, which only tokens use.
    pub user: Option<&'a str>,
    /// The prepared domainpart. The domains of a profile share one provider.
    pub domain: &'a str,
    /// The password or token, as the client sent it. It is never empty.
    pub secret: &'a str,
}

/// Somebody whom the provider knows, and has not disabled.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Person {
    /// The localpart. The caller prepares it, and refuses the login if the client has named another.
    pub user: String,
    /// The name for people to read.
    pub name: Option<String>,
    /// An id that the provider never gives to anybody else. With it, a name that is used again opens no old account.
    pub id: Option<String>,
    /// When the password last changed, in any form in which a later time is a longer or a greater text. It is empty if
    /// the provider would tell, but knows of no change.
    pub password_changed: Option<String>,
    /// Names the source of the id. Ids of two sources are never compared. It is stored, so its form must not change.
    pub issuer: String,
    /// The claims of a signed token, as JSON.
    pub claims: Option<String>,
}

/// The provider gave no answer that can be trusted. This says nothing about the person.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Unavailable(pub String);

/// Why a login has not succeeded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The provider said no. This counts as a wrong password.
    #[error("{0}")]
    Denied(String),
    /// The client may try again later.
    #[error(transparent)]
    Unavailable(#[from] Unavailable),
}

/// What the provider says about a person without a password.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Standing {
    /// The person may log in.
    Enabled(Person),
    /// The person is disabled or unknown, for this reason.
    Disabled(String),
    /// This provider cannot be asked.
    Unknown,
}

/// A service that checks logins. Each future may be dropped at any time.
#[derive(Debug)]
pub enum Provider {
    /// A directory.
    Ldap(Box<Ldap>),
    /// Signed tokens.
    Jwt(Box<Jwt>),
    /// A web service.
    Http(Box<WebService>),
}

impl Provider {
    /// The provider of these settings, if they name one. This reads files, and connects to nothing.
    ///
    /// # Errors
    /// A file cannot be read, or has the wrong content.
    pub fn new(settings: &LoginSettings) -> Result<Option<Self>, String> {
        Ok(Some(match settings.provider {
            ProviderKind::Local => return Ok(None),
            ProviderKind::Ldap => Self::Ldap(Box::new(Ldap::new(settings)?)),
            ProviderKind::Jwt => Self::Jwt(Box::new(Jwt::new(settings)?)),
            ProviderKind::Http => Self::Http(Box::new(WebService::new(settings)?)),
        }))
    }

    /// Keeps what the provider before a reload has fetched, because it may be down now.
    pub fn inherit(&self, before: &Self) {
        if let (Self::Jwt(jwt), Self::Jwt(before)) = (self, before) {
            jwt.inherit(before);
        }
    }

    /// Its kind, as the subject of a sentence.
    pub fn noun(&self) -> &'static str {
        match self {
            Self::Ldap(_) => "a directory (LDAP)",
            Self::Jwt(_) => "a signed token (JWT)",
            Self::Http(_) => "a web service",
        }
    }

    /// Checks a password or token.
    ///
    /// # Errors
    /// See [`Refusal`].
    pub async fn verify(&self, login: Login<'_>, steps: &mut Steps) -> Result<Person, Refusal> {
        match self {
            Self::Ldap(ldap) => ldap.verify(login, steps).await,
            Self::Jwt(jwt) => jwt.verify(login, steps).await,
            Self::Http(service) => service.verify(login, steps).await,
        }
    }

    /// Asks whether a person may still log in.
    ///
    /// # Errors
    /// See [`Unavailable`].
    pub async fn standing(
        &self,
        user: &str,
        domain: &str,
        steps: &mut Steps,
    ) -> Result<Standing, Unavailable> {
        match self {
            Self::Ldap(ldap) => ldap.standing(user, domain, steps).await,
            Self::Jwt(_) => Ok(Standing::Unknown),
            Self::Http(service) => service.standing(user, domain, steps).await,
        }
    }
}
