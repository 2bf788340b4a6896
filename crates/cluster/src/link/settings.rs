//! The two ends of a link, and its limits.

use crate::limits::{CREDIT_BYTES, CREDIT_EVENTS, LINK_BYTES_MAX, LINK_EVENTS_MAX};
use stentor_engine::{ClusterMemberId, InjectedBugs};

/// The two ends of a link.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LinkSettings {
    /// A number that all members of the cluster have, and no others.
    pub cluster: u64,
    /// This member.
    pub me: ClusterMemberId,
    /// Its name, for the peer's log.
    pub name: Box<str>,
    /// The other member.
    pub peer: ClusterMemberId,
}

/// The limits of one end, and the credit of its peer. [`crate::limits`] has the reasons.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LinkLimits {
    /// Events that the peer has not acknowledged.
    pub events_max: usize,
    /// The bytes of the events that the peer has not acknowledged.
    pub bytes_max: usize,
    /// The peer's events that may be on their way to their entities.
    pub credit_events: u64,
    /// The bytes of the peer's events that may be on their way to their entities.
    pub credit_bytes: u64,
    /// Bugs that a test switches on.
    pub injected_bugs: InjectedBugs,
}

impl Default for LinkLimits {
    fn default() -> Self {
        Self {
            events_max: LINK_EVENTS_MAX,
            bytes_max: LINK_BYTES_MAX,
            credit_events: CREDIT_EVENTS,
            credit_bytes: CREDIT_BYTES,
            injected_bugs: InjectedBugs::default(),
        }
    }
}
