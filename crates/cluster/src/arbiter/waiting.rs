//! Events and sessions that wait at an arbiter while slots move and members come and go. [`crate::Slots`] has the
//! rest.

use crate::limits::{RETURNED_MAX, STALLED_MAX};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use stentor_engine::{Epoch, Event, FromSession, Key, MemberId, Reply, Sent, Slot, ToSession};
use stentor_xmpp::{Condition, Jid, Kind, PresenceType, StreamCondition, StreamError, ns};

#[derive(Debug)]
struct ByVersion {
    version: u64,
    sessions: BTreeSet<u64>,
    gone: BTreeSet<MemberId>,
}

/// The sessions of an arbiter that must still attach to new slot owners, grouped by the version of the routing table
/// that changed the owner.
#[derive(Debug, Default)]
pub(crate) struct Attaching(Vec<ByVersion>);

impl Attaching {
    /// Starts to wait for one version of the table. These `sessions` of the arbiter must attach again, and these
    /// members (`gone`) were removed. Both sets may be empty. An event that a removed member had not accepted is
    /// returned to this arbiter, and it may come from a session that has ended since.
    pub(crate) fn begin(&mut self, version: u64, sessions: BTreeSet<u64>, gone: BTreeSet<MemberId>) {
        self.0.push(ByVersion { version, sessions, gone });
    }

    /// A session has attached, or has ended.
    pub(crate) fn done(&mut self, session: u64) {
        for waited_for in &mut self.0 {
            waited_for.sessions.remove(&session);
        }
    }

    /// All events that this removed member had not accepted were returned.
    pub(crate) fn gone(&mut self, member: MemberId) {
        for waited_for in &mut self.0 {
            waited_for.gone.remove(&member);
        }
    }

    /// True if this session must still attach again.
    pub(crate) fn awaits(&self, session: u64) -> bool {
        self.0.iter().any(|waited_for| waited_for.sessions.contains(&session))
    }

    /// The next version for which everything is handed over, also for all versions before it. Each version is
    /// returned once.
    pub(crate) fn take_attached(&mut self) -> Option<u64> {
        let is_over = |waited_for: &ByVersion| waited_for.sessions.is_empty() && waited_for.gone.is_empty();
        self.0.first().is_some_and(is_over).then(|| self.0.remove(0).version)
    }
}

/// The version up to which the sessions of each arbiter have attached, as one arbiter knows it. An arbiter sends this
/// news to the others behind its other messages. An attachment may pass through another arbiter of the member. The
/// hand-over must not be reported as complete before that arbiter has sent the attachment on.
#[derive(Debug)]
pub struct HandOvers {
    /// For each arbiter: the version of its table when it reported, and the version up to which its sessions have
    /// attached.
    said: Vec<(u64, u64)>,
    told: u64,
}

impl HandOvers {
    /// No arbiter has reported yet.
    pub fn new(arbiters: usize) -> Self {
        Self { said: vec![(0, 0); arbiters], told: 0 }
    }

    /// An arbiter reports that its sessions have attached up to `version`. `table` is the version of the table that
    /// it uses.
    pub fn said(&mut self, arbiter: u16, table: u64, version: u64) {
        if let Some(said) = self.said.get_mut(usize::from(arbiter)) {
            *said = (table.max(said.0), version.max(said.1));
        }
    }

    /// The version up to which the sessions of all arbiters have attached, if it is higher than the last result. A
    /// message that was sent by a table which is not installed here waits for that table, so this result waits as
    /// well.
    pub fn take(&mut self, installed: u64) -> Option<u64> {
        let all = self.said.iter().map(|(_, version)| *version).min()?;
        let is_here = self.said.iter().all(|(table, _)| *table <= installed);
        (is_here && all > self.told).then(|| {
            self.told = all;
            all
        })
    }
}

/// A message that goes to every arbiter of a member. Once all have received it, they have also received everything
/// that its sender sent before. Each arbiter has a clone.
#[derive(Clone, Debug)]
pub struct Round(Arc<AtomicUsize>);

impl Round {
    /// For this number of arbiters.
    pub fn new(arbiters: usize) -> Self {
        Self(Arc::new(AtomicUsize::new(arbiters)))
    }

    /// An arbiter has received the message. Returns whether it was the last one. Each arbiter calls this once.
    pub fn is_last(&self) -> bool {
        self.0.fetch_sub(1, Ordering::SeqCst) == 1
    }
}

/// Slots that are about to move, each with the number of its entities that still run.
#[derive(Debug, Default)]
pub(crate) struct Retiring(BTreeMap<Slot, usize>);

impl Retiring {
    /// This slot is about to move, and this number of its entities is loaded.
    pub(crate) fn begin(&mut self, slot: Slot, entities: usize) {
        self.0.insert(slot, entities);
    }

    /// The slot has moved.
    pub(crate) fn forget(&mut self, slot: Slot) {
        self.0.remove(&slot);
    }

    /// An entity of the slot has ended.
    pub(crate) fn ended(&mut self, slot: Slot) {
        if let Some(left) = self.0.get_mut(&slot) {
            *left = left.saturating_sub(1);
        }
    }

    /// The next slot without running entities. Each slot is returned once.
    pub(crate) fn take_quiet(&mut self) -> Option<Slot> {
        let slot = self.0.iter().find(|(_, left)| **left == 0).map(|(slot, _)| *slot)?;
        self.forget(slot);
        Some(slot)
    }
}

/// Effects that entities released while this member had no valid lease. They wait until the lease is renewed.
#[derive(Debug, Default)]
pub(crate) struct Stalled(VecDeque<(Key, Epoch, Sent)>);

impl Stalled {
    /// True if no effect waits. While one waits, later effects must wait behind it, even if the lease is valid again.
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// True if the limit is reached. The arbiter then accepts no more events.
    pub(crate) fn is_full(&self) -> bool {
        self.0.len() >= STALLED_MAX
    }

    /// Adds an effect of the entity `owner`, released in this epoch of its slot.
    pub(crate) fn push(&mut self, owner: Key, epoch: Epoch, sent: Sent) {
        self.0.push_back((owner, epoch, sent));
    }

    /// The next effect, in order. It may leave if the lease is valid and the slot is still in that epoch.
    pub(crate) fn pop(&mut self) -> Option<(Key, Epoch, Sent)> {
        self.0.pop_front()
    }
}

/// Events that another member returned because of a newer table, which is not installed here yet.
#[derive(Debug, Default)]
pub(crate) struct Returned(Vec<(u64, Key, Event)>);

impl Returned {
    /// Keeps an event until this version of the table is installed. If the limit is reached, the event is returned,
    /// and the caller answers it by [`declined`].
    pub(crate) fn keep(&mut self, version: u64, key: Key, event: Event) -> Option<(Key, Event)> {
        if self.0.len() >= RETURNED_MAX {
            return Some((key, event));
        }
        self.0.push((version, key, event));
        None
    }

    /// A member was removed. Events from its sessions are dropped.
    pub(crate) fn gone(&mut self, member: MemberId) {
        self.0.retain(|(.., event)| event.session().is_none_or(|session| session.member != member));
    }

    /// The events that waited for this version or an earlier one, in order.
    pub(crate) fn take(&mut self, version: u64) -> Vec<(Key, Event)> {
        let due = self.0.extract_if(.., |(awaited, _, _)| *awaited <= version);
        due.map(|(_, key, event)| (key, event)).collect()
    }
}

/// True if a returned event must not be sent again, because a later event of the same sender may have overtaken it.
/// This is so for presence. The presence event is [declined], and its sender then sends its current presence.
/// Mail and the messages of rooms name the message before them. Other stanzas need no order.
pub(crate) fn is_overtaken(event: &Event) -> bool {
    use PresenceType::{Available, Probe, Unavailable};
    let Event::Relay(stanza) = event else { return false };
    stanza.kind() == Kind::Presence && matches!(stanza.presence_type(), Available | Unavailable | Probe)
}

/// The answer to an event for which there is no room, as its target would give it. So the sender always learns that
/// the event was not accepted. `entity_of` returns the entity that is responsible for an address.
pub(crate) fn declined(event: Event, entity_of: impl FnOnce(&Jid) -> Option<Key>) -> Option<Sent> {
    match event {
        // The message is still in the sender's outbox, which sends it again.
        Event::Forward(_) => None,
        Event::Session(session, FromSession::Bind { .. }) => {
            Some(Sent::Session(session, ToSession::BindRefused(Condition::ResourceConstraint.into())))
        }
        // A session that has ended needs no answer. If it were told, and its member were gone, its user would be told in
        // turn that the session is gone, for ever.
        Event::Session(_, FromSession::Gone | FromSession::Detached { .. }) => None,
        // The client's connection is closed. The client resumes, and sends again what was not handled.
        Event::Session(session, _) => {
            let error = StreamError::new(StreamCondition::ResourceConstraint);
            Some(Sent::Session(session, ToSession::End(error)))
        }
        Event::Relay(stanza) => {
            let mut reply = stanza.error_reply(Condition::ResourceConstraint.into())?;
            // The account repeats a request to enter a room, and knows its errors by this element.
            stanza.child("x", ns::MUC).iter().for_each(|entry| reply.push(entry));
            Some(Sent::Event(entity_of(reply.to()?)?, Event::Relay(reply)))
        }
        Event::Command(ask, _) => Some(Sent::Reply(ask, Reply::Failed)),
        Event::Confirm(_)
        | Event::Rows(..)
        | Event::Derived(..)
        | Event::Peer(_)
        | Event::Timer(_)
        | Event::TakenOver(_)
        | Event::Gathered
        | Event::MemberGone { .. } => None,
    }
}

#[cfg(test)]
mod tests {
    use super::{Attaching, HandOvers, Round, declined, is_overtaken};
    use std::collections::BTreeSet;
    use stentor_engine::{Event, FromSession, MemberId, SessionKey};
    use stentor_xmpp::Stanza;

    #[test]
    fn presence_that_came_back_may_be_older_than_what_went_since() {
        let check = |xml: &str, expected: bool| {
            let event = Event::Relay(Stanza::parse(xml).expect("a stanza"));
            assert_eq!(is_overtaken(&event), expected, "{xml}");
        };
        check("<presence/>", true);
        check("<presence type='unavailable'/>", true);
        check("<presence type='probe'/>", true);
        // An error cannot be declined: no error answers an error. So it is sent again.
        check("<presence type='error'/>", false);
        check("<presence type='subscribe'/>", false);
        check("<message/>", false);
    }

    #[test]
    fn ended_session_gets_no_answer() {
        let session = SessionKey { member: MemberId(1), arbiter: 0, serial: 1 };
        let is_answered = |event| declined(Event::Session(session, event), |_| None).is_some();
        assert!(is_answered(FromSession::Request { attachment: 1 }));
        assert!(!is_answered(FromSession::Gone));
        assert!(!is_answered(FromSession::Detached { attachment: 1, resumable: true }));
    }

    #[test]
    fn an_arbiter_has_handed_over_once_its_sessions_have_attached_and_what_was_given_back_is_on_its_way() {
        let member = MemberId(7);
        let mut attaching = Attaching::default();
        attaching.begin(5, BTreeSet::from([1, 2]), BTreeSet::from([member]));
        attaching.begin(6, BTreeSet::from([2]), BTreeSet::new());
        attaching.done(2);
        attaching.done(1);
        assert_eq!(
            attaching.take_attached(),
            None,
            "a session that is over has said something to the member"
        );
        attaching.gone(member);
        assert_eq!([(); 3].map(|()| attaching.take_attached()), [Some(5), Some(6), None]);
    }

    #[test]
    fn a_round_is_over_once_the_last_has_heard() {
        let round = Round::new(3);
        let heard = [round.clone(), round.clone(), round].map(|round| round.is_last());
        assert_eq!(heard, [false, false, true]);
    }

    #[test]
    fn all_is_handed_over_once_every_arbiter_has_said_so_and_what_it_sent_is_not_held() {
        let mut heard = HandOvers::new(2);
        heard.said(0, 5, 5);
        assert_eq!(heard.take(5), None, "the other has not");
        heard.said(1, 6, 5);
        assert_eq!(heard.take(5), None, "what it sent waits for the table by which it was sent");
        assert_eq!(heard.take(6), Some(5));
        assert_eq!(heard.take(6), None, "once");
        heard.said(0, 7, 7);
        heard.said(1, 7, 6);
        assert_eq!(heard.take(7), Some(6));
    }
}
