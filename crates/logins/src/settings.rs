//! `[host.login]`: who checks the logins of a domain. The crate `config` has the rules for these values.

use std::path::PathBuf;
use std::time::Duration;

use stentor_outbound::Uri;

use crate::{HttpLoginSettings, JwtSettings, LdapSettings};

/// The kinds of [`LoginProvider`](crate::LoginProvider).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LoginProviderKind {
    /// None: the server checks the passwords that it stores.
    #[default]
    Local,
    /// A directory.
    Ldap,
    /// Signed tokens.
    Jwt,
    /// A web service.
    Http,
}

/// The settings in `[host.login]`, which select and configure the login provider of a domain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoginSettings {
    /// The service that checks logins. The tables of the other providers are ignored.
    pub provider: LoginProviderKind,
    /// PEM file of the CAs that sign the provider's certificate, instead of the system's.
    pub authority: Option<PathBuf>,
    /// The timeout for one login, including the wait for a permit to call the provider.
    pub timeout_seconds: u64,
    /// Calls of one member to the provider at the same time.
    pub calls_max: u64,
    /// The time between two searches for people whom the provider has disabled.
    pub recheck_seconds: u64,
    /// For [`LoginProviderKind::Ldap`].
    pub ldap: LdapSettings,
    /// For [`LoginProviderKind::Jwt`].
    pub jwt: JwtSettings,
    /// For [`LoginProviderKind::Http`].
    pub http: HttpLoginSettings,
}

impl Default for LoginSettings {
    fn default() -> Self {
        Self {
            provider: LoginProviderKind::Local,
            authority: None,
            timeout_seconds: 10,
            calls_max: 32,
            recheck_seconds: 300,
            ldap: LdapSettings::default(),
            jwt: JwtSettings::default(),
            http: HttpLoginSettings::default(),
        }
    }
}

impl LoginSettings {
    /// True unless the server checks passwords itself.
    pub fn has_provider(&self) -> bool {
        self.provider != LoginProviderKind::Local
    }

    /// [`Self::timeout_seconds`] as a duration.
    pub fn timeout(&self) -> Duration {
        Duration::from_secs(self.timeout_seconds)
    }
}

/// True for the URL of a web service that has no name and no password in it.
pub fn is_service_url(text: &str) -> bool {
    text.parse::<Uri>().is_ok_and(|url| {
        matches!(url.scheme_str(), Some("http" | "https"))
            && url
                .authority()
                .is_some_and(|authority| !authority.host().is_empty() && !authority.as_str().contains('@'))
            && !text.contains('#')
    })
}
