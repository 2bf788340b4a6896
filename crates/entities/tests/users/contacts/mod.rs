//! Rosters, subscriptions, presence and blocking.

mod blocking;
mod lost_abroad;
mod presence;
mod returned;
mod roster;
mod subscriptions;
