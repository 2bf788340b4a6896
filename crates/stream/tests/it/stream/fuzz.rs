//! Body of a fuzz target for client streams, with any input in any stage and in any pieces.

#![allow(clippy::indexing_slicing, reason = "a test may panic")]

use std::collections::BTreeSet;

use stentor_xml::{Framer, XmlFrame, XmlLimits};

use super::harness::{InitialState, StreamHarness, TranscriptEvent};

const STAGES: [InitialState; 8] = [
    InitialState::Clear,
    InitialState::Tls,
    InitialState::Mechanisms,
    InitialState::Registration,
    InitialState::Authenticated,
    InitialState::Features,
    InitialState::Bound,
    InitialState::Managed,
];

/// The first byte chooses the stage. The second one chooses how the rest is cut, and whether we close the stream
/// halfway. Returns the events of the stream. Checks that:
///
/// - nothing panics,
/// - the pieces make no difference,
/// - the output is well-formed and ends with the stream,
/// - nobody logs in.
pub(crate) fn client_stream(data: &[u8]) -> Vec<TranscriptEvent> {
    let [stage, cut, input @ ..] = data else { return Vec::new() };
    let given = STAGES[usize::from(*stage) % STAGES.len()];
    let closes = cut & 0xc0 == 0;
    let whole = run(given, input, input.len(), closes);
    let pieces = run(given, input, usize::from(cut % 32) + 1, closes);
    assert_eq!(whole.events, pieces.events, "cut into {}", cut % 32 + 1);
    check_output(&whole);
    for event in &whole.events {
        if let TranscriptEvent::Action(action) = event {
            assert!(!action.starts_with("Authenticated "), "{action}");
        }
    }
    whole.events
}

fn run(initial_state: InitialState, input: &[u8], length: usize, closes: bool) -> StreamHarness {
    let mut harness = StreamHarness::begin(initial_state);
    let (first, second) = input.split_at(input.len() / 2);
    feed(&mut harness, first, length);
    if closes {
        harness.respond("close");
    }
    feed(&mut harness, second, length);
    harness
}

fn feed(harness: &mut StreamHarness, input: &[u8], length: usize) {
    for piece in input.chunks(length.max(1)) {
        harness.feed(piece);
        // Responds to each request of the stream, until there is none.
        while let Some(response) = pending_response(harness) {
            harness.events.push(TranscriptEvent::Action(format!("answered: {response}")));
            harness.respond(response);
        }
    }
}

/// A response to the request that the stream is waiting on.
fn pending_response(harness: &StreamHarness) -> Option<&'static str> {
    let Some(TranscriptEvent::Action(action)) = harness.events.last() else { return None };
    let (verb, _) = action.split_once(' ').unwrap_or((action, ""));
    Some(match verb {
        "NeedCredentials" => "credentials",
        "Verify" => "refuse",
        "Register" => "registered",
        "Bind" => "bound",
        "Resume" => "resume-failed 1",
        "Enable" => "enabled",
        "Closed" => "close",
        _ => return None,
    })
}

fn check_output(harness: &StreamHarness) {
    let limits = XmlLimits {
        stanza_bytes_max: 1 << 20,
        depth_max: 64,
        attributes_max: 64,
        namespaces_max: 16,
        elements_max: 1 << 10,
        prefixed_bytes_max: 1 << 18,
    };
    let mut framer = Framer::new(limits);
    // Each stream on the connection starts with an XML declaration.
    for stream in harness.written.split("<?xml version='1.0'?>").filter(|stream| !stream.is_empty()) {
        framer.restart();
        let mut bytes = stream.as_bytes();
        let mut is_over = false;
        while let Some(frame) = framer.next(&mut bytes).unwrap_or_else(|error| panic!("{error}: {stream}")) {
            assert!(!is_over, "{stream}");
            is_over = matches!(frame, XmlFrame::End);
        }
        assert!(!framer.is_partial(), "{stream}");
    }
    // Between two streams, no end tag can be written.
    if harness.events.last() == Some(&TranscriptEvent::Ended) && !harness.written.is_empty() {
        let ends = ["</stream:stream>", "<proceed xmlns='urn:ietf:params:xml:ns:xmpp-tls'/>", "</success>"];
        assert!(ends.iter().any(|end| harness.written.ends_with(end)), "{}", harness.written);
    }
}

/// Runs the fuzz body over client input from the transcripts, cut, joined and damaged. Each run uses the same inputs.
#[test]
fn mutated_transcript_input_keeps_invariants() {
    let corpus: Vec<Vec<u8>> = super::transcripts::client_lines();
    assert!(corpus.len() > 100);
    let mut state = 0x9e37_79b9_7f4a_7c15_u64;
    let mut random = |below: usize| {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        usize::try_from(state % (below.max(1) as u64)).expect("below a usize")
    };
    let mut seen = BTreeSet::new();
    for _ in 0..100_000 {
        let mut input =
            vec![u8::try_from(random(256)).expect("a byte"), u8::try_from(random(256)).expect("a byte")];
        for _ in 0..=random(3) {
            input.extend_from_slice(&corpus[random(corpus.len())]);
        }
        for _ in 0..random(4) {
            let at = 2 + random(input.len() - 1);
            let other = &corpus[random(corpus.len())];
            match random(4) {
                0 => input.truncate(at),
                1 => input.extend_from_slice(&other[random(other.len() + 1)..]),
                2 => drop(input.splice(at..at, other.iter().copied())),
                _ => {
                    if let Some(byte) = input.get_mut(at) {
                        *byte ^= 1 << random(8);
                    }
                }
            }
        }
        for event in client_stream(&input) {
            if let TranscriptEvent::Action(action) = event {
                seen.insert(action.split(' ').next().unwrap_or_default().to_owned());
            }
        }
    }
    // The inputs reach every action that needs no password.
    for action in [
        "AckRequest",
        "Ack",
        "Answered",
        "AuthenticationFailed",
        "Bind",
        "Closed",
        "Enable",
        "Failed",
        "NeedCredentials",
        "Register",
        "Resume",
        "Stanza",
        "StartTls",
        "Verify",
    ] {
        assert!(seen.contains(action), "{action} in {seen:?}");
    }
}
