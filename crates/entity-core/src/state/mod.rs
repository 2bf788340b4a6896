//! Helpers with which all kinds of entity keep their state, in memory and in the store.

pub mod lazy_box;
mod listener_support;
mod parked;
mod pending_queries;
pub mod stored;
mod wait_queue;

pub use listener_support::{
    FilterVerdict, ListenerEffects, ListenerRecoverFn, ListenerStates, READS_MAX, matches_record_name,
    split_timer_token,
};
pub use parked::{ParkedClient, ParkedStanzas};
pub use pending_queries::PendingQueries;
pub use wait_queue::{ParkedRequest, WaitLimits, WaitQueue};
