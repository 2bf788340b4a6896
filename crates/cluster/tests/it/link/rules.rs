//! One test for each rule of a link.

use super::pair::{LinkPair, settings};
use bytes::{Bytes, BytesMut};
use stentor_cluster::limits::{
    ACK_DELAY_MS, BACKOFF_MAX_MS, CREDIT_EVENTS, HEARTBEAT_INTERVAL_MS, LINK_BYTES_MAX, LINK_EVENTS_MAX,
    LINK_OWN_BYTES, LINKS_BYTES_MAX, PEER_TIMEOUT_MS,
};
use stentor_cluster::link::{DisconnectReason, Link, LinkBudget, LinkEvent, LinkFullError};
use stentor_cluster::wire::{
    FrameClass, FramePayload, HandshakeError, LinkHello, ReceivedCounts, WireVersion, encode,
};
use stentor_engine::ClusterMemberId;

#[test]
fn idle_link_stays_up() {
    let mut pair = LinkPair::new();
    pair.run(60_000);
    for end in &pair.ends {
        assert!(end.link.is_up());
        assert!(!end.events.iter().any(|event| matches!(event, LinkEvent::Down(_))), "{:?}", end.events);
    }
}

#[test]
fn lone_event_is_acknowledged_within_the_delay() {
    for start in (1_000..3_500).step_by(130) {
        let mut pair = LinkPair::new();
        pair.run(start);
        pair.send(0, FrameClass::Event, 100).unwrap();
        pair.run(ACK_DELAY_MS + 100);
        assert_eq!(pair.ends[0].link.waiting(), (0, 0), "sent after {start} ms");
    }
}

#[test]
fn silent_peer_is_lost_and_reconnects() {
    let mut pair = LinkPair::new();
    pair.run(100);
    let start = pair.now;
    while pair.ends[0].link.is_up() {
        pair.now += 100;
        pair.drive();
    }
    // The time counts from the last byte that was received, which is before `start`.
    assert!((PEER_TIMEOUT_MS - HEARTBEAT_INTERVAL_MS..=PEER_TIMEOUT_MS + 100).contains(&(pair.now - start)));
    assert!(pair.ends[0].events.contains(&LinkEvent::Down(DisconnectReason::Silent)));
    pair.run(2 * BACKOFF_MAX_MS);
    assert!(pair.ends.iter().all(|end| end.link.is_up()));
}

#[test]
fn busy_receiver_does_not_drop_its_peer() {
    let mut pair = LinkPair::new();
    pair.run(100);
    pair.send(1, FrameClass::Event, 10).unwrap();
    pair.drive();
    pair.read(0, usize::MAX);
    pair.now += 2 * PEER_TIMEOUT_MS;
    pair.ends[0].link.handle_timeout(pair.now);
    assert!(pair.ends[0].link.is_up());
}

#[test]
fn slow_receiver_delays_events_but_not_responses() {
    let mut pair = LinkPair::new();
    pair.run(100);
    let all = CREDIT_EVENTS as usize + 10;
    for _ in 0..all {
        pair.send(0, FrameClass::Event, 10).unwrap();
    }
    for _ in 0..200 {
        pair.drive();
        pair.read(1, usize::MAX);
        pair.take(1);
    }
    assert_eq!(pair.ends[1].received[0].len(), CREDIT_EVENTS as usize);
    pair.send(0, FrameClass::Response, 10).unwrap();
    pair.send(0, FrameClass::Ordered, 0).unwrap();
    pair.drive();
    pair.read(1, usize::MAX);
    pair.take(1);
    assert_eq!(pair.ends[1].received[1], [0]);
    // A message of the class `Ordered` does not overtake events.
    assert_eq!(pair.ends[1].received[0].len(), CREDIT_EVENTS as usize);
    pair.release_credit(1);
    pair.run(1_000);
    assert!(pair.all_arrived());
}

/// A faulty peer sends one event more than its credit allows.
#[test]
fn peer_that_exceeds_its_credit_is_disconnected() {
    let mut link = Link::new(0, settings(2, 1), 0);
    let from = ClusterMemberId(1);
    let to = ClusterMemberId(2);
    let hello = LinkHello {
        wire: WireVersion::RANGE,
        cluster: 7,
        from,
        to,
        name: "a".into(),
        received: ReceivedCounts::default(),
    };
    link.on_accepted(0, &hello, BytesMut::new()).unwrap();
    while link.poll_transmit(0, 4_096, &mut Vec::new()) {}
    let event = FramePayload::Request { id: 1, body: Bytes::new() };
    let event = encode(WireVersion::V2, &event).unwrap();
    for _ in 0..=CREDIT_EVENTS {
        link.on_received(0, BytesMut::from(&event.bytes()[..]));
    }
    for _ in 0..CREDIT_EVENTS {
        assert!(link.next_frame(0).is_some());
    }
    assert!(link.next_frame(0).is_none() && !link.is_up());
}

#[test]
fn buffer_of_events_is_limited() {
    let check = |bytes: usize, expected: usize| {
        let mut pair = LinkPair::new();
        let mut taken = 0;
        while pair.send(0, FrameClass::Event, bytes) == Ok(()) {
            taken += 1;
        }
        assert_eq!(taken, expected, "{bytes} bytes each");
        // Messages that end something are accepted even when the buffer is full.
        pair.send(0, FrameClass::Response, 1).unwrap();
        pair.send(0, FrameClass::Ordered, 0).unwrap();
        assert_eq!(pair.send(0, FrameClass::Event, 1), Err(LinkFullError));
        pair.run(1_000);
        assert!(pair.all_arrived() && pair.send(0, FrameClass::Event, 1).is_ok());
    };
    check(1, LINK_EVENTS_MAX);
    check(LINK_BYTES_MAX / 2, 2);
}

#[test]
fn links_of_a_member_share_one_budget() {
    const EVENT_BYTES: usize = 256 * 1024;
    // All frames share these bytes.
    let event = FramePayload::Request { id: 1, body: Bytes::from(vec![0; EVENT_BYTES]) };
    let event = encode(WireVersion::V2, &event).unwrap();
    let fill = |link: &mut Link| while link.send(event.clone()).is_ok() {};
    let budget = LinkBudget::default();
    let mut links: Vec<_> =
        (3..101).map(|peer| Link::new(0, settings(1, peer), 1).with_budget(&budget)).collect();
    for link in &mut links {
        fill(link);
    }
    let held: usize = links.iter().map(|link| link.waiting().1).sum();
    assert!(held <= LINKS_BYTES_MAX + 99 * (LINK_OWN_BYTES + EVENT_BYTES), "{held}");
    assert!(links[0].waiting().1 >= LINK_BYTES_MAX, "one member that stands still has a whole buffer");
    // A healthy link keeps working beside the full ones.
    let mut pair = LinkPair::new();
    pair.ends[0].link = Link::new(0, settings(1, 2), 1).with_budget(&budget);
    for _ in 0..2 {
        for _ in 0..4 {
            pair.send(0, FrameClass::Event, EVENT_BYTES).unwrap();
        }
        assert_eq!(pair.send(0, FrameClass::Event, 1), Err(LinkFullError));
        pair.run(1_000);
        assert!(pair.all_arrived());
    }
    // The links with removed members return their part.
    let mut last = links.pop().unwrap();
    drop(links);
    fill(&mut last);
    assert!(last.waiting().1 >= LINK_BYTES_MAX);
}

#[test]
fn frames_carry_the_senders_table_version() {
    let mut pair = LinkPair::new();
    pair.run(100);
    pair.send(0, FrameClass::Event, 1).unwrap();
    pair.run(10);
    pair.ends[0].link.set_table(12);
    pair.send(0, FrameClass::Response, 1).unwrap();
    pair.run(10);
    assert_eq!(pair.ends[1].tables, [1, 12]);
}

#[test]
fn closed_link_returns_unacknowledged_frames() {
    let mut pair = LinkPair::new();
    pair.run(100);
    pair.send(0, FrameClass::Event, 1).unwrap();
    pair.run(1_000);
    pair.cut();
    pair.send(0, FrameClass::Event, 1).unwrap();
    pair.send(0, FrameClass::Response, 1).unwrap();
    let [end, _] = pair.ends;
    let classes: Vec<_> = end.link.into_unacknowledged().map(|frame| frame.class()).collect();
    assert_eq!(classes, [FrameClass::Response, FrameClass::Event]);
}

#[test]
fn invalid_greeting_is_refused() {
    let hello = LinkHello {
        wire: WireVersion::RANGE,
        cluster: 7,
        from: ClusterMemberId(1),
        to: ClusterMemberId(2),
        name: "a".into(),
        received: ReceivedCounts::default(),
    };
    let check = |hello: &LinkHello, expected| {
        let mut link = Link::new(0, settings(2, 1), 0);
        assert_eq!(link.on_accepted(0, hello, BytesMut::new()), expected);
        assert_eq!(link.is_up(), expected.is_ok());
    };
    check(&hello, Ok(()));
    check(&LinkHello { cluster: 8, ..hello.clone() }, Err(HandshakeError::OtherCluster));
    check(
        &LinkHello { to: ClusterMemberId(3), ..hello.clone() },
        Err(HandshakeError::OtherMember(ClusterMemberId(2))),
    );
    check(&LinkHello { from: ClusterMemberId(3), ..hello.clone() }, Err(HandshakeError::UnknownMember));
    check(&LinkHello { wire: (1, 1), ..hello.clone() }, Err(HandshakeError::NoVersion(WireVersion::RANGE)));
    let received = ReceivedCounts { events: 1, responses: 0 };
    check(&LinkHello { received, ..hello }, Err(HandshakeError::OtherHistory));
}

#[test]
fn refused_connection_is_retried_later() {
    let mut link = Link::new(0, settings(1, 2), 0);
    link.handle_timeout(0);
    assert_eq!(link.poll_event(), Some(LinkEvent::Connect));
    link.on_connected(0);
    let error = HandshakeError::UnknownMember.encode().unwrap();
    link.on_received(1, BytesMut::from(&error.bytes()[..]));
    assert_eq!(
        link.poll_event(),
        Some(LinkEvent::Down(DisconnectReason::Refused(HandshakeError::UnknownMember)))
    );
    let next = link.next_deadline().unwrap();
    link.handle_timeout(next);
    assert_eq!(link.poll_event(), Some(LinkEvent::Connect));
}

#[test]
fn invalid_bytes_end_only_the_connection() {
    let mut pair = LinkPair::new();
    pair.run(100);
    pair.ends[0].link.on_received(pair.now, BytesMut::from(&[0, 0, 0, 2, 9, 9][..]));
    pair.take(0);
    assert!(!pair.ends[0].link.is_up());
    pair.send(1, FrameClass::Event, 1).unwrap();
    pair.run(10_000);
    assert!(pair.all_arrived());
}
