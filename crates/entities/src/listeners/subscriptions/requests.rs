//! The requests of MucSub to a room: subscribe, unsubscribe, and list the subscribers.

use super::mucsub;
use super::room::RoomMucSubView;
use crate::room::{OccupantRole, RoomAffiliation};
use crate::stanza::response::{IqResponse, IqResult, reply_to};
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{BareJid, IqType, Jid, PresenceType, Stanza, StanzaCondition, StanzaError, ns};

impl RoomMucSubView<'_> {
    /// Handles a request of MucSub. Returns false for any other.
    pub(super) fn handle_request(&mut self, request: &Stanza) -> bool {
        let is_to_room = request.to().is_some_and(Jid::is_bare);
        let payload =
            if is_to_room && request.child_in(ns::MUCSUB).is_some() { request.payload() } else { None };
        let Some((payload, from)) = payload.zip(request.from()) else { return false };
        let iq_response = match (payload.name(), request.iq_type()) {
            (_, IqType::Result | IqType::Error) => return false,
            ("subscribe", IqType::Set) => self.handle_subscribe(request, from, &payload),
            _ if !self.lifecycle().exists() => Err(StanzaCondition::ItemNotFound.into()),
            ("unsubscribe", IqType::Set) => self.target_user(from, &payload).map(|user| {
                self.unsubscribe([user]);
                IqResponse::Empty
            }),
            ("subscriptions", IqType::Get) => self.list_subscribers(from),
            _ => Err(StanzaCondition::BadRequest.into()),
        };
        if let Some(reply) = reply_to(request, iq_response) {
            self.route(reply);
        }
        true
    }

    fn is_moderator(&self, who: &Jid) -> bool {
        let occupant = who.to_full().and_then(|client| self.occupants().by_client(&client));
        self.affiliation_of(who) >= RoomAffiliation::Admin
            || occupant.is_some_and(|occupant| occupant.role == OccupantRole::Moderator)
    }

    /// The person whom a request is about. Only a moderator may name another one.
    fn target_user(&self, from: &Jid, payload: &Element) -> Result<BareJid, StanzaError> {
        let named = payload
            .attribute("jid")
            .map(Jid::parse)
            .transpose()
            .map_err(|_| StanzaCondition::JidMalformed)?;
        let user = named.as_ref().unwrap_or(from).to_bare();
        let may_name = || {
            self.is_moderator(from) && !self.hosts().are_different_tenants(user.domain(), self.jid().domain())
        };
        if user == from.to_bare() || may_name() { Ok(user) } else { Err(StanzaCondition::Forbidden.into()) }
    }

    /// A subscription is decided like a request to enter.
    fn handle_subscribe(&mut self, request: &Stanza, from: &Jid, payload: &Element) -> IqResult {
        let user = self.target_user(from, payload)?;
        let nick =
            payload.attribute("nick").filter(|nick| !nick.is_empty()).ok_or(StanzaCondition::BadRequest)?;
        let address = self.jid().with_resource(nick).map_err(|_| StanzaCondition::JidMalformed)?;
        self.check_subscriber(&user)?;
        let own_client = if user == from.to_bare() { from.to_full() } else { None };
        let (client, password) = match own_client {
            Some(client) => (client, payload.attribute("password")),
            None if self.is_moderator(from) => (
                user.with_resource("subscriber").map_err(|_| StanzaCondition::JidMalformed)?,
                self.config().password(),
            ),
            None => return Err(StanzaCondition::BadRequest.into()),
        };
        let join =
            ElementBuilder::new("x", ns::MUC).open("password", ns::MUC).text(password.unwrap_or_default());
        let entry = Stanza::presence(PresenceType::Available).with_from(&client).with_to(&address);
        if !self.authorize_join(request, &entry.with(&join.close().build()))? {
            return Ok(IqResponse::Deferred);
        }
        if !self.lifecycle().exists() {
            return Err(StanzaError::new(StanzaCondition::NotAllowed)
                .with_text("A temporary room needs an occupant."));
        }
        let nodes = mucsub::parse_nodes(payload);
        let nick = address.resource();
        let is_new = !self.subscribers().all().contains_key(&user);
        let message = self.subscribe(&user, nick.to_owned(), nodes);
        self.post([message]);
        if is_new {
            self.publish_subscriber("subscribe", nick);
        }
        let result = ElementBuilder::new("subscribe", ns::MUCSUB).attr("nick", nick);
        Ok(IqResponse::Payload(mucsub::with_events(result, nodes).build()))
    }

    /// Moderators see addresses, and subscribers do where the room shows them.
    fn list_subscribers(&self, from: &Jid) -> IqResult {
        let all = self.subscribers().all();
        let is_moderator = self.is_moderator(from);
        if !is_moderator && !all.contains_key(&from.to_bare()) {
            return Err(StanzaCondition::Forbidden.into());
        }
        let has_addresses = is_moderator || self.config().is_non_anonymous;
        Ok(IqResponse::Payload(mucsub::subscriptions_element(all.values().map(|subscriber| {
            (has_addresses.then_some(&*subscriber.person), &*subscriber.nick, subscriber.nodes)
        }))))
    }
}
