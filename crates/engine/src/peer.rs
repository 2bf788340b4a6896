//! Messages between the entity of a remote domain and its connections. The runtime passes commands to the code that
//! makes connections. Events return to the entity that sent the command. Neither leaves the member.

use std::fmt;
use stentor_xmpp::{Stanza, StanzaError};

/// A connection to another server. The entity chooses the number, and never uses it again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct PeerConnectionId(pub u64);

impl fmt::Display for PeerConnectionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// A command from a remote domain's entity to a connection.
#[derive(Debug)]
pub enum PeerCommand {
    /// Find the domain's servers, connect to one, and authenticate as this served domain. The response is
    /// [`PeerEvent::Ready`] or [`PeerEvent::Disconnected`].
    Connect(PeerConnectionId, Box<str>),
    /// Send this stanza after all earlier ones.
    Send(PeerConnectionId, Stanza),
    /// Close the stream after everything is written.
    Close(PeerConnectionId),
}

/// A status change of a connection to another server.
#[derive(Clone, Debug)]
pub enum PeerEvent {
    /// The peer accepts stanzas.
    Ready {
        /// The connection.
        link: PeerConnectionId,
        /// True if the peer acknowledges stanzas by itself (XEP-0198).
        is_managed: bool,
        /// The largest stanza in bytes that the peer accepts, if it has a limit (XEP-0478).
        stanza_bytes_max: Option<u32>,
    },
    /// The peer has handled this many stanzas of the connection.
    Handled(PeerConnectionId, u64),
    /// The connection has ended, or could not be made.
    Disconnected(PeerConnectionId, PeerDisconnect),
}

/// Why a connection to another server has ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PeerDisconnect {
    /// It was unused, or the peer closed it normally.
    Closed,
    /// It broke without being closed, because of a stanza or of the network. The error is returned for a stanza that
    /// breaks the connection every time.
    Interrupted(StanzaError),
    /// The problem may be temporary. The error is returned to all senders that wait for the domain.
    Failed(StanzaError),
    /// The peer refused the last stanza that it was sent.
    StanzaRejected(StanzaError),
    /// Waiting would not help. The domain does not exist, or nothing may be sent there.
    PermanentFailure(StanzaError),
}
