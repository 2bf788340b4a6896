//! The encoding of addresses: entities, slots with their epoch, sessions, and IP addresses of clients.

use super::super::codec::FrameReader;
use crate::wire::{self, WireError};
use core::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use serde::{Deserialize, Serialize};
use stentor_engine::{ClusterMemberId, EntityKey, Epoch, SessionKey, Slot};
use stentor_xmpp::Jid;

/// The sender is the member itself.
const MEMBER: u8 = 0;
/// The sender is an entity in a slot.
const ENTITY: u8 = 1;

#[derive(Serialize, Deserialize)]
pub(super) struct WireSource {
    tag: u8,
    slot: u16,
    epoch: u64,
}

impl WireSource {
    pub(super) fn from_source(source: wire::EventSource) -> Self {
        match source {
            wire::EventSource::Member => Self { tag: MEMBER, slot: 0, epoch: 0 },
            wire::EventSource::Entity(slot, epoch) => Self::from_entity((slot, epoch)),
        }
    }

    pub(super) fn from_entity((slot, epoch): (Slot, Epoch)) -> Self {
        Self { tag: ENTITY, slot: slot.number(), epoch: epoch.0 }
    }

    pub(super) fn into_source(self) -> Result<wire::EventSource, WireError> {
        let slot = Slot::new(self.slot).ok_or(WireError::Malformed("no slot"))?;
        match self.tag {
            MEMBER => Ok(wire::EventSource::Member),
            ENTITY => Ok(wire::EventSource::Entity(slot, Epoch(self.epoch))),
            _ => Err(WireError::Malformed("no source")),
        }
    }
}

/// Reads the sender of a message that only entities send.
pub(super) fn from_entity(reader: &mut FrameReader<'_>) -> Result<(Slot, Epoch), WireError> {
    match reader.get::<WireSource>()?.into_source()? {
        wire::EventSource::Entity(slot, epoch) => Ok((slot, epoch)),
        wire::EventSource::Member => Err(WireError::Malformed("a message that only entities send")),
    }
}

/// The entity of this kind and name. If `near` has the same address, its memory is shared.
pub(super) fn to_entity(kind: u8, text: &str, near: Option<&Jid>) -> Result<EntityKey, WireError> {
    if let Some(near) = near.filter(|near| kind == b'u' && near.bare() == text) {
        return Ok(EntityKey::User(near.to_bare()));
    }
    EntityKey::from_parts(kind, text).ok_or(WireError::Malformed("no entity has this kind and address"))
}

#[derive(Serialize, Deserialize)]
pub(super) struct WireSessionKey {
    pub member: u64,
    pub arbiter: u16,
    pub serial: u64,
}

pub(super) fn session(SessionKey { member, arbiter, serial }: SessionKey) -> WireSessionKey {
    WireSessionKey { member: member.0, arbiter, serial }
}

impl From<WireSessionKey> for SessionKey {
    fn from(WireSessionKey { member, arbiter, serial }: WireSessionKey) -> Self {
        Self { member: ClusterMemberId(member), arbiter, serial }
    }
}

pub(super) fn get_session(reader: &mut FrameReader<'_>) -> Result<SessionKey, WireError> {
    reader.get::<WireSessionKey>().map(SessionKey::from)
}

/// A client's address: the version of IP, or 0 for an unknown address, and the address as a number.
#[derive(Serialize, Deserialize)]
pub(super) struct WireIpAddress(u8, u128);

impl WireIpAddress {
    pub(super) fn from_address(peer: Option<IpAddr>) -> Self {
        match peer {
            None => Self(0, 0),
            Some(IpAddr::V4(address)) => Self(4, address.to_bits().into()),
            Some(IpAddr::V6(address)) => Self(6, address.to_bits()),
        }
    }

    pub(super) fn into_address(self) -> Result<Option<IpAddr>, WireError> {
        match self {
            Self(0, 0) => Ok(None),
            Self(4, bits) => {
                let bits = u32::try_from(bits).map_err(|_| WireError::Malformed("no IPv4 address"))?;
                Ok(Some(Ipv4Addr::from_bits(bits).into()))
            }
            Self(6, bits) => Ok(Some(Ipv6Addr::from_bits(bits).into())),
            Self(..) => Err(WireError::Malformed("no IP address")),
        }
    }
}
