//! Events and sessions that wait at an arbiter while slots move and members come and go. [`crate::SlotRouter`] has the
//! rest.

use crate::limits::{RETURNED_EVENTS_MAX, STALLED_EFFECTS_MAX};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use stentor_engine::{
    ClusterMemberId, CommandReply, EntityEvent, EntityKey, Epoch, FromSession, OutgoingEffect, Slot,
    ToSession,
};
use stentor_xmpp::{Jid, PresenceType, StanzaCondition, StanzaKind, StreamCondition, StreamError, ns};

#[derive(Debug)]
struct AttachmentRound {
    version: u64,
    sessions: BTreeSet<u64>,
    removed_members: BTreeSet<ClusterMemberId>,
}

/// The sessions of an arbiter that must still attach to new slot owners, grouped by the version of the routing table
/// that changed the owner.
#[derive(Debug, Default)]
pub(crate) struct PendingAttachments(Vec<AttachmentRound>);

impl PendingAttachments {
    /// Starts a round for one version of the table. `sessions` must attach again, and `removed_members` were removed.
    /// Both sets may be empty. An event that a removed member had not accepted is returned to this arbiter, and it may
    /// come from a session that has ended since.
    pub(crate) fn begin(
        &mut self,
        version: u64,
        sessions: BTreeSet<u64>,
        removed_members: BTreeSet<ClusterMemberId>,
    ) {
        self.0.push(AttachmentRound { version, sessions, removed_members });
    }

    /// A session has attached, or has ended.
    pub(crate) fn on_attached(&mut self, session: u64) {
        for round in &mut self.0 {
            round.sessions.remove(&session);
        }
    }

    /// All events that this removed member had not accepted were returned.
    pub(crate) fn on_member_removed(&mut self, member: ClusterMemberId) {
        for round in &mut self.0 {
            round.removed_members.remove(&member);
        }
    }

    /// True if this session must still attach again.
    pub(crate) fn is_pending(&self, session: u64) -> bool {
        self.0.iter().any(|round| round.sessions.contains(&session))
    }

    /// The next version for which everything is handed over, also for all versions before it. Each version is
    /// returned once.
    pub(crate) fn take_attached(&mut self) -> Option<u64> {
        let round = self.0.first()?;
        if !round.sessions.is_empty() || !round.removed_members.is_empty() {
            return None;
        }
        Some(self.0.remove(0).version)
    }
}

/// The version up to which the sessions of each arbiter have attached, as one arbiter knows it. An arbiter sends this
/// report to the others behind its other messages. An attachment may pass through another arbiter of the member. The
/// hand-over must not be reported as complete before that arbiter has sent the attachment on.
#[derive(Debug)]
pub struct HandoverProgress {
    /// For each arbiter: the version of its table when it reported, and the version up to which its sessions have
    /// attached.
    log: Vec<(u64, u64)>,
    last_reported: u64,
}

impl HandoverProgress {
    /// Creates the state in which no arbiter has reported yet.
    pub fn new(arbiters: usize) -> Self {
        Self { log: vec![(0, 0); arbiters], last_reported: 0 }
    }

    /// An arbiter reports that its sessions have attached up to `version`. `table` is the version of the table that
    /// it uses.
    pub fn log(&mut self, arbiter: u16, table: u64, version: u64) {
        if let Some(log) = self.log.get_mut(usize::from(arbiter)) {
            *log = (table.max(log.0), version.max(log.1));
        }
    }

    /// The version up to which the sessions of all arbiters have attached, if it is higher than the last result. A
    /// message that was sent by a table which is not installed here waits for that table, so this result waits as
    /// well.
    pub fn take_completed(&mut self, installed: u64) -> Option<u64> {
        let completed = self.log.iter().map(|(_, version)| *version).min()?;
        let are_tables_installed = self.log.iter().all(|(table, _)| *table <= installed);
        if !are_tables_installed || completed <= self.last_reported {
            return None;
        }
        self.last_reported = completed;
        Some(completed)
    }
}

/// A message that goes to every arbiter of a member. Once all have received it, they have also received everything
/// that its sender sent before. Each arbiter has a clone.
#[derive(Clone, Debug)]
pub struct ArbiterBarrier(Arc<AtomicUsize>);

impl ArbiterBarrier {
    /// Creates a barrier for this number of arbiters.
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
pub(crate) struct RetiringSlots(BTreeMap<Slot, usize>);

impl RetiringSlots {
    /// This slot is about to move, and this number of its entities is loaded.
    pub(crate) fn begin(&mut self, slot: Slot, entities: usize) {
        self.0.insert(slot, entities);
    }

    /// The slot has moved.
    pub(crate) fn remove(&mut self, slot: Slot) {
        self.0.remove(&slot);
    }

    /// An entity of the slot has ended.
    pub(crate) fn on_entity_stopped(&mut self, slot: Slot) {
        if let Some(left) = self.0.get_mut(&slot) {
            *left = left.saturating_sub(1);
        }
    }

    /// The next slot without running entities. Each slot is returned once.
    pub(crate) fn take_quiesced(&mut self) -> Option<Slot> {
        let slot = self.0.iter().find(|(_, left)| **left == 0).map(|(slot, _)| *slot)?;
        self.remove(slot);
        Some(slot)
    }
}

/// Effects that entities released while this member had no valid lease. They wait until the lease is renewed.
#[derive(Debug, Default)]
pub(crate) struct StalledEffects(VecDeque<(EntityKey, Epoch, OutgoingEffect)>);

impl StalledEffects {
    /// True if no effect waits. While one waits, later effects must wait behind it, even if the lease is valid again.
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// True if the limit is reached. The arbiter then accepts no more events.
    pub(crate) fn is_full(&self) -> bool {
        self.0.len() >= STALLED_EFFECTS_MAX
    }

    /// Adds an effect of the entity `owner`, released in this epoch of its slot.
    pub(crate) fn push(&mut self, owner: EntityKey, epoch: Epoch, effect: OutgoingEffect) {
        self.0.push_back((owner, epoch, effect));
    }

    /// The next effect, in order. It may be sent if the lease is valid and the slot is still in that epoch.
    pub(crate) fn pop(&mut self) -> Option<(EntityKey, Epoch, OutgoingEffect)> {
        let next = self.0.pop_front();
        if self.0.is_empty() {
            // An outage of the store is rare, and can leave a large capacity.
            self.0.shrink_to_fit();
        }
        next
    }
}

/// Events that another member returned because of a newer table, which is not installed here yet.
#[derive(Debug, Default)]
pub(crate) struct ReturnedEvents(Vec<(u64, EntityKey, EntityEvent)>);

impl ReturnedEvents {
    /// Keeps an event until this version of the table is installed. If the limit is reached, the event is returned,
    /// and the caller rejects it with [`rejection_for`].
    pub(crate) fn push(
        &mut self,
        version: u64,
        key: EntityKey,
        event: EntityEvent,
    ) -> Option<(EntityKey, EntityEvent)> {
        if self.0.len() >= RETURNED_EVENTS_MAX {
            return Some((key, event));
        }
        self.0.push((version, key, event));
        None
    }

    /// A member was removed. Events from its sessions are dropped.
    pub(crate) fn on_member_removed(&mut self, member: ClusterMemberId) {
        self.0.retain(|(.., event)| event.session().is_none_or(|session| session.member != member));
    }

    /// The events that waited for this version or an earlier one, in order.
    pub(crate) fn take(&mut self, version: u64) -> Vec<(EntityKey, EntityEvent)> {
        let due = self.0.extract_if(.., |(awaited, _, _)| *awaited <= version);
        due.map(|(_, key, event)| (key, event)).collect()
    }
}

/// True if a returned event must not be sent again, because a later event of the same sender may have overtaken it.
/// This is so for presence. The presence event is declined, and its sender then sends its current presence.
/// Reliable messages and room messages name their predecessor. Other stanzas need no order.
pub(crate) fn is_overtaken(event: &EntityEvent) -> bool {
    use PresenceType::{Available, Probe, Unavailable};
    let EntityEvent::Relay(stanza) = event else { return false };
    stanza.kind() == StanzaKind::Presence && matches!(stanza.presence_type(), Available | Unavailable | Probe)
}

/// The response to an event for which there is no capacity, as its target would send it. So the sender always learns
/// that the event was not accepted. `entity_of` returns the entity that is responsible for an address.
pub(crate) fn rejection_for(
    event: EntityEvent,
    entity_of: impl FnOnce(&Jid) -> Option<EntityKey>,
) -> Option<OutgoingEffect> {
    match event {
        // The message is still in the sender's outbox, which sends it again.
        EntityEvent::Forward(_) => None,
        EntityEvent::Session(session, FromSession::Bind { .. }) => Some(OutgoingEffect::Session(
            session,
            ToSession::BindRejected(StanzaCondition::ResourceConstraint.into()),
        )),
        // A session that has ended needs no response. If it were notified and its member were gone, its user would in
        // turn be notified that the session is gone, in an endless loop.
        EntityEvent::Session(_, FromSession::Aborted | FromSession::Detached { .. }) => None,
        // The client's connection is closed. The client resumes, and sends again what was not handled.
        EntityEvent::Session(session, _) => {
            let error = StreamError::new(StreamCondition::ResourceConstraint);
            Some(OutgoingEffect::Session(session, ToSession::End(error)))
        }
        EntityEvent::Relay(stanza) => {
            let mut reply = stanza.error_reply(StanzaCondition::ResourceConstraint.into())?;
            // The account retries a request to join a room, and recognizes its errors by this element.
            if let Some(join) = stanza.child("x", ns::MUC) {
                reply.push(&join);
            }
            Some(OutgoingEffect::Event(entity_of(reply.to()?)?, EntityEvent::Relay(reply)))
        }
        EntityEvent::Command(request_id, _) => Some(OutgoingEffect::Reply(request_id, CommandReply::Failed)),
        EntityEvent::Confirm(_)
        | EntityEvent::Rows(..)
        | EntityEvent::KeysDerived(..)
        | EntityEvent::Peer(_)
        | EntityEvent::Timer(_)
        | EntityEvent::TakenOver(_)
        | EntityEvent::ReattachComplete { .. }
        | EntityEvent::MemberLost { .. } => None,
    }
}

#[cfg(test)]
mod tests {
    use super::{ArbiterBarrier, HandoverProgress, PendingAttachments, is_overtaken, rejection_for};
    use std::collections::BTreeSet;
    use stentor_engine::{ClusterMemberId, EntityEvent, FromSession, SessionKey, StreamEnd};
    use stentor_xmpp::Stanza;

    #[test]
    fn returned_presence_counts_as_overtaken() {
        let check = |xml: &str, expected: bool| {
            let event = EntityEvent::Relay(Stanza::parse(xml).expect("a stanza"));
            assert_eq!(is_overtaken(&event), expected, "{xml}");
        };
        check("<presence/>", true);
        check("<presence type='unavailable'/>", true);
        check("<presence type='probe'/>", true);
        // An error cannot be declined, because an error never gets an error response. So it is sent again.
        check("<presence type='error'/>", false);
        check("<presence type='subscribe'/>", false);
        check("<message/>", false);
    }

    #[test]
    fn ended_session_gets_no_rejection() {
        let session = SessionKey { member: ClusterMemberId(1), arbiter: 0, serial: 1 };
        let is_answered = |event| rejection_for(EntityEvent::Session(session, event), |_| None).is_some();
        assert!(is_answered(FromSession::AckRequest { attachment: 1 }));
        assert!(!is_answered(FromSession::Aborted));
        assert!(!is_answered(FromSession::Detached { attachment: 1, end: StreamEnd::Lost }));
    }

    #[test]
    fn round_completes_after_attachments_and_returned_events() {
        let member = ClusterMemberId(7);
        let mut attachments = PendingAttachments::default();
        attachments.begin(5, BTreeSet::from([1, 2]), BTreeSet::from([member]));
        attachments.begin(6, BTreeSet::from([2]), BTreeSet::new());
        attachments.on_attached(2);
        attachments.on_attached(1);
        assert_eq!(
            attachments.take_attached(),
            None,
            "a session that is over has said something to the member"
        );
        attachments.on_member_removed(member);
        assert_eq!([(); 3].map(|()| attachments.take_attached()), [Some(5), Some(6), None]);
    }

    #[test]
    fn barrier_completes_at_the_last_arbiter() {
        let barrier = ArbiterBarrier::new(3);
        let received = [barrier.clone(), barrier.clone(), barrier].map(|barrier| barrier.is_last());
        assert_eq!(received, [false, false, true]);
    }

    #[test]
    fn handover_completes_when_all_arbiters_report_with_installed_tables() {
        let mut progress = HandoverProgress::new(2);
        progress.log(0, 5, 5);
        assert_eq!(progress.take_completed(5), None, "the other has not");
        progress.log(1, 6, 5);
        assert_eq!(progress.take_completed(5), None, "what it sent waits for the table by which it was sent");
        assert_eq!(progress.take_completed(6), Some(5));
        assert_eq!(progress.take_completed(6), None, "once");
        progress.log(0, 7, 7);
        progress.log(1, 7, 6);
        assert_eq!(progress.take_completed(7), Some(6));
    }
}
