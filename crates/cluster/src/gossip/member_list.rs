//! The message by which two members exchange their whole lists of members:
//! `version (1) | whether a response is wanted (1) | members`.

use foca::Member;

use super::GossipError;
use super::identity::{GossipIdentity, read_member, write_member};
use crate::limits::GOSSIP_SENDERS_MAX;

const VERSION: u8 = 1;

/// A member's whole list of members.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct ClusterMemberList {
    pub(super) wants_response: bool,
    pub(super) members: Vec<Member<GossipIdentity>>,
}

impl ClusterMemberList {
    pub(super) fn read(bytes: &[u8]) -> Result<Self, GossipError> {
        let [version, wants_response, rest @ ..] = bytes else { return Err(GossipError::Malformed) };
        if *version != VERSION {
            return Err(GossipError::Version);
        }
        let wants_response = match wants_response {
            0 => false,
            1 => true,
            _ => return Err(GossipError::Malformed),
        };
        let mut rest = rest;
        let mut members = Vec::new();
        while !rest.is_empty() {
            if members.len() == GOSSIP_SENDERS_MAX {
                return Err(GossipError::Malformed);
            }
            members.push(read_member(&mut rest).map_err(|_| GossipError::Malformed)?);
        }
        Ok(Self { wants_response, members })
    }
}

/// Writes the message that [`ClusterMemberList::read`] reads, with at most as many members as that accepts.
pub(super) fn write<'a>(
    wants_response: bool,
    members: impl Iterator<Item = &'a Member<GossipIdentity>>,
) -> Vec<u8> {
    let mut bytes = vec![VERSION, u8::from(wants_response)];
    for member in members.take(GOSSIP_SENDERS_MAX) {
        write_member(member, &mut bytes);
    }
    bytes
}
