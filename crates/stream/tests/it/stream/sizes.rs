//! Each limit, tested with the largest permitted input and the smallest forbidden one.

use super::harness::{InitialState, StreamHarness, TranscriptEvent};

/// The beginning of the stream's last event.
fn outcome(initial_state: InitialState, input: &str) -> String {
    let mut stream_harness = StreamHarness::begin(initial_state);
    stream_harness.feed(input.as_bytes());
    match stream_harness.events.iter().rev().find(|event| **event != TranscriptEvent::Ended) {
        Some(TranscriptEvent::Action(action)) => {
            action.split(' ').take(2).collect::<Vec<_>>().join(" ").chars().take(24).collect()
        }
        Some(TranscriptEvent::Sent(sent)) => sent.chars().take(24).collect(),
        _ => String::new(),
    }
}

fn padded(open: &str, close: &str, bytes: usize) -> String {
    format!("{open}{}{close}", "x".repeat(bytes - open.len() - close.len()))
}

#[test]
fn element_beyond_the_byte_limit_is_refused() {
    let auth = ("<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='PLAIN'>", "</auth>");
    let message = ("<message xml:lang='en'>", "</message>");
    for (initial_state, (open, close), bytes, expected) in [
        (InitialState::Mechanisms, auth, 8_192, "AuthenticationFailed -"),
        (InitialState::Mechanisms, auth, 8_193, "Failed policy-violation"),
        (InitialState::Bound, message, 262_144, "Stanza <message"),
        (InitialState::Bound, message, 262_145, "Failed policy-violation"),
    ] {
        assert_eq!(
            outcome(initial_state, &padded(open, close, bytes)),
            expected,
            "{initial_state:?} {bytes}"
        );
    }
}

#[test]
fn too_many_child_elements_are_refused() {
    for (initial_state, count, expected) in [
        (InitialState::Features, 32, "Failed not-authorized"),
        (InitialState::Features, 33, "Failed policy-violation"),
        (InitialState::Bound, 10_000, "Stanza <message"),
        (InitialState::Bound, 10_001, "Failed policy-violation"),
    ] {
        let message = format!("<message><b>{}</b></message>", "<a/>".repeat(count - 2));
        assert_eq!(outcome(initial_state, &message), expected, "{initial_state:?} {count}");
    }
}

#[test]
fn too_deep_element_is_refused() {
    for (initial_state, depth, expected) in [
        (InitialState::Features, 8, "Failed not-authorized"),
        (InitialState::Features, 9, "Failed policy-violation"),
        (InitialState::Bound, 64, "Stanza <message"),
        (InitialState::Bound, 65, "Failed policy-violation"),
    ] {
        let message = format!("<message>{}{}</message>", "<a>".repeat(depth - 1), "</a>".repeat(depth - 1));
        assert_eq!(outcome(initial_state, &message), expected, "{initial_state:?} {depth}");
    }
}

/// S063.
#[test]
fn resource_beyond_its_length_is_refused() {
    for (bytes, expected) in [
        (0, "Bind juliet@im.example.c"),
        (1, "Bind juliet@im.example.c"),
        (1_023, "Bind juliet@im.example.c"),
        (1_024, "<iq type='error' id='1'>"),
        (1 << 20, "Failed policy-violation"),
    ] {
        let resource = "r".repeat(bytes);
        let bind = "<bind xmlns='urn:ietf:params:xml:ns:xmpp-bind'>";
        let iq = format!("<iq id='1' type='set'>{bind}<resource>{resource}</resource></bind></iq>");
        assert_eq!(outcome(InitialState::Features, &iq), expected, "{bytes}");
    }
}

/// S017, S018: an unterminated element is refused as soon as it reaches the limit.
#[test]
fn unfinished_element_is_refused_at_the_limit() {
    for (initial_state, begin, limit) in [
        (InitialState::Clear, "<stream:stream a='", 8_192),
        (InitialState::Mechanisms, "<auth", 8_192),
        (InitialState::Bound, "<message>", 262_144),
        (InitialState::Bound, "<message to='", 262_144),
    ] {
        let mut stream_harness = StreamHarness::begin(initial_state);
        stream_harness.feed(begin.as_bytes());
        let mut read = begin.len();
        while !stream_harness.events.contains(&TranscriptEvent::Ended) {
            assert!(read <= limit, "{initial_state:?} {begin}");
            stream_harness.feed(b"x");
            read += 1;
        }
        assert!(read >= limit, "{initial_state:?} {begin}: ended after {read}");
    }
}
