//! Listeners and sessions: TCP, TLS, WebSocket and BOSH for client streams, and connections with other servers.
//!
//! A [`PortListener`] accepts sockets, and places each on the least loaded arbiter. There a [`session`] serves it. A
//! session only transports: `stentor_stream` has the state machine of the stream, and the user entity keeps
//! everything that outlives the connection.
//!
//! `arrivals.rs` accepts the connections of all public ports, and reads the PROXY header of a load balancer.
//! Connections to the public HTTP port arrive here too: a WebSocket becomes a session, and everything else goes to the
//! crate `http` (`docs/decisions/0019-websocket.md`).
//!
//! # Logging in
//!
//! 1. `stream/src/authentication.rs` runs the SASL exchange of the crate `auth`. It requests the account's keys, which
//!    `runtime/src/credentials.rs` reads from the store without loading the user entity. Password hashing runs on
//!    threads for blocking work.
//! 2. `<bind/>` or `<resume/>` is a request to the user entity (`accounts/src/user/sessions/events.rs`). If the
//!    resource is in use, the newer client gets it, and the older stream ends with `<conflict/>` (RFC 6120 7.7.2.2).
//! 3. The session moves to the arbiter of its user, and stays there.
//!
//! `session/login_policy.rs` decides whether an authenticated login may proceed. The web pages call it too.
//!
//! If the domain has a login provider, such as an LDAP directory, `session/providers.rs` calls it instead of reading
//! keys. The first login stores an account without keys (`accounts/src/user/account/external.rs`). Message delivery
//! never calls a provider.
//!
//! In a login storm, logins are admitted in the order of their arrival, between the work for connected clients
//! (`session/admission.rs`). The queries of all waiting logins go to the store in one statement
//! (`store/src/readers.rs`). While an arbiter has a backlog, its sessions stop reading (`runtime/src/backlog.rs`).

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
pub use session::{
    AccountFormError, AccountInputError, LoginAttempt, SessionLimits, SessionServices, invitation_label,
    validate_username,
};
pub use tickets::TlsTicketSecret;
pub use tls::{HostCertificate, MinTlsVersion, TlsCertificates, TlsError};
pub use web::{DetachedHttpConnection, HttpConnection, WebAcceptor, WebConnectionLimits};
