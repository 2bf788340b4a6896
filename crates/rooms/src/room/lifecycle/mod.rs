//! The room itself: its creation, configuration, loading, import, export and end.

mod closing;
mod declaration;
mod export;
mod load;
mod ownership;
mod records;
mod stage;
mod takeover;
mod transfer;
mod wanted_members;

pub use export::EXPORTED;
pub(crate) use load::{RoomCreator, queries};
pub(crate) use records::RoomSubject;
pub(crate) use stage::RoomLifecycle;
