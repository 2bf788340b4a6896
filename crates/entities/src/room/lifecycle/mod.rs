//! The room itself: its creation, configuration, loading, import and end.

mod closing;
mod config;
mod defaults;
mod load;
mod ownership;
mod transfer;

pub use config::OWN_FIELDS;
pub(super) use config::{Config, HISTORY_MAX, OCCUPANTS_MAX, Senders};
pub use defaults::room_defaults;
pub(crate) use load::{Stage, Subject, queries};
pub(crate) use transfer::EXPORTED;
