//! An arbiter is a thread of a member. It has the entities of some slots, and some sessions.
//!
//! This module decides where an event goes, what happens while a slot moves, what to do when a member is lost, and
//! who gets an answer. The server runs it with actors and sockets, the simulator with a loop. Both implement
//! [`Driver`], and call the decisions by [`Driver::decide`]. The arbiter's data is in [`ArbiterState`].

mod asks;
mod broadcasts;
mod driver;
mod load;
mod members;
mod moving;
mod releasing;
mod routing;
mod state;
mod waiting;

pub use asks::{Asker, Asks};
pub use driver::{Driver, Handed, NoRoom, Noted, Report, Timer, ToArbiter, ToEntity};
pub use load::{Load, open, rerouted};
pub use members::{ToMember, by_arbiter};
pub use state::{ArbiterState, arbiter_of};
pub(crate) use waiting::{Attaching, is_overtaken};
pub use waiting::{HandOvers, Round};

/// The decisions of an arbiter, which its driver carries out.
pub struct Arbiter<'a, D>(&'a mut D);
