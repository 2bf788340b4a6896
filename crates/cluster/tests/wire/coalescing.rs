//! Fan-out: stanzas that differ only by their target are sent in one frame. The receiver gets them back as they were.

use bytes::Bytes;
use stentor_cluster::wire::{EventSource, FanoutCoalescer, FramePayload};
use stentor_engine::{ClusterMemberId, EntityEvent, EntityKey, Epoch, LogId, SessionKey, Slot, ToSession};
use stentor_xmpp::{Jid, Stanza};

fn relay(stanza: &Stanza, to: &str, source: EventSource) -> FramePayload {
    let mut stanza = stanza.clone();
    let to = Jid::parse(to).unwrap();
    let target = EntityKey::User(to.to_bare());
    stanza.set_to(Some(to));
    FramePayload::Event { source, target, epoch: Epoch(2), event: EntityEvent::Relay(stanza) }
}

fn outbound(stanza: &Bytes, serial: u64) -> FramePayload {
    FramePayload::Session {
        source: (Slot::new(1).unwrap(), Epoch(1)),
        session: SessionKey { member: ClusterMemberId(2), arbiter: 0, serial },
        message: ToSession::Outbound {
            attachment: serial + 10,
            stanza: stanza.clone(),
            entry: None,
            waiting: LogId(0),
        },
    }
}

/// Number of targets of each frame that is sent. Checks that the frames unpack to the messages that were added.
fn coalesce(added: Vec<FramePayload>) -> Vec<usize> {
    let expected: Vec<String> = added.iter().map(describe).collect();
    let mut coalescer = FanoutCoalescer::default();
    let mut out = Vec::new();
    for frame_payload in added {
        coalescer.push(frame_payload, &mut out);
    }
    coalescer.flush(&mut out);
    let mut unfolded = Vec::new();
    let mut counts = Vec::new();
    for frame_payload in out {
        let before = unfolded.len();
        match frame_payload {
            FramePayload::RelayFanout(relays) => {
                let source = relays.source;
                unfolded.extend(relays.into_events().map(|(target, epoch, event)| {
                    describe(&FramePayload::Event { source, target, epoch, event })
                }));
            }
            FramePayload::OutboundFanout(outbounds) => {
                let source = outbounds.source;
                unfolded.extend(
                    outbounds.into_messages().map(|(session, message)| {
                        describe(&FramePayload::Session { source, session, message })
                    }),
                );
            }
            alone => unfolded.push(describe(&alone)),
        }
        counts.push(unfolded.len() - before);
    }
    assert_eq!(unfolded, expected);
    counts
}

fn describe(frame_payload: &FramePayload) -> String {
    format!("{frame_payload:?}")
}

#[test]
fn presence_to_several_contacts_uses_one_frame() {
    let source = EventSource::Entity(Slot::new(9).unwrap(), Epoch(4));
    let presence = Stanza::parse("<presence from='r@m.example/o'><show>away</show></presence>").unwrap();
    let alike = Stanza::parse("<presence from='r@m.example/o'><show>away</show></presence>").unwrap();
    let to = |to: &str| relay(&presence, to, source);
    assert_eq!(coalesce(vec![to("a@c.example"), to("b@c.example"), to("c@c.example/x")]), [3]);
    assert_eq!(coalesce(vec![to("a@c.example")]), [1]);
    // A stanza of another broadcast, another entity or another sender gets its own frame, even with equal text.
    assert_eq!(coalesce(vec![to("a@c.example"), relay(&alike, "b@c.example", source)]), [1, 1]);
    let elsewhere = EventSource::Entity(Slot::new(9).unwrap(), Epoch(5));
    let others = vec![to("a@c.example"), to("b@c.example"), relay(&presence, "d@c.example", elsewhere)];
    assert_eq!(coalesce(others), [2, 1]);
    let mut other = presence.clone();
    other.set_from(Some(Jid::parse("r@m.example/p").unwrap()));
    assert_eq!(coalesce(vec![to("a@c.example"), relay(&other, "b@c.example", source)]), [1, 1]);
}

#[test]
fn stanza_to_several_sessions_uses_one_frame() {
    let stanza = Bytes::from_static(b"<message/>");
    let alike = Bytes::from(b"<message/>".to_vec());
    let source = EventSource::Entity(Slot::new(1).unwrap(), Epoch(1));
    let presence = Stanza::parse("<presence from='r@m.example/o'/>").unwrap();
    assert_eq!(coalesce(vec![outbound(&stanza, 1), outbound(&stanza, 2), outbound(&alike, 3)]), [2, 1]);
    // The order is kept, so another message in between starts a new frame.
    let between = vec![
        outbound(&stanza, 1),
        relay(&presence, "a@c.example", source),
        outbound(&stanza, 2),
        outbound(&stanza, 3),
        FramePayload::Response { id: 1, body: Bytes::new() },
    ];
    assert_eq!(coalesce(between), [1, 1, 2, 1]);
}

#[test]
fn targets_of_a_frame_are_limited() {
    let stanza = Bytes::from_static(b"<message/>");
    let max = stentor_cluster::limits::FANOUT_TARGETS_MAX;
    let all = (0..2 * max as u64 + 1).map(|serial| outbound(&stanza, serial)).collect();
    assert_eq!(coalesce(all), [max, max, 1]);
}
