//! What all kinds of entity use to keep their state, in memory and in the store.

mod listening;
mod questions;
pub(crate) mod seldom;
pub(crate) mod stored;

pub(crate) use listening::{Out, READS_MAX, States, timer_of};
pub(crate) use questions::Questions;
