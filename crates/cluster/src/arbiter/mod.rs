//! An arbiter is a thread of a member. It has the entities of some slots, and some sessions.
//!
//! This module decides where an event goes, what happens while a slot moves, what to do when a member is lost, and
//! who gets a response. The server runs it with actors and sockets, the simulator with a loop. Both implement
//! [`ArbiterDriver`], and call the decisions by [`ArbiterDriver::decide`]. The arbiter's data is in [`ArbiterState`].

mod broadcasts;
mod driver;
mod frame_batch;
mod members;
mod releasing;
mod requests;
mod routing;
mod slot_moves;
mod state;
mod waiting;

pub use driver::{
    ArbiterDriver, ArbiterReport, ArbiterTimer, MailboxResult, MetricEvent, RejectReason, ToArbiter, ToEntity,
};
pub use frame_batch::{FrameBatch, rerouted, unpack};
pub use members::{ToClusterMember, group_by_arbiter};
pub use requests::{PendingRequests, Requester};
pub use state::{ArbiterState, arbiter_of};
pub use waiting::{ArbiterBarrier, HandoverProgress};
pub(crate) use waiting::{PendingAttachments, is_overtaken};

/// The decisions of an arbiter, which its driver carries out.
pub struct Arbiter<'a, D> {
    driver: &'a mut D,
}
