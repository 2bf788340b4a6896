//! Converts between the messages of arbiters and the content of frames.

use super::ToClusterMember;
use crate::link::Link;
use crate::wire::{EncodedFrame, EventSource, FanoutCoalescer, FramePayload, WireError, WireVersion, encode};
use stentor_engine::{EntityKey, Epoch, RequestId, SessionKey};

/// The frames that one arbiter hands over at once for another member. Messages that differ only in their receiver
/// share a frame.
#[derive(Debug)]
pub struct FrameBatch {
    /// The frame is `None` if the message could not be encoded, which is a bug.
    frames: Vec<(Option<EncodedFrame>, FramePayload)>,
    /// The user of each session message. It is not part of the frame.
    owners: Vec<(SessionKey, EntityKey)>,
}

impl FrameBatch {
    /// Encodes the frames, which is the expensive part. Calls `failed` for each message that cannot be encoded.
    pub fn new(version: WireVersion, items: Vec<ToClusterMember>, mut failed: impl FnMut(WireError)) -> Self {
        let mut all = Vec::new();
        let mut owners = Vec::new();
        let mut coalescer = FanoutCoalescer::default();
        for item in items {
            coalescer.push(to_payload(item, &mut owners), &mut all);
        }
        coalescer.flush(&mut all);
        let frames = all.into_iter().map(|payload| {
            let frame = encode(version, &payload).map_err(&mut failed).ok();
            (frame, payload)
        });
        Self { frames: frames.collect(), owners }
    }

    /// Puts frames on the link until it is full, and returns the rest unchanged. Without a link, it returns
    /// everything.
    pub fn send_on(self, mut link: Option<&mut Link>) -> Vec<ToClusterMember> {
        let mut unsent = Vec::new();
        for (frame, payload) in self.frames {
            let is_taken = match (&mut link, frame) {
                (Some(link), Some(frame)) => link.send(frame).is_ok(),
                _ => false,
            };
            if !is_taken {
                push_unsent(&self.owners, payload, &mut unsent);
            }
        }
        unsent
    }
}

fn to_payload(item: ToClusterMember, owners: &mut Vec<(SessionKey, EntityKey)>) -> FramePayload {
    match item {
        ToClusterMember::Event { source, key, epoch, event } => {
            FramePayload::Event { source, target: key, epoch, event }
        }
        ToClusterMember::Session { owner, source, session, message } => {
            owners.extend(owner.map(|owner| (session, owner)));
            FramePayload::Session { source, session, message }
        }
        ToClusterMember::Reply(request_id, reply) => FramePayload::Reply { request_id, reply },
        ToClusterMember::Request(RequestId(id), body) => FramePayload::Request { id, body },
        ToClusterMember::Response(RequestId(id), body) => FramePayload::Response { id, body },
        // The sender and its epoch are not needed when the event is routed again.
        ToClusterMember::Returned { version, key, event } => FramePayload::Returned {
            source: EventSource::Member,
            target: key,
            epoch: Epoch(0),
            event,
            version,
        },
    }
}

/// Returns messages that the link did not accept to the arbiter that handed them over.
fn push_unsent(
    owners: &[(SessionKey, EntityKey)],
    frame_payload: FramePayload,
    items: &mut Vec<ToClusterMember>,
) {
    let before = items.len();
    unpack(frame_payload, items);
    for item in items.iter_mut().skip(before) {
        if let ToClusterMember::Session { owner, session, .. } = item {
            let known = owners.iter().find(|(key, _)| key == session);
            *owner = known.map(|(_, owner)| owner.clone());
        }
    }
}

/// Unpacks a received frame into messages for arbiters. Messages that are not for arbiters are skipped.
pub fn unpack(frame_payload: FramePayload, items: &mut Vec<ToClusterMember>) {
    match frame_payload {
        FramePayload::Event { source, target, epoch, event } => {
            items.push(ToClusterMember::Event { source, key: target, epoch, event });
        }
        FramePayload::RelayFanout(relays) => {
            let source = relays.source;
            let event = |(key, epoch, event)| ToClusterMember::Event { source, key, epoch, event };
            items.extend(relays.into_events().map(event));
        }
        FramePayload::Session { source, session, message } => {
            items.push(ToClusterMember::Session { owner: None, source, session, message });
        }
        FramePayload::OutboundFanout(outbounds) => {
            let source = outbounds.source;
            let message =
                |(session, message)| ToClusterMember::Session { owner: None, source, session, message };
            items.extend(outbounds.into_messages().map(message));
        }
        FramePayload::Reply { request_id, reply } => items.push(ToClusterMember::Reply(request_id, reply)),
        FramePayload::Returned { target, event, version, .. } => {
            items.push(ToClusterMember::Returned { version, key: target, event });
        }
        FramePayload::Request { id, body } => items.push(ToClusterMember::Request(RequestId(id), body)),
        FramePayload::Response { id, body } => items.push(ToClusterMember::Response(RequestId(id), body)),
        FramePayload::Peer(_) => {}
    }
}

/// Reroutes the messages that a removed member has not accepted. Events for entities are routed again, by this version
/// of the table. All others were for the member's sessions or requests, and are dropped.
pub fn rerouted(version: u64, items: Vec<ToClusterMember>) -> Vec<ToClusterMember> {
    let reroute = |item| match item {
        ToClusterMember::Event { key, event, .. } => Some(ToClusterMember::Returned { version, key, event }),
        ToClusterMember::Session { .. }
        | ToClusterMember::Reply(..)
        | ToClusterMember::Request(..)
        | ToClusterMember::Response(..)
        | ToClusterMember::Returned { .. } => None,
    };
    items.into_iter().filter_map(reroute).collect()
}
