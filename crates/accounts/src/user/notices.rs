//! Notices from the server to its user.

use super::User;
use stentor_engine::Effects;
use stentor_xml::ElementBuilder;
use stentor_xmpp::{MessageType, Stanza, ns};

impl User {
    /// Notifies the account's available clients of a limit that was reached, if there is no request to refuse. Without
    /// such a client, the operator is notified.
    pub(super) fn notify_limit(&self, text: &str, effects: &mut Effects) {
        if self.resources.iter().all(|resource| resource.priority().is_none_or(|priority| priority < 0)) {
            return effects.limit_reached(text);
        }
        let mut stanza = Stanza::message(MessageType::Headline).with_from(self.jid.to_domain());
        stanza.push(&ElementBuilder::new("body", ns::CLIENT).text(text).build());
        self.send_copy(&stanza, self.jid.to_jid(), effects);
    }

    /// A request that the server made for the account was refused, so no client waits for the error. An error with a
    /// text names a limit.
    pub(super) fn notify_rejection(&self, reply: &Stanza, effects: &mut Effects) {
        if let Some(text) = reply.error().and_then(|error| error.text) {
            self.notify_limit(&format!("The server could not update your account. {text}"), effects);
        }
    }
}
