//! The bytes of each kind of frame, as running members write them. If this test fails, the change needs a new
//! protocol version. Do not correct the file.

use bytes::{Bytes, BytesMut};
use std::fmt::Write as _;
use std::sync::Arc;
use stentor_cluster::PeerMessage;
use stentor_cluster::wire::{
    EventSource, Frame, FramePayload, HandshakeError, LinkHello, OutboundFanout, ReceivedCounts, RelayFanout,
    WireVersion, encode,
};
use stentor_engine::{
    ClusterMemberId, CommandReply, EntityCommand, EntityEvent, EntityKey, Epoch, ForwardConfirmation,
    ForwardOutcome, ForwardedStanza, FromSession, LogId, OutboundCopy, OutboxEntryId, RequestId,
    ResourceSnapshot, ResumedStream, SessionHandover, SessionInfo, SessionKey, Slot, StreamEnd, StreamId,
    StreamManagementSnapshot, ToSession, UnconfirmedStanza,
};
use stentor_xmpp::{
    BareJid, FullJid, Jid, Stanza, StanzaCondition, StanzaCounter, StanzaError, StreamCondition, StreamError,
};

const V2: &str = include_str!("golden_v2.txt");

const SESSION: SessionKey = SessionKey { member: ClusterMemberId(258), arbiter: 3, serial: 70_000 };

fn juliet() -> EntityKey {
    EntityKey::User(BareJid::parse("juliet@capulet.example").unwrap())
}

fn romeo() -> FullJid {
    FullJid::parse("romeo@montague.example/orchard").unwrap()
}

fn message() -> Stanza {
    let xml = "<message to='juliet@capulet.example' from='romeo@montague.example/orchard' type='chat' id='1'>\
               <body>Art thou not Romeo &amp; a Montague?</body></message>";
    Stanza::parse(xml).unwrap()
}

fn entity() -> (Slot, Epoch) {
    (Slot::new(4_095).unwrap(), Epoch(7))
}

fn event(source: EventSource, event: EntityEvent) -> FramePayload {
    FramePayload::Event { source, target: juliet(), epoch: Epoch(300), event }
}

fn from(message: FromSession) -> FramePayload {
    event(EventSource::Member, EntityEvent::Session(SESSION, message))
}

fn to(message: ToSession) -> FramePayload {
    FramePayload::Session { source: entity(), session: SESSION, message }
}

fn copies() -> Vec<OutboundCopy> {
    let stanza = Bytes::from_static(b"<message/>");
    vec![OutboundCopy { stanza: stanza.clone(), entry: Some(LogId(7)) }, OutboundCopy { stanza, entry: None }]
}

fn snapshot() -> ResourceSnapshot {
    ResourceSnapshot {
        since: 1_700_000_000_000,
        presence: Some(Stanza::parse("<presence from='romeo@montague.example/orchard'/>").unwrap()),
        is_interested: true,
        directed: Some(Arc::new([romeo().into()].into())),
        management: Some(StreamManagementSnapshot {
            stream: StreamId(3),
            is_resumable: true,
            max: 300,
            unmanaged: 2,
        }),
        log_position: LogId(9),
        properties: [("carbons", "1")].into_iter().collect(),
    }
}

fn attach() -> SessionHandover {
    SessionHandover {
        attachment: 5,
        jid: romeo(),
        peer: None,
        snapshot: snapshot(),
        confirmed: 7,
        unconfirmed: vec![
            UnconfirmedStanza::Stanza(message()),
            UnconfirmedStanza::HandledLocally(None),
            UnconfirmedStanza::HandledLocally(Some(message())),
        ],
        acknowledged: StanzaCounter(3),
        unacknowledged: copies(),
        delivered: vec![LogId(5), LogId(6)],
    }
}

fn events() -> Vec<(&'static str, FramePayload)> {
    let source = EventSource::Entity(entity().0, entity().1);
    let name = OutboxEntryId { sender: EntityKey::User(romeo().to_bare()), id: LogId(65_536) };
    let forward =
        |previous| EntityEvent::Forward(ForwardedStanza { name: name.clone(), previous, stanza: message() });
    let confirmation =
        |outcome| EntityEvent::Confirm(ForwardConfirmation { id: LogId(1), target: juliet(), outcome });
    let refused = StanzaError::new(StanzaCondition::ServiceUnavailable).with_text("away");
    let command = |command| event(EventSource::Member, EntityEvent::Command(RequestId(9), command));
    vec![
        ("forward", event(source, forward(Some(LogId(65_535))))),
        ("forward, the first", event(source, forward(None))),
        ("relay", event(source, EntityEvent::Relay(message()))),
        ("confirm: accepted", event(source, confirmation(ForwardOutcome::Accepted))),
        ("confirm: refused", event(source, confirmation(ForwardOutcome::Rejected(refused)))),
        ("confirm: gap", event(source, confirmation(ForwardOutcome::Gap))),
        ("command: create account", command(EntityCommand::CreateAccount(Bytes::from_static(b"{}")))),
        (
            "command: set credentials",
            command(EntityCommand::SetCredentials(Bytes::from_static(b"{}"), Some("orchard".into()))),
        ),
        ("command: remove account", command(EntityCommand::RemoveAccount)),
        (
            "command: add contact",
            command(EntityCommand::AddContact { jid: romeo().to_bare(), name: "R".to_owned() }),
        ),
        ("command: sessions", command(EntityCommand::ListSessions)),
        ("command: describe", command(EntityCommand::Describe)),
        ("command: kick", command(EntityCommand::Kick(None, "out".to_owned()))),
        ("command: settle", command(EntityCommand::Flush)),
        ("command: deliver", {
            let stanza = Stanza::parse("<message/>").unwrap();
            command(EntityCommand::Deliver(stentor_engine::InboundDelivery {
                stream: 7,
                number: 5,
                previous: Some(3),
                stanza,
            }))
        }),
        (
            "returned",
            FramePayload::Returned {
                source,
                target: juliet(),
                epoch: Epoch(1),
                event: EntityEvent::Relay(message()),
                version: 12,
            },
        ),
    ]
}

fn sessions() -> Vec<(&'static str, FramePayload)> {
    let attachment = 5;
    let stream = StreamId(0x0123_4567_89ab_cdef_0123_4567_89ab_cdef);
    let h = StanzaCounter(u32::MAX);
    let peer = Some("192.0.2.1".parse().unwrap());
    vec![
        ("session: bind", from(FromSession::Bind { resource: "orchard".into(), peer })),
        (
            "session: resume",
            from(FromSession::Resume { stream, h, peer: Some("2001:db8::1".parse().unwrap()) }),
        ),
        (
            "session: inbound",
            from(FromSession::Inbound { attachment, first: 1, stanzas: vec![message(); 2] }),
        ),
        ("session: passed", from(FromSession::HandledLocally { attachment, number: 3, response: None })),
        (
            "session: passed, answered",
            from(FromSession::HandledLocally { attachment, number: 3, response: Some(message()) }),
        ),
        (
            "session: enable management",
            from(FromSession::EnableManagement { attachment, stream, resume: true, max: Some(600) }),
        ),
        ("session: request", from(FromSession::AckRequest { attachment })),
        ("session: acknowledged", from(FromSession::Acknowledged { attachment, h })),
        ("session: flushed", from(FromSession::Flushed { attachment, outbound: 11 })),
        ("session: attach", from(FromSession::Attach(Box::new(attach())))),
        ("session: gone", from(FromSession::Aborted)),
        ("session: detached", from(FromSession::Detached { attachment, end: StreamEnd::Lost })),
        ("to session: bound", to(ToSession::Bound { attachment, jid: romeo() })),
        ("to session: bind refused", to(ToSession::BindRejected(StanzaCondition::Conflict.into()))),
        (
            "to session: resumed",
            to(ToSession::Resumed(ResumedStream {
                attachment,
                jid: romeo(),
                snapshot: Box::new(snapshot()),
                handled: 9,
                acknowledged: h,
                resend: copies(),
                delivered: vec![LogId(5)],
            })),
        ),
        ("to session: resume failed", to(ToSession::ResumeFailed { handled: Some(h) })),
        (
            "to session: management enabled",
            to(ToSession::ManagementEnabled { resumable: Some(stream), max: 300 }),
        ),
        ("to session: confirmed", to(ToSession::Confirmed { attachment, inbound: 8 })),
        ("to session: answer", to(ToSession::AckResponse { attachment, inbound: 8 })),
        (
            "to session: outbound",
            to(ToSession::Outbound {
                attachment,
                stanza: Bytes::from_static(b"<message/>"),
                entry: Some(LogId(65_535)),
                waiting: LogId(65_530),
            }),
        ),
        ("to session: attached", to(ToSession::Attached { attachment, inbound: 9 })),
        ("to session: snapshot", to(ToSession::Snapshot { attachment, snapshot: Box::new(snapshot()) })),
        ("to session: reattach", to(ToSession::Reattach)),
        (
            "to session: end",
            to(ToSession::End(StreamError::new(StreamCondition::SeeOtherHost("b.example".to_owned())))),
        ),
    ]
}

fn others() -> Vec<(&'static str, FramePayload)> {
    let source = EventSource::Entity(entity().0, entity().1);
    let session = SessionInfo {
        jid: romeo(),
        is_connected: true,
        priority: Some(-1),
        is_managed: true,
        since: 1_700_000_000_000,
        peer: Some("192.0.2.1".parse().unwrap()),
    };
    let relayed = [("juliet@capulet.example", 1), ("nurse@capulet.example/hall", 2)];
    let relayed = relayed.map(|(to, epoch)| (Jid::parse(to).unwrap(), Epoch(epoch)));
    let mut presence = Stanza::parse("<presence from='romeo@montague.example/orchard'/>").unwrap();
    presence.set_to(None);
    let fanout = OutboundFanout {
        source: entity(),
        stanza: Bytes::from_static(b"<presence/>"),
        entry: (None, LogId(0)),
        to: vec![(SESSION, 5), (SessionKey { serial: 1, ..SESSION }, 6)],
    };
    let reply = |reply| FramePayload::Reply { request_id: RequestId(9), reply };
    vec![
        ("relays", FramePayload::RelayFanout(RelayFanout { source, stanza: presence, to: relayed.to_vec() })),
        ("outbounds", FramePayload::OutboundFanout(fanout)),
        ("reply: done", reply(CommandReply::Done)),
        ("reply: not found", reply(CommandReply::NotFound)),
        ("reply: exists", reply(CommandReply::Exists)),
        ("reply: failed", reply(CommandReply::Failed)),
        ("reply: sessions", reply(CommandReply::Sessions(vec![session]))),
        ("reply: account", reply(CommandReply::Account { contacts: 3, waiting: 400 })),
        ("peer: version", FramePayload::Peer(PeerMessage::Version(1_000))),
        ("peer: handed over", FramePayload::Peer(PeerMessage::HandedOver { version: 1_000 })),
        ("peer: passing", FramePayload::Peer(PeerMessage::MoveBarrier(1_000))),
        ("peer: passed", FramePayload::Peer(PeerMessage::MoveBarrierAck(1_000))),
        ("peer: membership", FramePayload::Peer(PeerMessage::Membership(Bytes::from_static(b"\x01\x02")))),
        ("question", FramePayload::Request { id: 1, body: Bytes::from_static(b"{\"v\":1}") }),
        ("answer", FramePayload::Response { id: 1, body: Bytes::from_static(b"[]") }),
    ]
}

fn greetings() -> Vec<(&'static str, Bytes)> {
    let hello = LinkHello {
        wire: (1, 2),
        cluster: 0x0123_4567_89ab_cdef,
        from: ClusterMemberId(1),
        to: ClusterMemberId(2),
        name: "verona".into(),
        received: ReceivedCounts { events: 1_000, responses: 20 },
    };
    let refused = |error: HandshakeError| error.encode().unwrap().bytes().clone();
    vec![
        ("hello", hello.encode().unwrap().bytes().clone()),
        ("refused: other cluster", refused(HandshakeError::OtherCluster)),
        ("refused: other member", refused(HandshakeError::OtherMember(ClusterMemberId(3)))),
        ("refused: unknown member", refused(HandshakeError::UnknownMember)),
        ("refused: no version", refused(HandshakeError::NoVersion((1, 2)))),
        ("refused: other history", refused(HandshakeError::OtherHistory)),
    ]
}

fn line(name: &str, bytes: &[u8]) -> String {
    let mut line = format!("{name}: ");
    for byte in bytes {
        write!(line, "{byte:02x}").unwrap();
    }
    line
}

fn bytes(hex: &str) -> Vec<u8> {
    let digits = hex.as_bytes().chunks(2);
    digits.map(|pair| u8::from_str_radix(std::str::from_utf8(pair).unwrap(), 16).unwrap()).collect()
}

/// One frame of each kind.
pub(crate) fn frames() -> Vec<Vec<u8>> {
    V2.lines().map(|line| bytes(line.rsplit(": ").next().unwrap())).collect()
}

#[test]
fn bytes_of_version_2_never_change() {
    let all: Vec<_> = [events(), sessions(), others()].into_iter().flatten().collect();
    let mut lines: Vec<String> = greetings().iter().map(|(name, bytes)| line(name, bytes)).collect();
    for (name, payload) in &all {
        lines.push(line(name, encode(WireVersion::V2, payload).unwrap().bytes()));
    }
    assert_eq!(lines.join("\n"), V2.trim_end(), "\nas it is now:\n{}\n", lines.join("\n"));
    for (name, payload) in &all {
        let hex = V2.lines().find_map(|line| line.strip_prefix(&format!("{name}: "))).unwrap();
        let frame = Frame::read(&mut BytesMut::from(&bytes(hex)[..])).unwrap().unwrap();
        let again = encode(WireVersion::V2, &frame.decode().unwrap()).unwrap();
        assert_eq!(again, encode(WireVersion::V2, payload).unwrap(), "{name}");
    }
}
