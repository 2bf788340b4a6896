//! The open connection of a [link](super::link), with the stanzas that the peer has not confirmed.

use super::link::QueuedStanza;
use std::collections::VecDeque;
use stentor_engine::{Now, PeerConnectionId, SessionKey};

/// An open connection.
#[derive(Debug)]
pub(super) struct PeerConnection {
    pub(super) link: PeerConnectionId,
    /// The session that holds it, if it is a component's.
    pub(super) session: Option<SessionKey>,
    /// True if the peer acknowledges stanzas by itself. If not, pings find out which stanzas it has handled.
    pub(super) is_managed: bool,
    pub(super) stanza_bytes_max: Option<u32>,
    /// The number of stanzas sent.
    pub(super) sent: u64,
    /// Sent stanzas that the peer has to confirm, with their numbers.
    pub(super) in_flight: VecDeque<(u64, QueuedStanza)>,
    /// When the peer last confirmed a stanza, or was sent the first one to confirm.
    pub(super) last_progress: u64,
    /// When a stanza was last sent.
    pub(super) last_used: u64,
    /// The last ping, until its response is received.
    pub(super) pending_ping: Option<AckPing>,
}

/// A ping that asks the peer to confirm stanzas.
#[derive(Clone, Copy, Debug)]
pub(super) struct AckPing {
    /// The number of stanzas before it.
    pub(super) stanzas_before: u64,
    /// When it was sent, on the monotonic clock.
    pub(super) at: u64,
}

impl PeerConnection {
    /// A connection on which nothing was sent yet. A session holds it, if there is one.
    pub(super) fn new(now: Now, link: PeerConnectionId, session: Option<SessionKey>) -> Self {
        Self {
            link,
            session,
            is_managed: false,
            stanza_bytes_max: None,
            sent: 0,
            in_flight: VecDeque::new(),
            last_progress: now.monotonic,
            last_used: now.monotonic,
            pending_ping: None,
        }
    }
}
