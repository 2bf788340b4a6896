//! The session's side of an attachment: the numbers that it counts, and the copies that it keeps.

use bytes::Bytes;
use std::assert_matches;
use stentor_engine::limits::{INBOUND_BYTES_MAX, INBOUND_STANZAS_MAX};
use stentor_engine::{
    FromSession, LogId, OutboundCopy, ResourceSnapshot, ResumedStream, SessionAttachment, SessionHandover,
    StreamId, StreamManagementSnapshot, UnconfirmedStanza,
};
use stentor_xmpp::{FullJid, MessageType, PresenceType, Stanza, StanzaCounter};

fn attachment() -> SessionAttachment {
    SessionAttachment::bound(1, FullJid::parse("a@example.org/x").expect("an address"))
}

fn stanzas(count: usize) -> Vec<Stanza> {
    (0..count).map(|_| Stanza::message(MessageType::Chat)).collect()
}

fn first(event: &FromSession) -> u64 {
    match event {
        FromSession::Inbound { first, .. } => *first,
        other => panic!("{other:?}"),
    }
}

#[test]
fn stanzas_are_counted_from_enabling_management() {
    let mut attachment = attachment();
    assert_eq!(first(&attachment.receive(stanzas(2))), 1);
    assert!(attachment.enable(StreamId(7), true, None).is_some());
    assert!(attachment.enable(StreamId(8), true, None).is_none(), "only once");
    assert_eq!(first(&attachment.receive(stanzas(1))), 3);
    attachment.on_enabled(Some(StreamId(7)));
    assert_matches!(attachment.handled_locally(None), FromSession::HandledLocally { number: 4, .. });
    assert_eq!(attachment.handled(), StanzaCounter(0));
    attachment.confirmed(3);
    assert_eq!(attachment.handled(), StanzaCounter(1));
    attachment.confirmed(4);
    assert_eq!(attachment.handled(), StanzaCounter(2));
}

#[test]
fn unconfirmed_stanzas_are_limited() {
    let mut attachment = attachment();
    attachment.receive(stanzas(INBOUND_STANZAS_MAX));
    assert_eq!(attachment.remaining_capacity(), 0);
    attachment.confirmed(1);
    assert_eq!(attachment.remaining_capacity(), 1);
    attachment.confirmed(INBOUND_STANZAS_MAX as u64);
    let mut large = Stanza::message(MessageType::Chat);
    let body = stentor_xml::ElementBuilder::new("body", "jabber:client").text(&"x".repeat(INBOUND_BYTES_MAX));
    large.push(&body.build());
    attachment.receive(vec![large]);
    assert_eq!(attachment.remaining_capacity(), 0);
}

fn attach(attachment: &SessionAttachment) -> Option<SessionHandover> {
    match attachment.attach(None)? {
        FromSession::Attach(handover) => Some(*handover),
        other => panic!("{other:?}"),
    }
}

fn copy(text: &'static str, entry: Option<u64>) -> OutboundCopy {
    OutboundCopy { stanza: Bytes::from_static(text.as_bytes()), entry: entry.map(LogId) }
}

#[test]
fn unmanaged_stream_survives_without_unconfirmed_messages() {
    let mut attachment = attachment();
    attachment.receive(vec![Stanza::presence(PresenceType::Available)]);
    attachment.handled_locally(None);
    let handover = attach(&attachment).expect("presence is copied");
    assert_eq!((handover.attachment, handover.confirmed), (1, 0));
    assert_matches!(
        *handover.unconfirmed,
        [UnconfirmedStanza::Stanza(_), UnconfirmedStanza::HandledLocally(None)]
    );
    attachment.receive(stanzas(1));
    assert!(attach(&attachment).is_none());
    attachment.confirmed(3);
    assert!(attach(&attachment).is_some());
}

#[test]
fn session_hands_over_its_copies_and_counts() {
    let mut attachment = attachment();
    attachment.receive(stanzas(2));
    attachment.confirmed(2);
    attachment.enable(StreamId(7), true, None);
    attachment.on_enabled(Some(StreamId(7)));
    let management =
        StreamManagementSnapshot { stream: StreamId(7), is_resumable: true, max: 300, unmanaged: 2 };
    attachment.set_snapshot(Box::new(ResourceSnapshot {
        management: Some(management),
        since: 5,
        ..ResourceSnapshot::default()
    }));
    attachment.receive(stanzas(3));
    attachment.confirmed(3);
    for (text, entry) in [("one", Some(4)), ("two", None), ("three", Some(6)), ("four", Some(9))] {
        attachment.on_sent(&Bytes::from_static(text.as_bytes()), entry.map(LogId), LogId(0), 0);
    }
    attachment.on_ack(StanzaCounter(2)).expect("it was sent");
    let handover = attach(&attachment).expect("it is managed");
    assert_eq!(
        (handover.confirmed, handover.unconfirmed.len(), handover.acknowledged),
        (3, 2, StanzaCounter(2))
    );
    assert_eq!(handover.unacknowledged, [copy("three", Some(6)), copy("four", Some(9))]);
    assert_eq!(
        (handover.delivered.as_slice(), handover.snapshot.log_position, handover.snapshot.since),
        ([LogId(4)].as_slice(), LogId(9), 5)
    );
    attachment.on_attached(12);
    assert_eq!(attach(&attachment).expect("it is managed").unconfirmed.len(), 2);
    attachment.confirmed(4);
    assert_eq!((attachment.number(), attachment.handled()), (12, StanzaCounter(2)));
    // Once the session knows that an entry has left the log, it does not name the entry again.
    attachment.on_sent(&Bytes::from_static(b"five"), Some(LogId(10)), LogId(5), 0);
    assert_eq!(attach(&attachment).expect("it is managed").delivered, []);
}

#[test]
fn pending_enable_request_is_retried() {
    let mut attachment = attachment();
    attachment.receive(vec![Stanza::presence(PresenceType::Available)]);
    attachment.enable(StreamId(7), true, Some(9));
    // The user had enabled stream management, but was lost before its response was sent.
    let management =
        StreamManagementSnapshot { stream: StreamId(7), is_resumable: true, max: 9, unmanaged: 1 };
    attachment.set_snapshot(Box::new(ResourceSnapshot {
        management: Some(management),
        ..ResourceSnapshot::default()
    }));
    assert_eq!(attach(&attachment).expect("nothing is under way").snapshot.management, None);
    attachment.on_attached(3);
    assert_matches!(
        attachment.pending_enable_request(),
        Some(FromSession::EnableManagement {
            attachment: 3,
            stream: StreamId(7),
            resume: true,
            max: Some(9)
        })
    );
    attachment.on_enabled(Some(StreamId(7)));
    assert!(attachment.pending_enable_request().is_none());
}

#[test]
fn acknowledging_unsent_stanzas_fails() {
    let mut attachment = attachment();
    attachment.on_sent(&Bytes::from_static(b"before"), None, LogId(0), 0);
    attachment.enable(StreamId(7), true, None);
    attachment.on_enabled(None);
    attachment.on_sent(&Bytes::from_static(b"one"), None, LogId(0), 0);
    attachment.on_sent(&Bytes::from_static(b"three"), None, LogId(0), 0);
    assert_eq!(attachment.unacknowledged(), (2, 8));
    assert!(attachment.on_ack(StanzaCounter(3)).is_err());
    assert!(attachment.on_ack(StanzaCounter(1)).is_ok());
    assert_eq!(attachment.unacknowledged(), (1, 5));
}

#[test]
fn resumed_stream_continues_its_counts() {
    let jid = FullJid::parse("a@example.org/x").expect("an address");
    let snapshot =
        StreamManagementSnapshot { stream: StreamId(7), is_resumable: true, max: 300, unmanaged: 4 };
    let mut attachment = SessionAttachment::resumed(
        &ResumedStream {
            attachment: 2,
            jid,
            snapshot: Box::new(ResourceSnapshot {
                management: Some(snapshot),
                is_interested: true,
                ..ResourceSnapshot::default()
            }),
            handled: 10,
            acknowledged: StanzaCounter(20),
            resend: vec![copy("again", None)],
            delivered: vec![LogId(3)],
        },
        0,
    );
    assert_eq!(attachment.handled(), StanzaCounter(6));
    assert_eq!(first(&attachment.receive(stanzas(1))), 11);
    assert!(attachment.on_ack(StanzaCounter(22)).is_err());
    assert!(attachment.on_ack(StanzaCounter(21)).is_ok());
    assert_eq!(attachment.unacknowledged(), (0, 0));

    // The user is lost before it sent anything more.
    let Some(FromSession::Attach(attach)) = attachment.attach(None) else { panic!("it goes on") };
    assert_eq!(attach.snapshot.management, Some(snapshot));
    assert!(attach.snapshot.is_interested);
}
