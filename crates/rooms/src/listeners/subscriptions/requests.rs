//! The requests of MucSub to a room: subscribe, unsubscribe, and list the subscribers.

use super::changes::ChangeNotice;
use super::room::RoomMucSubView;
use crate::room::{JoinRequest, check_role_change};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::subscriptions::{KEEP_NODES_ATTRIBUTE, PendingSubscription};
use stentor_entity_core::room_model::{OccupantRole, RoomAffiliation};
use stentor_entity_core::stanza::mucsub::{self, MucSubNode};
use stentor_entity_core::stanza::response::{IqResponse, IqResult, reply_to};
use stentor_entity_core::transfer::stanza_text;
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{BareJid, IqType, Jid, Stanza, StanzaCondition, StanzaError, ns};

/// The person whom a request is about.
fn target_user(from: &Jid, payload: &Element) -> Result<BareJid, StanzaCondition> {
    let named =
        payload.attribute("jid").map(Jid::parse).transpose().map_err(|_| StanzaCondition::JidMalformed)?;
    Ok(named.as_ref().unwrap_or(from).to_bare())
}

/// True if a request comes from a client of this person, and not from a moderator or a backend.
fn is_client_of(user: &BareJid, from: &Jid) -> bool {
    !from.is_bare() && from.bare() == user.as_str()
}

impl RoomMucSubView<'_> {
    /// Handles a request of MucSub. Returns false for any other.
    pub(super) fn handle_request(&mut self, request: &Stanza) -> bool {
        let is_request = request.to().is_some_and(Jid::is_bare)
            && matches!(request.iq_type(), IqType::Get | IqType::Set)
            && request.child_in(ns::MUCSUB).is_some();
        let payload = if is_request { request.payload() } else { None };
        let Some((payload, from)) = payload.zip(request.from()) else { return false };
        let result = self.respond(request, from, &payload);
        self.send_reply(request, result);
        true
    }

    /// The response to a request of MucSub.
    pub(super) fn respond(&mut self, request: &Stanza, from: &Jid, payload: &Element) -> IqResult {
        match (payload.name(), request.iq_type()) {
            ("subscribe", IqType::Set) => self.handle_subscribe(request, from, payload, None),
            _ if !self.lifecycle().exists() => Err(StanzaCondition::ItemNotFound.into()),
            ("unsubscribe", IqType::Set) => self.handle_unsubscribe(from, payload),
            ("subscriptions", IqType::Get) => self.list_subscribers(from),
            _ => Err(StanzaCondition::BadRequest.into()),
        }
    }

    /// Continues a request to subscribe somebody, whose account has sent its claims.
    pub(super) fn resume_subscribe(&mut self, pending: &PendingSubscription, claims: &Stanza) {
        let Ok(request) = Stanza::parse(&pending.request) else { return };
        let Some((payload, from)) = request.payload().zip(request.from()) else { return };
        let result = if self.lifecycle().exists() {
            self.handle_subscribe(&request, from, &payload, Some(claims))
        } else {
            Err(StanzaCondition::ItemNotFound.into())
        };
        self.send_reply(&request, result);
    }

    fn send_reply(&mut self, request: &Stanza, result: IqResult) {
        if let Some(reply) = reply_to(request, result) {
            self.route(reply);
        }
    }

    fn is_moderator(&self, who: &Jid) -> bool {
        let privileges = self.privileges_of(who);
        privileges.affiliation >= RoomAffiliation::Admin || privileges.role == OccupantRole::Moderator
    }

    /// A subscription is decided like a request to enter. A moderator may subscribe an account of the room's tenant.
    /// `claims` is the message with that account's claims, once the room has it.
    fn handle_subscribe(
        &mut self,
        request: &Stanza,
        from: &Jid,
        payload: &Element,
        claims: Option<&Stanza>,
    ) -> IqResult {
        let user = &target_user(from, payload)?;
        let is_own = from.bare() == user.as_str();
        let is_moderator = self.is_moderator(from);
        let may_name =
            is_moderator && !self.hosts().are_different_tenants(user.domain(), self.jid().domain());
        if !is_own && !may_name {
            return Err(StanzaCondition::Forbidden.into());
        }
        let nick =
            payload.attribute("nick").filter(|nick| !nick.is_empty()).ok_or(StanzaCondition::BadRequest)?;
        let wanted = self.jid().with_resource(nick).map_err(|_| StanzaCondition::JidMalformed)?;
        let address =
            &self.fixed_address(user).unwrap_or_else(|| self.permitted_address(request, user, wanted));
        self.check_subscriber(user)?;
        let is_of_client = is_client_of(user, from);
        if !is_of_client && claims.is_none() && self.needs_claims() {
            self.request_claims(user, &PendingSubscription { request: stanza_text(request) }.to_element());
            return Ok(IqResponse::Deferred);
        }
        let password = if is_moderator && !is_of_client {
            self.config().password()
        } else {
            payload.attribute("password")
        };
        let password = password.map(str::to_owned);
        let join =
            JoinRequest { user, address, password: password.as_deref(), stanza: claims.unwrap_or(request) };
        if !self.authorize_join(join, is_own)? {
            return Ok(IqResponse::Deferred);
        }
        if !self.lifecycle().exists() {
            return Err(StanzaError::new(StanzaCondition::NotAllowed).with_text(
                "A temporary room does not exist without occupants. Join the room before you subscribe.",
            ));
        }
        let keeps_nodes = from.is_bare() && payload.attribute(KEEP_NODES_ATTRIBUTE).is_some();
        let nodes = match self.members().subscriber(user) {
            Some(subscriber) if keeps_nodes => subscriber.nodes | MucSubNode::Messages as u16,
            _ => mucsub::parse_nodes(payload),
        };
        let nick = address.resource();
        let is_new = self.members().subscriber(user).is_none();
        self.store_subscriber(user, nick.to_owned(), nodes);
        self.send_subscription(
            user,
            Some(from),
            if is_new && !is_of_client { ChangeNotice::Text } else { ChangeNotice::None },
        );
        if is_new {
            self.publish_subscriber("subscribe", nick);
        }
        let result = ElementBuilder::new("subscribe", ns::MUCSUB).attr("nick", nick);
        Ok(IqResponse::Payload(mucsub::with_events(result, nodes).build()))
    }

    /// Ending somebody else's subscription needs the same rank as a kick.
    fn handle_unsubscribe(&mut self, from: &Jid, payload: &Element) -> IqResult {
        let user = target_user(from, payload)?;
        if from.bare() != user.as_str() {
            check_role_change(
                self.privileges_of(from),
                self.privileges_of(&user.to_jid()),
                OccupantRole::None,
            )?;
        }
        let notice = if is_client_of(&user, from) { ChangeNotice::None } else { ChangeNotice::Text };
        self.opt_out(user, notice);
        Ok(IqResponse::Empty)
    }

    /// Moderators see addresses, and subscribers do where the room shows them.
    fn list_subscribers(&self, from: &Jid) -> IqResult {
        let is_moderator = self.is_moderator(from);
        let takes_part = is_moderator || self.members().delivery(&from.to_bare()).active().is_some();
        if !takes_part || !self.may_list_members(from) {
            return Err(StanzaCondition::Forbidden.into());
        }
        let has_addresses = is_moderator || self.config().is_non_anonymous;
        let listed = self.members().subscribers().filter(|(.., delivery)| !delivery.is_banned());
        Ok(IqResponse::Payload(mucsub::subscriptions_element(listed.map(|(user, subscriber, _)| {
            (has_addresses.then_some(user.as_str()), &*subscriber.nick, subscriber.nodes)
        }))))
    }
}
