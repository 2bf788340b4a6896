//! The commands under "Access" in the help.

pub mod administrators;
pub mod console;
pub mod tokens;
pub mod whoami;
