//! Two ends of a link, the pipes between them, and a clock that jumps.

use bytes::{Bytes, BytesMut};
use stentor_cluster::PeerMessage;
use stentor_cluster::link::{CreditCost, Link, LinkEvent, LinkFullError, LinkSettings};
use stentor_cluster::wire::{FrameClass, FramePayload, LinkHello, WireVersion, encode};
use stentor_engine::ClusterMemberId;

/// One end of a link, with the numbers of the messages that it sent and received. Responses are counted separately
/// from events and from the messages that wait behind events.
pub(crate) struct LinkEnd {
    pub link: Link,
    /// Bytes that this end has written and the other has not read yet.
    pipe: BytesMut,
    /// The greeting of an incoming connection, until it is complete.
    greeting: Option<BytesMut>,
    pub sent: [Vec<u64>; 2],
    pub received: [Vec<u64>; 2],
    pub held: Vec<CreditCost>,
    pub events: Vec<LinkEvent>,
    pub tables: Vec<u64>,
}

pub(crate) struct LinkPair {
    pub now: u64,
    pub ends: [LinkEnd; 2],
    is_connected: bool,
    /// True if connections can be made.
    pub is_open: bool,
}

pub(crate) fn settings(me: u64, peer: u64) -> LinkSettings {
    LinkSettings { cluster: 7, me: ClusterMemberId(me), name: "m".into(), peer: ClusterMemberId(peer) }
}

fn end(me: u64, peer: u64) -> LinkEnd {
    LinkEnd {
        link: Link::new(0, settings(me, peer), me),
        pipe: BytesMut::new(),
        greeting: None,
        sent: [Vec::new(), Vec::new()],
        received: [Vec::new(), Vec::new()],
        held: Vec::new(),
        events: Vec::new(),
        tables: Vec::new(),
    }
}

impl LinkPair {
    pub(crate) fn new() -> Self {
        Self { now: 0, ends: [end(1, 2), end(2, 1)], is_connected: false, is_open: true }
    }

    /// Sends the next number of a class, with this many extra bytes.
    pub(crate) fn send(&mut self, from: usize, class: FrameClass, bytes: usize) -> Result<(), LinkFullError> {
        let end = &mut self.ends[from];
        let sequence = usize::from(class == FrameClass::Response);
        let id = end.sent[sequence].len() as u64;
        let frame_payload = match class {
            FrameClass::Response => FramePayload::Response { id, body: Bytes::from(vec![b'.'; bytes]) },
            FrameClass::Event => FramePayload::Request { id, body: Bytes::from(vec![b'.'; bytes]) },
            _ => FramePayload::Peer(PeerMessage::HandedOver { version: id }),
        };
        end.link.send(encode(WireVersion::V2, &frame_payload).unwrap())?;
        end.sent[sequence].push(id);
        Ok(())
    }

    /// Carries out each end's requests, and moves its output into its pipe.
    pub(crate) fn drive(&mut self) {
        for index in 0..2 {
            self.ends[index].link.handle_timeout(self.now);
            while let Some(event) = self.ends[index].link.poll_event() {
                self.ends[index].events.push(event);
                match event {
                    LinkEvent::Connect => self.connect(index),
                    LinkEvent::Down(_) if self.is_connected => self.cut(),
                    _ => {}
                }
            }
            let mut out = Vec::new();
            self.ends[index].link.poll_transmit(self.now, 4_096, &mut out);
            if self.is_connected {
                self.ends[index].pipe.extend_from_slice(&out.concat());
            }
        }
    }

    fn connect(&mut self, index: usize) {
        if !self.is_open {
            self.ends[index].link.on_disconnected(self.now);
            return;
        }
        self.is_connected = true;
        for end in &mut self.ends {
            end.pipe.clear();
        }
        self.ends[1 - index].greeting = Some(BytesMut::new());
        self.ends[index].link.on_connected(self.now);
    }

    /// Breaks the connection. The bytes in the pipes are lost.
    pub(crate) fn cut(&mut self) {
        self.is_connected = false;
        for end in &mut self.ends {
            end.pipe.clear();
            end.greeting = None;
            end.link.on_disconnected(self.now);
        }
    }

    /// Lets an end read at most this many bytes.
    pub(crate) fn read(&mut self, index: usize, bytes: usize) {
        let pipe = &mut self.ends[1 - index].pipe;
        let piece = pipe.split_to(bytes.min(pipe.len()));
        if piece.is_empty() {
            return;
        }
        let now = self.now;
        let end = &mut self.ends[index];
        let Some(mut input) = end.greeting.take() else {
            end.link.on_received(now, piece);
            return;
        };
        input.extend_from_slice(&piece);
        match LinkHello::read(&mut input).unwrap() {
            Some(hello) => end.link.on_accepted(now, &hello, input).unwrap(),
            None => end.greeting = Some(input),
        }
    }

    /// Takes the frames that have arrived. Their weight counts until [`LinkPair::release_credit`] is called.
    pub(crate) fn take(&mut self, index: usize) {
        let now = self.now;
        let end = &mut self.ends[index];
        while let Some(arrived) = end.link.next_frame(now) {
            end.tables.push(arrived.table);
            end.held.push(arrived.weight);
            match arrived.frame.decode().unwrap() {
                FramePayload::Response { id, .. } => end.received[1].push(id),
                FramePayload::Request { id, .. }
                | FramePayload::Peer(PeerMessage::HandedOver { version: id }) => {
                    end.received[0].push(id);
                }
                other => panic!("{other:?}"),
            }
        }
    }

    pub(crate) fn release_credit(&mut self, index: usize) {
        let end = &mut self.ends[index];
        for weight in end.held.drain(..) {
            end.link.release_credit(weight);
        }
    }

    /// Runs both ends for this long.
    pub(crate) fn run(&mut self, ms: u64) {
        let end = self.now + ms;
        loop {
            loop {
                self.drive();
                let is_quiet = self.ends.iter().all(|end| end.pipe.is_empty());
                for index in 0..2 {
                    self.read(index, usize::MAX);
                    self.take(index);
                    self.release_credit(index);
                }
                if is_quiet {
                    break;
                }
            }
            if self.now >= end {
                return;
            }
            let deadlines = self.ends.iter().filter_map(|end| end.link.next_deadline());
            self.now = deadlines.min().unwrap_or(end).clamp(self.now + 1, end);
        }
    }

    /// True if every message has arrived, once and in order.
    pub(crate) fn all_arrived(&self) -> bool {
        (0..2).all(|index| self.ends[index].sent == self.ends[1 - index].received)
    }

    /// Checks that the messages that arrived are the first ones that were sent, in the same order.
    pub(crate) fn check(&self) {
        for index in 0..2 {
            for (sent, received) in self.ends[index].sent.iter().zip(&self.ends[1 - index].received) {
                assert!(sent.starts_with(received), "{received:?} of {}", sent.len());
            }
        }
    }
}
