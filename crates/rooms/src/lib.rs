//! The entities of rooms.

mod listeners;
mod room;
mod room_service;

pub use room::{EXPORTED, Room};
pub use room_service::RoomService;
