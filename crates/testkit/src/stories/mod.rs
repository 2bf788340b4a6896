//! Stories of products that build their chat on Stentor. Each is written once, and runs on one server and on a cluster.
//!
//! A story uses only what a product has: the HTTP API with a token, a webhook, signed login tokens, and an app. It asserts
//! what people see. In its middle, a process of the server is killed.

mod app;
mod backend;
mod guild;
mod marketplace;

use std::net::SocketAddr;
use std::path::Path;

pub use backend::{Backend, BackendSetup};
pub use guild::guild;
pub use marketplace::marketplace;

use crate::server::DOMAIN;

/// The server or the cluster on which a story runs, with the settings of a [`BackendSetup`].
pub trait StoryServer {
    /// The address of the API at a running process.
    fn api_address(&self) -> SocketAddr;

    /// The address for TLS from the first byte at a running process.
    fn client_address(&self) -> SocketAddr;

    /// The PEM file of the CA that signed the server's certificate.
    fn ca_file(&self) -> &Path;

    /// Runs a command of `stentor`, and returns its JSON output.
    fn run_json(&self, arguments: &[&str]) -> Result<serde_json::Value, String>;

    /// Kills the process that serves this account or room, and waits until it is served again.
    fn kill_owner_of(&mut self, address: &str);
}

fn account(name: &str) -> String {
    format!("{name}@{DOMAIN}")
}

fn room(name: &str) -> String {
    format!("{name}@rooms.{DOMAIN}")
}

/// An address without its domain, such as `order-17/Sam`.
fn short(address: &str) -> String {
    address.replace(&room(""), "").replace(&account(""), "")
}
