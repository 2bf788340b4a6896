//! News about other members, from their links and from gossip.

use super::core::Core;
use super::links::{Channel, Happened, Stranger};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use stentor_cluster::link::{LinkEvent, LinkLost};
use stentor_cluster::wire::{Hello, Refusal};
use stentor_cluster::{GossipEvent, PeerMessage};
use stentor_engine::{MemberId, MemberInfo};

/// The state of another member.
pub(super) struct Known {
    pub(super) info: MemberInfo,
    pub(super) channel: Arc<Channel>,
    pub(super) is_linked: bool,
}

impl Known {
    pub(super) fn new(info: MemberInfo, channel: Arc<Channel>) -> Self {
        Self { info, channel, is_linked: false }
    }
}

impl Core {
    pub(super) fn told(&mut self, now: u64, member: MemberId, message: &PeerMessage) {
        match message {
            PeerMessage::Membership(bytes) => {
                self.gossip(|gossip, now, out| gossip.membership(now, member, bytes, out));
            }
            PeerMessage::Version(_)
            | PeerMessage::HandedOver { .. }
            | PeerMessage::Passing(_)
            | PeerMessage::Passed(_) => {
                self.steward.told(now, member, message);
            }
        }
    }

    /// Handles the events of a link.
    pub(super) fn happened(&mut self, now: u64, member: MemberId, happened: Happened) {
        for event in happened {
            let Some(known) = self.members.get_mut(&member) else { return };
            match event {
                LinkEvent::Up => {
                    tracing::info!(member = member.0, name = %known.info.name, "connected to a member");
                    known.is_linked = true;
                    self.steward.linked(now, member, true);
                }
                LinkEvent::Down(lost) => self.link_lost(now, member, lost),
                LinkEvent::Connect => {}
            }
        }
    }

    fn link_lost(&mut self, now: u64, member: MemberId, lost: LinkLost) {
        let Some(known) = self.members.get_mut(&member) else { return };
        let (was_linked, name) = (std::mem::take(&mut known.is_linked), known.info.name.clone());
        // This member has just joined, and the other one's table does not contain it yet.
        let is_early = matches!(lost, LinkLost::Refused(Refusal::UnknownMember));
        let is_refused = matches!(lost, LinkLost::Refused(_) | LinkLost::Wire(_)) && !is_early;
        if is_early && self.may_warn(now, "early") {
            tracing::info!(member = member.0, %name, why = %lost, "a member does not know this one yet; trying again");
        } else if is_refused && self.may_warn(now, "link") {
            tracing::warn!(member = member.0, %name, why = %lost, "a member refuses connections from this one");
        } else if was_linked {
            tracing::info!(member = member.0, %name, why = %lost, "lost the connection to a member");
        }
        if was_linked {
            self.steward.linked(now, member, false);
            if lost == LinkLost::Silent {
                self.steward.was_silent(now, member);
            }
        }
    }

    /// A connection to a member could not be opened.
    pub(super) fn unreached(&mut self, now: u64, member: MemberId, error: &io::Error) {
        let Some(known) = self.members.get(&member) else { return };
        let (name, address) = (known.info.name.clone(), known.info.link);
        if self.may_warn(now, "unreached") {
            tracing::warn!(member = member.0, %name, %address, %error, "could not connect to a member");
        }
    }

    /// The channel of the member that sent this greeting, if the greeting is right.
    pub(super) fn greeted(&self, hello: &Hello) -> Result<Arc<Channel>, Refusal> {
        if hello.cluster != self.cluster_number {
            return Err(Refusal::OtherCluster);
        }
        let me = self.me.ok_or(Refusal::UnknownMember)?;
        if hello.to != me {
            return Err(Refusal::OtherMember(me));
        }
        let known = self.members.get(&hello.from).filter(|known| known.info.name == hello.name);
        known.map(|known| Arc::clone(&known.channel)).ok_or(Refusal::UnknownMember)
    }

    /// True if a member has its links at this address.
    pub(super) fn is_member_at(&self, address: IpAddr) -> bool {
        self.members.values().any(|known| known.info.link.ip() == address)
    }

    /// Counts and logs a refused connection.
    pub(super) fn refused(&mut self, now: u64, from: SocketAddr, stranger: &Stranger) {
        *self.strangers.entry(stranger.kind()).or_default() += 1;
        // The other member has just joined, and this table does not contain it yet. It will connect again.
        let is_early = matches!(stranger, Stranger::Refused(_, Refusal::UnknownMember));
        if is_early {
            tracing::debug!(%from, why = %stranger, "refused a connection to the cluster's port");
        } else if self.may_warn(now, stranger.kind()) {
            tracing::warn!(%from, why = %stranger, "refused a connection to the cluster's port");
        }
    }

    /// Handles a datagram.
    pub(super) fn datagram(&mut self, datagram: &[u8]) {
        self.gossip(|gossip, now, out| gossip.datagram(now, datagram, out));
    }

    /// Handles news from gossip.
    pub(super) fn heard(&mut self, event: GossipEvent) {
        match event {
            GossipEvent::Suspected(member) => {
                tracing::debug!(member = member.0, "gossip suspects a member");
                self.alive.insert(member, false);
            }
            GossipEvent::Up(member) => {
                self.alive.insert(member, true);
            }
            GossipEvent::Down(member) => {
                self.alive.remove(&member);
            }
            GossipEvent::Newer { .. } => {}
        }
        if let Some(hint) = event.hint() {
            self.steward.hint(super::clock::now_ms(), hint);
        }
    }
}
