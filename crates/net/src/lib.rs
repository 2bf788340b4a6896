//! Listeners and sessions: TCP, TLS, WebSocket and BOSH for client streams, and connections with other servers.
//!
//! A [`PortListener`] accepts sockets, and places each on the least loaded arbiter. There a [`session`] serves it. A
//! session only transports: `stentor_stream` has the state machine of the stream, and the user entity keeps
//! everything that outlives the connection.

mod acceptor;
mod addresses;
mod bosh;
mod expiring_counters;
pub mod federation;
mod keyring;
pub mod limits;
mod listener;
mod permits;
mod proxy;
mod proxy_protocol;
mod session;
mod tickets;
mod tls;
#[cfg(test)]
mod tls_tests;
mod transport;
mod web;

pub use addresses::{AddressLimiter, AddressLimits};
pub use bosh::BoshManager;
pub use keyring::CertificateSource;
pub use listener::{PortListener, ReservedPort, TlsMode, listen};
pub use proxy::TrustedProxy;
pub use proxy_protocol::skip_proxy_header;
pub use session::{SessionLimits, SessionServices, invitation_label};
pub use tickets::TlsTicketSecret;
pub use tls::{HostCertificate, MinTlsVersion, TlsCertificates, TlsError};
pub use web::{DetachedHttpConnection, HttpConnection, WebAcceptor, WebConnectionLimits};
