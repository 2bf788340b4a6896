//! The allocations that a message needs on its way to another member.

use crate::counting::counted;
use bytes::BytesMut;
use std::assert_matches;
use stentor_cluster::wire::{EventSource, Frame, FramePayload, WireVersion, encode};
use stentor_engine::{EntityEvent, EntityKey, Epoch, ForwardedStanza, LogId, OutboxEntryId, Slot};
use stentor_xmpp::{BareJid, Stanza};

const STANZA: &str = "<message to='juliet@capulet.example' from='romeo@montague.example/orchard' type='chat' \
    id='d4b1c2e3-77aa-4f0e'><body>Wherefore art thou? I will be at the orchard wall at nine.</body>\
    <request xmlns='urn:xmpp:receipts'/><origin-id xmlns='urn:xmpp:sid:0' id='d4b1c2e3-77aa-4f0e'/></message>";

fn forward(stanza: Stanza) -> FramePayload {
    let user = |jid| EntityKey::User(BareJid::parse(jid).unwrap());
    FramePayload::Event {
        source: EventSource::Entity(Slot::new(1_234).unwrap(), Epoch(5)),
        target: user("juliet@capulet.example"),
        epoch: Epoch(5),
        event: EntityEvent::Forward(ForwardedStanza {
            name: OutboxEntryId { sender: user("romeo@montague.example"), id: LogId(70_000) },
            previous: Some(LogId(69_999)),
            stanza,
        }),
    }
}

/// The sender allocates the frame and its owner. The receiver allocates one thing beside the stanza. The names cost
/// nothing, because they are the addresses in the stanza.
#[test]
fn forwarded_message_needs_few_allocations() {
    // The first stanza of a thread allocates memory that the later ones use again.
    drop(Stanza::parse(STANZA));
    let (stanza, parsed, _) = counted(|| Stanza::parse(STANZA).unwrap());
    let frame_payload = forward(stanza);
    let (encoded, encoding, _) = counted(|| encode(WireVersion::V2, &frame_payload).unwrap());
    let mut input = BytesMut::from(&encoded.bytes()[..]);
    let (decoded, decoding, _) =
        counted(|| Frame::read(&mut input).map(|frame| frame.map(|frame| frame.decode())));
    assert_matches!(decoded, Ok(Some(Ok(FramePayload::Event { .. }))));
    assert!(encoding <= 2 && decoding <= parsed + 1, "{encoding} and {decoding}, {parsed} for the stanza");
}

/// The length of a stanza is first estimated, and escaped characters make it longer. The frame must then have the
/// correct length, even if the length itself needs more bytes.
#[test]
fn escaped_text_gives_the_right_length() {
    for padding in 0..400 {
        let mut stanza =
            Stanza::parse(&format!("<message><body>{}</body></message>", "x".repeat(padding))).unwrap();
        stanza.set_id(Some("<'&'>"));
        let frame_payload = forward(stanza);
        let frame = encode(WireVersion::V2, &frame_payload).unwrap().into_frame();
        assert_eq!(encode(WireVersion::V2, &frame.decode().unwrap()).unwrap().into_frame(), frame);
    }
}
