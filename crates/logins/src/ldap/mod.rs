//! LDAP (RFC 4511) and Active Directory: checks a login by a search and a bind, and lists people and groups.
//!
//! It only reads, and follows no referral. A DN is only ever taken from the directory, never built from a name.

mod ber;
mod breaker;
mod connection;
mod deleted_users;
mod directory;
mod dn;
mod entry;
mod groups;
mod limits;
mod primary_group;
mod results;
mod schema;
mod server;
mod settings;
#[cfg(test)]
mod tests;
mod transport;
mod url;
mod users;

pub use ber::fuzz;
pub use directory::{LdapListing, LdapProvider};
pub use dn::is_dn;
pub use groups::LdapGroup;
pub use primary_group::PrimaryGroupKey;
pub use schema::{ACCOUNT_CONTROL, LdapPreset, LdapSchema, is_attribute, is_filter};
pub use settings::LdapSettings;
pub use url::{LdapUrl, StartTlsPolicy};
pub use users::{LdapUserStatus, LdapUsers};
