//! The information that a stream gives its caller: deadlines, its user and its ids.

use stentor_stream::StreamDeadline;

use super::harness::{HEADER, InitialState, StreamHarness, TranscriptEvent};

#[test]
fn each_stage_has_its_deadline() {
    let partial = StreamDeadline::Element;
    for (initial_state, input, responses, expected) in [
        (InitialState::Clear, "", &[][..], StreamDeadline::Negotiation),
        (InitialState::Clear, HEADER, &[], StreamDeadline::Negotiation),
        (
            InitialState::Clear,
            "<starttls xmlns='urn:ietf:params:xml:ns:xmpp-tls'/>",
            &[],
            StreamDeadline::Handshake,
        ),
        (
            InitialState::Clear,
            "<starttls xmlns='urn:ietf:params:xml:ns:xmpp-tls'/>",
            &["tls"],
            StreamDeadline::Negotiation,
        ),
        (InitialState::Tls, "", &[], StreamDeadline::Negotiation),
        (InitialState::Mechanisms, "<auth", &[], StreamDeadline::Negotiation),
        (InitialState::Authenticated, "", &[], StreamDeadline::Negotiation),
        (InitialState::Features, "<iq", &[], StreamDeadline::Negotiation),
        (InitialState::Bound, "", &[], StreamDeadline::None),
        (InitialState::Bound, " ", &[], StreamDeadline::None),
        (InitialState::Bound, "<presence", &[], partial),
        (InitialState::Bound, "<presence>", &[], partial),
        (InitialState::Bound, "<presence/>", &[], StreamDeadline::None),
        (InitialState::Bound, "<presence/><", &[], partial),
        (InitialState::Bound, "", &["close"], StreamDeadline::Close),
        (InitialState::Bound, "<presence", &["close"], StreamDeadline::Close),
        (InitialState::Bound, "</stream:stream>", &[], StreamDeadline::Close),
        (InitialState::Mechanisms, "", &["close"], StreamDeadline::Close),
        (InitialState::Bound, "", &["fail reset"], StreamDeadline::Close),
    ] {
        let mut stream_harness = StreamHarness::begin(initial_state);
        if input.starts_with("<starttls") {
            stream_harness.feed(HEADER.as_bytes());
        }
        stream_harness.feed(input.as_bytes());
        for response in responses.iter() {
            stream_harness.respond(response);
        }
        assert_eq!(stream_harness.stream.deadline(), expected, "{initial_state:?} {input} {responses:?}");
    }
}

#[test]
fn stream_knows_its_account() {
    for (initial_state, account, jid) in [
        (InitialState::Clear, None, None),
        (InitialState::Mechanisms, None, None),
        (InitialState::Authenticated, Some("juliet@im.example.com"), None),
        (InitialState::Features, Some("juliet@im.example.com"), None),
        (InitialState::Bound, Some("juliet@im.example.com"), Some("juliet@im.example.com/balcony")),
        (InitialState::Managed, Some("juliet@im.example.com"), Some("juliet@im.example.com/balcony")),
    ] {
        let stream_harness = StreamHarness::begin(initial_state);
        assert_eq!(
            stream_harness.stream.account().as_ref().map(|account| account.as_str()),
            account,
            "{initial_state:?}"
        );
        assert_eq!(stream_harness.stream.jid().map(|jid| jid.as_str()), jid, "{initial_state:?}");
    }
}

/// A response without a pending request changes nothing, in any stage.
#[test]
fn responses_without_a_request_are_ignored() {
    let responses = [
        "tls",
        "credentials",
        "no-credentials",
        "fault",
        "refuse",
        "bound juliet@im.example.com/x",
        "bind-refused conflict",
        "resumed 1",
        "resume-failed 1",
        "enabled",
        "enable-refused",
    ];
    for initial_state in [
        InitialState::Clear,
        InitialState::Tls,
        InitialState::Mechanisms,
        InitialState::Authenticated,
        InitialState::Features,
        InitialState::Bound,
    ] {
        let mut stream_harness = StreamHarness::begin(initial_state);
        let deadline = stream_harness.stream.deadline();
        let account = stream_harness.stream.account();
        for response in responses.iter() {
            stream_harness.respond(response);
        }
        assert_eq!(stream_harness.events, [], "{initial_state:?}");
        assert_eq!(
            (stream_harness.stream.deadline(), stream_harness.stream.account()),
            (deadline, account),
            "{initial_state:?}"
        );
        stream_harness.feed(b"<foo xmlns='bar'/>");
        assert_eq!(stream_harness.events.last(), Some(&TranscriptEvent::Ended), "{initial_state:?}");
    }
}

/// If the stream ends before it can issue a request, the request is dropped.
#[test]
fn request_is_dropped_after_stream_ends() {
    let mut stream_harness = StreamHarness::begin(InitialState::Mechanisms);
    stream_harness
        .feed(b"<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='PLAIN'>AGp1bGlldAB4</auth>");
    stream_harness.events.clear();
    stream_harness.stream.on_credentials(Ok(stentor_auth::CredentialLookup::not_found()), &mut Vec::new());
    stream_harness.respond("fail system-shutdown");
    let [TranscriptEvent::Sent(_), TranscriptEvent::Action(action), TranscriptEvent::Ended] =
        stream_harness.events.as_slice()
    else {
        panic!("{:?}", stream_harness.events)
    };
    assert_eq!(action, "Failed system-shutdown");
}

#[test]
fn successful_registrations_do_not_end_the_stream() {
    let mut stream_harness = StreamHarness::begin(InitialState::Registration);
    let query = "<query xmlns='jabber:iq:register'/>";
    for _ in 0..20 {
        stream_harness.feed(format!("<iq type='get' id='a'>{query}</iq>").as_bytes());
        stream_harness.respond("registered");
        stream_harness.feed(format!("<iq type='set' id='b'>{query}</iq>").as_bytes());
        stream_harness.respond("registered");
    }
    assert_eq!(
        stream_harness.events.last(),
        Some(&TranscriptEvent::Sent("<iq type='result' id='b'/>".to_owned()))
    );
    for _ in 0..20 {
        stream_harness.feed(format!("<iq type='get' id='a'>{query}</iq>").as_bytes());
        if stream_harness.events.last() == Some(&TranscriptEvent::Ended) {
            return;
        }
        stream_harness.respond("registered");
    }
    panic!("a stranger may ask for the form as often as it likes");
}
