//! Notices from the server to its user.

use super::User;
use stentor_engine::Effects;
use stentor_xml::ElementBuilder;
use stentor_xmpp::{MessageType, Stanza, ns};

impl User {
    /// Tells the account's available clients of a limit that was reached, if there is no request to refuse.
    pub(super) fn tell_of_limit(&self, text: &str, effects: &mut Effects) {
        let mut stanza = Stanza::message(MessageType::Headline);
        stanza.set_from(Some(self.jid.to_domain().to_jid()));
        stanza.push(&ElementBuilder::new("body", ns::CLIENT).text(text).build());
        self.send_copy(&stanza, self.jid.to_jid(), effects);
    }
}
