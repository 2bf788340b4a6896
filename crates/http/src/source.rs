//! The interface to the rest of the server.

use std::future::Future;
use std::pin::Pin;

use tokio::net::TcpStream;

use crate::Metric;

/// The future that a method of an [`OpsSource`] returns.
pub type LocalFuture<'a, T> = Pin<Box<dyn Future<Output = T> + 'a>>;

/// The rest of the server, as this crate uses it. It is called on the HTTP thread, and must not block it.
pub trait OpsSource: Send + Sync + 'static {
    /// Reads what comes before the first request of a connection, such as a PROXY header. False closes the connection.
    fn read_preamble<'a>(&'a self, _socket: &'a mut TcpStream) -> LocalFuture<'a, bool> {
        Box::pin(async { true })
    }

    /// Checks that clients should connect to this server.
    ///
    /// # Errors
    /// The reason, in a line for administrators.
    fn ready(&self) -> LocalFuture<'_, Result<(), String>>;

    /// The current metrics. Each name appears once.
    fn metrics(&self) -> LocalFuture<'_, Vec<Metric>>;
}
