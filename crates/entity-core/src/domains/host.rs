//! A host: a domain with accounts, and the domains of its services.

use super::{DomainRecord, DomainState, HostProfile};
use std::sync::Arc;

/// The prefix of the domain of a host's upload service.
pub(super) const UPLOAD_PREFIX: &str = "upload.";
/// The tenant of the hosts in the configuration.
pub const OPERATOR_TENANT: &str = "operator";

/// A host. All domains are prepared (RFC 7622 3.2).
#[derive(Clone, Debug)]
pub struct VirtualHost {
    /// The domain of its accounts.
    pub domain: Arc<str>,
    /// The domain of its room service, if its profile has one.
    pub rooms: Arc<str>,
    /// The domain of its first publish-subscribe service, if its profile has one.
    pub nodes: Arc<str>,
    /// The name of its tenant. Without one, the host is a tenant by itself.
    pub tenant: Option<Box<str>>,
    /// Its state. It is never [`DomainState::Removed`].
    pub state: DomainState,
    pub(super) settings: ProfileSource,
}

/// The source of a host's settings.
#[derive(Clone, Debug)]
pub(super) enum ProfileSource {
    /// A listed host has its own.
    Own(Arc<HostProfile>),
    /// A stored host names a profile, so that a reload need not touch the host.
    Named(Box<str>),
}

impl VirtualHost {
    /// A host of the configuration. Its services are at `rooms.` and `pubsub.`, followed by its domain.
    pub fn new(domain: &str, profile: HostProfile) -> Self {
        Self::with_profile_source(
            domain,
            Some(OPERATOR_TENANT),
            DomainState::Open,
            ProfileSource::Own(Arc::new(profile)),
        )
    }

    /// A host of the catalog. Its services are at `rooms.` and `pubsub.`, followed by its domain.
    pub fn from_record(record: &DomainRecord) -> Self {
        let profile_source = ProfileSource::Named(record.profile.as_str().into());
        Self::with_profile_source(&record.domain, record.tenant.as_deref(), record.state, profile_source)
    }

    fn with_profile_source(
        domain: &str,
        tenant: Option<&str>,
        state: DomainState,
        profile_source: ProfileSource,
    ) -> Self {
        let rooms = format!("rooms.{domain}").into();
        let nodes = format!("pubsub.{domain}").into();
        Self {
            domain: domain.into(),
            rooms,
            nodes,
            tenant: tenant.map(Into::into),
            state,
            settings: profile_source,
        }
    }

    /// The name of a stored host's profile. `None` for a listed host.
    pub fn profile_name(&self) -> Option<&str> {
        match &self.settings {
            ProfileSource::Own(_) => None,
            ProfileSource::Named(name) => Some(name),
        }
    }

    /// The domains of its publish-subscribe services under this profile, whether the profile turns them on or not.
    pub(super) fn node_domains<'a>(
        &'a self,
        profile: &'a HostProfile,
    ) -> impl Iterator<Item = Arc<str>> + 'a {
        let further = profile.further_node_domains.iter();
        let further =
            further.map(|name| Arc::from(name.replace(HostProfile::DOMAIN_PLACEHOLDER, &self.domain)));
        [Arc::clone(&self.nodes)].into_iter().chain(further)
    }

    /// True if both belong to one tenant.
    pub(super) fn is_same_tenant(&self, other: &Self) -> bool {
        self.domain == other.domain || self.tenant.is_some() && self.tenant == other.tenant
    }
}
