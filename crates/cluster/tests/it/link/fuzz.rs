//! Body of a fuzz target for links. The bytes come from a faulty peer at the other end.

use bytes::{Bytes, BytesMut};
use stentor_cluster::limits::{
    ACK_DELAY_MS, BACKOFF_MAX_MS, CREDIT_BYTES, CREDIT_EVENTS, HEARTBEAT_INTERVAL_MS,
};
use stentor_cluster::link::{Link, LinkEvent, LinkSettings};
use stentor_cluster::wire::{
    Frame, FrameClass, FramePayload, LinkHello, ReceivedCounts, WireVersion, encode,
};
use stentor_engine::ClusterMemberId;

const CLUSTER: u64 = 7;
/// Number of events, and also of responses, that wait to be sent when the peer connects.
const WAITING: u64 = 3;

/// The final state of a link, and the frames that it received.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct LinkObservation {
    /// The kinds of the frames that arrived.
    pub kinds: Vec<u8>,
    pub is_up: bool,
    /// Number of our events that the peer acknowledged.
    pub acknowledged: u64,
}

/// How the peer behaves.
#[derive(Clone, Copy)]
struct PeerBehavior {
    /// True if our end makes the connection.
    connects: bool,
    /// True if the peer first sends a correct greeting.
    greets: bool,
    /// True if we write after each piece from the peer. Otherwise we write once, when the link is up.
    converses: bool,
}

/// The first byte decides how the peer behaves, the second into which pieces the rest is cut. Checks that:
///
/// - nothing panics,
/// - the pieces alone make no difference,
/// - the link writes only whole frames,
/// - the peer gets no more events accepted than it has credit for,
/// - a healthy peer can use the link afterwards.
pub(crate) fn link(bytes: &[u8]) -> LinkObservation {
    let [peer_behavior, cut, input @ ..] = bytes else { return LinkObservation::default() };
    let peer_behavior = PeerBehavior {
        connects: peer_behavior & 1 == 0,
        greets: peer_behavior & 2 == 0,
        converses: peer_behavior & 4 == 0,
    };
    let pieces = run(peer_behavior, input, usize::from(cut % 64) + 1);
    if !peer_behavior.converses {
        assert_eq!(run(peer_behavior, input, input.len()), pieces, "cut into {}", cut % 64 + 1);
    }
    pieces
}

fn settings(me: u64, peer: u64) -> LinkSettings {
    LinkSettings { cluster: CLUSTER, me: ClusterMemberId(me), name: "m".into(), peer: ClusterMemberId(peer) }
}

fn hello(from: u64, to: u64, received: ReceivedCounts) -> LinkHello {
    let from = ClusterMemberId(from);
    let to = ClusterMemberId(to);
    LinkHello { wire: WireVersion::RANGE, cluster: CLUSTER, from, to, name: "p".into(), received }
}

fn run(peer_behavior: PeerBehavior, input: &[u8], piece: usize) -> LinkObservation {
    let PeerBehavior { connects, greets, converses } = peer_behavior;
    let (me, peer) = if connects { (1, 2) } else { (2, 1) };
    let mut link = Link::new(0, settings(me, peer), 1);
    for id in 0..WAITING {
        for frame_payload in [
            FramePayload::Request { id, body: Bytes::new() },
            FramePayload::Response { id, body: Bytes::new() },
        ] {
            link.send(encode(WireVersion::V2, &frame_payload).unwrap()).unwrap();
        }
    }
    let mut greeting = BytesMut::new();
    if greets {
        greeting.extend_from_slice(hello(peer, me, ReceivedCounts::default()).encode().unwrap().bytes());
    }
    let mut observation = LinkObservation::default();
    let mut held = (0, 0);
    if connects {
        link.handle_timeout(0);
        assert_eq!(link.poll_event(), Some(LinkEvent::Connect));
        link.on_connected(0);
        transmit(&mut link, 0);
    }
    let mut wrote = false;
    let mut rest =
        if connects || !greets { Vec::new() } else { vec![Bytes::from(greeting.split().to_vec())] };
    rest.extend(input.chunks(piece.max(1)).map(Bytes::copy_from_slice));
    for bytes in rest {
        if connects || link.is_up() {
            link.on_received(0, bytes[..].into());
        } else {
            // Until the greeting is complete, the code that accepted the connection reads the bytes.
            greeting.extend_from_slice(&bytes);
            match LinkHello::read(&mut greeting) {
                Ok(None) => {}
                Ok(Some(hello)) if link.on_accepted(0, &hello, greeting.split()).is_ok() => {}
                _ => break,
            }
        }
        if link.is_up() && !wrote {
            // The link first grants credit. Without it, no event of the peer would be accepted.
            wrote = true;
            transmit(&mut link, 0);
        }
        take(&mut link, &mut observation, &mut held);
        if converses {
            transmit(&mut link, 0);
        }
        if !link.is_up() && poll_closed(&mut link) {
            break;
        }
    }
    observation.is_up = link.is_up();
    observation.acknowledged = check_recovery(link, connects);
    observation
}

/// True if the connection is over.
fn poll_closed(link: &mut Link) -> bool {
    let mut is_over = false;
    while let Some(event) = link.poll_event() {
        is_over |= matches!(event, LinkEvent::Down(_));
    }
    is_over
}

/// Takes the frames that have arrived. It never passes events on, so the peer gets no credit beyond the first.
fn take(link: &mut Link, observation: &mut LinkObservation, held: &mut (u64, u64)) {
    while let Some(arrived) = link.next_frame(0) {
        let frame = arrived.frame;
        assert_ne!(frame.class(), FrameClass::Control);
        if frame.class() == FrameClass::Event {
            // The event that crosses the limit is still accepted.
            assert!(held.0 < CREDIT_EVENTS && held.1 < CREDIT_BYTES, "{held:?} are held");
            *held = (held.0 + 1, held.1 + frame.bytes() as u64);
        }
        // Another target checks the decoded content. Here it only must not panic.
        let _ = frame.decode();
        observation.kinds.push(frame.kind);
    }
}

/// Checks that the link writes whole frames, and not more of them than it has to send.
fn transmit(link: &mut Link, now: u64) -> Vec<Frame> {
    let mut out = Vec::new();
    while link.poll_transmit(now, 64, &mut out) {}
    let mut bytes = BytesMut::from(&out.concat()[..]);
    let mut frames = Vec::new();
    while let Some(frame) = Frame::read(&mut bytes).unwrap() {
        frames.push(frame);
    }
    assert!(bytes.is_empty() && frames.len() <= 64, "{} frames", frames.len());
    frames
}

/// A healthy peer connects again. It finds the link, and gets the events that it has not acknowledged. Returns the
/// number of events that it had acknowledged.
fn check_recovery(mut link: Link, connects: bool) -> u64 {
    let mut now = 2 * BACKOFF_MAX_MS;
    link.on_disconnected(now);
    let (me, peer) = if connects { (1, 2) } else { (2, 1) };
    // The test does not know what the peer has acknowledged, so it tries all possibilities.
    for events in 0..=WAITING {
        for responses in 0..=WAITING {
            let hello = hello(peer, me, ReceivedCounts { events, responses });
            if connects {
                now += 2 * BACKOFF_MAX_MS;
                link.handle_timeout(now);
                link.on_connected(now);
                link.on_received(now, hello.encode().unwrap().bytes()[..].into());
            } else {
                let _ = link.on_accepted(now, &hello, BytesMut::new());
            }
            if !link.is_up() {
                continue;
            }
            let written = transmit(&mut link, now);
            let count = |class| written.iter().filter(|frame| frame.class() == class).count() as u64;
            assert_eq!(count(FrameClass::Response), WAITING - responses, "answers need no credit");
            assert!(count(FrameClass::Event) <= WAITING - events);
            assert_eq!(
                transmit(&mut link, now + HEARTBEAT_INTERVAL_MS + ACK_DELAY_MS).len(),
                1,
                "a heartbeat, and nothing twice"
            );
            return events;
        }
    }
    panic!("the link is lost for good");
}
