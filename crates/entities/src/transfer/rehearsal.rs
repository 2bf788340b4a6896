//! An import into an entity that exists only in memory. It runs the code of the real import, and so finds everything
//! that the real one leaves out.

use super::import::{Remark, key_of, take};
use crate::{Host, Hosts, Profile, Room, ServiceNode, User, UserLimits};
use std::sync::Arc;
use stentor_engine::{Effects, Entity, Epoch, Key, Now};
use stentor_transfer::{Owner, Portion};

/// An import into an entity that exists only in memory.
#[derive(Debug)]
pub struct Rehearsal(Stand);

#[derive(Debug)]
enum Stand {
    User(Box<User>),
    Room(Box<Room>),
    Node(Box<ServiceNode>),
    /// A group is stored as it comes.
    Group,
}

impl Rehearsal {
    /// The settings for the rehearsal of all owners of this kind and domain.
    pub fn hosts(owner: &Owner, profile: Profile, limits: UserLimits) -> Arc<Hosts> {
        let domain = key_of(owner).map(|key| key.jid().domain().to_owned()).unwrap_or_default();
        let mut host = Host::new("rehearsal.invalid", profile.clone());
        match owner {
            Owner::Account(_) | Owner::Host(_) | Owner::Group(_) => host = Host::new(&domain, profile),
            Owner::Room(_) => host.rooms = domain.into(),
            Owner::Node { .. } => host.nodes = domain.into(),
        }
        Arc::new(Hosts::new(vec![host], limits, "", 0))
    }

    /// An empty entity. `None` if the owner's address is invalid.
    pub fn new(owner: &Owner, hosts: &Arc<Hosts>) -> Option<Self> {
        let key = key_of(owner)?;
        Some(Self(match key {
            Key::Room(_) => Stand::Room(Box::new(Room::new(key, Epoch(1), hosts).0)),
            Key::Node(_) => Stand::Node(Box::new(ServiceNode::new(key, Epoch(1), hosts).0)),
            Key::Service(_) => Stand::Group,
            _ => Stand::User(Box::new(User::new(key, Epoch(1), hosts).0)),
        }))
    }

    /// Takes the next portion at this time, in milliseconds since 1970 UTC.
    pub fn take(&mut self, unix: u64, portion: &Portion) -> Vec<Remark> {
        let (now, mut remarks, effects) = (Now { unix, monotonic: 0 }, Vec::new(), &mut Effects::new());
        match &mut self.0 {
            Stand::User(user) => take(&mut **user, now, portion, &mut remarks, effects),
            Stand::Room(room) => take(&mut **room, now, portion, &mut remarks, effects),
            Stand::Node(node) => take(&mut **node, now, portion, &mut remarks, effects),
            Stand::Group => return remarks,
        };
        remarks
    }
}
