//! The local control socket, by which commands such as `stentor user`, `session` and `backup` reach the running
//! server. It is a unix socket that only the server's own user and root may use. Requests and replies are lines of
//! JSON.

mod client;
mod desk;
mod line;
mod process;
mod released;
mod server;
#[cfg(test)]
mod tests;

pub use client::{ClientError, ControlClient};
pub use desk::Desk;
pub use line::{PROTOCOL_VERSION, fuzz};
pub(crate) use process::ServerProcess;
pub use server::{BindError, ControlFuture, ControlHandler, ControlServer};
