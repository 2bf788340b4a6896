//! The logic of a cluster's members, without a socket, a clock or a store: leases, the routing table, takeover, the
//! routing of events also while slots move, gossip, and the frames on links. The server runs it with actors, the
//! simulator with a loop.

pub mod arbiter;
mod gossip;
pub mod limits;
pub mod link;
pub mod wire;

mod coordinator;
mod detached_streams;
mod peer;
mod slots;

pub use coordinator::{CoordinatorAction, GossipHint, MembershipEnd, RegisterRequestKind, SlotCoordinator};
pub use detached_streams::{SessionEnd, SessionEndReason};
pub use gossip::{Gossip, GossipCipher, GossipConfig, GossipError, GossipEvent, GossipKeys, GossipOutput};
pub use peer::PeerMessage;
pub use slots::{RouteDecision, SlotChanges, SlotRouter};
