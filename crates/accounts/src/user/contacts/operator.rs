//! The contact requests and the presence of an account, as operators read and change them.

use super::rfc_6121_subscription::SubscriptionType;
use super::subscribing::SubscriptionActor;
use crate::user::iq::{HandlerResponse, HandlerResult, IqRequest, respond_with};
use crate::user::{Resource, User};
use stentor_engine::Effects;
use stentor_entity_core::admin_tasks::truncate_text;
use stentor_entity_core::protocol::contacts::{ClientPresence, ContactRequest, DeclineRequest, PresenceList};
use stentor_entity_core::protocol::{InternalElement, is_internal};
use stentor_xml::ElementBuilder;
use stentor_xmpp::{Stanza, StanzaCondition, StanzaError, ns};

/// The size of a status in a list. One user must not fill a response that is about many.
const STATUS_BYTES_MAX: usize = 1_024;
/// The size of the payload of one client's presence in a list, for the same reason.
const PAYLOAD_BYTES_MAX: usize = 16 * 1_024;

impl User {
    /// Appends the requests that the account's clients would be shown to the result of a roster query.
    pub(super) fn write_requests(&self, mut query: ElementBuilder) -> ElementBuilder {
        for request in self.pending_requests() {
            let Some(sender) = request.from() else { continue };
            let listed = ContactRequest { jid: sender.bare().to_owned(), status: status_of(&request) };
            query = query.child(listed.to_element().root());
        }
        query
    }

    /// Denies a subscription request, as a client would (RFC 6121 3.1.4). The contact may be blocked.
    pub(super) fn decline_request(
        &mut self,
        request: &IqRequest<'_>,
        effects: &mut Effects,
    ) -> HandlerResult {
        let DeclineRequest { jid: contact } = request.decode::<DeclineRequest>()?;
        let item = self.roster.own_item(&contact);
        if !item.subscription.state.is_pending_in() {
            let text = format!("no request of {contact} waits for the answer of {}", self.jid);
            return Err(StanzaError::new(StanzaCondition::ItemNotFound).with_text(text));
        }
        let change = item.subscription.outbound(SubscriptionType::Unsubscribed);
        self.send_subscription_to(request.now, &contact, SubscriptionType::Unsubscribed, effects);
        self.set_subscription(
            request.now,
            item,
            change.subscription,
            change.push,
            SubscriptionActor::Account,
            effects,
        );
        Ok(HandlerResponse::Empty)
    }

    /// Responds with the presence of each available client.
    pub(super) fn list_presence(&self) -> HandlerResult {
        respond_with(&PresenceList { clients: self.resources.iter().filter_map(client_presence).collect() })
    }
}

fn client_presence(resource: &Resource) -> Option<ClientPresence> {
    let presence = &resource.presence.as_ref()?.stanza;
    let show = presence.child_text("show").map(|show| show.trim().to_owned());
    Some(ClientPresence {
        resource: resource.name().to_owned(),
        show: show.filter(|show| matches!(show.as_str(), "away" | "chat" | "dnd" | "xa")),
        status: status_of(presence),
        payload: payload_of(presence),
    })
}

fn status_of(presence: &Stanza) -> Option<String> {
    presence.child_text("status").map(|status| truncate_text(&status, STATUS_BYTES_MAX))
}

/// The extended content of a presence (RFC 6121 4.7.3), with an element in each text. `None` if it is too large.
fn payload_of(presence: &Stanza) -> Option<Vec<String>> {
    let mut payload = Vec::new();
    let mut bytes = 0;
    for child in presence.children() {
        if child.namespace == ns::CLIENT || is_internal(child.namespace) {
            continue;
        }
        let mut xml = String::new();
        presence.element(child).write_to("", &mut xml);
        bytes += xml.len();
        if bytes > PAYLOAD_BYTES_MAX {
            return None;
        }
        payload.push(xml);
    }
    Some(payload)
}
