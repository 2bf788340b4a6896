//! Hands over managed streams that have no session, when their user's slot moves.

use crate::arbiter::PendingAttachments;
use crate::limits::{ENDED_STREAMS_MAX, GATHER_TIMEOUT_MS};
use core::net::IpAddr;
use std::collections::{BTreeMap, HashSet};
use stentor_engine::{
    EntityEvent, EntityKey, FromSession, RoutingTable, SessionAttachment, SessionHandover, SessionKey, Slot,
    StreamEnd,
};

/// The managed streams without a session. The slot's next owner learns of them in two ways:
/// - The last owner hands over streams that wait to be resumed, and those whose sessions were at a removed member.
/// - If a session ended a moment ago, its own member hands over the stream. The last owner may not have been notified
///   of the end, or may have lost the slot before.
#[derive(Debug, Default)]
pub(crate) struct DetachedStreams {
    /// Streams of users that were unloaded because their slot moves. Each has its session, if there was one.
    retired: BTreeMap<Slot, Vec<(EntityKey, Option<SessionKey>, SessionHandover)>>,
    /// Streams of local sessions, in the order in which the sessions ended.
    ended: Vec<EndedStream>,
}

/// The stream of a session that has ended.
#[derive(Debug)]
struct EndedStream {
    user: EntityKey,
    session: SessionKey,
    stream: SessionHandover,
    /// Until when the stream is kept here, in ms. By then its user knows of the end, or no longer keeps the stream.
    until: u64,
}

/// A local session that ends.
#[derive(Clone, Copy, Debug)]
pub struct SessionEnd<'a> {
    /// The session.
    pub session: SessionKey,
    /// The session's user.
    pub user: &'a EntityKey,
    /// The session's attachment.
    pub attachment: &'a SessionAttachment,
    /// The client's IP address.
    pub peer: Option<IpAddr>,
    /// How its stream has ended.
    pub reason: StreamEnd,
}

impl DetachedStreams {
    /// A session ends at `now`, in ms. `attachments` has the sessions that must still attach by this table. Returns the
    /// events for the user, in order.
    pub(crate) fn on_session_end(
        &mut self,
        now: u64,
        end: SessionEnd<'_>,
        attachments: &PendingAttachments,
        table: &RoutingTable,
    ) -> impl Iterator<Item = EntityEvent> + use<> {
        let SessionEnd { session, user, attachment, peer, reason } = end;
        let mut attach = None;
        if attachments.is_pending(session.serial) {
            attach = attachment.attach(peer);
        } else if reason == StreamEnd::Lost
            && table.members().len() > 1
            && attachment.stream().is_some()
            && let Some(FromSession::Attach(mut stream)) = attachment.attach(peer)
        {
            stream.mark_ended();
            self.record_ended(now, user.clone(), session, *stream);
        }
        let attachment = attachment.number();
        let events = attach.into_iter().chain([FromSession::Detached { attachment, end: reason }]);
        events.map(move |event| EntityEvent::Session(session, event))
    }

    /// Adds an ended stream. Streams that are too old stay until [`DetachedStreams::expire`], because looking for them
    /// here would be slow when many sessions end at once.
    fn record_ended(&mut self, now: u64, user: EntityKey, session: SessionKey, stream: SessionHandover) {
        let kept = stream.snapshot.management.map_or(0, |managed| u64::from(managed.max) * 1_000);
        // If more sessions end at once, some of them cannot be resumed in case their users move at that moment.
        if self.ended.len() < ENDED_STREAMS_MAX {
            self.ended.push(EndedStream { user, session, stream, until: now + kept.min(GATHER_TIMEOUT_MS) });
        }
    }

    /// These slots have moved by a newer table. Returns the events for the next owners about sessions that ended a
    /// moment ago. Each is returned once.
    pub(crate) fn on_slots_moved(
        &mut self,
        now: u64,
        slots: &HashSet<Slot>,
    ) -> Vec<(EntityKey, [EntityEvent; 2])> {
        self.expire(now);
        let (gone, stay): (Vec<EndedStream>, Vec<EndedStream>) =
            self.ended.drain(..).partition(|ended| slots.contains(&ended.user.slot()));
        self.ended = stay;
        gone.into_iter()
            .map(|ended| (ended.user, detached_stream_events(ended.session, ended.stream)))
            .collect()
    }

    /// True if there are sessions that ended a moment ago.
    pub(crate) fn has_ended(&self) -> bool {
        !self.ended.is_empty()
    }

    /// Drops streams whose sessions ended long ago, because their users know of it.
    pub(crate) fn expire(&mut self, now: u64) {
        self.ended.retain(|ended| ended.until > now);
        self.ended.shrink_to(2 * self.ended.len());
    }

    /// A user was unloaded because its slot moves. It had these streams, each with its session, if there was one.
    pub(crate) fn retired(&mut self, user: &EntityKey, streams: Vec<(Option<SessionKey>, SessionHandover)>) {
        let of_slot = self.retired.entry(user.slot()).or_default();
        of_slot.extend(streams.into_iter().map(|(session, stream)| (user.clone(), session, stream)));
    }

    /// The slot has moved by this table, and this member was its owner. Returns the streams that nobody else hands
    /// over to the next owner.
    pub(crate) fn take(&mut self, slot: Slot, table: &RoutingTable) -> Vec<(EntityKey, SessionHandover)> {
        let has_live_member = |session: &SessionKey| table.member(session.member).is_some();
        let streams = self.retired.remove(&slot).unwrap_or_default().into_iter();
        let lost = streams.filter(|(_, session, _)| !session.as_ref().is_some_and(has_live_member));
        lost.map(|(user, _, stream)| (user, stream)).collect()
    }
}

/// The events that notify a user's next owner of a stream without a session. They are the same as for a session that
/// attaches and loses its connection at once.
pub(crate) fn detached_stream_events(session: SessionKey, stream: SessionHandover) -> [EntityEvent; 2] {
    let lost = FromSession::Detached { attachment: stream.attachment, end: StreamEnd::Lost };
    [FromSession::Attach(Box::new(stream)), lost].map(|event| EntityEvent::Session(session, event))
}

#[cfg(test)]
mod tests {
    use super::*;
    use core::net::{Ipv4Addr, SocketAddr};
    use stentor_engine::{
        ClusterMemberId, ClusterMemberInfo, ResourceSnapshot, ResumedStream, RoutingTableChange, StreamId,
        StreamManagementSnapshot,
    };
    use stentor_xmpp::{BareJid, StanzaCounter};

    const OTHER: ClusterMemberId = ClusterMemberId(2);

    fn session(member: ClusterMemberId, serial: u64) -> SessionKey {
        SessionKey { member, arbiter: 0, serial }
    }

    fn attach(attachment: u64) -> SessionHandover {
        SessionHandover {
            attachment,
            jid: BareJid::parse("romeo@a.example").and_then(|jid| jid.with_resource("x")).expect("a JID"),
            peer: None,
            snapshot: ResourceSnapshot::default(),
            confirmed: 0,
            unconfirmed: Vec::new(),
            acknowledged: StanzaCounter(0),
            unacknowledged: Vec::new(),
            delivered: Vec::new(),
        }
    }

    fn user() -> EntityKey {
        EntityKey::User(BareJid::parse("romeo@a.example").expect("a JID"))
    }

    /// A table with these members.
    fn table(members: Vec<ClusterMemberId>) -> RoutingTable {
        let address = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 1);
        let mut table = RoutingTable::empty();
        for id in members {
            let info = ClusterMemberInfo {
                name: id.0.to_string().into(),
                link: address,
                gossip: address,
                weight: 1,
                wire_versions: (1, 1),
                settings_digest: 0,
                levels: Default::default(),
            };
            table.join(id, info);
        }
        table
    }

    #[test]
    fn streams_without_session_are_handed_over() {
        let user = user();
        let moved = |mut table: RoutingTable| {
            let moves = vec![(user.slot(), OTHER)];
            let change =
                RoutingTableChange { base_version: table.version(), moves, ..RoutingTableChange::default() };
            table.apply(&change).expect("made from this version");
            table
        };
        let table = moved(table([OTHER].into()));
        let mut streams = DetachedStreams::default();
        let sessions = [None, Some(session(ClusterMemberId(3), 2)), Some(session(OTHER, 3))];
        streams.retired(&user, sessions.into_iter().zip((1..).map(attach)).collect());
        let handed_over = streams.take(user.slot(), &table);
        let handed_over: Vec<u64> = handed_over.into_iter().map(|(_, stream)| stream.attachment).collect();
        assert_eq!(handed_over, [1, 2], "it waits, or its member is gone");
        assert!(streams.take(user.slot(), &table).is_empty(), "once");
    }

    fn attached(max: u32) -> SessionAttachment {
        let management =
            StreamManagementSnapshot { stream: StreamId(7), is_resumable: true, max, unmanaged: 0 };
        let snapshot = ResourceSnapshot { management: Some(management), ..ResourceSnapshot::default() };
        SessionAttachment::resumed(
            &ResumedStream {
                attachment: 1,
                jid: attach(1).jid,
                snapshot: Box::new(snapshot),
                handled: 0,
                acknowledged: StanzaCounter(0),
                resend: Vec::new(),
                delivered: Vec::new(),
            },
            0,
        )
    }

    #[test]
    fn stream_that_ends_during_a_move_is_kept() {
        let user = user();
        let slots = HashSet::from([user.slot()]);
        let of = session(OTHER, 3);
        let alone = table([OTHER].into());
        let others = table([OTHER, ClusterMemberId(3)].into());
        let mut awaits = PendingAttachments::default();
        awaits.begin(1, [of.serial].into(), [].into());
        let mut streams = DetachedStreams::default();
        let mut ends = |max, reason, attachments: &PendingAttachments, table: &RoutingTable| {
            let attachment = attached(max);
            let end = SessionEnd { session: of, user: &user, attachment: &attachment, peer: None, reason };
            let events = streams.on_session_end(5, end, attachments, table);
            let events = events.map(|event| match event {
                EntityEvent::Session(_, FromSession::Attach(_)) => "attach",
                EntityEvent::Session(_, FromSession::Detached { .. }) => "detached",
                _ => "other",
            });
            let events: Vec<_> = events.collect();
            let moved = |now: u64, streams: &mut DetachedStreams| streams.on_slots_moved(now, &slots).len();
            let before = moved(5 + 999, &mut streams);
            (events, before, moved(5 + 999, &mut streams))
        };
        let lost = StreamEnd::Lost;
        let none = PendingAttachments::default();
        assert_eq!(ends(1, lost, &none, &others), (vec!["detached"], 1, 0), "once");
        assert_eq!(ends(0, lost, &none, &others), (vec!["detached"], 0, 0), "it is over");
        for reason in [StreamEnd::Closed, StreamEnd::Dismissed] {
            assert_eq!(ends(1, reason, &none, &others), (vec!["detached"], 0, 0), "{reason:?}");
        }
        assert_eq!(ends(1, lost, &none, &alone), (vec!["detached"], 0, 0), "nobody else is there");
        assert_eq!(ends(1, lost, &awaits, &others), (vec!["attach", "detached"], 0, 0), "it was told to");

        let is_lost = |streams: &mut DetachedStreams, max| {
            let attachment = attached(max);
            let end =
                SessionEnd { session: of, user: &user, attachment: &attachment, peer: None, reason: lost };
            assert_eq!(streams.on_session_end(5, end, &none, &others).count(), 1);
        };
        for (max, until) in [(1, 1_000), (300, GATHER_TIMEOUT_MS)] {
            is_lost(&mut streams, max);
            assert!(streams.on_slots_moved(5, &HashSet::new()).is_empty(), "others move");
            streams.expire(5 + until - 1);
            assert!(streams.has_ended());
            streams.expire(5 + until);
            assert!(!streams.has_ended(), "it is long ago");
        }
        for _ in 0..2 * ENDED_STREAMS_MAX {
            is_lost(&mut streams, 9);
        }
        assert_eq!(streams.on_slots_moved(6, &slots).len(), ENDED_STREAMS_MAX);
    }
}
