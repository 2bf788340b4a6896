//! A host: a domain with accounts, and the domains of its services.

use super::Profile;
use std::sync::Arc;

/// The beginning of the domain of a host's upload service.
pub(super) const UPLOADS: &str = "upload.";

/// See the module. All domains are prepared (RFC 7622 3.2).
#[derive(Clone, Debug)]
pub struct Host {
    /// The domain of its accounts.
    pub domain: Arc<str>,
    /// The domain of its room service, if its profile has one.
    pub rooms: Arc<str>,
    /// The domain of its publish-subscribe service, if its profile has one.
    pub nodes: Arc<str>,
    pub(super) profile: Arc<Profile>,
}

impl Host {
    /// A host whose services are at `rooms.` and `pubsub.`, followed by its domain.
    pub fn new(domain: &str, profile: Profile) -> Self {
        let (rooms, nodes) = (format!("rooms.{domain}").into(), format!("pubsub.{domain}").into());
        Self { domain: domain.into(), rooms, nodes, profile: Arc::new(profile) }
    }
}
