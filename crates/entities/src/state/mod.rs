//! What all kinds of entity use to keep their state, in memory and in the store.

mod listening;
mod parked;
mod questions;
pub(crate) mod seldom;
pub(crate) mod stored;

pub(crate) use listening::{Out, READS_MAX, States, Verdict, is_named, timer_of};
pub(crate) use parked::{Client, Parked};
pub(crate) use questions::Questions;
