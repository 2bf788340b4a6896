//! An account as one listener sees it, and what the listener can let it do.

use super::contacts::{Roster, Sharing};
use super::fact::Fact;
use super::feature::Asked;
use super::iq::{self, Answer, Origin, Reply, Request};
use super::listener::{Listener, Others, place_of};
use super::messages::Inbox;
use super::sessions::{Notes, Resource};
use super::{Due, User};
use crate::Hosts;
use crate::archive::Ids;
use crate::mail::Mail;
use crate::standing::Standing;
use crate::state::{Out, READS_MAX};
use crate::transfer::Imported;
use crate::webhooks::Change;
use std::cell::OnceCell;
use std::ops::{Deref, DerefMut};
use std::sync::Arc;
use stentor_engine::{Effects, Heard, Key, Now, Query, Rows, Switches};
use stentor_xmpp::{BareJid, Jid, Stanza, StanzaError};

/// An account during one event. It dereferences to the listener's state, which takes no memory before its first change.
pub(crate) struct Account<'a, L> {
    pub now: Now,
    pub out: Out<'a>,
    user: &'a mut User,
    unchanged: OnceCell<L>,
}

impl<L: Listener> Deref for Account<'_, L> {
    type Target = L;

    fn deref(&self) -> &L {
        self.user.listeners.get().unwrap_or_else(|| self.unchanged.get_or_init(L::default))
    }
}

impl<L: Listener> DerefMut for Account<'_, L> {
    fn deref_mut(&mut self) -> &mut L {
        self.user.listeners.entry()
    }
}

impl<'a, L: Listener> Account<'a, L> {
    pub(super) fn new(user: &'a mut User, now: Now, effects: &'a mut Effects) -> Self {
        Self { now, out: Out { effects, place: place_of::<L>() }, user, unchanged: OnceCell::new() }
    }

    pub(crate) fn jid(&self) -> &BareJid {
        &self.user.jid
    }

    pub(crate) fn hosts(&self) -> &Arc<Hosts> {
        &self.user.hosts
    }

    pub(crate) fn standing(&self) -> Standing {
        self.user.standing()
    }

    pub(crate) fn clients(&self) -> &[Resource] {
        &self.user.resources
    }

    pub(crate) fn roster(&self) -> &Roster {
        &self.user.roster
    }

    pub(crate) fn inbox(&self) -> &Inbox {
        &self.user.inbox
    }

    pub(crate) fn mail(&self) -> &Mail {
        &self.user.mail
    }

    /// The names that clients use for log entries.
    pub(crate) fn ids(&self) -> &Ids {
        &self.user.ids
    }

    /// True for the account itself, and for those who are subscribed to it.
    pub(crate) fn sees_presence(&self, who: &Jid) -> bool {
        self.user.sees_presence(who)
    }

    pub(crate) fn is_of_blocked(&self, stanza: &Stanza) -> bool {
        self.user.is_of_blocked(stanza)
    }

    /// Why a message from this address would be refused now, in words for an operator.
    pub(crate) fn obstacle(&self, from: &Jid) -> Option<String> {
        self.user.obstacle(from)
    }

    /// True if messages with this address are archived.
    pub(crate) fn archives(&self, with: &Jid) -> bool {
        self.user.has_archive() && self.user.wants_archived(with)
    }

    /// A view of all listeners, for questions such as the groups of the account.
    pub(crate) fn others(&self) -> Others<'_> {
        self.user.others()
    }

    /// When the account was created here, in milliseconds since 1970 UTC.
    pub(crate) fn created(&self) -> u64 {
        self.user.account.as_ref().map_or(0, |account| account.created)
    }

    /// The state to change, while the clients are read.
    pub(crate) fn split(&mut self) -> (&mut L, &[Resource], &mut Out<'a>) {
        (self.user.listeners.entry(), &self.user.resources, &mut self.out)
    }

    /// The listeners' notes about a client. They do not move with it to the next user.
    pub(crate) fn notes(&mut self, client: usize) -> Option<&mut Notes> {
        self.user.resources.get_mut(client).map(|resource| &mut resource.notes)
    }

    /// Changes the marks that move with a client to the next user. Its session is told if `change` returns true.
    pub(crate) fn mark_client(
        &mut self,
        client: usize,
        change: impl FnOnce(&mut Switches, &mut Option<Heard>) -> bool,
    ) {
        if let Some(resource) = self.user.resources.get_mut(client)
            && change(&mut resource.switches, &mut resource.heard)
        {
            resource.show(self.out.effects);
        }
    }

    /// The record of the import that is under way.
    pub(crate) fn imported(&mut self) -> &mut Imported {
        self.user.imported.get_or_insert_default()
    }

    /// Asks the store, and goes on with its answers. Returns false if too many such questions wait.
    pub(crate) fn read(
        &mut self,
        queries: Vec<Query>,
        then: impl FnOnce(&mut Account<'_, L>, Vec<Rows>) + Send + 'static,
    ) -> bool {
        let (place, questions) = (self.out.place, &mut self.user.questions);
        questions.count(|due| matches!(due, Due::Listener(of, _) if *of == place)) < READS_MAX && {
            let then: Then =
                Box::new(|user, now, rows, effects| then(&mut Account::new(user, now, effects), rows));
            questions.ask(Due::Listener(place, then), queries, self.out.effects);
            true
        }
    }

    /// Sends stanzas that must not be lost.
    pub(crate) fn post(&mut self, stanzas: impl IntoIterator<Item = (Key, Stanza)>) {
        self.user.mail.post_all(self.now, stanzas.into_iter().collect(), self.out.effects);
    }

    /// Tells the listeners of an event, and sends it to each webhook that wants it.
    pub(crate) fn announce(&mut self, change: Change<'_>) {
        self.tell(Fact::Announced(&change));
        self.user.mail.announce(self.now, &self.user.hosts, change, self.out.effects);
    }

    /// Sends a copy of a stanza to this address, unless the account hides from it. It may be lost.
    pub(crate) fn send_copy(&mut self, stanza: &Stanza, to: Jid) {
        self.user.send_copy(stanza, to, self.out.effects);
    }

    /// Sends a message in the account's name.
    pub(crate) fn send(&mut self, origin: Origin, message: Stanza) -> Result<(), StanzaError> {
        self.user.send(self.now, origin, message, self.out.effects)
    }

    /// Sends a stanza to a client. It is dropped when the stream ends.
    pub(crate) fn deliver(&mut self, client: usize, stanza: &Stanza) {
        self.user.reply(client, stanza, self.out.effects);
    }

    /// An id for a request to a client.
    pub(crate) fn next_iq_id(&mut self, client: usize) -> Option<String> {
        self.user.resources.get_mut(client).map(Resource::next_iq_id)
    }

    /// Tells the person of a limit, if there is no request to refuse.
    pub(crate) fn tell_of_limit(&mut self, text: &str) {
        self.user.tell_of_limit(text, self.out.effects);
    }

    /// Tells all listeners a fact of its own.
    pub(crate) fn tell(&mut self, fact: Fact<'_>) {
        self.user.tell(self.now, fact, self.out.effects);
    }

    /// Lets the account handle a request of the server or of a component.
    pub(crate) fn serve(&mut self, origin: Origin, asked: Asked, request: &Stanza) {
        self.user.ask(self.now, origin, asked, request, self.out.effects);
    }

    /// The answer that later listeners, or the core, have for a request.
    pub(crate) fn pass(&mut self, asked: Asked, request: &Request<'_>) -> Answer {
        self.user.answer_behind(self.out.place, asked, request, self.out.effects)
    }

    /// Answers a request for which the listener has returned [`Reply::Itself`].
    pub(crate) fn answer_later(&mut self, request: &Stanza, answer: Answer) {
        self.user.answer_later(request, answer, self.out.effects);
    }

    /// Makes the roster have exactly these contacts from one source. Returns the number of those that find no room.
    pub(crate) fn share_contacts(&mut self, sharing: Sharing<'_>) -> usize {
        self.user.share_contacts(self.now, sharing, self.out.effects)
    }

    /// Changes the presence of each available client, and sends it again.
    pub(crate) fn change_presence(&mut self, change: impl Fn(&mut Stanza)) {
        self.user.change_presence(change, self.out.effects);
    }

    /// Handles presence as if a contact had sent it.
    pub(crate) fn receive_presence(&mut self, presence: &Stanza) {
        self.user.received_from_contact(self.now, presence, self.out.effects);
    }
}

/// Continues a listener's work with the store's answers.
pub(super) type Then = Box<dyn FnOnce(&mut User, Now, Vec<Rows>, &mut Effects) + Send>;

/// The answer that asks the store, and continues the request. None of the rows is [`Rows::Failed`].
pub(crate) fn ask<L: Listener>(
    queries: Vec<Query>,
    next: impl FnOnce(&mut Account<'_, L>, &Request<'_>, Vec<Rows>) -> Answer + Send + 'static,
) -> Answer {
    let next: iq::Next = Box::new(|user, request, rows, effects| {
        next(&mut Account::new(user, request.now, effects), request, rows)
    });
    Ok(Reply::Ask(queries, next))
}

/// The answer that waits until no other such request of the account is under way.
pub(crate) fn in_turn<L: Listener>(
    turn: impl FnOnce(&mut Account<'_, L>, &Request<'_>) -> Answer + Send + 'static,
) -> Answer {
    iq::in_turn(|user, request, effects| turn(&mut Account::new(user, request.now, effects), request))
}

/// Lets a part of a request ask the store until it is finished. Then the request goes on, with that part's error.
pub(crate) fn after<L: Listener>(
    account: &mut Account<'_, L>,
    request: &Request<'_>,
    part: Answer,
    then: impl FnOnce(&mut Account<'_, L>, &Request<'_>, Option<StanzaError>) -> Answer + Send + 'static,
) -> Answer {
    let Ok(Reply::Ask(queries, next)) = part else { return then(account, request, part.err()) };
    ask(queries, move |account, request, rows| {
        let part = next(account.user, request, rows, account.out.effects);
        after(account, request, part, then)
    })
}
