//! Replies to stanzas.

use super::{IqType, MessageType, PresenceType, Stanza, StanzaType};
use crate::{StanzaError, StanzaErrorType, ns};
use stentor_xml::Element;

impl Stanza {
    /// The error reply to this stanza, with `to` and `from` swapped and the same id. `None` for an error or a result,
    /// which must never get a reply (RFC 6120 8.3.1).
    #[must_use]
    pub fn error_reply(&self, error: StanzaError) -> Option<Self> {
        let stanza_type = match self.stanza_type {
            StanzaType::Message(MessageType::Error)
            | StanzaType::Presence(PresenceType::Error)
            | StanzaType::Iq(IqType::Error | IqType::Result) => return None,
            StanzaType::Message(_) => StanzaType::Message(MessageType::Error),
            StanzaType::Presence(_) => StanzaType::Presence(PresenceType::Error),
            StanzaType::Iq(_) => StanzaType::Iq(IqType::Error),
        };
        let mut reply = self.reply(stanza_type);
        let mut written = String::new();
        error.write_to(&mut written);
        if let Ok(element) = Element::parse(&written, ns::CLIENT) {
            reply.push(&element);
        }
        Some(reply)
    }

    /// The error that this stanza carries.
    #[must_use]
    pub fn error(&self) -> Option<StanzaError> {
        StanzaError::parse(self.child("error", ns::CLIENT)?.root())
    }

    /// True for an error of the type `wait`, after which the sender should retry (RFC 6120 8.3.2).
    #[must_use]
    pub fn is_temporary_error(&self) -> bool {
        self.is_error() && self.error().is_some_and(|error| error.kind == StanzaErrorType::Wait)
    }

    /// The result of an iq, with `to` and `from` swapped and the same id.
    #[must_use]
    pub fn result_reply(&self, payload: Option<&Element>) -> Self {
        let mut reply = self.reply(StanzaType::Iq(IqType::Result));
        if let Some(payload) = payload {
            reply.push(payload);
        }
        reply
    }

    fn reply(&self, stanza_type: StanzaType) -> Self {
        let mut reply = Self::new(stanza_type);
        reply.to = self.from.clone();
        reply.from = self.to.clone();
        reply.set_id(self.id());
        reply
    }
}
