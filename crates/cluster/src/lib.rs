//! The logic of a cluster's members, without a socket, a clock or a store: leases, the routing table, takeover, the
//! routing of events also while slots move, gossip, and the frames on links. The server runs it with actors, the
//! simulator with a loop.
//!
//! `ARCHITECTURE.md` explains how these parts work together. Requests to the store and frames are plain data.
//! `arbiter/` decides where an event goes, and what waits while a slot moves.
//!
//! # Guarantees
//!
//! - An owner moves only its own slots, and only to their target owner (`coordinator/placement.rs`) or to a member that
//!   is nearer by rendezvous hashing.
//! - The wire format of a protocol version never changes.
//! - A member never buffers more from another member than the credit that it has granted. All its links share one
//!   memory budget.
//! - Memory does not grow with the users of other members (`crates/sim/tests/crowd.rs`).

pub mod arbiter;
mod gossip;
pub mod limits;
pub mod link;
pub mod wire;

mod coordinator;
mod detached_streams;
mod peer;
mod slots;

pub use coordinator::{
    ClusterMembershipEnd, CoordinatorAction, GossipHint, RegisterRequestKind, SlotCoordinator,
};
pub use detached_streams::SessionEnd;
pub use gossip::{Gossip, GossipCipher, GossipConfig, GossipError, GossipEvent, GossipKeys, GossipOutput};
pub use peer::PeerMessage;
pub use slots::{RouteDecision, SlotChanges, SlotRouter};
