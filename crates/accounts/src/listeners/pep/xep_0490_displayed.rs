//! XEP-0490 Message Displayed Synchronization, version 1.0.1: the last message that a person has read in each chat,
//! for all of the person's clients. Each chat is an item of a private node. This module handles the short way to
//! publish one, together with a message (3.5).

use super::PepView;
use crate::user::{IqTarget, ProtocolFeature, RequestOrigin};
use stentor_xml::ElementBuilder;
use stentor_xmpp::ns::{DISPLAYED, PUBSUB};
use stentor_xmpp::{IqType, Stanza};

/// The specification.
pub(super) const FEATURE: ProtocolFeature = ProtocolFeature {
    account_features: &["urn:xmpp:mds:server-assist:0"],
    namespaces: &[PUBSUB],
    ..ProtocolFeature::named("XEP-0490", "Message Displayed Synchronization", "1.0.1")
};

impl PepView<'_> {
    /// Removes the read marker from a message of one of the user's clients, and publishes it. The recipient of the
    /// message does not matter.
    pub(crate) fn extract_displayed_marker(&mut self, message: &mut Stanza) {
        let Some(displayed) = message.child("displayed", DISPLAYED) else { return };
        message.remove(|child| child.is("displayed", DISPLAYED));
        let Some(chat) = message.to() else { return };
        let publish = ElementBuilder::new("pubsub", PUBSUB).open("publish", PUBSUB).attr("node", DISPLAYED);
        let item = publish.open("item", PUBSUB).attr("id", chat.as_str()).child(displayed.root());
        let request = Stanza::iq(IqType::Set, "displayed").with(&item.build());
        // The account sends the request to itself, so no client gets the response.
        let request = request.with_from(self.jid()).with_to(self.jid());
        self.handle_iq(RequestOrigin::Server, IqTarget::OwnAccount, &request);
    }
}
