//! The commands under "The server" in the help.

pub mod clock;
pub mod cluster;
pub mod dns;
pub mod login_check;
pub mod overview;
pub mod process;
pub mod push;
pub mod status;
pub mod upgrade;
