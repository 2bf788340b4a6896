//! `[host.login.ldap]`. The crate `config` has the rules for these values.

use std::path::PathBuf;

use super::schema::{LdapPreset, LdapSchema};
use super::url::{LdapUrl, StartTlsPolicy};

/// The settings in `[host.login.ldap]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LdapSettings {
    /// Servers with the same content, the preferred one first.
    pub servers: Vec<LdapUrl>,
    /// When connections to `ldap://` servers switch to TLS.
    pub starttls: StartTlsPolicy,
    /// The account that searches. Without it, searches are anonymous.
    pub bind_dn: Option<String>,
    /// The file with its password.
    pub bind_password_file: Option<PathBuf>,
    /// Where people and groups are.
    pub schema: LdapSchema,
    /// True if each group gets a room.
    pub group_rooms: bool,
    /// The percentage of the enabled accounts, or of the groups, that one sync round may find missing.
    pub disable_percent_max: u64,
}

impl Default for LdapSettings {
    fn default() -> Self {
        Self {
            servers: Vec::new(),
            starttls: StartTlsPolicy::default(),
            bind_dn: None,
            bind_password_file: None,
            schema: LdapSchema::from_preset(LdapPreset::default()),
            group_rooms: false,
            disable_percent_max: 20,
        }
    }
}
