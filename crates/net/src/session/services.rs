//! The parts of the server that sessions use.

use crate::addresses::AddressLimiter;
use crate::tls::TlsCertificates;
use arc_swap::ArcSwap;
use std::sync::Arc;
use std::time::Duration;
use stentor_auth::{CredentialSource, LoginProviders};
use stentor_runtime::RuntimeHandle;
use stentor_stream::{ByteRateLimiter, ClientStreamSettings, limits as stream_limits};
use stentor_xmpp::BareJid;
use tokio::sync::{Semaphore, SemaphorePermit};

/// The parts of the server that all sessions share.
pub struct SessionServices {
    /// The settings of streams. They are always replaced as a whole. A stream keeps the settings with which it began.
    pub settings: ArcSwap<ClientStreamSettings>,
    /// The certificates.
    pub certificates: TlsCertificates,
    /// Reads the credentials of accounts.
    pub credentials: Arc<dyn CredentialSource>,
    /// Checks the logins of domains that have a provider.
    pub providers: Arc<dyn LoginProviders>,
    /// The counts by address.
    pub addresses: Arc<AddressLimiter>,
    /// The limits of a connection. They are always replaced as a whole. A session keeps the limits with which it
    /// began.
    pub limits: ArcSwap<SessionLimits>,
    /// Creates accounts, and sends commands to entities.
    pub runtime: RuntimeHandle,
    pub(super) password_check_permits: Semaphore,
    /// Names that look alike share one of these, so that other registrations need not wait for each other.
    lookalike_check_permits: [Semaphore; 64],
}

/// The limits of a connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionLimits {
    /// Bytes that a client may send per second, and in a burst. `None`: no limit.
    pub rate: Option<(u32, u32)>,
    /// The accounts that have no rate limit once they have logged in.
    pub unlimited: Vec<BareJid>,
    /// The longest TLS handshake.
    pub handshake_timeout: Duration,
    /// The longest time from the connection to a bound or resumed resource.
    pub login_timeout: Duration,
    /// The silence after which the server checks whether the client is still connected.
    pub idle_timeout: Duration,
    /// How long the client has to respond to a liveness probe. Then the connection counts as lost.
    pub response_timeout: Duration,
}

impl Default for SessionLimits {
    fn default() -> Self {
        Self {
            rate: Some((stream_limits::RATE_BYTES_PER_SECOND, stream_limits::RATE_BURST_BYTES)),
            unlimited: Vec::new(),
            handshake_timeout: stream_limits::HANDSHAKE_TIMEOUT,
            login_timeout: stream_limits::NEGOTIATION_TIMEOUT,
            idle_timeout: Duration::from_secs(300),
            response_timeout: Duration::from_secs(30),
        }
    }
}

impl SessionLimits {
    /// The rate limit of a client that has logged in.
    pub(super) fn user_rate(&self, account: &BareJid, now: Duration) -> Option<Box<ByteRateLimiter>> {
        let (rate, burst) = self.rate?;
        if self.unlimited.contains(account) {
            return None;
        }
        Some(Box::new(ByteRateLimiter::new(rate, burst, now)))
    }

    /// The rate limit before the login.
    pub(super) fn unauthenticated_rate(&self, now: Duration) -> Option<Box<ByteRateLimiter>> {
        let (rate, burst) = self.rate?;
        Some(Box::new(ByteRateLimiter::new(rate, burst.min(stream_limits::UNAUTHENTICATED_BURST_BYTES), now)))
    }
}

impl SessionServices {
    /// Waits until no name that looks like this one is being registered.
    pub(super) async fn lock_lookalikes(&self, account: &BareJid) -> Option<SemaphorePermit<'_>> {
        let hash: usize = self.runtime.invitation_skeleton(account).bytes().map(usize::from).sum();
        self.lookalike_check_permits.get(hash % self.lookalike_check_permits.len())?.acquire().await.ok()
    }

    /// Assembles the services that all sessions share.
    pub fn new(
        settings: ClientStreamSettings,
        certificates: TlsCertificates,
        source: Arc<dyn CredentialSource>,
        providers: Arc<dyn LoginProviders>,
        limiter: AddressLimiter,
        limits: SessionLimits,
        runtime_handle: RuntimeHandle,
    ) -> Self {
        Self {
            settings: ArcSwap::from_pointee(settings),
            certificates,
            credentials: source,
            providers,
            addresses: Arc::new(limiter),
            limits: ArcSwap::from_pointee(limits),
            runtime: runtime_handle,
            password_check_permits: Semaphore::new(stentor_runtime::limits::hashing_max()),
            lookalike_check_permits: std::array::from_fn(|_| Semaphore::new(1)),
        }
    }
}
