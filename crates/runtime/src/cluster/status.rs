//! The state of a member and its cluster, for administrators.

use super::core::ClusterCore;
use serde::Serialize;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use stentor_cluster::GossipError;

/// The cluster as one member sees it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ClusterStatus {
    /// The id of this incarnation. `None` before the member has joined.
    pub member: Option<u64>,
    /// Its name.
    pub name: Box<str>,
    /// The remaining time of its lease, in milliseconds. At 0 no effect is released.
    pub lease_ms: u64,
    /// The version of its table.
    pub version: u64,
    /// Its slots for which others must still hand over sessions.
    pub gathering: usize,
    /// Its slots that are about to move.
    pub quiescing: usize,
    /// All members of the table, including this one.
    pub members: Vec<ClusterMemberStatus>,
    /// Refused connections to its port, by reason.
    pub refused_connections: BTreeMap<&'static str, u64>,
    /// Refused datagrams of gossip, by reason.
    pub refused_gossip: BTreeMap<&'static str, u64>,
}

/// A member's state in gossip.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum ClusterMemberLiveness {
    /// The member responds.
    Alive,
    /// The member has not responded recently.
    Suspected,
    /// Gossip has no sign of it.
    Unknown,
}

/// A member as another one sees it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ClusterMemberStatus {
    /// Its id.
    pub member: u64,
    /// Its name.
    pub name: Box<str>,
    /// Its address for links.
    pub link: SocketAddr,
    /// Its address for gossip.
    pub gossip: SocketAddr,
    /// Its share of the slots, relative to the weights of others.
    pub weight: u16,
    /// True if it is handing over its slots in order to leave.
    pub is_draining: bool,
    /// Slots that it owns.
    pub slots: usize,
    /// True if there is a link with the member. Always true for the member itself.
    pub is_linked: bool,
    /// Its state in gossip.
    pub liveness: ClusterMemberLiveness,
    /// Frames that it has not acknowledged.
    pub waiting_frames: usize,
    /// The bytes of these frames.
    pub waiting_bytes: usize,
    /// Its frames that wait here for a newer table.
    pub held_frames: usize,
    /// Its frames that could not be read.
    pub malformed_frames: u64,
}

fn kind(gossip_error: GossipError) -> &'static str {
    match gossip_error {
        GossipError::Malformed => "malformed",
        GossipError::Version => "version",
        GossipError::Key => "key",
        GossipError::Forged => "forged",
        GossipError::Replayed => "replayed",
        GossipError::UnknownSender => "stranger",
        GossipError::Unexpected => "unexpected",
    }
}

impl ClusterCore {
    pub(super) fn status(&self) -> ClusterStatus {
        let mut slots: BTreeMap<_, usize> = BTreeMap::new();
        for slot in stentor_engine::Slot::all() {
            if let Some(owner) = self.table.owner(slot).member {
                *slots.entry(owner).or_default() += 1;
            }
        }
        let members = self.table.members().iter().map(|(id, member)| {
            let known = self.members.get(id);
            let is_me = Some(*id) == self.me;
            let (waiting_frames, waiting_bytes) = known.map_or((0, 0), |known| known.channel.waiting());
            let (held_frames, malformed_frames) = known.map_or((0, 0), |known| known.channel.receive_stats());
            let liveness = match self.alive.get(id) {
                _ if is_me => ClusterMemberLiveness::Alive,
                Some(true) => ClusterMemberLiveness::Alive,
                Some(false) => ClusterMemberLiveness::Suspected,
                None => ClusterMemberLiveness::Unknown,
            };
            ClusterMemberStatus {
                member: id.0,
                name: member.info.name.clone(),
                link: member.info.link,
                gossip: member.info.gossip,
                weight: member.info.weight,
                is_draining: member.is_draining,
                slots: slots.get(id).copied().unwrap_or(0),
                is_linked: is_me || known.is_some_and(|known| known.is_linked),
                liveness,
                waiting_frames,
                waiting_bytes,
                held_frames,
                malformed_frames,
            }
        });
        let refusals = self.gossip.iter().flat_map(|gossip| gossip.rejections());
        ClusterStatus {
            member: self.me.map(|me| me.0),
            name: self.info.name.clone(),
            lease_ms: self.links_state.lease_left(),
            version: self.table.version(),
            gathering: self.gathering.len(),
            quiescing: self.quiescing.len(),
            members: members.collect(),
            refused_connections: self.refused_connections.clone(),
            refused_gossip: refusals.map(|(refusal, count)| (kind(*refusal), *count)).collect(),
        }
    }
}
