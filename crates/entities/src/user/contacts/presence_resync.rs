//! Repeats presence that may have been lost. Presence is in no log. So it is lost with its member, and refused if a
//! link is full, or if the gate of a busy user is full. Contacts that may have missed some get the current state, and
//! are asked for theirs. This happens once, a moment later, and not for all users at the same time.
//!
//! A refused stanza concerns one contact, a take-over all of them. If the repeat is refused too, it is repeated
//! again. So both sides agree once there is room.

use super::rfc_6121_presence::bare_presence;
use crate::protocol::{Internal, accounts::Directed, remote::Returned};
use crate::user::received::{Received, Step};
use crate::user::timer::Timer;
use crate::user::{Fact, User};
use std::borrow::Cow;
use std::collections::VecDeque;
use stentor_engine::{Effects, Key, Now};
use stentor_xmpp::{BareJid, Condition, FullJid, Jid, Kind, PresenceType, Stanza, ns};

/// The id of probes that ask again. The answer also has the resources that ended lately.
pub(crate) const AGAIN: &str = "once-more";
/// The id of probes that only ask which resources are available.
pub(crate) const THERE: &str = "who-is-there";
/// Milliseconds until presence is exchanged with a contact for whom there was no room. Up to the same time is added,
/// to spread users.
const OWED_AFTER: u64 = 2_000;
/// Milliseconds over which users are spread after the loss of their owner.
const EXCHANGE_WITHIN: u64 = 4_000;
/// Milliseconds in which a contact may report the end of a resource a second time. It does so when it is asked, or
/// when its owner died and the next owner cannot know who has the notice. This is longer than the record of a
/// resource stays ([`super::online`]).
const AGAIN_WITHIN: u64 = 150_000;
/// If a member is lost within this many milliseconds after it gave a slot away, the slot counts as lost with it. This
/// is longer than the time until a member that hangs is fenced.
pub(crate) const GIVEN_LATELY: u64 = 30_000;
/// Ended resources that are remembered for this.
const GONE_MAX: usize = 256;
/// Ended resources of which contacts are notified once more.
const ENDED_MAX: usize = 8;

/// Contacts with whom presence is exchanged at once. With all at once, the same ones would find no room each time.
const RESENT_AT_ONCE: usize = 16;

/// Contacts with whom presence has to be exchanged again, in turn. There are no more than on the roster.
#[derive(Debug, Default)]
pub(crate) struct Owed {
    contacts: VecDeque<BareJid>,
    is_due: bool,
    /// True if presence has to be exchanged with all contacts, because the previous owner was lost.
    is_exchange_due: bool,
}

impl Owed {
    /// True if no contact is waiting.
    pub(crate) fn is_empty(&self) -> bool {
        self.contacts.is_empty()
    }
}

/// Ended resources of contacts of which clients were notified lately, so that they are notified only once.
#[derive(Debug, Default)]
pub(crate) struct Gone {
    /// The time on the monotonic clock, the ended resource, and the recipient.
    told: VecDeque<(u64, FullJid, Jid)>,
}

impl Gone {
    /// True if clients already know from earlier presence that this resource has ended. All presence must pass
    /// through here.
    pub(crate) fn knows(&mut self, now: Now, presence: &Stanza) -> bool {
        let is_over = |(at, ..): &mut (u64, FullJid, Jid)| *at + AGAIN_WITHIN <= now.monotonic;
        while self.told.pop_front_if(is_over).is_some() {}
        let Some((from, to)) = presence.from().and_then(Jid::to_full).zip(presence.to()) else {
            return false;
        };
        match presence.presence_type() {
            PresenceType::Available => self.told.retain(|(_, told, _)| *told != from),
            PresenceType::Unavailable => {
                let mut told = self.told.iter().filter(|(_, told, _)| *told == from);
                if told.any(|(_, _, whom)| whom.is_bare() || whom == to) {
                    return true;
                }
                if self.told.len() >= GONE_MAX {
                    self.told.pop_front();
                }
                self.told.push_back((now.monotonic, from, to.clone()));
            }
            _ => {}
        }
        false
    }
}

impl User {
    /// Takes the error for presence or a probe that found no room at a contact. Presence is then exchanged with this
    /// contact again. Clients do not get the error.
    pub(crate) fn take_presence_overflow(&mut self, received: Received<'_>, effects: &mut Effects) -> Step {
        let Received { stanza, .. } = received;
        let is_of_room = stanza.presence_type() == PresenceType::Error
            && stanza.child("error", ns::CLIENT).is_some_and(|error| {
                error.children().any(|child| child.name() == Condition::ResourceConstraint.name())
            });
        let contact = stanza.from().filter(|_| is_of_room).map(Jid::to_bare);
        let Some(contact) = contact.filter(|contact| self.roster.get(contact).is_some()) else {
            return Step::Continue;
        };
        self.owe(contact);
        self.resend_later(effects);
        Step::TAKEN
    }

    fn owe(&mut self, contact: BareJid) {
        if !self.owed.contacts.contains(&contact) {
            self.owed.contacts.push_back(contact);
        }
    }

    /// Takes the message that another server can be reached again. Presence is exchanged with the contacts there,
    /// because both sides may have missed some.
    pub(crate) fn take_domain_return(&mut self, received: Received<'_>, effects: &mut Effects) -> Step {
        let Received { stanza, .. } = received;
        let is_of_domain =
            stanza.kind() == Kind::Message && stanza.from().is_some_and(|it| it.local().is_none());
        if !is_of_domain || !Returned::is_in(stanza) {
            return Step::Continue;
        }
        let domain = stanza.from().map(Jid::domain).unwrap_or_default();
        if self.resources.iter().any(|resource| resource.presence.is_some()) {
            let contacts = self.roster.subscribers().chain(self.roster.subscriptions());
            let there: Vec<BareJid> = contacts.filter(|it| it.domain() == domain).cloned().collect();
            there.into_iter().for_each(|contact| self.owe(contact));
            self.tell(received.now, Fact::DomainReturned(domain), effects);
            self.resend_later(effects);
        }
        Step::TAKEN
    }

    fn resend_later(&mut self, effects: &mut Effects) {
        if !self.owed.is_empty() && !std::mem::replace(&mut self.owed.is_due, true) {
            Timer::Resync.set(OWED_AFTER + u64::from(self.jid_number()) % OWED_AFTER, effects);
        }
    }

    /// Exchanges presence with the first contacts that wait. Each is finished before the next.
    pub(crate) fn resend_next(&mut self, effects: &mut Effects) {
        self.owed.is_due = false;
        let count = RESENT_AT_ONCE.min(self.owed.contacts.len());
        let next: Vec<BareJid> = self.owed.contacts.drain(..count).collect();
        for contact in next {
            self.exchange_again(Some(&contact), effects);
        }
        self.resend_later(effects);
    }

    /// Presence between this user and its contacts may have been lost with the previous owner, so it is exchanged
    /// again. The delay differs between the users of a slot.
    pub(crate) fn exchange_soon(&mut self, effects: &mut Effects) {
        if self.exchange_later(effects) {
            // Another owner notified these clients, so this user does not know of what.
            self.gone = Gone::default();
        }
    }

    /// The same, if this user itself has notified its clients. Returns whether a client is available.
    pub(crate) fn exchange_later(&mut self, effects: &mut Effects) -> bool {
        let is_due = self.hosts.is_clustered && self.resources.iter().any(|r| r.presence.is_some());
        if is_due {
            self.owed.is_exchange_due = true;
            Timer::ResyncAll.set(u64::from(self.jid_number()) % EXCHANGE_WITHIN, effects);
        }
        is_due
    }

    /// Exchanges presence with all contacts, if the loss of the previous owner requires it.
    pub(crate) fn exchange_if_due(&mut self, now: Now, effects: &mut Effects) {
        if std::mem::take(&mut self.owed.is_exchange_due) {
            self.tell(now, Fact::ContactsAsked, effects);
            self.exchange_again(None, effects);
            if self.given_at.is_none() {
                self.exchange_own(effects);
            }
        }
    }

    /// Shows the user's resources to each other again. Of those that have ended, this adds the ones that only a previous
    /// owner has reported.
    fn exchange_own(&mut self, effects: &mut Effects) {
        for index in 0..self.resources.len() {
            if self.resources.get(index).is_some_and(|resource| resource.presence.is_some()) {
                self.show_own(index, effects);
            }
        }
        let heard = self.ended.iter().filter(|ended| self.online.is_heard(ended.resource()));
        for gone in heard.map(is_gone).collect::<Vec<_>>() {
            self.reply_to_available(&gone.with_to(&self.jid), effects);
        }
    }

    /// The slot is about to move. All exchanges that are due happen at once, since the next owner only asks which
    /// resources are available.
    pub(crate) fn resend_all(&mut self, now: Now, effects: &mut Effects) {
        for contact in std::mem::take(&mut self.owed.contacts) {
            if !self.owed.is_exchange_due {
                self.exchange_again(Some(&contact), effects);
            }
        }
        self.exchange_if_due(now, effects);
    }

    fn jid_number(&self) -> u32 {
        self.jid.as_str().bytes().fold(0, |number, byte| number.wrapping_mul(31).wrapping_add(byte.into()))
    }

    /// Sends one contact, or all, the current presence of each resource, and asks for theirs. If another member gave
    /// this slot away, all contacts already know which resources have ended, so that is not repeated to all of them.
    /// Available presence is always repeated. The repetition does no harm, and an error for missing room may have
    /// been lost with the previous owner.
    pub(crate) fn exchange_again(&self, with: Option<&BareJid>, effects: &mut Effects) {
        let is_meant = |contact: &&BareJid| with.is_none_or(|with| with == *contact);
        let available = || self.resources.iter().filter_map(|r| Some((&r.jid, r.presence.as_ref()?)));
        let is_heard = |ended: &FullJid| with.is_none() && self.online.is_heard(ended.resource());
        let gone = self.ended.iter().filter(|ended| !is_heard(ended));
        for stanza in available().map(|(_, presence)| presence.stanza.clone()).chain(gone.map(is_gone)) {
            self.send_to(self.roster.subscribers().filter(is_meant), &stanza, effects);
        }
        let id = if self.given_at.is_some() && with.is_none() { THERE } else { AGAIN };
        for (jid, _) in available() {
            let mut probe = bare_presence(PresenceType::Probe, jid.clone().into());
            probe.set_id(Some(id));
            self.send_to(self.roster.subscriptions().filter(is_meant), &probe, effects);
        }
    }

    /// True if this presence only repeats that a resource has ended, and clients know that. Only members of this
    /// cluster are taken to repeat it. What a client or another server sends is always delivered.
    pub(crate) fn repeats_known_end(&mut self, now: Now, presence: &Stanza) -> bool {
        let is_remote = |from: &Jid| matches!(self.hosts.entity_of(from), Some(Key::Domain(_)));
        self.hosts.is_clustered
            && self.gone.knows(now, presence)
            && !Directed::is_in(presence)
            && !presence.from().is_some_and(is_remote)
    }

    /// Marks `unavailable` that a client directs to an account of this cluster, so that it is not taken for a repeat.
    pub(super) fn mark_directed(&self, presence: &mut Stanza) {
        let is_account = |to: &Jid| matches!(self.hosts.entity_of(to), Some(Key::User(_)));
        if self.hosts.is_clustered
            && presence.presence_type() == PresenceType::Unavailable
            && presence.to().is_some_and(is_account)
        {
            presence.push(&Directed {}.to_element());
        }
    }

    /// Unavailable presence of the resources that ended lately.
    pub(crate) fn ended(&self) -> impl Iterator<Item = Stanza> {
        self.ended.iter().map(is_gone)
    }

    /// Remembers a resource that is no longer available. `unavailable` is the presence that contacts get.
    pub(crate) fn note_ended(&mut self, unavailable: &Stanza) {
        let Some(jid) = unavailable.from().and_then(Jid::to_full) else { return };
        self.ended.retain(|ended| *ended != jid);
        if self.ended.len() >= ENDED_MAX {
            self.ended.remove(0);
        }
        self.ended.push(jid);
    }
}

/// Presence as clients get it, without the mark of [`User::mark_directed`].
pub(crate) fn unmarked(presence: &Stanza) -> Cow<'_, Stanza> {
    if presence.presence_type() != PresenceType::Unavailable || !Directed::is_in(presence) {
        return Cow::Borrowed(presence);
    }
    let mut presence = presence.clone();
    Directed::remove_from(&mut presence);
    Cow::Owned(presence)
}

fn is_gone(resource: &FullJid) -> Stanza {
    bare_presence(PresenceType::Unavailable, resource.clone().into())
}
