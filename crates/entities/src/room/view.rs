//! A room as one listener sees it, and what the listener can let it do.

use super::Fact;
use super::lifecycle::{Config, Stage};
use super::listener::{Listener, place_of};
use super::occupants::{Notice, Occupant, Occupants};
use super::rights::{Affiliated, Affiliation, Affiliations};
use super::{Due, Room, Subscribers};
use crate::Hosts;
use crate::mail::Mail;
use crate::state::{Out, READS_MAX};
use crate::webhooks::Change;
use std::borrow::Cow;
use std::cell::OnceCell;
use std::ops::{Deref, DerefMut};
use std::sync::Arc;
use stentor_engine::{Effects, Event, Key, LogId, Now, Query, Rows};
use stentor_xmpp::{BareJid, Condition, FullJid, Jid, Stanza, StanzaError, ns};

/// A room during one event. It dereferences to the listener's state, which takes no memory before its first change.
pub(crate) struct InRoom<'a, L> {
    pub now: Now,
    pub out: Out<'a>,
    room: &'a mut Room,
    unchanged: OnceCell<L>,
}

/// Continues a listener's work with the store's answers.
pub(super) type Then = Box<dyn FnOnce(&mut Room, Now, Vec<Rows>, &mut Effects) + Send>;

impl<L: Listener> Deref for InRoom<'_, L> {
    type Target = L;

    fn deref(&self) -> &L {
        self.room.listeners.get().unwrap_or_else(|| self.unchanged.get_or_init(L::default))
    }
}

impl<L: Listener> DerefMut for InRoom<'_, L> {
    fn deref_mut(&mut self) -> &mut L {
        self.room.listeners.entry()
    }
}

impl<'a, L: Listener> InRoom<'a, L> {
    pub(super) fn new(room: &'a mut Room, now: Now, effects: &'a mut Effects) -> Self {
        Self { now, out: Out { effects, place: place_of::<L>() }, room, unchanged: OnceCell::new() }
    }

    pub(crate) fn jid(&self) -> &BareJid {
        &self.room.jid
    }

    pub(crate) fn hosts(&self) -> &Arc<Hosts> {
        &self.room.hosts
    }

    /// The names that clients use for log entries.
    pub(crate) fn ids(&self) -> &crate::archive::Ids {
        &self.room.ids
    }

    pub(crate) fn stage(&self) -> &Stage {
        &self.room.stage
    }

    pub(crate) fn config(&self) -> &Config {
        &self.room.config
    }

    pub(crate) fn occupants(&self) -> &Occupants {
        &self.room.occupants
    }

    pub(crate) fn affiliations(&self) -> &Affiliations {
        &self.room.affiliations
    }

    /// The affiliation of a person, or of that person's domain.
    pub(crate) fn affiliation_of(&self, who: &Jid) -> Affiliation {
        self.room.affiliation_of(who)
    }

    /// True if this person may read the room's messages.
    pub(crate) fn is_readable_by(&self, who: &Jid) -> bool {
        self.room.is_readable_by(who)
    }

    pub(crate) fn subscribers(&self) -> &Subscribers {
        self.room.subscribers()
    }

    /// The last message in the log.
    pub(crate) fn last_said(&self) -> LogId {
        self.room.last_said
    }

    /// The occupant or subscriber who has sent a stanza.
    pub(crate) fn speaker(&self, stanza: &Stanza) -> Option<Cow<'_, Occupant>> {
        self.room.speaker(stanza).ok()
    }

    /// True if somebody else has this nickname.
    pub(crate) fn is_anothers(&self, nick: &str, person: &BareJid) -> bool {
        self.room.is_anothers(nick, person)
    }

    /// The presence that a participant sees of an occupant.
    pub(crate) fn presence_of(&self, occupant: &Occupant) -> Stanza {
        self.room.presence_of(occupant, &Notice::default(), self.room.config.is_non_anonymous, false)
    }

    /// Decides a request as the presence `entry` would be decided, but lets nobody in. Creates a room that does not
    /// exist. Returns false if the request waits for a listener, and comes again.
    pub(crate) fn admit(&mut self, request: &Stanza, entry: &Stanza) -> Result<bool, StanzaError> {
        let [from, address] = [entry.from(), entry.to()].map(|it| it.and_then(Jid::to_full));
        let ((from, address), join) =
            from.zip(address).zip(entry.child("x", ns::MUC)).ok_or(Condition::BadRequest)?;
        let (now, person, is_new) = (self.now, from.to_bare(), !self.room.stage.exists());
        let then = |room: &mut Room, effects: &mut Effects| match is_new {
            true => room.found(now, Some(&person), effects),
            false if request.from() == entry.from() => room.accept_invitation(now, &person, effects),
            false => {}
        };
        let is_admitted =
            self.room.let_pass(now, (&from, &address), (entry, &join), then, self.out.effects)?;
        match is_admitted {
            true => self.room.unlock(now, self.out.effects),
            false => self.room.parked.wrap_last(|_| Event::Relay(request.clone())),
        }
        Ok(is_admitted)
    }

    pub(crate) fn is_imported(&self) -> bool {
        self.room.imported.is_some()
    }

    pub(crate) fn mail(&self) -> &Mail {
        &self.room.mail
    }

    /// Asks the store, and goes on with its answers. Returns false if too many such questions wait.
    pub(crate) fn read(
        &mut self,
        queries: Vec<Query>,
        then: impl FnOnce(&mut InRoom<'_, L>, Vec<Rows>) + Send + 'static,
    ) -> bool {
        let (place, questions) = (self.out.place, &mut self.room.questions);
        questions.count(|due| matches!(due, Due::Listener(of, _) if *of == place)) < READS_MAX && {
            let then: Then =
                Box::new(|room, now, rows, effects| then(&mut InRoom::new(room, now, effects), rows));
            questions.ask(Due::Listener(place, then), queries, self.out.effects);
            true
        }
    }

    /// Sends stanzas that must not be lost.
    pub(crate) fn post(&mut self, stanzas: impl IntoIterator<Item = (Key, Stanza)>) {
        self.room.mail.post_all(self.now, stanzas.into_iter().collect(), self.out.effects);
    }

    /// Tells the listeners of an event, and sends it to each webhook that wants it.
    pub(crate) fn announce(&mut self, change: Change<'_>) {
        self.room.tell(self.now, Fact::Announced(&change), self.out.effects);
        self.room.mail.announce(self.now, &self.room.hosts, change, self.out.effects);
    }

    /// Sends a stanza to its address. It may be lost.
    pub(crate) fn route(&mut self, stanza: Stanza) {
        self.room.hosts.send(stanza, self.out.effects);
    }

    /// Sends a stanza to one client, or to all in the room.
    pub(crate) fn send_to(&mut self, stanza: &Stanza, client: Option<&FullJid>) {
        match client {
            Some(client) => self.room.send_to(stanza, client, self.out.effects),
            None => self.room.send_to_all(stanza, self.out.effects),
        }
    }

    /// Tells the occupants to read the room's information again.
    pub(crate) fn tell_of_change(&mut self) {
        self.room.tell_all(&[Config::CHANGED], self.out.effects);
    }

    /// Changes the configuration. A room that does not exist is created with it, and has no owner.
    pub(crate) fn configure(&mut self, change: impl FnOnce(&mut Config)) {
        let (room, effects) = (&mut *self.room, &mut *self.out.effects);
        if room.stage.exists() {
            let mut config = room.config.clone();
            change(&mut config);
            return room.apply(self.now, config, effects);
        }
        room.found(self.now, None, effects);
        change(&mut room.config);
        room.put_config(effects);
        room.unlock(self.now, effects);
    }

    /// Makes somebody a member who has no affiliation. Nobody is invited.
    pub(crate) fn add_member(&mut self, person: &BareJid) -> Result<(), StanzaError> {
        self.room.affiliations.check_room_for(person)?;
        self.room.set_affiliation(self.now, person, Affiliated::new(Affiliation::Member), self.out.effects);
        self.room.tell_occupants(person, Affiliation::Member, self.out.effects);
        Ok(())
    }

    /// Removes an occupant (8.2).
    pub(crate) fn kick(&mut self, nick: &str, reason: &str) {
        let notice = Notice { is_gone: true, codes: &[307], reason: Some(reason), ..Notice::default() };
        self.room.remove_occupant(nick, &notice, self.out.effects);
        self.room.end_if_left(self.now, self.out.effects);
    }

    /// The state to change, and the effects.
    pub(crate) fn split(&mut self) -> (&mut L, &mut Out<'a>) {
        (self.room.listeners.entry(), &mut self.out)
    }

    /// Ends somebody's affiliation.
    pub(crate) fn remove_member(&mut self, person: &BareJid) {
        self.room.change_affiliation(
            self.now,
            person,
            Affiliated::new(Affiliation::None),
            None,
            self.out.effects,
        );
    }
}
