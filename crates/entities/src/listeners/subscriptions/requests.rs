//! The requests of MucSub to a room: subscribe, unsubscribe, and list the subscribers.

use super::mucsub;
use super::room::Subscribed;
use crate::room::{Affiliation, Role};
use crate::stanza::answer::{Answer, Answered, reply_to};
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{BareJid, Condition, IqType, Jid, PresenceType, Stanza, StanzaError, ns};

impl Subscribed<'_> {
    /// Answers a request of MucSub. Returns false for any other.
    pub(super) fn take_request(&mut self, request: &Stanza) -> bool {
        let is_to_room = request.to().is_some_and(Jid::is_bare);
        let payload = request.child_in(ns::MUCSUB).filter(|_| is_to_room).and_then(|_| request.payload());
        let Some((payload, from)) = payload.zip(request.from()) else { return false };
        let answer = match (payload.name(), request.iq_type()) {
            (_, IqType::Result | IqType::Error) => return false,
            ("subscribe", IqType::Set) => self.answer_subscribe(request, from, &payload),
            _ if !self.stage().exists() => Err(Condition::ItemNotFound.into()),
            ("unsubscribe", IqType::Set) => self.person_in(from, &payload).map(|person| {
                self.unsubscribe([person]);
                Answer::Done
            }),
            ("subscriptions", IqType::Get) => self.list(from),
            _ => Err(Condition::BadRequest.into()),
        };
        reply_to(request, answer).into_iter().for_each(|reply| self.route(reply));
        true
    }

    fn is_moderator(&self, who: &Jid) -> bool {
        let occupant = who.to_full().and_then(|client| self.occupants().of(&client));
        self.affiliation_of(who) >= Affiliation::Admin
            || occupant.is_some_and(|it| it.role == Role::Moderator)
    }

    /// The person whom a request is about. Only a moderator may name another one.
    fn person_in(&self, from: &Jid, payload: &Element) -> Result<BareJid, StanzaError> {
        let named =
            payload.attribute("jid").map(Jid::parse).transpose().map_err(|_| Condition::JidMalformed)?;
        let person = named.as_ref().unwrap_or(from).to_bare();
        let may_name =
            || self.is_moderator(from) && !self.hosts().are_apart(person.domain(), self.jid().domain());
        if person == from.to_bare() || may_name() { Ok(person) } else { Err(Condition::Forbidden.into()) }
    }

    /// A subscription is decided like a request to enter.
    fn answer_subscribe(&mut self, request: &Stanza, from: &Jid, payload: &Element) -> Answered {
        let person = self.person_in(from, payload)?;
        let nick = payload.attribute("nick").filter(|nick| !nick.is_empty()).ok_or(Condition::BadRequest)?;
        let address = self.jid().with_resource(nick).map_err(|_| Condition::JidMalformed)?;
        self.check(&person)?;
        let (client, password) = match from.to_full().filter(|_| person == from.to_bare()) {
            Some(client) => (client, payload.attribute("password")),
            None if self.is_moderator(from) => (
                person.with_resource("subscriber").map_err(|_| Condition::JidMalformed)?,
                self.config().password(),
            ),
            None => return Err(Condition::BadRequest.into()),
        };
        let join =
            ElementBuilder::new("x", ns::MUC).open("password", ns::MUC).text(password.unwrap_or_default());
        let entry = Stanza::presence(PresenceType::Available).with_from(&client).with_to(&address);
        if !self.admit(request, &entry.with(&join.close().build()))? {
            return Ok(Answer::Itself);
        }
        if !self.stage().exists() {
            return Err(
                StanzaError::new(Condition::NotAllowed).with_text("A temporary room needs an occupant.")
            );
        }
        let (nodes, nick) = (mucsub::nodes_in(payload), address.resource());
        let is_new = !self.subscribers().all().contains_key(&person);
        let letter = self.subscribe(&person, nick.to_owned(), nodes);
        self.post([letter]);
        if is_new {
            self.publish_subscriber("subscribe", nick);
        }
        let result = ElementBuilder::new("subscribe", ns::MUCSUB).attr("nick", nick);
        Ok(Answer::With(mucsub::with_events(result, nodes).build()))
    }

    /// Moderators see addresses, and subscribers do where the room shows them.
    fn list(&self, from: &Jid) -> Answered {
        let (all, is_moderator) = (self.subscribers().all(), self.is_moderator(from));
        if !is_moderator && !all.contains_key(&from.to_bare()) {
            return Err(Condition::Forbidden.into());
        }
        let has_addresses = is_moderator || self.config().is_non_anonymous;
        Ok(Answer::With(mucsub::list(
            all.values().map(|it| (has_addresses.then_some(&*it.person), &*it.nick, it.nodes)),
        )))
    }
}
