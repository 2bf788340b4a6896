//! What a listener of accounts is, and how an account calls all of them.

use super::fact::{Fact, Gate};
use super::feature::{Asked, Feature};
use super::iq::{Answer, Request};
use super::received::{Received, Step};
use super::{Account, User};
use crate::Hosts;
use crate::listeners::each_of_account as each;
use crate::protocol::subscriptions::Subscription;
use crate::state::{States, Verdict, is_named, timer_of};
use crate::transfer::{Stage, Taken};
use std::any::TypeId;
use std::collections::BTreeMap;
use stentor_engine::{Collection, Effects, Now, Outcome, Record};
use stentor_transfer::Piece;
use stentor_xmpp::{Jid, Stanza};

/// A feature of accounts. A value of the type is its state for one account.
pub(crate) trait Listener: Default + Send + 'static {
    /// Its specifications, for service discovery and the manual.
    const FEATURES: &[Feature] = &[];
    /// The names of its records in the collection `state`, which arrive with the account.
    const RECORDS: &[(&str, Recover<Self>)] = &[];
    /// Its own collections, for an export.
    const EXPORTED: &[Stage] = &[];
    /// True if its state stays when the account's data is erased.
    const OUTLIVES_ACCOUNT: bool = false;

    /// Something has happened. Mark it `#[inline]`, as `judge`: a fact that it ignores then costs no call.
    fn hear(_: &mut Account<'_, Self>, _: Fact<'_>) {}

    /// May take or refuse a received stanza. The first listener that does so counts.
    fn judge(_: &mut Account<'_, Self>, _: Gate, _: &Stanza) -> Step {
        Step::Continue
    }

    /// May change or refuse a client's message, or let it wait. The message is no repeat, and has passed the guards.
    ///
    /// With `may_repeat`, there is no room for an error: if the message is refused, its client sends it again.
    fn vet(_: &mut Account<'_, Self>, _: &mut Stanza, _may_repeat: bool) -> Verdict {
        Verdict::Pass
    }

    /// True while a stanza of this sender has to wait: after [`Verdict::Wait`], or [`Outcome::Waiting`] from `judge`.
    fn waits_for(&self, _sender: &Jid) -> bool {
        false
    }

    /// The groups of which it knows that the account is a member.
    fn groups(&self) -> Vec<&str> {
        Vec::new()
    }

    /// The account's subscriptions to rooms, if it keeps them.
    fn subscriptions(&self) -> Option<&Subscriptions> {
        None
    }

    /// May change what a client sends: a message, available presence, or an IQ to another entity.
    fn amend(_: &mut Account<'_, Self>, _client: usize, _: &mut Stanza) {}

    /// May answer a request, in place of later listeners and the core.
    fn answer(_: &mut Account<'_, Self>, _: Asked, _: &Request<'_>) -> Option<Answer> {
        None
    }

    /// Its timer with this number has run out.
    fn go_on(_: &mut Account<'_, Self>, _timer: u64) {}

    /// May store an imported piece. The notes are for the operator.
    fn import(_: &mut Account<'_, Self>, _: &Piece, _notes: &mut Vec<String>) -> Option<Taken> {
        None
    }

    /// The pieces in a record of `state`, if that is one of its own.
    fn export(_: &Record) -> Vec<Piece> {
        Vec::new()
    }

    /// True if it wants [`Fact::Missed`] from the accounts of this domain. That costs a watch of their messages.
    fn minds_absence(_: &Hosts, _domain: &str) -> bool {
        false
    }

    /// The clients that it can wake.
    fn wakeable(&self) -> Vec<Wakeable<'_>> {
        Vec::new()
    }

    /// True if it has records in this collection, which others may then read.
    fn stores(&self, _: Collection) -> bool {
        false
    }

    /// True if nothing would be lost with its state. Only then may the account be unloaded.
    fn is_idle(&self) -> bool {
        true
    }
}

/// Subscriptions by the addresses of their rooms.
pub(crate) type Subscriptions = BTreeMap<Box<str>, Subscription>;

/// Restores a listener's state from the value of a record.
pub(crate) type Recover<L> = fn(&mut L, &[u8]);

/// A client that a service can wake.
pub(crate) struct Wakeable<'a> {
    pub client: &'a str,
    pub service: &'a str,
    /// True if the service has refused for so long that the stream does not wait for the client.
    pub is_off: bool,
    /// When it was woken, in milliseconds since 1970 UTC. `None` if it has come back since.
    pub woken: Option<u64>,
    /// The condition, if the service's last answer was an error.
    pub trouble: Option<&'a str>,
}

/// The place of a listener in the list, from 1.
pub(super) fn place_of<Meant: Listener>() -> u64 {
    let mut place = 0;
    each!(L => {
        place += 1;
        if TypeId::of::<L>() == TypeId::of::<Meant>() {
            return place;
        }
    });
    place
}

/// The specifications of all listeners.
pub(crate) fn features() -> Vec<&'static Feature> {
    let mut all = Vec::new();
    each!(L => all.extend(L::FEATURES));
    all
}

impl User {
    /// Tells all listeners a fact.
    pub(crate) fn tell(&mut self, now: Now, fact: Fact<'_>, effects: &mut Effects) {
        each!(L => L::hear(&mut Account::new(self, now, effects), fact));
    }

    /// Lets the listeners judge a stanza, until one decides.
    pub(super) fn judge(&mut self, gate: Gate, received: Received<'_>, effects: &mut Effects) -> Step {
        each!(L => if let done @ Step::Done(_) = L::judge(&mut Account::new(self, received.now, effects), gate, received.stanza) {
            if matches!(done, Step::Done(Outcome::Waiting)) {
                self.parked.begin(received.stanza);
            }
            return done;
        });
        Step::Continue
    }

    /// Lets the listeners vet a message, until one stops it.
    pub(super) fn vet(
        &mut self,
        now: Now,
        message: &mut Stanza,
        may_repeat: bool,
        effects: &mut Effects,
    ) -> Verdict {
        let mut passed = Verdict::Pass;
        each!(L => match L::vet(&mut Account::new(self, now, effects), message, may_repeat) {
            Verdict::Pass => {}
            Verdict::Changed => passed = Verdict::Changed,
            stopped => return stopped,
        });
        passed
    }

    pub(super) fn waits_for(&self, sender: &Jid) -> bool {
        let mut waits = false;
        each!(L => waits |= self.listeners.get().is_some_and(|it| L::waits_for(it, sender)));
        waits
    }

    pub(super) fn amend(&mut self, now: Now, client: usize, stanza: &mut Stanza, effects: &mut Effects) {
        each!(L => L::amend(&mut Account::new(self, now, effects), client, stanza));
    }

    /// The answer of the first listener behind this place that has one. Nobody listens at a domain that is not served.
    pub(super) fn ask_listeners(
        &mut self,
        behind: u64,
        asked: Asked,
        request: &Request<'_>,
        effects: &mut Effects,
    ) -> Option<Answer> {
        self.host.as_ref()?;
        each!(L => if place_of::<L>() > behind
            && let Some(answer) = L::answer(&mut Account::new(self, request.now, effects), asked, request)
        {
            return Some(answer);
        });
        None
    }

    /// A timer has run out that is not the core's.
    pub(super) fn wake_listener(&mut self, now: Now, token: u64, effects: &mut Effects) {
        let (place, timer) = timer_of(token);
        each!(L => if place == place_of::<L>() { L::go_on(&mut Account::new(self, now, effects), timer) });
    }

    pub(super) fn recover_listeners(&mut self, record: &Record) {
        each!(L => if let Some((_, recover)) = L::RECORDS.iter().find(|(name, _)| is_named(&record.key, name)) {
            recover(self.listeners.entry(), &record.value);
        });
    }

    /// The account's data was erased.
    pub(super) fn reset_listeners(&mut self) {
        each!(L => if !L::OUTLIVES_ACCOUNT { self.listeners.remove::<L>() });
    }

    pub(super) fn import_by_listener(
        &mut self,
        now: Now,
        piece: &Piece,
        notes: &mut Vec<String>,
        effects: &mut Effects,
    ) -> Taken {
        each!(L => if let Some(taken) = L::import(&mut Account::new(self, now, effects), piece, notes) {
            return taken;
        });
        Err("an account has no such data".to_owned())
    }

    pub(super) fn is_absence_minded(&self) -> bool {
        let mut is_minded = false;
        each!(L => is_minded |= L::minds_absence(&self.hosts, self.jid.domain()));
        is_minded
    }

    pub(crate) fn others(&self) -> Others<'_> {
        Others(&self.listeners)
    }

    pub(super) fn are_listeners_idle(&self) -> bool {
        let mut are_idle = true;
        each!(L => are_idle &= self.listeners.get().is_none_or(L::is_idle));
        are_idle
    }
}

/// The knowledge of all listeners of an account together.
#[derive(Clone, Copy)]
pub(crate) struct Others<'a>(&'a States);

impl<'a> Others<'a> {
    /// The clients that a listener can wake.
    pub(crate) fn wakeable(self) -> Vec<Wakeable<'a>> {
        let mut all = Vec::new();
        each!(L => all.extend(self.0.get().into_iter().flat_map(L::wakeable)));
        all
    }

    /// The account's groups.
    pub(crate) fn groups(self) -> Vec<&'a str> {
        let mut all = Vec::new();
        each!(L => all.extend(self.0.get().into_iter().flat_map(L::groups)));
        all
    }

    /// The account's subscriptions to rooms.
    pub(crate) fn subscriptions(self) -> &'a Subscriptions {
        let mut found = None;
        each!(L => found = found.or_else(|| self.0.get().and_then(L::subscriptions)));
        found.unwrap_or(const { &BTreeMap::new() })
    }

    /// True if a listener has records in this collection.
    pub(crate) fn has_records_in(self, collection: Collection) -> bool {
        let mut has = false;
        each!(L => has |= self.0.get().is_some_and(|it| L::stores(it, collection)));
        has
    }
}
