//! A room: XEP-0045 Multi-User Chat, version 1.35.5. Each room is an entity, on the member that owns its slot.
//!
//! The room's [`log`] is both its [`history`] and its archive ([`xep_0313_archive`]). Each reader has a position in it,
//! from which it can [`catch_up`]. The list of occupants is stored ([`occupants`]), so they stay in the room if its
//! process dies. When a room is loaded again, it asks its occupants whether they are still there ([`restored`]). Messages
//! of occupants come by [`Mail`], which decides each message once.
//!
//! - [`entering`] and [`leaving`] let clients in and out. [`lists`] sends the list of occupants to an entering
//!   client.
//! - [`presence`] sends presence to occupants, and [`messages`] sends messages. In a large room, [`crowd`] decides who
//!   is shown.
//! - [`administration`] changes affiliations and roles, [`ownership`] the configuration. [`privileges`] has the
//!   tables, and [`voice`] says who may speak.

mod fact;
mod lifecycle;
mod listener;
mod messages;
mod occupants;
mod readers;
mod requests;
mod rights;
mod timer;
mod view;

pub(crate) use crate::stanza::answer::Answer;
pub(crate) use fact::Fact;
pub(crate) use lifecycle::Stage;
pub(crate) use listener::Listener;
pub(crate) use messages::{Said, is_subject};
pub(crate) use occupants::Admission;
pub(crate) use readers::{Subscriber, Subscribers};
pub(crate) use rights::{Affiliation, Role};
pub(crate) use view::InRoom;

use crate::Hosts;
use crate::archive::{Expiry, Ids, Question};
use crate::chores::Order;
use crate::mail::Mail;
use crate::protocol::Internal;
use crate::seldom::Seldom;
use crate::state::{Parked, Questions, States};
pub(crate) use lifecycle::EXPORTED;
pub use lifecycle::OWN_FIELDS;
pub use lifecycle::room_defaults;
use lifecycle::{Config, Subject};
use messages::{Chore, Errands, InvitedAbroad, Log, Recent, Retraction};
use occupants::{Asked, Changes, Crowd, Foreign, Hats, Lists};
use occupants::{Occupants, Owed, Passing, Renewals, Secret, Unconfirmed};
use readers::{Domains, Missed, Reads, Untold};
use rights::{Affiliations, Voices};
use std::collections::VecDeque;
use std::sync::Arc;
use stentor_engine::{Ask, Command, Delivery, Effects, Entity, Epoch, Event, Forward, Key};
use stentor_engine::{LogId, Now, Outcome, Planted, Query, Retirement, Rows};
use stentor_xmpp::{BareJid, Kind, Stanza};
use timer::Timer;

/// Collections of a room's records, besides those of its mail.
pub mod collection {
    use stentor_engine::Collection;
    /// Single records: the room itself, its configuration, its subject.
    pub const ROOM: Collection = Collection("room");
    /// One record for each person, or domain, with an affiliation.
    pub const AFFILIATIONS: Collection = Collection("affiliations");
    /// One record for each person to whom a moderator gave voice, or from whom one revoked it.
    pub(crate) const VOICES: Collection = Collection("voices");
    /// One record for each client in the room.
    pub const OCCUPANTS: Collection = Collection("occupants");
    /// One record for each nickname that has disappeared in the last seconds.
    pub(crate) const LEFT: Collection = Collection("left");
    /// A record for each client that is entering while it gets a long list.
    pub(crate) const ENTERING: Collection = Collection("entering");
    /// One record for each other server that has not acknowledged all messages.
    pub(crate) const READERS: Collection = Collection("readers");
    /// One record for each nickname whose last presence another server has not acknowledged.
    pub(crate) const UNCONFIRMED: Collection = Collection("unconfirmed");
    /// One record for each mail that is sent on behalf of somebody.
    pub(crate) const ERRANDS: Collection = Collection("errands");
}

/// What continues when the store has answered.
enum Due {
    Archive(Box<(Stanza, Question)>),
    /// Old entries are removed.
    Expired,
    /// The readers at this position catch up.
    Page(LogId),
    /// The history is completed.
    Older,
    Order(Box<Chore>),
    Retraction(Box<Retraction>),
    /// The listener at this place goes on.
    Listener(u64, view::Then),
}

/// The room at one address. It is vacant until somebody creates it.
#[derive(Debug)]
pub struct Room {
    jid: BareJid,
    hosts: Arc<Hosts>,
    stage: Stage,
    /// Set if the room was imported, or is being imported.
    imported: Option<Box<crate::transfer::Imported>>,
    /// Set once a backend has submitted a stanza with an idempotency key.
    receipts: Option<Box<crate::submission::Latest>>,
    expiry: Expiry,
    /// When it was created, in milliseconds since 1970 UTC.
    founded: u64,
    config: Config,
    /// The key for the ids of occupants.
    secret: Secret,
    subject: Option<Subject>,
    affiliations: Affiliations,
    hats: Seldom<Hats>,
    occupants: Occupants,
    changes: Changes,
    crowd: Crowd,
    lists: Lists,
    recent: Recent,
    log: Log,
    /// The last message in the log.
    last_said: LogId,
    /// The end of the log when the room last began to show addresses to everybody.
    revealed_after: LogId,
    reads: Reads,
    domains: Domains,
    unconfirmed: Seldom<Unconfirmed>,
    renewals: Renewals,
    /// The key of the names that clients use for log entries.
    ids: Ids,
    untold: Untold,
    questions: Questions<Due>,
    /// Requests to the archive that wait for their turn.
    searches: VecDeque<Stanza>,
    mail: Mail,
    errands: Errands,
    invited_abroad: InvitedAbroad,
    passing: Seldom<Passing>,
    voices: Voices,
    asked: Asked,
    foreign: Foreign,
    /// The nicknames whose presence a client did not get.
    owed: Seldom<Owed>,
    missed: Missed,
    listeners: States,
    parked: Seldom<Parked>,
    /// The store could not be read, so the room decides nothing.
    is_unreadable: bool,
}

impl Entity for Room {
    type Context = Arc<Hosts>;

    fn new(key: Key, _epoch: Epoch, hosts: &Arc<Hosts>) -> (Self, Vec<Query>) {
        let room = Self {
            jid: key.jid().clone(),
            hosts: Arc::clone(hosts),
            stage: Stage::Vacant,
            imported: None,
            receipts: None,
            expiry: Expiry::default(),
            founded: 0,
            config: Config::default(),
            secret: Secret::default(),
            subject: None,
            affiliations: Affiliations::default(),
            hats: Seldom::default(),
            occupants: Occupants::default(),
            changes: Changes::default(),
            crowd: Crowd::default(),
            lists: Lists::default(),
            recent: Recent::default(),
            log: Log::default(),
            last_said: LogId::default(),
            revealed_after: LogId::default(),
            reads: Reads::default(),
            domains: Domains::default(),
            unconfirmed: Seldom::default(),
            renewals: Renewals::default(),
            ids: Ids::default(),
            untold: Untold::default(),
            questions: Questions::default(),
            searches: VecDeque::new(),
            mail: Mail::new(key, hosts.planted),
            errands: Errands::default(),
            invited_abroad: InvitedAbroad::default(),
            passing: Seldom::default(),
            voices: Voices::default(),
            asked: Asked::default(),
            foreign: Foreign::default(),
            owed: Seldom::default(),
            missed: Missed::default(),
            listeners: States::default(),
            parked: Seldom::default(),
            is_unreadable: false,
        };
        (room, lifecycle::queries())
    }

    fn loaded(&mut self, now: Now, rows: Vec<Rows>, effects: &mut Effects) {
        self.load(now, rows, effects);
    }

    fn handle(&mut self, now: Now, event: Event, effects: &mut Effects) {
        if self.is_unreadable {
            return self.hosts.decline(event, effects);
        }
        if self.hosts.is_clustered {
            self.occupants.begin(now.unix);
        }
        self.take(now, event, effects);
        if !self.parked.is_empty() {
            self.unpark(now, effects);
        }
        if !self.occupants.is_empty() {
            crate::transfer::Importer::note_use(self, effects);
        }
        self.empty_if_closed(now, effects);
        self.settle_crowd(effects);
        let changed = self.occupants.take_changed();
        self.note_unconfirmed(now, &changed, effects);
        self.tell(now, Fact::Shown(&changed), effects);
        self.note_changes(now, changed, effects);
        self.tell(now, Fact::EventEnds, effects);
        self.rest(effects);
        self.mail.record_lead(effects);
    }

    fn reconfigure(&mut self, hosts: &Arc<Hosts>) {
        self.hosts = Arc::clone(hosts);
    }

    fn abandon(mut self, effects: &mut Effects) {
        self.decline_parked(effects);
    }

    fn hand_over(mut self, effects: &mut Effects) -> Vec<Event> {
        self.decline_parked(effects);
        let deferred = self.asked.take_deferred().into_iter().map(Event::Relay);
        deferred.chain(self.lists.take_requests()).collect()
    }

    fn retire(&mut self, now: Now, _: Retirement, effects: &mut Effects) {
        // Clients that wait to enter do so here, so that they are stored for the next owner of the slot.
        self.let_in(now, effects);
        self.decline_parked(effects);
        self.end_lists(now, effects);
        let changed = self.occupants.take_changed();
        self.note_unconfirmed(now, &changed, effects);
        self.end_owed(effects);
        self.remind_missed(effects);
    }

    fn is_idle(&self) -> bool {
        self.occupants.is_empty()
            && self.mail.is_quiet()
            && !self.asked.is_waiting()
            && self.lists.is_empty()
            && self.questions.is_empty()
            && self.reads.is_empty()
            && self.are_listeners_idle()
    }

    fn is_vacant(&self) -> bool {
        matches!(self.stage, Stage::Vacant)
    }

    fn planted(&self) -> Planted {
        self.hosts.planted
    }
}

impl Room {
    fn take(&mut self, now: Now, event: Event, effects: &mut Effects) {
        let passed =
            if self.parked.is_empty() { Some(event) } else { self.parked.pass(event, &self.hosts, effects) };
        let Some(event) = passed else { return };
        match event {
            Event::Forward(forward) => self.forwarded(now, forward, effects),
            Event::Relay(stanza) => _ = self.relayed(now, stanza, effects),
            Event::Confirm(confirm) => {
                self.mail.confirmed(now, confirm, effects);
                self.clear_mail(now, effects);
            }
            Event::Rows(token, rows) => match self.questions.answered(token) {
                Some(Due::Archive(asked)) => self.question_goes_on(*asked, rows, effects),
                Some(Due::Expired) => self.remove_expired(&rows, effects),
                Some(Due::Page(position)) => self.read_goes_on(now, position, &rows, effects),
                Some(Due::Older) => self.load_older(now, &rows, effects),
                Some(Due::Order(order)) => self.order_goes_on(now, *order, &rows, effects),
                Some(Due::Retraction(due)) => self.retraction_goes_on(now, *due, &rows, effects),
                Some(Due::Listener(_, then)) => then(self, now, rows, effects),
                None => {}
            },
            Event::Timer(token) => Timer::run_out(self, now, token, effects),
            Event::Command(ask, Command::Deliver(delivery)) => {
                self.deliver_foreign(now, ask, delivery, effects)
            }
            Event::Command(ask, Command::Expire) => self.expire_and_answer(now, ask, effects),
            Event::Command(ask, Command::Request(it)) if Order::is_in(&it) => {
                self.take_order(ask, it, effects);
            }
            Event::Command(ask, Command::Request(it))
                if it.has_child("moderate", stentor_xmpp::ns::MODERATE) =>
            {
                self.moderate_for(ask, it, effects);
            }
            Event::Command(ask, command) => {
                let reply = self.command(now, command, effects);
                effects.reply(ask, reply);
            }
            _ => {}
        }
    }

    /// Handles a stanza from a user of another server, once.
    fn deliver_foreign(&mut self, now: Now, ask: Ask, delivery: Delivery, effects: &mut Effects) {
        let reply = match self.mail.known_delivery(&delivery) {
            Some(reply) => reply,
            None if self.relayed(now, delivery.stanza.clone(), effects) => {
                self.mail.delivered(&delivery, effects)
            }
            None => return self.parked.wrap_last(|_| Event::Command(ask, Command::Deliver(delivery))),
        };
        effects.reply(ask, reply);
    }

    /// Declines the stanzas that wait for a listener, since the room ends or moves.
    fn decline_parked(&mut self, effects: &mut Effects) {
        std::mem::take(&mut self.parked).decline(&self.hosts, effects);
    }

    /// Handles a message that must not be lost. It is decided once, and each repeat gets the same answer.
    fn forwarded(&mut self, now: Now, forward: Forward, effects: &mut Effects) {
        let Forward { name, previous, stanza } = forward;
        if stanza.kind() != Kind::Message {
            // Nobody can subscribe to a room's presence. The answer only stops the sender from repeating it.
            return self.mail.confirm(name, Outcome::Accepted, effects);
        }
        if !self.stage.exists() {
            // The answer for a room that does not exist is always the same, so it need not be remembered.
            let outcome = self.message(now, stanza, effects);
            return self.mail.confirm(name, outcome, effects);
        }
        match self.mail.known(&name, previous) {
            Some(outcome) => self.mail.confirm(name, outcome, effects),
            None => match self.message(now, stanza, effects) {
                Outcome::Waiting => {
                    self.parked.wrap_last(|stanza| Event::Forward(Forward { name, previous, stanza }))
                }
                outcome => self.mail.decided(name, previous, outcome, effects),
            },
        }
    }

    /// Returns false for a message that waits for a listener.
    fn relayed(&mut self, now: Now, stanza: Stanza, effects: &mut Effects) -> bool {
        if self.hosts.turn_away(self.jid.domain(), &stanza, effects) {
            return true;
        }
        if !stanza.is_error() {
            self.hear(stanza.from(), effects);
        }
        match stanza.kind() {
            Kind::Presence => self.presence(now, &stanza, effects),
            Kind::Iq => self.request(now, &stanza, effects),
            Kind::Message => match self.message(now, stanza.clone(), effects) {
                Outcome::Refused(error) => self.hosts.refuse(&stanza, error, effects),
                outcome => return outcome != Outcome::Waiting,
            },
        }
        true
    }
}
