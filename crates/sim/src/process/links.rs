//! The links of a process. Each uses one connection at a time.

use crate::context::SimContext;
use bytes::{Bytes, BytesMut};
use std::collections::{BTreeMap, VecDeque};
use stentor_cluster::PeerMessage;
use stentor_cluster::arbiter::{FrameBatch, ToClusterMember, unpack};
use stentor_cluster::link::{CreditCost, DisconnectReason, Link, LinkEvent, LinkSettings};
use stentor_cluster::wire::{FramePayload, HandshakeError, LinkHello, WireVersion, encode};
use stentor_engine::{ClusterMemberId, ClusterMemberInfo};

/// The number of bytes in one write.
const WRITE_BYTES: usize = 16 * 1024;

#[derive(Debug)]
struct SimLinkEnd {
    link: Link,
    /// The process at the other end.
    to: usize,
    connection: Option<u64>,
    /// Messages that wait for a newer table, and all that follow them.
    held: VecDeque<(u64, FramePayload, CreditCost)>,
}

/// The links of a process.
#[derive(Debug, Default)]
pub(super) struct SimLinks {
    pub me: Option<ClusterMemberId>,
    version: u64,
    ends: BTreeMap<ClusterMemberId, SimLinkEnd>,
    /// Partly received hello frames of incoming connections.
    partial_hellos: BTreeMap<u64, BytesMut>,
    /// Links that came up, or were lost for this reason.
    pub changed: Vec<(ClusterMemberId, Option<DisconnectReason>)>,
    /// The version of the table for which a message waits.
    pub awaited: Option<u64>,
}

impl SimLinks {
    /// Creates a link to a member of the table.
    pub(super) fn add(
        &mut self,
        now: u64,
        member: ClusterMemberId,
        info: &ClusterMemberInfo,
        sim: &SimContext,
    ) {
        let Some(me) = self.me else { return };
        let settings = LinkSettings { cluster: 7, me, name: "m".into(), peer: member };
        let link = Link::new(now, settings, self.version).with_limits(sim.plan.link_limits);
        let to = usize::from(info.link.port());
        self.ends.insert(member, SimLinkEnd { link, to, connection: None, held: VecDeque::new() });
    }

    /// A member was removed from the table. Returns the messages that it may not have received.
    pub(super) fn remove(&mut self, member: ClusterMemberId, sim: &mut SimContext) -> Vec<ToClusterMember> {
        let Some(end) = self.ends.remove(&member) else { return Vec::new() };
        if let Some(connection) = end.connection {
            sim.close(connection);
        }
        let mut lost = Vec::new();
        for frame in end.link.into_unacknowledged() {
            unpack(frame.decode().expect("it was written by the same program"), &mut lost);
        }
        lost
    }

    /// True if a message to this member is sent at once.
    pub(super) fn is_up(&self, member: ClusterMemberId) -> bool {
        self.ends.get(&member).is_some_and(|end| end.link.is_up())
    }

    pub(super) fn install(&mut self, version: u64) {
        self.version = version;
        for end in self.ends.values_mut() {
            end.link.set_table(version);
        }
    }

    pub(super) fn tick(&mut self, now: u64) {
        for end in self.ends.values_mut() {
            end.link.handle_timeout(now);
        }
    }

    pub(super) fn next_deadline(&self) -> Option<u64> {
        self.ends.values().filter_map(|end| end.link.next_deadline()).min()
    }

    /// Returns the messages for which there is no room. Without a link to the member, returns all of them as an
    /// error.
    pub(super) fn send(
        &mut self,
        to: ClusterMemberId,
        items: Vec<ToClusterMember>,
    ) -> Result<Vec<ToClusterMember>, Vec<ToClusterMember>> {
        let Some(end) = self.ends.get_mut(&to) else { return Err(items) };
        let frame_batch =
            FrameBatch::new(WireVersion::V2, items, |error| panic!("all that is sent has a frame: {error}"));
        Ok(frame_batch.send_on(Some(&mut end.link)))
    }

    /// Sends a message about the cluster. Earlier messages must be flushed before.
    pub(super) fn send_peer_message(&mut self, to: ClusterMemberId, message: PeerMessage) {
        if let Some(end) = self.ends.get_mut(&to) {
            let frame = encode(WireVersion::V2, &FramePayload::Peer(message)).expect("it has a frame");
            // This frame stays behind the events, so it is always accepted.
            let _ = end.link.send(frame);
        }
    }

    pub(super) fn on_connected(
        &mut self,
        now: u64,
        member: ClusterMemberId,
        connection: Option<u64>,
        sim: &mut SimContext,
    ) {
        match (self.ends.get_mut(&member), connection) {
            (Some(end), Some(connection)) => {
                if let Some(before) = end.connection.replace(connection) {
                    sim.close(before);
                }
                end.link.on_connected(now);
            }
            (Some(end), None) => end.link.on_disconnected(now),
            (None, Some(connection)) => sim.close(connection),
            (None, None) => {}
        }
    }

    pub(super) fn on_closed(&mut self, now: u64, connection: u64) {
        self.partial_hellos.remove(&connection);
        if let Some(end) = self.ends.values_mut().find(|end| end.connection == Some(connection)) {
            end.connection = None;
            end.link.on_disconnected(now);
        }
    }

    pub(super) fn read(&mut self, now: u64, connection: u64, bytes: &Bytes, sim: &mut SimContext) {
        if let Some(end) = self.ends.values_mut().find(|end| end.connection == Some(connection)) {
            end.link.on_received(now, BytesMut::from(bytes.as_ref()));
            return;
        }
        let mut input = self.partial_hellos.remove(&connection).unwrap_or_default();
        input.extend_from_slice(bytes);
        match LinkHello::read(&mut input) {
            Ok(None) => {
                self.partial_hellos.insert(connection, input);
            }
            Ok(Some(hello)) => self.on_hello(now, connection, &hello, input, sim),
            Err(_) => sim.close(connection),
        }
    }

    fn on_hello(
        &mut self,
        now: u64,
        connection: u64,
        hello: &LinkHello,
        rest: BytesMut,
        sim: &mut SimContext,
    ) {
        let accepted = match self.ends.get_mut(&hello.from) {
            Some(end) => end.link.on_accepted(now, hello, rest),
            None => Err(HandshakeError::UnknownMember),
        };
        match (accepted, self.ends.get_mut(&hello.from)) {
            (Ok(()), Some(end)) => {
                if let Some(before) = end.connection.replace(connection) {
                    sim.coverage.replaced_connections += 1;
                    sim.close(before);
                }
            }
            (Err(error), _) => {
                if let Ok(frame) = error.encode() {
                    sim.transmit(connection, frame.bytes().clone());
                }
                // The refusal was written. The other end reads it and closes the connection.
            }
            (Ok(()), None) => {}
        }
    }

    /// Drives every link. Adds the received messages to `arrived`, and returns whether anything happened.
    pub(super) fn drive(
        &mut self,
        now: u64,
        installed: u64,
        arrived: &mut Vec<(ClusterMemberId, FramePayload)>,
        sim: &mut SimContext,
    ) -> bool {
        let mut made_progress = false;
        for (member, end) in &mut self.ends {
            end.read_frames(now);
            end.dispatch(installed, |frame_payload| arrived.push((*member, frame_payload)));
            if let Some((table, ..)) = end.held.front() {
                self.awaited = self.awaited.max(Some(*table));
            }
            while let Some(event) = end.link.poll_event() {
                made_progress = true;
                match event {
                    LinkEvent::Connect => sim.connect(*member, end.to),
                    LinkEvent::Up => self.changed.push((*member, None)),
                    LinkEvent::Down(lost) => {
                        sim.trace(|| format!("link with {member:?}: {lost}"));
                        sim.coverage.links_lost += 1;
                        self.changed.push((*member, Some(lost)));
                        // The code that handles the next connection closes a replaced one.
                        if lost != DisconnectReason::Replaced
                            && let Some(connection) = end.connection.take()
                        {
                            sim.close(connection);
                        }
                    }
                }
            }
            let mut written = Vec::new();
            while end.link.poll_transmit(now, WRITE_BYTES, &mut written) {
                made_progress = true;
                let bytes = written.drain(..).fold(BytesMut::new(), |mut all, piece| {
                    all.extend_from_slice(&piece);
                    all
                });
                if let Some(connection) = end.connection {
                    sim.transmit(connection, bytes.freeze());
                }
            }
            sim.coverage.without_credit += u64::from(end.link.is_without_credit());
        }
        made_progress
    }
}

impl SimLinkEnd {
    fn read_frames(&mut self, now: u64) {
        while let Some(arrived) = self.link.next_frame(now) {
            let carried = arrived.frame.decode().expect("it was written by the same program");
            self.held.push_back((arrived.table, carried, arrived.weight));
        }
    }

    fn dispatch(&mut self, installed: u64, mut f: impl FnMut(FramePayload)) {
        while let Some((_, frame_payload, weight)) = self.held.pop_front_if(|(table, ..)| *table <= installed)
        {
            self.link.release_credit(weight);
            f(frame_payload);
        }
    }
}
