//! The rule for a host without direct chats: its clients address other people only through a room's messages to all.
//!
//! The sender decides, because only it can tell a client's stanza from one that a backend sends in the account's name.

use crate::user::{User, is_marker};
use stentor_entity_core::stanza::notification_filter::is_mediated_invitation;
use stentor_xmpp::{
    IqType, Jid, MessageType, PresenceType, Stanza, StanzaCondition, StanzaError, StanzaKind, ns,
};

/// True for a text that asks not to be archived (XEP-0334). In a room of two, it would be a direct chat that no backend sees.
fn is_off_the_record(stanza: &Stanza) -> bool {
    stanza.has_child("body", ns::CLIENT)
        && ["no-store", "no-permanent-store"].iter().any(|hint| stanza.has_child(hint, ns::HINTS))
}

impl User {
    /// The error for a client's stanza that others would get outside of a room's archive, if the host has no direct chats.
    pub(in crate::user) fn check_direct_chat(&self, stanza: &Stanza) -> Option<StanzaError> {
        if self.hosts.get(self.jid.domain()).is_none_or(|host| host.has_direct_chats) {
            return None;
        }
        let to = stanza.to()?;
        let is_to_other = to.local().is_some() && to.bare() != self.jid.as_str();
        if !is_to_other {
            return None;
        }
        let text = if self.is_direct(to, stanza) {
            "Your account can write only in rooms."
        } else if is_off_the_record(stanza) {
            "Your account cannot send a text that the room does not archive."
        } else {
            return None;
        };
        Some(StanzaError::new(StanzaCondition::Forbidden).with_text(text))
    }

    /// True for a stanza that brings its sender's words, or a call, to one person.
    fn is_direct(&self, to: &Jid, stanza: &Stanza) -> bool {
        let is_in_local_room = self.hosts.is_room_service(to.domain());
        match stanza.kind() {
            StanzaKind::Message if stanza.is_error() => stanza.has_child("body", ns::CLIENT),
            StanzaKind::Message if is_mediated_invitation(stanza) => true,
            StanzaKind::Message => {
                // RFC 6121 8.5.2.1.1: a person's server refuses a message of this type to the bare address.
                let is_groupchat = stanza.message_type() == MessageType::Groupchat;
                let is_to_room = to.is_bare() && (is_in_local_room || is_groupchat);
                // A marker also marks a backend's message as read.
                !is_to_room && !is_marker(stanza)
            }
            StanzaKind::Presence => match stanza.presence_type() {
                PresenceType::Subscribe => true,
                // To another server, it may be the request to join a room.
                PresenceType::Available | PresenceType::Unavailable => {
                    self.hosts.serves(to.domain()) && !is_in_local_room
                }
                _ => false,
            },
            StanzaKind::Iq => stanza.iq_type() == IqType::Set && !to.is_bare(),
        }
    }
}
