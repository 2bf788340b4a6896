//! Requests that entities pass to the server, such as the commands of an administrator's client.

use crate::start::{Administration, Shared};
use stentor_engine::Event;
use stentor_xmpp::Stanza;

/// Receives a request. It is called on an arbiter, and must not block.
pub type OnCall = Box<dyn Fn(Stanza) + Send + Sync>;

impl Shared {
    /// Sets the function that receives the requests from now on.
    pub fn on_call(&self, receiver: OnCall) {
        // Only the first call counts.
        let _ = self.called.set(receiver);
    }
}

impl Administration {
    /// Sends the answer to such a request to the client, account or room that it names, on whichever member that is.
    pub fn answer_call(&self, answer: Stanza) {
        if let Some(key) = answer.to().and_then(|to| self.hosts().reader_of(to)) {
            self.shared.dispatch(key, Event::Relay(answer));
        }
    }
}
