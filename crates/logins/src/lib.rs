//! Logins that another service checks: LDAP, JWT and HTTP.
//!
//! A [`LoginProvider`] verifies [`LoginCredentials`], and looks up a user's [`ProviderUserStatus`]. It knows no
//! accounts and no streams, and caches no result. Its caller limits the time and the number of calls.
//!
//! A provider's result is yes, no or unavailable. Every unclear result counts as unavailable. The LDAP library parses
//! only messages that have passed `ldap/ber.rs`.

mod files;
mod http;
mod jwt;
pub mod ldap;
mod limits;
mod login_trace;
mod provider;
mod settings;

pub use http::{HttpLoginProtocol, HttpLoginProvider, HttpLoginSettings};
pub use jwt::{JwtProvider, JwtSettings};
pub use ldap::{LdapProvider, LdapSettings};
pub use login_trace::LoginTrace;
pub use provider::{
    LoginCredentials, LoginProvider, ProviderIdentity, ProviderLoginError, ProviderUnavailableError,
    ProviderUserStatus,
};
pub use settings::{LoginProviderKind, LoginSettings, is_service_url};
