//! Shows clients the name of a subscribed room, and whether it is closed. No specification has an element for that, so
//! only a client that has requested the list is told of a change, as only one that has requested the roster gets pushes.

use super::ConversationView;
use crate::user::IqRequest;
use stentor_entity_core::protocol::subscriptions::RoomDetails;
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::BareJid;

const NS: &str = "urn:stentor:inbox:0";
/// The property of a client that has requested the list.
const INTERESTED: &str = "inbox";

fn details_element(room: &str, details: &RoomDetails) -> Element {
    let mut element = ElementBuilder::new("room", NS).attr("jid", room);
    if !details.name.is_empty() {
        element = element.attr("name", &details.name);
    }
    element.attr("closed", details.is_closed.to_string()).build()
}

/// Adds a room's details to the element of its chat, if it has any.
pub(super) fn add_details(
    parent: ElementBuilder,
    room: &str,
    details: Option<&RoomDetails>,
) -> ElementBuilder {
    match details {
        Some(details) => parent.child(details_element(room, details).root()),
        None => parent,
    }
}

impl ConversationView<'_> {
    /// Records that a client has requested the list.
    pub(super) fn record_interest(&mut self, request: &IqRequest<'_>) {
        if let Some(client) = request.origin.client() {
            self.update_client(client, |properties, _| {
                let is_new = properties.get(INTERESTED).is_none();
                properties.set(INTERESTED, Some("1"));
                is_new
            });
        }
    }

    /// Sends a room's new details to the clients that have requested the list.
    pub(super) fn announce_details(&mut self, room: &BareJid, details: &RoomDetails) {
        if self.is_blocked(&room.to_jid()) {
            return;
        }
        for index in 0..self.clients().len() {
            if self.clients().get(index).is_some_and(|client| client.properties.get(INTERESTED).is_some()) {
                self.notify(index, [details_element(room.as_str(), details)]);
            }
        }
    }
}
