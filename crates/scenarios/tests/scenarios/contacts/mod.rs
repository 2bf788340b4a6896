//! Rosters, subscriptions, presence and blocking.

mod blocked_spam;
mod blocking;
mod lost_remote;
mod presence;
mod remote_recovery;
mod roster;
mod subscriptions;
