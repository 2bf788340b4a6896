//! Requests that entities pass to the server, such as the commands of an administrator's client.

use crate::start::{RuntimeHandle, RuntimeShared};
use stentor_engine::EntityEvent;
use stentor_xmpp::Stanza;

/// Receives a request. It can be called on an arbiter, and must not block.
pub type CallHandler = Box<dyn Fn(Stanza) + Send + Sync>;

impl RuntimeShared {
    /// Sets the function that receives the requests, including those that entities have made since the start.
    pub fn set_call_handler(&self, receiver: CallHandler) {
        self.call_handler.set(receiver);
    }
}

impl RuntimeHandle {
    /// Sends the response to an entity's call to the client, account or room that it names, on any member.
    pub fn respond_to_call(&self, response: Stanza) {
        if let Some(key) = response.to().and_then(|to| self.hosts().entity_or_host(to)) {
            self.shared.dispatch(key, EntityEvent::Relay(response));
        }
    }
}
