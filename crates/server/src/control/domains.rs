//! Requests about domains, and their answers.

use serde::{Deserialize, Serialize};

/// Domains to be added.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DomainOrder {
    /// At most [`DOMAINS_AT_ONCE_MAX`](crate::limits::DOMAINS_AT_ONCE_MAX).
    pub domains: Vec<String>,
    /// The name of their profile.
    pub profile: String,
    /// The name of their tenant. Without one, each is a tenant by itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tenant: Option<String>,
}

/// A request about a stored domain.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum DomainAction {
    /// Close it.
    Close,
    /// Open it again.
    Open,
    /// Close it, and erase its data.
    Remove {
        /// True if the answer waits until the data is erased.
        wait: bool,
    },
}

/// A page of domains. The first begins with the hosts of the configuration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DomainPage {
    /// The stored domains are in the order of their names.
    pub entries: Vec<DomainEntry>,
    /// True if there are more domains after these.
    pub has_more: bool,
}

/// A domain in a list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DomainEntry {
    /// Its name.
    pub domain: String,
    /// `adding`, `open`, `closed` or `removing`.
    pub state: String,
    /// What its removal is erasing: `accounts`, `rooms`, `nodes` or `services`.
    pub step: Option<String>,
    /// The name of its profile. `None` for a host of the configuration.
    pub profile: Option<String>,
    /// The name of its tenant. `None` if it is a tenant by itself.
    pub tenant: Option<String>,
}
