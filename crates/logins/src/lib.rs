//! Logins that another service checks: LDAP, JWT and HTTP.
//!
//! A [`Provider`] answers two questions: whether a [`Login`] is right, and what a person's [`Standing`] is. It knows no
//! accounts and no streams, and caches no answer. Its caller limits the time and the number of calls.

pub mod ldap;
mod provider;
mod settings;
mod steps;

pub use ldap::LdapSettings;
pub use provider::{Login, Person, Provider, Refusal, Standing, Unavailable};
pub use settings::{LoginSettings, ProviderKind};
pub use steps::Steps;
