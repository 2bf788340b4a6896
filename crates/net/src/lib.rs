//! Listeners and sessions: TCP, TLS, WebSocket and BOSH for client streams, and connections with other servers.
//!
//! A [`Listener`] accepts sockets, and places each on the least loaded arbiter. There a [`session`] serves it. A
//! session only transports: `stentor_stream` has the state machine of the stream, and the user entity keeps
//! everything that outlives the connection.

mod addresses;
mod arrivals;
mod bosh;
pub mod federation;
mod keyring;
pub mod limits;
mod listener;
mod places;
mod proxy;
mod proxy_protocol;
mod session;
mod tally;
mod tickets;
mod tls;
#[cfg(test)]
mod tls_tests;
mod transport;
mod web;

pub use addresses::{AddressLimits, Addresses};
pub use bosh::Bosh;
pub use keyring::CertificateSource;
pub use listener::{Listener, Port, Security, listen};
pub use proxy::Proxy;
pub use proxy_protocol::skip_proxy_header;
pub use session::{Services, SessionLimits, invitation_label};
pub use tickets::TicketSecret;
pub use tls::{Certificates, HostCertificate, OldestTls, TlsError};
pub use web::{Passed, Visitor, Web, WebLimits};
