//! Measures the cost of sending an event, or a session's message, to another member: encoding at one end, reading and
//! decoding at the other. The stanza has 300 bytes. For comparison, it also measures copying those bytes with
//! bincode, and parsing the stanza.
//!
//! On Linux it measures the thread's CPU time, which hardly depends on how busy the machine is.

use bytes::{Bytes, BytesMut};
use criterion::Criterion;
use std::hint::black_box;
use std::time::{Duration, Instant};
use stentor_cluster::wire::{EventSource, Frame, FramePayload, WireVersion, encode};
use stentor_engine::{
    ClusterMemberId, EntityEvent, EntityKey, Epoch, ForwardedStanza, LogId, OutboxEntryId, SessionKey, Slot,
    ToSession,
};
use stentor_xmpp::{BareJid, Stanza};

const STANZA: &str = "<message to='juliet@capulet.example' from='romeo@montague.example/orchard' type='chat' \
    id='d4b1c2e3-77aa-4f0e'><body>Wherefore art thou? I will be at the orchard wall at nine.</body>\
    <request xmlns='urn:xmpp:receipts'/><origin-id xmlns='urn:xmpp:sid:0' id='d4b1c2e3-77aa-4f0e'/></message>";

fn user(jid: &str) -> EntityKey {
    EntityKey::User(BareJid::parse(jid).expect("an address"))
}

/// The CPU time of this thread in nanoseconds. `None` on systems other than Linux.
fn cpu_time() -> Option<u64> {
    let text = std::fs::read_to_string("/proc/thread-self/schedstat").ok()?;
    text.split(' ').next()?.parse().ok()
}

/// The total time that `work` takes for all of `inputs`.
fn timed<I, T>(inputs: Vec<I>, mut work: impl FnMut(I) -> T) -> Duration {
    let start = cpu_time();
    let wall = Instant::now();
    for input in inputs {
        black_box(work(black_box(input)));
    }
    match (start, cpu_time()) {
        (Some(start), Some(end)) => Duration::from_nanos(end - start),
        _ => wall.elapsed(),
    }
}

/// Runs `work` as many times as criterion asks for, in batches of some thousands. The inputs of a batch are made
/// before its time is measured.
fn run_batched<I, T>(times: u64, make: impl Fn() -> I, mut work: impl FnMut(I) -> T) -> Duration {
    let mut left = usize::try_from(times).unwrap_or(usize::MAX);
    let mut total = Duration::ZERO;
    while left > 0 {
        let count = left.min(20_000);
        total += timed((0..count).map(|_| make()).collect(), &mut work);
        left -= count;
    }
    total
}

fn main() {
    let entity = (Slot::new(1_234).expect("a slot"), Epoch(5));
    let stanza = FramePayload::Event {
        source: EventSource::Entity(entity.0, entity.1),
        target: user("juliet@capulet.example"),
        epoch: Epoch(5),
        event: EntityEvent::Forward(ForwardedStanza {
            name: OutboxEntryId { sender: user("romeo@montague.example"), id: LogId(70_000) },
            previous: Some(LogId(69_999)),
            stanza: Stanza::parse(STANZA).expect("a stanza"),
        }),
    };
    let outbound = FramePayload::Session {
        source: entity,
        session: SessionKey { member: ClusterMemberId(3), arbiter: 1, serial: 70_000 },
        message: ToSession::Outbound {
            attachment: 3,
            stanza: Bytes::from_static(STANZA.as_bytes()),
            entry: Some(LogId(1)),
            waiting: LogId(1),
        },
    };
    let mut criterion = Criterion::default().configure_from_args();
    let mut group = criterion.benchmark_group("wire");
    for (name, frame_payload) in [("forward", stanza), ("outbound", outbound)] {
        let encoded = encode(WireVersion::V2, &frame_payload).expect("it is carried");
        group.bench_function(format!("encode {name}"), |b| {
            b.iter_custom(|times| {
                run_batched(times, || (), |()| encode(WireVersion::V2, black_box(&frame_payload)))
            });
        });
        let read = || BytesMut::from(&encoded.bytes()[..]);
        let decode = |mut input: BytesMut| {
            Frame::read(&mut input).expect("a frame").map(|frame| frame.decode().expect("carried"))
        };
        group.bench_function(format!("decode {name}"), |b| {
            b.iter_custom(|times| run_batched(times, read, decode));
        });
    }
    group.bench_function("copy the stanza's bytes with bincode, there and back", |b| {
        b.iter_custom(|times| {
            run_batched(times, || (), |()| bincode_round_trip(black_box(STANZA.as_bytes())))
        });
    });
    group.bench_function("parse the stanza alone", |b| {
        b.iter_custom(|times| run_batched(times, || (), |()| Stanza::parse(black_box(STANZA))));
    });
    group.finish();
    criterion.final_summary();
}

/// Encodes and decodes four numbers and the bytes with bincode alone.
fn bincode_round_trip(bytes: &[u8]) -> Option<(u64, u64, u64, u64, Vec<u8>)> {
    let config = bincode::config::standard();
    let frame =
        bincode::serde::encode_to_vec((1_234_u64, 5_u64, 70_000_u64, 69_999_u64, bytes), config).ok()?;
    bincode::serde::decode_from_slice(&frame, config).ok().map(|(carried, _)| carried)
}
