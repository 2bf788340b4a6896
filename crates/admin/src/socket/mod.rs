//! The local control socket, by which commands such as `stentor user`, `session` and `backup` reach the running
//! server. It is a unix socket that only the server's own user and root may use. Requests and replies are lines of
//! JSON.

mod backup;
mod client;
mod codec;
mod process;
mod server;
mod service;
#[cfg(test)]
mod tests;

pub use client::{ControlClient, ControlClientError};
pub use codec::{PROTOCOL_VERSION, fuzz};
pub(crate) use process::ServerProcess;
pub use server::{ControlBindError, ControlFuture, ControlHandler, ControlServer};
pub use service::ControlService;
