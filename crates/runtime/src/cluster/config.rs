//! The settings of a member.

use super::links::ClusterCertificates;
use core::net::SocketAddr;
use stentor_cluster::GossipKeys;
use stentor_cluster::wire::WireVersion;

/// An address to listen on, and the address that other members use for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClusterEndpoint {
    /// The address to listen on. For port 0, the system chooses a port.
    pub bind: SocketAddr,
    /// The address for other members. Port 0 stands for the port that was opened.
    pub advertised: SocketAddr,
}

impl ClusterEndpoint {
    /// An endpoint that advertises the address to which it binds.
    pub fn at(address: SocketAddr) -> Self {
        Self { bind: address, advertised: address }
    }

    pub(super) fn advertised(&self, bound: SocketAddr) -> SocketAddr {
        let mut advertised = self.advertised;
        if advertised.port() == 0 {
            advertised.set_port(bound.port());
        }
        advertised
    }
}

/// The settings of a member.
#[derive(Debug)]
pub struct ClusterConfig {
    /// The member's name. It is one label of a DNS name, and the certificate is for `NAME.stentor-cluster`.
    pub name: Box<str>,
    /// The cluster's id, which all its members have, and no others.
    pub cluster: Box<str>,
    /// The address for links, which use TCP.
    pub link: ClusterEndpoint,
    /// The address for gossip, which uses UDP.
    pub gossip: ClusterEndpoint,
    /// This member's share of the slots, relative to the weights of others. With 0 it gets no slots.
    pub weight: u16,
    /// A digest of the settings that must be equal on all members.
    pub settings: u64,
    /// The certificates and the key.
    pub tls: ClusterCertificates,
    /// The cluster's gossip keys.
    pub keys: GossipKeys,
    /// The versions of the format between members, normally [`ClusterConfig::WIRE`].
    pub wire: (u16, u16),
}

impl ClusterConfig {
    /// The range of wire versions that this program supports.
    pub const WIRE: (u16, u16) = WireVersion::RANGE;
}
