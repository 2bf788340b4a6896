//! A room's notice of an affiliation or of its end reaches a client as two messages: the element for programs, and then
//! the text for people. Conversations hides the text of a message with a status of `muc#user`, and Monal drops a text
//! beside any element of that namespace, except an invitation.
//!
//! It is split only on its way to the client. For the log, the quota, push and webhooks, it is one message.

use crate::user::User;
use crate::user::sessions::StanzaSource;
use bytes::Bytes;
use stentor_engine::Effects;
use stentor_xmpp::{MessageType, Stanza, ns};

impl User {
    /// Returns what the resource at `index` has to get of a message, whose serialized form is `bytes`. If it is such a
    /// notice, its element is sent first, and its text is returned.
    pub(crate) fn split_room_notice(
        &mut self,
        index: usize,
        message: &Stanza,
        bytes: Bytes,
        effects: &mut Effects,
    ) -> Bytes {
        if !self.is_room_notice_with_text(message) {
            return bytes;
        }
        let mut element = message.clone();
        element.remove(|child| ![ns::MUC_USER, ns::DELAY].contains(&child.namespace));
        if let Some(resource) = self.resources.get_mut(index) {
            resource.deliver(element.to_bytes(), StanzaSource::Transient, effects);
        }
        let mut text = message.clone();
        text.remove(|child| child.is("x", ns::MUC_USER));
        text.to_bytes()
    }

    fn is_room_notice_with_text(&self, message: &Stanza) -> bool {
        let is_from_room = message.message_type() == MessageType::Normal
            && message.from().is_some_and(|from| from.is_bare() && self.hosts.is_room_service(from.domain()));
        if !is_from_room || !message.has_child("body", ns::CLIENT) {
            return false;
        }
        let Some(x) = message.child("x", ns::MUC_USER) else { return false };
        x.child("status", ns::MUC_USER).is_some() || x.child("destroy", ns::MUC_USER).is_some()
    }
}
