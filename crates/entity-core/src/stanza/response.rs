//! The responses of rooms, nodes and services to IQ requests.

use crate::Hosts;
use stentor_engine::Effects;
use stentor_xml::Element;
use stentor_xmpp::{Stanza, StanzaError};

/// The result of a request that succeeded.
pub enum IqResponse {
    /// An empty result.
    Empty,
    /// A result with this payload.
    Payload(Element),
    /// The handler has sent the response itself, or it is sent later.
    Deferred,
}

/// The response to a request, or the error that refuses it.
pub type IqResult = Result<IqResponse, StanzaError>;

/// A stanza was accepted, or is refused with an error.
pub type StanzaResult = Result<(), StanzaError>;

/// The stanza with the immediate response to a request, if there is one.
pub fn reply_to(request: &Stanza, response: IqResult) -> Option<Stanza> {
    match response {
        Ok(IqResponse::Empty) => Some(request.result_reply(None)),
        Ok(IqResponse::Payload(payload)) => Some(request.result_reply(Some(&payload))),
        Ok(IqResponse::Deferred) => None,
        Err(error) => request.error_reply(error),
    }
}

impl Hosts {
    /// Sends the response to a request.
    pub fn respond(&self, request: &Stanza, response: IqResult, effects: &mut Effects) {
        if let Some(reply) = reply_to(request, response) {
            self.send(reply, effects);
        }
    }

    /// Responds to a stanza with an error, unless it must not get a response.
    pub fn reject(&self, stanza: &Stanza, error: impl Into<StanzaError>, effects: &mut Effects) {
        self.respond(stanza, Err(error.into()), effects);
    }
}
