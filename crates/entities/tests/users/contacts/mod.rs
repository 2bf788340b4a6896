//! Rosters, subscriptions, presence and blocking.

mod blocking;
mod lost_remote;
mod presence;
mod returned;
mod roster;
mod subscriptions;
