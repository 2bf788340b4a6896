//! The readers of the room's log, which are accounts and other servers, and how they catch up.

mod catch_up;
mod domains;
mod missed;
mod resting;
mod subscribers;

pub(super) use catch_up::Reads;
pub(super) use domains::Domains;
pub(super) use missed::Missed;
pub(super) use resting::Untold;
pub(crate) use subscribers::{Subscriber, Subscribers};
