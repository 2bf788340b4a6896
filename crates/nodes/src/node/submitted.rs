//! Items that a backend publishes in an account's name.

use super::ServiceNode;
use super::requests::NodeRequest;
use stentor_engine::{CommandReply, Effects, Now};
use stentor_entity_core::node_model::PubSubError;
use stentor_entity_core::stanza::response::IqResponse;
use stentor_entity_core::submission::StanzaSubmission;
use stentor_xmpp::{Stanza, StanzaCondition, ns};

impl ServiceNode {
    /// Handles a submitted publication with the rights of its sender. The response has the item's id.
    pub(super) fn handle_submission(
        &mut self,
        now: Now,
        request: &Stanza,
        submission: StanzaSubmission,
        effects: &mut Effects,
    ) -> CommandReply {
        let accept = |this: &mut Self, stanza: Stanza, effects: &mut Effects| {
            this.creation.as_ref().ok_or(PubSubError::NodeNotFound)?;
            let (payload, from) = stanza.payload().zip(stanza.from()).ok_or(StanzaCondition::BadRequest)?;
            let request = NodeRequest {
                now,
                stanza: &stanza,
                payload: &payload,
                requester: &from.to_bare(),
                relation: None,
            };
            let IqResponse::Payload(result) = this.publish(&request, effects)? else {
                return Err(StanzaCondition::InternalServerError.into());
            };
            let item =
                result.child("publish", ns::PUBSUB).and_then(|publish| publish.child("item", ns::PUBSUB));
            Ok(item.and_then(|item| item.attribute("id")).unwrap_or_default().to_owned())
        };
        submission.process(self, |node| &mut node.receipts, now, request, effects, accept)
    }
}
