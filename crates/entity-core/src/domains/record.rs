//! A stored domain, as the catalog has it.

use crate::stored;
use serde::{Deserialize, Serialize};
use stentor_engine::{DecodeError, StoredRecord};

/// The state of a domain.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DomainState {
    /// Some members may not know it yet. No client and no other server can use it. Entities treat it as open, since
    /// another member may already know that it is.
    Adding,
    /// It is served.
    Open,
    /// Nobody can log in, and messages to it get errors. Its data stays, and its pending messages are still sent.
    Closed,
    /// It is closed, and its data is being erased.
    Removing(RemovalStep),
    /// Its data was erased. It is a remote domain again.
    Removed,
}

impl DomainState {
    /// True if a member has to bring the domain to the next state.
    pub fn is_transitional(self) -> bool {
        matches!(self, Self::Adding | Self::Removing(_))
    }

    /// True if entities refuse stanzas for the domain.
    pub fn is_closed(self) -> bool {
        !matches!(self, Self::Adding | Self::Open)
    }
}

/// The kind of data that the removal of a domain is erasing. The steps follow each other in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RemovalStep {
    /// The accounts.
    Accounts,
    /// The rooms.
    Rooms,
    /// The nodes of the publish-subscribe service.
    Nodes,
    /// The directories of rooms and nodes, the invitations, and the reserved names.
    Services,
}

/// A stored domain. The record of a removed domain stays.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DomainRecord {
    v: u8,
    /// The domain, prepared.
    pub domain: String,
    /// The name of its profile in the configuration.
    pub profile: String,
    /// The name of its tenant. Without one, the domain is a tenant by itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tenant: Option<String>,
    /// Its state.
    pub state: DomainState,
    /// When the domain was last removed, in milliseconds since 1970 UTC. Files from before belong to nobody.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub removed_at: Option<u64>,
}

impl DomainRecord {
    /// A domain that is being added.
    pub fn new(domain: &str, profile: &str, tenant: Option<&str>) -> Self {
        let domain = domain.to_owned();
        let profile = profile.to_owned();
        let tenant = tenant.map(str::to_owned);
        Self { v: 1, domain, profile, tenant, state: DomainState::Adding, removed_at: None }
    }

    /// Decodes a record of the catalog.
    ///
    /// # Errors
    /// The record is damaged, or has a newer version.
    pub fn decode(record: &StoredRecord) -> Result<Self, DecodeError> {
        stored::decode_checked(&record.value)
    }
}
