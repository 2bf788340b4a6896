//! Logins that another service checks: LDAP, JWT and HTTP.
//!
//! A [`Provider`] answers two questions: whether a [`Login`] is right, and what a person's [`Standing`] is. It knows no
//! accounts and no streams, and caches no answer. Its caller limits the time and the number of calls.

mod files;
mod http;
mod jwt;
pub mod ldap;
mod limits;
mod provider;
mod settings;
mod steps;

pub use http::{HttpProtocol, HttpSettings, WebService};
pub use jwt::{Jwt, JwtSettings};
pub use ldap::{Ldap, LdapSettings};
pub use provider::{Login, Person, Provider, Refusal, Standing, Unavailable};
pub use settings::{LoginSettings, ProviderKind, is_service_url};
pub use steps::Steps;
