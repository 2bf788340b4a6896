//! Every message arrives unchanged.

use crate::samples::carried;
use bytes::{BufMut, BytesMut};
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use stentor_cluster::wire::{
    EventSource, Frame, FramePayload, LinkHello, ReceivedCounts, WireError, WireVersion, encode,
};
use stentor_engine::{ClusterMemberId, EntityEvent, EntityKey, Epoch, FromSession, SessionKey, StreamEnd};
use stentor_xmpp::BareJid;

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 4000, failure_persistence: None, rng_seed: RngSeed::Fixed(13), ..ProptestConfig::default()
    })]

    #[test]
    fn every_message_survives_encoding(carried in carried()) {
        let encoded = encode(WireVersion::V2, &carried).unwrap();
        let mut input = BytesMut::from(&encoded.bytes()[..]);
        let frame = Frame::read(&mut input).unwrap().unwrap();
        prop_assert!(input.is_empty());
        prop_assert_eq!(frame.class(), encoded.class());
        prop_assert_eq!(frame.bytes(), encoded.bytes().len());
        let decoded = frame.decode().unwrap();
        prop_assert_eq!(format!("{decoded:?}"), format!("{carried:?}"));
        prop_assert_eq!(encode(WireVersion::V2, &decoded).unwrap(), encoded);
    }

    #[test]
    fn frames_can_arrive_in_pieces(carried in proptest::collection::vec(carried(), 1..4), piece in 1_usize..200) {
        let frames: Vec<_> = carried.iter().map(|carried| encode(WireVersion::V2, carried).unwrap()).collect();
        let whole: Vec<u8> = frames.iter().flat_map(|frame| frame.bytes().to_vec()).collect();
        let mut input = BytesMut::new();
        let mut read = Vec::new();
        for bytes in whole.chunks(piece) {
            input.put_slice(bytes);
            while let Some(frame) = Frame::read(&mut input).unwrap() {
                read.push(frame);
            }
        }
        prop_assert_eq!(read, frames.into_iter().map(|frame| frame.into_frame()).collect::<Vec<_>>());
    }
}

#[test]
fn failed_stream_never_arrives_as_closed() {
    for (version, expected) in [(WireVersion::V2, StreamEnd::Lost), (WireVersion::V3, StreamEnd::Failed)] {
        let detached = |end| FramePayload::Event {
            source: EventSource::Member,
            target: EntityKey::User(BareJid::parse("juliet@capulet.example").unwrap()),
            epoch: Epoch(1),
            event: EntityEvent::Session(
                SessionKey { member: ClusterMemberId(1), arbiter: 0, serial: 1 },
                FromSession::Detached { attachment: 1, end },
            ),
        };
        let frame = encode(version, &detached(StreamEnd::Failed)).unwrap().into_frame();
        assert_eq!(frame.version, version);
        assert_eq!(format!("{:?}", frame.decode().unwrap()), format!("{:?}", detached(expected)));
    }
}

#[test]
fn internal_events_cannot_be_encoded() {
    for event in
        [EntityEvent::Timer(1), EntityEvent::Rows(1, Vec::new()), EntityEvent::KeysDerived(1, Err("".into()))]
    {
        let payload = FramePayload::Event {
            source: EventSource::Member,
            target: EntityKey::User(BareJid::parse("juliet@capulet.example").unwrap()),
            epoch: Epoch(1),
            event,
        };
        assert_eq!(encode(WireVersion::V2, &payload), Err(WireError::NotCarried));
    }
}

#[test]
fn greeting_is_read_byte_by_byte() {
    let hello = LinkHello {
        wire: WireVersion::RANGE,
        cluster: 7,
        from: ClusterMemberId(1),
        to: ClusterMemberId(2),
        name: "verona".into(),
        received: ReceivedCounts { events: 3, responses: 4 },
    };
    let bytes = hello.encode().unwrap();
    let mut input = BytesMut::new();
    for byte in bytes.bytes() {
        assert_eq!(LinkHello::read(&mut input), Ok(None));
        input.put_u8(*byte);
    }
    assert_eq!(LinkHello::read(&mut input), Ok(Some(hello)));
}

#[test]
fn common_protocol_version_is_found() {
    let check = |range, expected| assert_eq!(WireVersion::common(range), expected, "{range:?}");
    check((2, 2), Some(WireVersion::V2));
    check((1, 9), Some(WireVersion::V3));
    check((0, 2), Some(WireVersion::V2));
    check((1, 1), None);
    check((4, 5), None);
    check((0, 0), None);
    check((3, 1), None);
}
