//! The room's side: it keeps the subscribers, and tells their accounts of each message. A notice may be lost. So a while
//! later, the room repeats where its log ends, until each account has confirmed that.

use super::mucsub::{self, Node};
use crate::protocol::Internal;
use crate::protocol::subscriptions::{Confirmed, Declined, LogEnds, Logged, NS};
use crate::protocol::subscriptions::{RoomLog, Subscription, Unlogged, Unsubscribed};
use crate::room::collection::ROOM;
use crate::room::{Affiliation, Fact, InRoom, Listener, Stage, Subscriber, Subscribers};
use crate::stanza::xep_0045_status::{absent, with_codes};
use crate::user::Recover;
use crate::{limit, stored};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use stentor_engine::{FormatLevel, Key, LogId};
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{BareJid, Condition, Jid, Kind, MessageType, PresenceType, Stanza, StanzaError, ns};

/// The record of [`Progress`], and the beginning of the name of each subscriber's.
const PROGRESS: &str = "subscribers";
const SUBSCRIBER: &str = "subscriber ";
/// Subscribers of one room.
const SUBSCRIBERS_MAX: usize = 10_000;
/// Milliseconds between two questions to an account. Each question costs it one write, for all messages of that time.
const ASK_AFTER: u64 = 5_000;

/// The subscribers of a room.
#[derive(Default)]
pub(crate) struct OfRoom {
    all: Subscribers,
    progress: Progress,
    is_asking: bool,
}

#[derive(Default, Serialize, Deserialize)]
struct Progress {
    /// All accounts have heard of the messages up to here.
    told: u64,
    /// True if the setting that subscribes members was applied to the members of that moment.
    has_members: bool,
}

pub(super) type Subscribed<'a> = InRoom<'a, OfRoom>;
/// Mail to the accounts of subscribers.
pub(super) type Letters = Vec<(Key, Stanza)>;

impl Listener for OfRoom {
    const RECORDS: &[(&str, Recover<Self>)] = &[
        (PROGRESS, |it, record| it.progress = stored::read(record).unwrap_or_default()),
        (SUBSCRIBER, |it, record| {
            let read = stored::read::<Subscriber>(record).map(|one| (BareJid::parse(&one.person), one));
            if let Some((Ok(person), one)) = read {
                it.all.insert(person, one);
            }
        }),
    ];
    /// The subscriptions end only after their accounts were told.
    const OUTLIVES_ROOM: bool = true;

    fn hear(room: &mut Subscribed<'_>, fact: Fact<'_>) {
        match fact {
            Fact::Loaded => {
                room.follow_setting();
                if !room.all.all().is_empty() && room.last_said().0 != room.progress.told {
                    room.ask_after(0);
                }
            }
            Fact::Changed => {
                room.unsubscribe_shut_out();
                room.follow_setting();
            }
            Fact::Affiliated { person, before } => room.follow_affiliation(person, before),
            _ if room.all.all().is_empty() => {}
            Fact::Logged { by, said } => {
                let logged = Logged { after: said.after, id: said.id, by: by.clone() };
                room.send_all(said.stanza.clone().with(&logged.to_element()), |_, _| true);
                room.ask_after(ASK_AFTER);
            }
            Fact::Passed(message) => room.publish(Node::of(message), || mucsub::payload(message), |_| true),
            Fact::Configured(codes @ [_, ..]) => {
                let x = with_codes(ElementBuilder::new("x", ns::MUC_USER), codes);
                room.publish_notice(Node::Config, x, |_| true);
            }
            Fact::Shown(nicks) => nicks.iter().for_each(|nick| room.publish_presence(nick)),
            _ => {}
        }
    }

    fn take(room: &mut Subscribed<'_>, stanza: &Stanza) -> bool {
        if stanza.kind() == Kind::Iq {
            return room.take_request(stanza);
        }
        let Some(person) = stanza.child_in(NS).and(stanza.from()).map(Jid::to_bare) else { return false };
        if let Some(Confirmed { id }) = Confirmed::within(stanza).filter(|_| !room.all.all().is_empty()) {
            room.all.confirm(&person, id);
        } else if Declined::is_in(stanza) {
            room.unsubscribe([person]);
        }
        true
    }

    fn go_on(room: &mut Subscribed<'_>, _: u64) {
        room.is_asking = false;
        let (last, told) = (room.last_said(), LogId(room.progress.told));
        if room.all.all().is_empty() || room.hosts().is_closed(room.jid().domain()) {
            return;
        }
        if room.all.all().values().all(|it| it.confirmed.max(told) >= last) {
            room.progress.told = last.0;
            return room.put_progress();
        }
        // An account that has not got its subscription yet would decline it.
        let awaited: BTreeSet<Key> = room.mail().sending().map(|it| it.target.clone()).collect();
        let question = LogEnds { id: last }.to_message(room.jid(), room.jid());
        room.send_all(question, |person, it| {
            it.confirmed < last && !awaited.contains(&Key::User(person.clone()))
        });
        room.ask_after(ASK_AFTER);
    }

    fn subscribers(&self) -> Option<&Subscribers> {
        Some(&self.all)
    }

    fn is_idle(&self) -> bool {
        !self.is_asking
    }
}

impl Subscribed<'_> {
    fn ask_after(&mut self, milliseconds: u64) {
        if !std::mem::replace(&mut self.is_asking, true) {
            self.out.set_timer(milliseconds, 0);
        }
    }

    fn put_progress(&mut self) {
        let record = stored::write(&self.progress);
        self.out.put(ROOM, PROGRESS, record);
    }

    /// Sends a stanza to the accounts that are meant. The copies for one member of the cluster become one frame.
    fn send_all(&mut self, mut stanza: Stanza, is_meant: impl Fn(&BareJid, &Subscriber) -> bool) {
        let (state, out) = self.split();
        for (person, _) in state.all.all().iter().filter(|(person, it)| is_meant(person, it)) {
            stanza.set_to(Some(person.to_jid()));
            out.relay(Key::User(person.clone()), stanza.clone());
        }
    }

    /// Sends an event that is not stored to the subscribers of its node.
    fn publish(
        &mut self,
        node: Node,
        payload: impl FnOnce() -> Option<Element>,
        is_meant: impl Fn(&BareJid) -> bool,
    ) {
        if let Some(payload) = self.all.all().values().any(|it| node.is_in(it.nodes)).then(payload).flatten()
        {
            let event = mucsub::event(self.jid(), node, None, &payload).with(&Unlogged {}.to_element());
            self.send_all(event, |person, it| node.is_in(it.nodes) && is_meant(person));
        }
    }

    fn publish_presence(&mut self, nick: &str) {
        let presence = match self.occupants().get(nick).filter(|it| it.is_shown) {
            Some(occupant) => Some(self.presence_of(occupant)),
            None => self.jid().with_resource(nick).ok().map(|address| {
                Stanza::presence(PresenceType::Unavailable).with_from(&address).with(&absent().build())
            }),
        };
        self.publish(Node::Presence, || mucsub::payload(&presence?), |_| true);
    }

    /// Publishes a message of the room itself with this element.
    fn publish_notice(&mut self, node: Node, x: ElementBuilder, is_meant: impl Fn(&BareJid) -> bool) {
        let kind = if node == Node::Config { MessageType::Groupchat } else { MessageType::Normal };
        let message = Stanza::message(kind).with_from(self.jid()).with(&x.build());
        self.publish(node, || mucsub::payload(&message), is_meant);
    }

    /// Checks that the room can have this subscriber.
    pub(super) fn check(&self, person: &BareJid) -> Result<(), StanzaError> {
        let refused = |text: String| StanzaError::new(Condition::NotAllowed).with_text(text);
        self.hosts()
            .level
            .require(FormatLevel::V3, "A subscription")
            .map_err(|it| refused(it.to_string()))?;
        if person.local().is_none() || self.hosts().get(person.domain()).is_none() {
            return Err(refused("Only accounts of this server can subscribe.".to_owned()));
        }
        match self.all.all().len() < SUBSCRIBERS_MAX || self.all.all().contains_key(person) {
            true => Ok(()),
            false => Err(limit::full("subscribers of a room", SUBSCRIBERS_MAX)),
        }
    }

    /// Begins or changes a subscription. Returns the mail for its account.
    pub(super) fn subscribe(&mut self, person: &BareJid, nick: String, nodes: u16) -> (Key, Stanza) {
        let last = self.last_said();
        let confirmed = self.all.all().get(person).map_or(last, |it| it.confirmed);
        let subscriber = Subscriber { person: person.to_string(), nick: nick.clone(), nodes, confirmed };
        self.out.put(ROOM, format!("{SUBSCRIBER}{person}"), stored::write(&subscriber));
        self.all.insert(person.clone(), subscriber);
        let log =
            RoomLog { ids: self.ids().for_reader(), nodes, start: last.0, last: last.0, position: last.0 };
        let subscription = Subscription { room: self.jid().to_string(), nick, is_over: false, log };
        (Key::User(person.clone()), subscription.to_message(self.jid(), person))
    }

    /// Tells the subscribers that one has come or gone.
    pub(super) fn publish_subscriber(&mut self, change: &str, nick: &str) {
        let element = || Some(ElementBuilder::new(change, ns::MUCSUB).attr("nick", nick).build());
        self.publish(Node::Subscribers, element, |_| true);
    }

    /// Ends the subscriptions of these people. They still get the messages up to now.
    pub(super) fn unsubscribe(&mut self, people: impl IntoIterator<Item = BareJid>) {
        let (last, mut letters) = (self.stage().exists().then(|| self.last_said()), Letters::new());
        let people: Vec<_> = people.into_iter().filter(|it| self.all.all().contains_key(it)).collect();
        let ended: Vec<_> = people.into_iter().filter_map(|it| Some((self.all.remove(&it)?, it))).collect();
        for (subscriber, person) in ended {
            self.out.delete(ROOM, format!("{SUBSCRIBER}{person}"));
            self.publish_subscriber("unsubscribe", &subscriber.nick);
            letters.push((Key::User(person.clone()), Unsubscribed { last }.to_message(self.jid(), &person)));
        }
        if !letters.is_empty() {
            self.post(letters);
        }
    }

    /// True if this person could not enter any more.
    fn is_shut_out(&self, person: &BareJid) -> bool {
        let least = if self.config().is_members_only { Affiliation::Member } else { Affiliation::None };
        !self.stage().exists() || self.affiliations().of(person) < least
    }

    fn unsubscribe_shut_out(&mut self) {
        let people: Vec<_> = self.all.all().keys().filter(|it| self.is_shut_out(it)).cloned().collect();
        self.unsubscribe(people);
    }

    /// Subscribes all members when the setting is turned on. Those who unsubscribe afterwards stay out.
    fn follow_setting(&mut self) {
        let is_on = self.subscribes_members();
        if is_on == self.progress.has_members {
            return;
        }
        self.progress.has_members = is_on;
        if self.stage().exists() {
            self.put_progress();
        }
        let ranks =
            [Affiliation::Owner, Affiliation::Admin, Affiliation::Member].into_iter().filter(|_| is_on);
        let members = ranks.flat_map(|rank| self.affiliations().list(rank)).map(|(person, _)| person.clone());
        self.subscribe_members(members.collect());
    }

    fn subscribes_members(&self) -> bool {
        self.config().subscribes_members
            && matches!(self.stage(), Stage::Open)
            && self.hosts().level >= FormatLevel::V3
    }

    /// A member gets the reserved nickname, or else the name of the account.
    fn subscribe_members(&mut self, members: Vec<BareJid>) {
        let mut letters = Letters::new();
        for person in members {
            let is_new = !self.all.all().contains_key(&person)
                && self.affiliations().accepted(&person) > Affiliation::None;
            if !is_new || self.hosts().are_apart(person.domain(), self.jid().domain()) {
                continue;
            }
            match self.check(&person) {
                Ok(()) => {}
                Err(error) if error.condition == Condition::NotAllowed => continue,
                Err(error) => {
                    self.out.limit_reached(error.text.unwrap_or_default());
                    break;
                }
            }
            let reserved = self.affiliations().get(&person).and_then(|it| it.nick.clone());
            let name = reserved.unwrap_or_else(|| person.local().unwrap_or_default().to_owned());
            let mut nicks = [name.clone()].into_iter().chain((2..).map(|number| format!("{name} {number}")));
            if let Some(nick) = nicks.find(|nick| !self.is_anothers(nick, &person)) {
                letters.push(self.subscribe(&person, nick, Node::Messages as u16 | Node::Subject as u16));
            }
        }
        if !letters.is_empty() {
            self.post(letters);
        }
    }

    fn follow_affiliation(&mut self, person: &BareJid, before: Affiliation) {
        let affiliation = self.affiliations().accepted(person);
        let (was_member, is_member) = (before > Affiliation::None, affiliation > Affiliation::None);
        if person.local().is_none() {
            self.unsubscribe_shut_out();
        } else if self.is_shut_out(person) || self.subscribes_members() && was_member && !is_member {
            self.unsubscribe([person.clone()]);
        } else if self.subscribes_members() && !was_member {
            self.subscribe_members(vec![person.clone()]);
        }
        if before == affiliation || self.all.all().is_empty() {
            return;
        }
        let ranks = [Affiliation::Owner, Affiliation::Admin].into_iter();
        let admins: BTreeSet<_> =
            ranks.flat_map(|rank| self.affiliations().list(rank)).map(|it| it.0.clone()).collect();
        let item = ElementBuilder::new("x", ns::MUC_USER).open("item", ns::MUC_USER);
        let x =
            item.attr("affiliation", affiliation.name()).attr("jid", person.as_str()).attr("role", "none");
        let is_open = self.config().is_non_anonymous;
        self.publish_notice(Node::Affiliations, x.close(), |reader| is_open || admins.contains(reader));
    }
}
