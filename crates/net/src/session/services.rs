//! The parts of the server that sessions use.

use crate::addresses::Addresses;
use crate::tls::Certificates;
use arc_swap::ArcSwap;
use std::sync::Arc;
use std::time::Duration;
use stentor_auth::{Credentials, LoginProviders};
use stentor_runtime::Administration;
use stentor_stream::{RateLimit, Settings, limits as stream_limits};
use stentor_xmpp::BareJid;
use tokio::sync::Semaphore;

/// The parts of the server that all sessions share.
pub struct Services {
    /// The settings of streams. They are always replaced as a whole. A stream keeps the settings with which it began.
    pub settings: ArcSwap<Settings>,
    /// The certificates.
    pub certificates: Certificates,
    /// Reads the credentials of accounts.
    pub credentials: Arc<dyn Credentials>,
    /// Checks the logins of domains that have a provider.
    pub providers: Arc<dyn LoginProviders>,
    /// The counts by address.
    pub addresses: Arc<Addresses>,
    /// The limits of a connection. They are always replaced as a whole. A session keeps the limits with which it
    /// began.
    pub limits: ArcSwap<SessionLimits>,
    /// Creates accounts, and sends commands to entities.
    pub administration: Administration,
    pub(super) checks: Semaphore,
    pub(super) lookalikes: Semaphore,
}

/// The limits of a connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionLimits {
    /// Bytes that a client may send per second, and in a burst. `None`: no limit.
    pub rate: Option<(u32, u32)>,
    /// The accounts that have no such limit once they have logged in.
    pub unlimited: Vec<BareJid>,
    /// The longest TLS handshake.
    pub handshake: Duration,
    /// The longest time from the connection to a bound or resumed resource.
    pub login: Duration,
    /// The silence after which the server checks whether the client is still connected.
    pub idle: Duration,
    /// How long the client has to answer that check. Then the connection counts as lost.
    pub answer: Duration,
}

impl Default for SessionLimits {
    fn default() -> Self {
        Self {
            rate: Some((stream_limits::RATE_BYTES_PER_SECOND, stream_limits::RATE_BURST_BYTES)),
            unlimited: Vec::new(),
            handshake: stream_limits::HANDSHAKE_TIME_MAX,
            login: stream_limits::NEGOTIATION_TIME_MAX,
            idle: Duration::from_secs(300),
            answer: Duration::from_secs(30),
        }
    }
}

impl SessionLimits {
    /// The rate limit of a client that has logged in.
    pub(super) fn user_rate(&self, account: &BareJid, now: Duration) -> Option<Box<RateLimit>> {
        let (rate, burst) = self.rate.filter(|_| !self.unlimited.contains(account))?;
        Some(Box::new(RateLimit::new(rate, burst, now)))
    }

    /// The rate limit before the login.
    pub(super) fn stranger_rate(&self, now: Duration) -> Option<Box<RateLimit>> {
        let (rate, burst) = self.rate?;
        Some(Box::new(RateLimit::new(rate, burst.min(stream_limits::STRANGER_BURST_BYTES), now)))
    }
}

impl Services {
    /// The parts that sessions share.
    pub fn new(
        settings: Settings,
        certificates: Certificates,
        credentials: Arc<dyn Credentials>,
        providers: Arc<dyn LoginProviders>,
        addresses: Addresses,
        limits: SessionLimits,
        administration: Administration,
    ) -> Self {
        Self {
            settings: ArcSwap::from_pointee(settings),
            certificates,
            credentials,
            providers,
            addresses: Arc::new(addresses),
            limits: ArcSwap::from_pointee(limits),
            administration,
            checks: Semaphore::new(stentor_runtime::limits::hashing_max()),
            lookalikes: Semaphore::new(1),
        }
    }
}
