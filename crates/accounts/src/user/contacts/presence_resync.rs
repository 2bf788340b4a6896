//! Resends presence that may have been lost. Presence is not logged. So it is lost with its member or with a refused
//! write, and refused if a link is full, or if the gate of a busy user is full. Contacts that may have missed some get
//! the current state, and are probed for theirs. This happens once, a moment later, and not for all users at the same time.
//!
//! A refused stanza concerns one contact, a take-over all of them. If the retry is refused too, another retry
//! follows. So both sides agree once there is capacity.

use super::rfc_6121_presence::bare_presence;
use crate::user::received::{FilterStep, ReceivedStanza};
use crate::user::timer::UserTimer;
use crate::user::{AccountFact, User};
use std::borrow::Cow;
use std::collections::VecDeque;
use stentor_engine::{Effects, EntityKey, Now};
use stentor_entity_core::Hosts;
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::accounts::DirectedPresenceMarker;
use stentor_entity_core::protocol::remote::DomainReachableNotice;
use stentor_xmpp::{BareJid, FullJid, Jid, PresenceType, Stanza, StanzaCondition, StanzaKind, ns};

/// The id of the probes of a resync. The response also has the resources that ended recently.
pub(crate) const RESYNC_PROBE_ID: &str = "once-more";
/// The id of probes that only ask which resources are available.
pub(crate) const AVAILABILITY_PROBE_ID: &str = "who-is-there";
/// Milliseconds until presence is exchanged again with a contact whose queue was full. Jitter of up to the same time
/// is added, to spread users.
const RESYNC_DELAY: u64 = 2_000;
/// Milliseconds over which users are spread after the loss of their owner.
const RESYNC_JITTER: u64 = 4_000;
/// Milliseconds in which a contact may report the end of a resource a second time. It does so when it is probed, or
/// when its owner died and the next owner cannot know who has the notice. This is longer than the record of a
/// resource stays ([`super::online`]).
const DUPLICATE_WINDOW: u64 = 150_000;
/// If a member is lost within this many milliseconds after it gave a slot away, the slot counts as lost with it. This
/// is longer than the time until a member that hangs is fenced.
pub(crate) const RECENT_HANDOVER_WINDOW: u64 = 30_000;
/// The maximum number of ended resources that are remembered to detect duplicates.
const RECENT_UNAVAILABLE_MAX: usize = 256;
/// The maximum number of ended resources of which contacts are notified again.
const ENDED_MAX: usize = 8;

/// Contacts with whom presence is exchanged in one batch. Without batches, the same ones would be refused each time.
const RESYNC_BATCH_SIZE: usize = 16;

/// Contacts with whom presence has to be exchanged again, in turn. There are no more than on the roster.
#[derive(Debug, Default)]
pub(crate) struct PendingPresenceResync {
    contacts: VecDeque<BareJid>,
    /// True if presence has to be exchanged with all contacts, because the previous owner was lost.
    is_full_resync_due: bool,
}

impl PendingPresenceResync {
    /// True if no contact is waiting.
    pub(crate) fn is_empty(&self) -> bool {
        self.contacts.is_empty()
    }
}

/// Ended resources of contacts of which clients were notified recently, so that they are notified only once.
#[derive(Debug, Default)]
pub(crate) struct RecentUnavailable {
    /// The time on the monotonic clock, the ended resource, and the recipient.
    notified: VecDeque<(u64, FullJid, Jid)>,
}

impl RecentUnavailable {
    /// True if clients already know from earlier presence that this resource has ended. All presence must pass
    /// through here.
    pub(crate) fn check_duplicate(&mut self, now: Now, presence: &Stanza) -> bool {
        let is_expired = |(at, ..): &mut (u64, FullJid, Jid)| *at + DUPLICATE_WINDOW <= now.monotonic;
        while self.notified.pop_front_if(is_expired).is_some() {}
        let Some((from, to)) = presence.from().and_then(Jid::to_full).zip(presence.to()) else {
            return false;
        };
        match presence.presence_type() {
            PresenceType::Available => self.notified.retain(|(_, notified, _)| *notified != from),
            PresenceType::Unavailable => {
                let mut notified = self.notified.iter().filter(|(_, notified, _)| *notified == from);
                if notified.any(|(_, _, recipient)| recipient.is_bare() || recipient == to) {
                    return true;
                }
                if self.notified.len() >= RECENT_UNAVAILABLE_MAX {
                    self.notified.pop_front();
                }
                self.notified.push_back((now.monotonic, from, to.clone()));
            }
            _ => {}
        }
        false
    }
}

impl User {
    /// Handles the error for presence or a probe that overflowed at a contact. Presence is then exchanged with this
    /// contact again. Clients do not get the error.
    pub(crate) fn handle_presence_overflow(
        &mut self,
        received: ReceivedStanza<'_>,
        effects: &mut Effects,
    ) -> FilterStep {
        let ReceivedStanza { stanza, .. } = received;
        let is_overflow = stanza.presence_type() == PresenceType::Error
            && stanza.child("error", ns::CLIENT).is_some_and(|error| {
                error.children().any(|child| child.name() == StanzaCondition::ResourceConstraint.name())
            });
        if !is_overflow {
            return FilterStep::Continue;
        }
        let contact = stanza.from().map(Jid::to_bare);
        let Some(contact) = contact.filter(|contact| self.roster.is_in_use(contact)) else {
            return FilterStep::Continue;
        };
        self.queue_resync(contact);
        self.schedule_resync(effects);
        FilterStep::CONSUMED
    }

    fn queue_resync(&mut self, contact: BareJid) {
        if !self.pending_presence.contacts.contains(&contact) {
            self.pending_presence.contacts.push_back(contact);
        }
    }

    /// Handles the notice that another server is reachable again. Presence is exchanged with the contacts there,
    /// because both sides may have missed some.
    pub(crate) fn handle_domain_reachable(
        &mut self,
        received: ReceivedStanza<'_>,
        effects: &mut Effects,
    ) -> FilterStep {
        let ReceivedStanza { stanza, .. } = received;
        let is_of_domain =
            stanza.kind() == StanzaKind::Message && stanza.from().is_some_and(|from| from.local().is_none());
        if !is_of_domain || !DomainReachableNotice::is_in(stanza) {
            return FilterStep::Continue;
        }
        let domain = stanza.from().map(Jid::domain).unwrap_or_default();
        if self.resources.iter().any(|resource| resource.presence.is_some()) {
            self.emit(received.now, AccountFact::DomainReachable(domain), effects);
            self.schedule_resync_with(|_, contact| contact.domain() == domain, effects);
        }
        FilterStep::CONSUMED
    }

    /// A stream has outlived a restart, during which other servers could not deliver presence. Most do not retry that.
    /// `shown` are the clients there that the stream shows as available.
    pub(crate) fn resync_after_restart(&mut self, now: Now, shown: &[Jid], effects: &mut Effects) {
        if self.resources.iter().any(|resource| resource.presence.is_some()) {
            self.emit(now, AccountFact::RemoteClientsRestored(shown), effects);
            self.schedule_resync_with(|hosts, contact| hosts.is_remote(&contact.to_jid()), effects);
        }
    }

    fn schedule_resync_with(&mut self, predicate: impl Fn(&Hosts, &BareJid) -> bool, effects: &mut Effects) {
        let contacts = self.roster.subscribers().chain(self.roster.subscriptions());
        let affected: Vec<BareJid> =
            contacts.filter(|contact| predicate(&self.hosts, contact)).cloned().collect();
        for contact in affected {
            self.queue_resync(contact);
        }
        self.schedule_resync(effects);
    }

    fn schedule_resync(&self, effects: &mut Effects) {
        if !self.pending_presence.is_empty() {
            UserTimer::Resync.ensure(RESYNC_DELAY + u64::from(self.jid_hash()) % RESYNC_DELAY, effects);
        }
    }

    /// Exchanges presence with the next batch of pending contacts. Each is finished before the next.
    pub(crate) fn resync_next(&mut self, effects: &mut Effects) {
        let count = RESYNC_BATCH_SIZE.min(self.pending_presence.contacts.len());
        let next: Vec<BareJid> = self.pending_presence.contacts.drain(..count).collect();
        for contact in next {
            self.resync_presence(Some(&contact), effects);
        }
        self.schedule_resync(effects);
    }

    /// Presence between this user and its contacts may have been lost with the previous owner, so it is exchanged
    /// again. The delay differs between the users of a slot.
    pub(crate) fn resync_after_takeover(&mut self, effects: &mut Effects) {
        if self.schedule_full_resync(effects) {
            // Another owner notified these clients, so it is unknown which presence they have received.
            self.recent_unavailable = RecentUnavailable::default();
        }
    }

    /// Schedules a resync with all contacts, and keeps the record of what clients were notified of. Returns whether a
    /// client is available.
    pub(crate) fn schedule_full_resync(&mut self, effects: &mut Effects) -> bool {
        let is_due = self.resources.iter().any(|r| r.presence.is_some());
        if is_due {
            self.pending_presence.is_full_resync_due = true;
            UserTimer::ResyncAll.ensure(u64::from(self.jid_hash()) % RESYNC_JITTER, effects);
        }
        is_due
    }

    /// Exchanges presence with all contacts, if the loss of the previous owner requires it.
    pub(crate) fn resync_if_due(&mut self, now: Now, effects: &mut Effects) {
        if std::mem::take(&mut self.pending_presence.is_full_resync_due) {
            self.emit(now, AccountFact::ProbingContacts, effects);
            self.resync_presence(None, effects);
            if self.handover_at.is_none() {
                self.resync_own_resources(effects);
            }
        }
    }

    /// Shows the user's resources to each other again. Of those that have ended, this adds the ones that only a
    /// previous owner has reported.
    fn resync_own_resources(&mut self, effects: &mut Effects) {
        for index in 0..self.resources.len() {
            if self.resources.get(index).is_some_and(|resource| resource.presence.is_some()) {
                self.send_own_presences(index, effects);
            }
        }
        let already_notified =
            self.ended.iter().filter(|ended| self.online.was_previously_notified(ended.resource()));
        for gone in already_notified.map(unavailable_presence).collect::<Vec<_>>() {
            self.send_to_available(&gone.with_to(&self.jid), effects);
        }
    }

    /// The slot is about to move. All exchanges that are due happen at once, since the next owner only asks which
    /// resources are available.
    pub(crate) fn flush_resyncs(&mut self, now: Now, effects: &mut Effects) {
        for contact in std::mem::take(&mut self.pending_presence.contacts) {
            if !self.pending_presence.is_full_resync_due {
                self.resync_presence(Some(&contact), effects);
            }
        }
        self.resync_if_due(now, effects);
    }

    fn jid_hash(&self) -> u32 {
        self.jid.as_str().bytes().fold(0, |number, byte| number.wrapping_mul(31).wrapping_add(byte.into()))
    }

    /// Sends one contact, or all, the current presence of each resource, and probes for theirs. If another member
    /// handed this slot over, all contacts already know which resources have ended, so that is not resent to all of
    /// them. Available presence is always resent. A duplicate does no harm, and an overflow error may have been lost
    /// with the previous owner.
    pub(crate) fn resync_presence(&self, with: Option<&BareJid>, effects: &mut Effects) {
        let predicate = |contact: &&BareJid| with.is_none_or(|with| with == *contact);
        let available = || self.resources.iter().filter_map(|r| Some((&r.jid, r.presence.as_ref()?)));
        let is_already_notified =
            |ended: &FullJid| with.is_none() && self.online.was_previously_notified(ended.resource());
        let gone = self.ended.iter().filter(|ended| !is_already_notified(ended));
        for stanza in
            available().map(|(_, presence)| presence.stanza.clone()).chain(gone.map(unavailable_presence))
        {
            self.send_to(self.roster.subscribers().filter(predicate), &stanza, effects);
        }
        let id = if self.handover_at.is_some() && with.is_none() {
            AVAILABILITY_PROBE_ID
        } else {
            RESYNC_PROBE_ID
        };
        for (jid, _) in available() {
            let mut probe = bare_presence(PresenceType::Probe, jid.clone().into());
            probe.set_id(Some(id));
            self.send_to(self.roster.subscriptions().filter(predicate), &probe, effects);
        }
    }

    /// True if this is duplicate presence about the end of a resource, which clients already know. Only members of
    /// this cluster are assumed to send duplicates. Presence from a client or another server is always delivered.
    pub(crate) fn check_duplicate_unavailable(&mut self, now: Now, presence: &Stanza) -> bool {
        self.hosts.is_clustered
            && self.recent_unavailable.check_duplicate(now, presence)
            && !DirectedPresenceMarker::is_in(presence)
            && !presence.from().is_some_and(|from| self.hosts.is_remote(from))
    }

    /// Marks `unavailable` that a client directs to an account of this cluster, so that it never counts as a duplicate.
    pub(super) fn mark_directed(&self, presence: &mut Stanza) {
        let is_account = |to: &Jid| matches!(self.hosts.entity_of(to), Some(EntityKey::User(_)));
        if self.hosts.is_clustered
            && presence.presence_type() == PresenceType::Unavailable
            && presence.to().is_some_and(is_account)
        {
            presence.push(&DirectedPresenceMarker {}.to_element());
        }
    }

    /// Unavailable presence of the resources that ended recently.
    pub(crate) fn ended_presences(&self) -> impl Iterator<Item = Stanza> {
        self.ended.iter().map(unavailable_presence)
    }

    /// Remembers a resource that is no longer available. `unavailable` is the presence that contacts get.
    pub(crate) fn record_ended(&mut self, unavailable: &Stanza) {
        let Some(jid) = unavailable.from().and_then(Jid::to_full) else { return };
        self.ended.retain(|ended| *ended != jid);
        if self.ended.len() >= ENDED_MAX {
            self.ended.remove(0);
        }
        self.ended.push(jid);
    }
}

/// Presence as clients get it, without the marker of [`User::mark_directed`].
pub(crate) fn without_directed_marker(presence: &Stanza) -> Cow<'_, Stanza> {
    if presence.presence_type() != PresenceType::Unavailable || !DirectedPresenceMarker::is_in(presence) {
        return Cow::Borrowed(presence);
    }
    let mut presence = presence.clone();
    DirectedPresenceMarker::remove_from(&mut presence);
    Cow::Owned(presence)
}

fn unavailable_presence(resource: &FullJid) -> Stanza {
    bare_presence(PresenceType::Unavailable, resource.clone().into())
}
