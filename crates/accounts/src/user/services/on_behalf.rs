//! Requests that an operator, a backend or a component sends in the name of an account or a host. They get the response
//! that a client would get.

use crate::user::User;
use crate::user::feature::{IqTarget, StanzaDirection};
use crate::user::iq::RequestOrigin;
use stentor_engine::{CommandReply, Effects, EntityEvent, Now, RequestId};
use stentor_entity_core::node_model::action_element;
use stentor_entity_core::{RouteTarget, protocol};
use stentor_xmpp::{IqType, Stanza, StanzaCondition, StanzaError, ns};

impl User {
    /// Handles the request here, or forwards it to its recipient.
    pub(crate) fn request_on_behalf(
        &mut self,
        now: Now,
        request_id: RequestId,
        xml: &str,
        effects: &mut Effects,
    ) {
        let Ok(mut request) = Stanza::parse(xml) else {
            return effects.reply(request_id, CommandReply::Failed);
        };
        let to = request.to().cloned().unwrap_or_else(|| self.jid.to_jid());
        request.set_from(Some(self.jid.to_jid()));
        request.set_to(Some(to.clone()));
        let is_own = to.as_str() == self.jid.as_str();
        // The data of a disabled or muted account can still be changed.
        let is_sending = !is_own && self.jid.local().is_some() && !self.is_node_management(&request);
        let refusal = if is_sending { self.check_may_send(&mut request).err() } else { None };
        let refusal = refusal.or(protocol::strip(&mut request).err().map(Into::into));
        let refusal = match (
            refusal.or_else(|| self.check_guards(StanzaDirection::Sent, &request)),
            self.hosts.resolve(&to),
        ) {
            (Some(error), _) => error,
            (None, RouteTarget::Unroutable) => StanzaCondition::RemoteServerNotFound.into(),
            (None, route_target) => {
                self.pending_iqs.track_operator_request(request_id, &mut request);
                return match route_target {
                    RouteTarget::Entity(target) if !is_own => {
                        effects.send(self.hosts.handler_key(&request, target), EntityEvent::Relay(request));
                    }
                    _ => self.dispatch_iq(
                        now,
                        RequestOrigin::Operator,
                        IqTarget::for_own_request(&request, &self.hosts),
                        &request,
                        effects,
                    ),
                };
            }
        };
        effects.reply(
            request_id,
            request.error_reply(refusal).map_or(CommandReply::Failed, CommandReply::Response),
        );
    }

    /// Forwards a component's request to the entity that would handle it for a client. The request has its addresses.
    pub(crate) fn send_component_request(
        &self,
        mut request: Stanza,
        effects: &mut Effects,
    ) -> Result<(), StanzaError> {
        self.check_may_send(&mut request)?;
        if let Some(error) = self.check_guards(StanzaDirection::Sent, &request) {
            return Err(error);
        }
        let target = request.to().and_then(|to| self.hosts.entity_of(to));
        let target = target.ok_or(StanzaCondition::RemoteServerNotFound)?;
        effects.send(self.hosts.handler_key(&request, target), EntityEvent::Relay(request));
        Ok(())
    }

    /// Fails if the account is disabled or removed, or if its domain is closed. Applies its mute to the request.
    fn check_may_send(&self, request: &mut Stanza) -> Result<(), StanzaError> {
        let active = self.status().check_active();
        active.map_err(|error| StanzaError::new(StanzaCondition::NotAllowed).with_text(error.to_string()))?;
        self.filter_muted(request)
    }

    /// True if a request to a PubSub service of this server only reads, or creates or deletes a node or a subscription.
    /// These are the account's data, although the service stores them. A closed domain has no service.
    fn is_node_management(&self, request: &Stanza) -> bool {
        let status = self.status();
        let is_to_service = request.to().is_some_and(|to| self.hosts.is_pubsub_service(to.domain()));
        if !status.exists || status.is_closed || !is_to_service {
            return false;
        }
        let Some(payload) = request.payload() else { return false };
        let action = action_element(&payload).map_or("", |action| action.name());
        matches!(
            (payload.namespace(), request.iq_type(), action),
            (ns::PUBSUB | ns::PUBSUB_OWNER, IqType::Get, _)
                | (ns::PUBSUB, IqType::Set, "create" | "subscribe" | "unsubscribe")
                | (ns::PUBSUB_OWNER, IqType::Set, "delete")
        )
    }
}
