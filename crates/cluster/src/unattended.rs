//! Hands over managed streams that have no session, when their user's slot moves.

use crate::arbiter::Attaching;
use crate::limits::{ENDED_MAX, GATHER_MS};
use core::net::IpAddr;
use std::collections::{BTreeMap, HashSet};
use stentor_engine::{Attach, Attachment, Event, FromSession, Key, SessionKey, Slot, Table};

/// The managed streams without a session. The slot's next owner learns of them in two ways:
/// - The last owner hands over streams that wait to be resumed, and those whose sessions were at a removed member.
/// - If a session ended a moment ago, its own member hands over the stream. The last owner may not have heard of the
///   end, or may have lost the slot before.
#[derive(Debug, Default)]
pub(crate) struct Unattended {
    /// Streams of users that were unloaded because their slot moves. Each has its session, if there was one.
    retired: BTreeMap<Slot, Vec<(Key, Option<SessionKey>, Attach)>>,
    /// Streams of local sessions, in the order in which the sessions ended.
    ended: Vec<Ended>,
}

/// The stream of a session that has ended.
#[derive(Debug)]
struct Ended {
    user: Key,
    session: SessionKey,
    stream: Attach,
    /// Until when the stream is kept here, in ms. By then its user knows of the end, or no longer keeps the stream.
    until: u64,
}

/// Why a session ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EndReason {
    /// The client closed the stream. It cannot be resumed.
    Closed,
    /// The connection was lost.
    Lost,
    /// The server ended it: its user asked for it, and so knows of the end, or there was no room.
    Told,
}

/// A local session that ends.
#[derive(Clone, Copy, Debug)]
pub struct SessionEnd<'a> {
    /// The session.
    pub session: SessionKey,
    /// The session's user.
    pub user: &'a Key,
    /// The session's attachment.
    pub attachment: &'a Attachment,
    /// The client's IP address.
    pub peer: Option<IpAddr>,
    /// The reason.
    pub why: EndReason,
}

impl Unattended {
    /// A session ends at `now`, in ms. `attaching` has the sessions that must still attach by this table. Returns the
    /// events for the user, in order.
    pub(crate) fn ends(
        &mut self,
        now: u64,
        end: SessionEnd<'_>,
        attaching: &Attaching,
        table: &Table,
    ) -> impl Iterator<Item = Event> + use<> {
        let SessionEnd { session, user, attachment, peer, why } = end;
        let mut attach = None;
        if attaching.awaits(session.serial) {
            attach = attachment.attach(peer);
        } else if why == EndReason::Lost
            && table.members().len() > 1
            && attachment.stream().is_some()
            && let Some(FromSession::Attach(stream)) = attachment.attach(peer)
        {
            self.note_ended(now, user.clone(), session, *stream);
        }
        let (attachment, resumable) = (attachment.number(), why != EndReason::Closed);
        let told = attach.into_iter().chain([FromSession::Detached { attachment, resumable }]);
        told.map(move |event| Event::Session(session, event))
    }

    /// Adds an ended stream. Streams that are too old stay until [`Unattended::forget`]. To look for them here would
    /// make each of many ends slower.
    fn note_ended(&mut self, now: u64, user: Key, session: SessionKey, stream: Attach) {
        let kept = stream.snapshot.management.map_or(0, |managed| u64::from(managed.max) * 1_000);
        // If more sessions end at once, some of them cannot be resumed in case their users move at that moment.
        if self.ended.len() < ENDED_MAX {
            self.ended.push(Ended { user, session, stream, until: now + kept.min(GATHER_MS) });
        }
    }

    /// These slots have moved by a newer table. Returns the events for the next owners about sessions that ended a
    /// moment ago. Each is returned once.
    pub(crate) fn moved(&mut self, now: u64, slots: &HashSet<Slot>) -> Vec<(Key, [Event; 2])> {
        self.forget(now);
        let (gone, stay): (Vec<Ended>, Vec<Ended>) =
            self.ended.drain(..).partition(|ended| slots.contains(&ended.user.slot()));
        self.ended = stay;
        gone.into_iter().map(|ended| (ended.user, without_session(ended.session, ended.stream))).collect()
    }

    /// True if there are sessions that ended a moment ago.
    pub(crate) fn has_ended(&self) -> bool {
        !self.ended.is_empty()
    }

    /// Drops streams whose sessions ended long ago, because their users know of it.
    pub(crate) fn forget(&mut self, now: u64) {
        self.ended.retain(|ended| ended.until > now);
    }

    /// A user was unloaded because its slot moves. It had these streams, each with its session, if there was one.
    pub(crate) fn retired(&mut self, user: &Key, streams: Vec<(Option<SessionKey>, Attach)>) {
        let of_slot = self.retired.entry(user.slot()).or_default();
        of_slot.extend(streams.into_iter().map(|(session, stream)| (user.clone(), session, stream)));
    }

    /// The slot has moved by this table, and this member was its owner. Returns the streams that nobody else hands
    /// over to the next owner.
    pub(crate) fn take(&mut self, slot: Slot, table: &Table) -> Vec<(Key, Attach)> {
        let is_spoken_for = |session: &SessionKey| table.member(session.member).is_some();
        let streams = self.retired.remove(&slot).unwrap_or_default().into_iter();
        let lost = streams.filter(|(_, session, _)| !session.as_ref().is_some_and(is_spoken_for));
        lost.map(|(user, _, stream)| (user, stream)).collect()
    }
}

/// The events that tell a user's next owner of a stream without a session. They are the same as for a session that
/// attaches and loses its connection at once.
pub(crate) fn without_session(session: SessionKey, stream: Attach) -> [Event; 2] {
    let lost = FromSession::Detached { attachment: stream.attachment, resumable: true };
    [FromSession::Attach(Box::new(stream)), lost].map(|event| Event::Session(session, event))
}

#[cfg(test)]
mod tests {
    use super::*;
    use core::net::{Ipv4Addr, SocketAddr};
    use stentor_engine::{Managed, MemberId, MemberInfo, Resumed, Snapshot, StreamId, TableChange};
    use stentor_xmpp::{BareJid, Counter};

    const OTHER: MemberId = MemberId(2);

    fn session(member: MemberId, serial: u64) -> SessionKey {
        SessionKey { member, arbiter: 0, serial }
    }

    fn attach(attachment: u64) -> Attach {
        Attach {
            attachment,
            jid: BareJid::parse("romeo@a.example").and_then(|jid| jid.with_resource("x")).expect("a JID"),
            peer: None,
            snapshot: Snapshot::default(),
            confirmed: 0,
            unconfirmed: Vec::new(),
            acknowledged: Counter(0),
            unacknowledged: Vec::new(),
            taken: Vec::new(),
        }
    }

    fn user() -> Key {
        Key::User(BareJid::parse("romeo@a.example").expect("a JID"))
    }

    /// A table with these members.
    fn table(members: Vec<MemberId>) -> Table {
        let address = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 1);
        let mut table = Table::empty();
        for id in members {
            let info = MemberInfo {
                name: id.0.to_string().into(),
                link: address,
                gossip: address,
                weight: 1,
                wire: (1, 1),
                settings: 0,
                levels: Default::default(),
            };
            table.join(id, info);
        }
        table
    }

    #[test]
    fn streams_without_session_are_handed_over() {
        let user = user();
        let moved = |mut table: Table| {
            let moves = vec![(user.slot(), OTHER)];
            let change = TableChange { base: table.version(), moves, ..TableChange::default() };
            table.apply(&change).expect("made from this version");
            table
        };
        let table = moved(table([OTHER].into()));
        let mut unattended = Unattended::default();
        let sessions = [None, Some(session(MemberId(3), 2)), Some(session(OTHER, 3))];
        unattended.retired(&user, sessions.into_iter().zip((1..).map(attach)).collect());
        let told = unattended.take(user.slot(), &table);
        let told: Vec<u64> = told.into_iter().map(|(_, stream)| stream.attachment).collect();
        assert_eq!(told, [1, 2], "it waits, or its member is gone");
        assert!(unattended.take(user.slot(), &table).is_empty(), "once");
    }

    fn attached(max: u32) -> Attachment {
        let management = Managed { stream: StreamId(7), is_resumable: true, max, unmanaged: 0 };
        let snapshot = Snapshot { management: Some(management), ..Snapshot::default() };
        Attachment::resumed(&Resumed {
            attachment: 1,
            jid: attach(1).jid,
            snapshot: Box::new(snapshot),
            handled: 0,
            acknowledged: Counter(0),
            again: Vec::new(),
            taken: Vec::new(),
        })
    }

    #[test]
    fn stream_that_ends_during_a_move_is_kept() {
        let user = user();
        let slots = HashSet::from([user.slot()]);
        let of = session(OTHER, 3);
        let (alone, others) = (table([OTHER].into()), table([OTHER, MemberId(3)].into()));
        let mut awaits = Attaching::default();
        awaits.begin(1, [of.serial].into(), [].into());
        let mut unattended = Unattended::default();
        let mut ends = |max, why, attaching: &Attaching, table: &Table| {
            let attachment = attached(max);
            let end = SessionEnd { session: of, user: &user, attachment: &attachment, peer: None, why };
            let told = unattended.ends(5, end, attaching, table);
            let told = told.map(|event| match event {
                Event::Session(_, FromSession::Attach(_)) => "attach",
                Event::Session(_, FromSession::Detached { .. }) => "detached",
                _ => "other",
            });
            let told: Vec<_> = told.collect();
            let moved = |now: u64, unattended: &mut Unattended| unattended.moved(now, &slots).len();
            let before = moved(5 + 999, &mut unattended);
            (told, before, moved(5 + 999, &mut unattended))
        };
        let (lost, none) = (EndReason::Lost, Attaching::default());
        assert_eq!(ends(1, lost, &none, &others), (vec!["detached"], 1, 0), "once");
        assert_eq!(ends(0, lost, &none, &others), (vec!["detached"], 0, 0), "it is over");
        for why in [EndReason::Closed, EndReason::Told] {
            assert_eq!(ends(1, why, &none, &others), (vec!["detached"], 0, 0), "{why:?}");
        }
        assert_eq!(ends(1, lost, &none, &alone), (vec!["detached"], 0, 0), "nobody else is there");
        assert_eq!(ends(1, lost, &awaits, &others), (vec!["attach", "detached"], 0, 0), "it was told to");

        let is_lost = |unattended: &mut Unattended, max| {
            let attachment = attached(max);
            let end = SessionEnd { session: of, user: &user, attachment: &attachment, peer: None, why: lost };
            assert_eq!(unattended.ends(5, end, &none, &others).count(), 1);
        };
        for (max, until) in [(1, 1_000), (300, GATHER_MS)] {
            is_lost(&mut unattended, max);
            assert!(unattended.moved(5, &HashSet::new()).is_empty(), "others move");
            unattended.forget(5 + until - 1);
            assert!(unattended.has_ended());
            unattended.forget(5 + until);
            assert!(!unattended.has_ended(), "it is long ago");
        }
        (0..2 * ENDED_MAX).for_each(|_| is_lost(&mut unattended, 9));
        assert_eq!(unattended.moved(6, &slots).len(), ENDED_MAX);
    }
}
