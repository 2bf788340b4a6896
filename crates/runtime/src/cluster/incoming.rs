//! Handles events about other members, from their links and from gossip.

use super::core::ClusterCore;
use super::links::{LinkAcceptError, LinkChannel, LinkEvents};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use stentor_cluster::link::{DisconnectReason, LinkEvent};
use stentor_cluster::wire::{HandshakeError, LinkHello};
use stentor_cluster::{GossipEvent, PeerMessage};
use stentor_engine::{ClusterMemberId, ClusterMemberInfo};

/// The state of another member.
pub(super) struct RemoteClusterMember {
    pub(super) info: ClusterMemberInfo,
    pub(super) channel: Arc<LinkChannel>,
    pub(super) is_linked: bool,
}

impl RemoteClusterMember {
    pub(super) fn new(info: ClusterMemberInfo, channel: Arc<LinkChannel>) -> Self {
        Self { info, channel, is_linked: false }
    }
}

impl ClusterCore {
    pub(super) fn handle_peer_message(&mut self, now: u64, member: ClusterMemberId, message: &PeerMessage) {
        match message {
            PeerMessage::Membership(bytes) => {
                self.gossip(|gossip, now, out| gossip.handle_membership(now, member, bytes, out));
            }
            PeerMessage::Version(_)
            | PeerMessage::HandedOver { .. }
            | PeerMessage::MoveBarrier(_)
            | PeerMessage::MoveBarrierAck(_) => {
                self.coordinator.handle_peer_message(now, member, message);
            }
        }
    }

    /// Handles the events of a link.
    pub(super) fn handle_link_events(&mut self, now: u64, member: ClusterMemberId, link_events: LinkEvents) {
        for event in link_events {
            let Some(known) = self.members.get_mut(&member) else { return };
            match event {
                LinkEvent::Up => {
                    tracing::info!(member = member.0, name = %known.info.name, "connected to a cluster member");
                    known.is_linked = true;
                    self.coordinator.on_link_changed(now, member, true);
                }
                LinkEvent::Down(lost) => self.on_link_lost(now, member, lost),
                LinkEvent::Connect => {}
            }
        }
    }

    fn on_link_lost(&mut self, now: u64, member: ClusterMemberId, lost: DisconnectReason) {
        let Some(known) = self.members.get_mut(&member) else { return };
        let was_linked = std::mem::take(&mut known.is_linked);
        let name = known.info.name.clone();
        // This member has just joined, and the other one's table does not contain it yet.
        let is_early = matches!(lost, DisconnectReason::Refused(HandshakeError::UnknownMember));
        let is_refused =
            matches!(lost, DisconnectReason::Refused(_) | DisconnectReason::Wire(_)) && !is_early;
        if is_early && self.may_warn(now, "early") {
            tracing::info!(member = member.0, %name, why = %lost, "a cluster member does not know this server \
                 yet; retrying");
        } else if is_refused && self.may_warn(now, "link") {
            tracing::warn!(
                member = member.0, %name, why = %lost,
                "a cluster member refuses connections from this server; if this continues, compare \
                 `stentor cluster members` on both"
            );
        } else if was_linked {
            tracing::info!(member = member.0, %name, why = %lost, "lost the connection to a cluster member; \
                the cluster members reconnect automatically. If this continues, check that cluster member \
                and the network");
        }
        if was_linked {
            self.coordinator.on_link_changed(now, member, false);
            if lost == DisconnectReason::Silent {
                self.coordinator.on_link_timeout(now, member);
            }
        }
    }

    /// A connection to a member could not be opened.
    pub(super) fn on_connect_failed(&mut self, now: u64, member: ClusterMemberId, error: &io::Error) {
        let Some(known) = self.members.get(&member) else { return };
        let name = known.info.name.clone();
        let address = known.info.link;
        if self.may_warn(now, "unreached") {
            tracing::warn!(
                member = member.0, %name, %address, %error,
                "could not connect to a cluster member; retrying. Check that it is running, and that its \
                 cluster port is reachable"
            );
        }
    }

    /// The channel of the member that sent this hello frame, if the frame is valid.
    pub(super) fn channel_for_hello(&self, hello: &LinkHello) -> Result<Arc<LinkChannel>, HandshakeError> {
        if hello.cluster != self.cluster_number {
            return Err(HandshakeError::OtherCluster);
        }
        let me = self.me.ok_or(HandshakeError::UnknownMember)?;
        if hello.to != me {
            return Err(HandshakeError::OtherMember(me));
        }
        let known = self.members.get(&hello.from).filter(|known| known.info.name == hello.name);
        known.map(|known| Arc::clone(&known.channel)).ok_or(HandshakeError::UnknownMember)
    }

    /// True if a member has its links at this address.
    pub(super) fn is_member_at(&self, address: IpAddr) -> bool {
        self.members.values().any(|known| known.info.link.ip() == address)
    }

    /// Counts and logs a refused connection.
    pub(super) fn record_refused_connection(&mut self, now: u64, from: SocketAddr, error: &LinkAcceptError) {
        *self.refused_connections.entry(error.kind()).or_default() += 1;
        // The other member has just joined, and this table does not contain it yet. It will connect again.
        let is_early = matches!(error, LinkAcceptError::Refused(_, HandshakeError::UnknownMember));
        if is_early {
            tracing::debug!(%from, why = %error, "refused a connection to the cluster's port; the cluster \
                member has just joined and will connect again, so no action is needed");
        } else if self.may_warn(now, error.kind()) {
            tracing::warn!(
                %from, why = %error,
                "refused a connection to the cluster's port; if it came from a cluster member, check that \
                 server's certificate and [cluster] settings"
            );
        }
    }

    /// Handles a datagram.
    pub(super) fn handle_datagram(&mut self, datagram: &[u8]) {
        self.gossip(|gossip, now, out| gossip.handle_datagram(now, datagram, out));
    }

    /// Handles an event from gossip.
    pub(super) fn handle_gossip_event(&mut self, event: GossipEvent) {
        match event {
            GossipEvent::Suspected(member) => {
                tracing::debug!(member = member.0, "gossip suspects that a cluster member is down");
                self.alive.insert(member, false);
            }
            GossipEvent::Up(member) => {
                self.alive.insert(member, true);
            }
            GossipEvent::Down(member) => {
                self.alive.remove(&member);
            }
            GossipEvent::NewerTable { .. } => {}
        }
        if let Some(hint) = event.hint() {
            self.coordinator.on_hint(super::clock::now_ms(), hint);
        }
    }
}
