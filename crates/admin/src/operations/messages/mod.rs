//! The commands under "Messages and rooms" in the help.

pub mod announce;
pub mod archives;
pub mod chats;
pub mod files;
pub mod history;
pub(crate) mod linked_files;
pub mod room_declaration;
pub mod room_defaults;
pub mod room_list;
pub mod rooms;
pub mod space;
pub mod subscribers;
pub mod welcome;
