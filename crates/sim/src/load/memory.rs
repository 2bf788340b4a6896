//! The data that a member holds in memory. It is divided into parts, and dropping one frees its memory. So each part
//! can be measured.

use std::any::Any;

/// Data that can only be dropped.
#[derive(Debug, Default)]
pub struct OpaqueData(Vec<Box<dyn Any>>);

impl OpaqueData {
    pub(crate) fn add(&mut self, data: impl Any) {
        self.0.push(Box::new(data));
    }
}

/// All data of one member.
#[derive(Debug, Default)]
pub struct ClusterMemberMemory {
    /// The number of its users.
    pub users: usize,
    /// The number of its sessions.
    pub sessions: usize,
    /// The number of its sessions whose users belong to other members.
    pub remote_sessions: usize,
    /// The data of its users.
    pub for_users: OpaqueData,
    /// The data of its sessions.
    pub for_sessions: OpaqueData,
    /// All other data of the process: slots, the table, links, the slot coordinator, gossip, waiting events, the lane.
    /// It has no other data about the users of other members.
    pub other: OpaqueData,
}
