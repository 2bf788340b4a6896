//! A client of the `sasl` crate logs in through a stream, from the stream header to the resource.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use sasl::client::Mechanism;
use sasl::client::mechanisms::Scram;
use sasl::common::ChannelBinding;
use sasl::common::scram::{ScramProvider, Sha1, Sha256};

use super::harness::{HEADER, InitialState, StreamHarness, TranscriptEvent};

/// The decoded text of this element in the stream's last output.
fn received(stream_harness: &StreamHarness, name: &str) -> Option<Vec<u8>> {
    let sent = stream_harness.events.iter().rev().find_map(|event| match event {
        TranscriptEvent::Sent(text) => Some(text),
        _ => None,
    });
    let (_, rest) = sent?.split_once(&format!("<{name} xmlns='urn:ietf:params:xml:ns:xmpp-sasl'>"))?;
    let (text, _) = rest.split_once("</")?;
    Some(STANDARD.decode(text).expect("base64"))
}

fn log_in<S: ScramProvider>(password: &str, channel_binding: ChannelBinding) -> bool {
    let mut stream_harness = StreamHarness::begin(InitialState::Tls);
    stream_harness.feed(HEADER.as_bytes());
    let mut client = Scram::<S>::new("juliet", password.to_owned(), channel_binding).expect("a client");
    let mechanism = client.name().to_owned();
    assert!(stream_harness.written.contains(&format!("<mechanism>{mechanism}</mechanism>")), "{mechanism}");
    let initial = STANDARD.encode(client.initial());
    stream_harness.feed(
        format!("<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='{mechanism}'>{initial}</auth>")
            .as_bytes(),
    );
    let credentials_request = TranscriptEvent::Action("NeedCredentials juliet@im.example.com".to_owned());
    if stream_harness.events.last() == Some(&credentials_request) {
        stream_harness.respond("credentials");
    }
    let Some(challenge) = received(&stream_harness, "challenge") else { return false };
    let response = STANDARD.encode(client.response(&challenge).expect("a challenge for it"));
    stream_harness
        .feed(format!("<response xmlns='urn:ietf:params:xml:ns:xmpp-sasl'>{response}</response>").as_bytes());
    let Some(data) = received(&stream_harness, "success") else {
        let expected_action = Some("AuthenticationFailed juliet@im.example.com not-authorized".to_owned());
        assert_eq!(stream_harness.events.last().cloned(), expected_action.map(TranscriptEvent::Action));
        return false;
    };
    client.success(&data).expect("the server knows the password, too");
    stream_harness.feed(HEADER.as_bytes());
    stream_harness.feed(b"<iq id='b' type='set'><bind xmlns='urn:ietf:params:xml:ns:xmpp-bind'/></iq>");
    stream_harness.respond("bound");
    assert_eq!(stream_harness.stream.jid().map(|jid| jid.bare()), Some("juliet@im.example.com"));
    true
}

fn check<S: ScramProvider>() {
    let password = "r0m30myr0m30";
    assert!(log_in::<S>(password, ChannelBinding::None));
    assert!(log_in::<S>(password, ChannelBinding::TlsExporter(vec![7; 32])));
    assert!(!log_in::<S>("wrong", ChannelBinding::None));
    // S058: an attacker between client and server has two TLS connections with different exporters.
    assert!(!log_in::<S>(password, ChannelBinding::TlsExporter(vec![8; 32])));
    // S055: the client sends `y`, although the server offered channel binding.
    assert!(!log_in::<S>(password, ChannelBinding::Unsupported));
}

#[test]
fn sha_1() {
    check::<Sha1>();
}

#[test]
fn sha_256() {
    check::<Sha256>();
}
