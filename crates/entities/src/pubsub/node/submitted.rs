//! Items that a backend publishes in an account's name.

use super::ServiceNode;
use super::requests::Request;
use crate::pubsub::model::Refusal;
use crate::stanza::answer::Answer;
use crate::submission::Submission;
use stentor_engine::{Effects, Now, Reply};
use stentor_xmpp::{Condition, Stanza, ns};

impl ServiceNode {
    /// Handles a submitted publication with the rights of its sender. The answer has the item's id.
    pub(super) fn submitted(
        &mut self,
        now: Now,
        request: &Stanza,
        submission: Submission,
        effects: &mut Effects,
    ) -> Reply {
        let accept = |this: &mut Self, stanza: Stanza, effects: &mut Effects| {
            this.founded.as_ref().ok_or(Refusal::NoNode)?;
            let (payload, from) = stanza.payload().zip(stanza.from()).ok_or(Condition::BadRequest)?;
            let request =
                Request { now, stanza: &stanza, payload: &payload, who: &from.to_bare(), known: None };
            let Answer::With(result) = this.publish(&request, effects)? else {
                return Err(Condition::InternalServerError.into());
            };
            let item = result.child("publish", ns::PUBSUB).and_then(|it| it.child("item", ns::PUBSUB));
            Ok(item.and_then(|item| item.attribute("id")).unwrap_or_default().to_owned())
        };
        submission.decide(self, |it| &mut it.receipts, now, request, effects, accept)
    }
}
