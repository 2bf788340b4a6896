//! A host: a domain with accounts, and the domains of its services.

use super::{DomainRecord, Profile, State};
use std::sync::Arc;

/// The beginning of the domain of a host's upload service.
pub(super) const UPLOADS: &str = "upload.";
/// The tenant of the hosts in the configuration.
pub const OPERATOR: &str = "operator";

/// A host. All domains are prepared (RFC 7622 3.2).
#[derive(Clone, Debug)]
pub struct Host {
    /// The domain of its accounts.
    pub domain: Arc<str>,
    /// The domain of its room service, if its profile has one.
    pub rooms: Arc<str>,
    /// The domain of its publish-subscribe service, if its profile has one.
    pub nodes: Arc<str>,
    /// The name of its tenant. Without one, the host is a tenant by itself.
    pub tenant: Option<Box<str>>,
    /// Its state. It is never [`State::Removed`].
    pub state: State,
    pub(super) settings: Settings,
}

/// Where the settings of a host are.
#[derive(Clone, Debug)]
pub(super) enum Settings {
    /// A listed host has its own.
    Own(Arc<Profile>),
    /// A stored host names a profile, so that a reload need not touch the host.
    Named(Box<str>),
}

impl Host {
    /// A host of the configuration. Its services are at `rooms.` and `pubsub.`, followed by its domain.
    pub fn new(domain: &str, profile: Profile) -> Self {
        Self::with(domain, Some(OPERATOR), State::Open, Settings::Own(Arc::new(profile)))
    }

    /// A host of the catalog. Its services have the same domains.
    pub fn stored(record: &DomainRecord) -> Self {
        let settings = Settings::Named(record.profile.as_str().into());
        Self::with(&record.domain, record.tenant.as_deref(), record.state, settings)
    }

    fn with(domain: &str, tenant: Option<&str>, state: State, settings: Settings) -> Self {
        let (rooms, nodes) = (format!("rooms.{domain}").into(), format!("pubsub.{domain}").into());
        Self { domain: domain.into(), rooms, nodes, tenant: tenant.map(Into::into), state, settings }
    }

    /// The name of a stored host's profile. `None` for a listed host.
    pub fn profile_name(&self) -> Option<&str> {
        match &self.settings {
            Settings::Own(_) => None,
            Settings::Named(name) => Some(name),
        }
    }

    /// The domains of its accounts, rooms, nodes and uploads.
    pub fn names(&self) -> [Arc<str>; 4] {
        let uploads = format!("{UPLOADS}{}", self.domain).into();
        [Arc::clone(&self.domain), Arc::clone(&self.rooms), Arc::clone(&self.nodes), uploads]
    }

    /// True if both belong to one tenant.
    pub(super) fn is_with(&self, other: &Self) -> bool {
        self.domain == other.domain || self.tenant.is_some() && self.tenant == other.tenant
    }
}
