//! Links over sockets: connections between members, and their bytes.

mod accept;
mod arrivals;
mod channel;
mod connection;
mod pipe;
mod tls;

pub(super) use accept::{LinkAcceptError, LinkAcceptor};
pub(super) use channel::{LinkChannel, LinkEvents};
pub use tls::{ClusterCertificates, ClusterTlsError};
pub(super) use tls::{ClusterTls, server_name};

use rustls::pki_types::ServerName;
use std::net::SocketAddr;

/// A member's address for links, and the name in its certificate.
#[derive(Clone, Debug)]
pub(super) struct LinkTarget {
    pub(super) address: SocketAddr,
    pub(super) name: ServerName<'static>,
}

pub(super) use connection::run;
