//! Helpers with which all kinds of entity keep their state, in memory and in the store.

pub(crate) mod lazy_box;
mod listener_support;
mod parked;
mod pending_queries;
pub(crate) mod stored;

pub(crate) use listener_support::ListenerRecoverFn;
pub(crate) use listener_support::{
    FilterVerdict, ListenerEffects, ListenerStates, READS_MAX, matches_record_name, split_timer_token,
};
pub(crate) use parked::{ParkedClient, ParkedStanzas, ROOM_HOLD_MAX};
pub(crate) use pending_queries::PendingQueries;
