//! The room itself: its creation, configuration, loading, import, export and end.

mod closing;
mod config;
mod defaults;
mod export;
mod load;
mod ownership;
mod records;
mod stage;
mod stored_name;
mod transfer;

pub use config::OWN_FIELDS;
pub(super) use config::{HISTORY_MAX, PrivateMessagePolicy, RoomConfig, VISIBLE_LIMIT};
pub(super) use defaults::apply_changes;
pub use defaults::{check_room_settings, room_defaults};
pub(crate) use export::EXPORTED;
pub(crate) use load::queries;
pub(crate) use records::RoomSubject;
pub(crate) use stage::RoomLifecycle;
pub(crate) use stored_name::{name_query, parse_name};
