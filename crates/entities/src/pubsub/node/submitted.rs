//! Items that a backend publishes in an account's name.

use super::ServiceNode;
use super::requests::{Answer, Request};
use crate::pubsub::model::{Refusal, verb_of};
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
        submission.decide(
            self,
            |it| &mut it.receipts,
            now,
            request,
            effects,
            |this, stanza, effects| {
                this.founded.as_ref().ok_or(Refusal::NoNode)?;
                let (payload, from) = stanza.payload().zip(stanza.from()).ok_or(Condition::BadRequest)?;
                let verb = verb_of(&payload).ok_or(Condition::BadRequest)?;
                let request =
                    Request { now, stanza: &stanza, payload: &payload, who: &from.to_bare(), known: None };
                let Answer::With(result) = this.publish(&request, verb, effects)? else {
                    return Err(Condition::InternalServerError.into());
                };
                let item = result.child("publish", ns::PUBSUB).and_then(|it| it.child("item", ns::PUBSUB));
                Ok(item.and_then(|item| item.attribute("id")).unwrap_or_default().to_owned())
            },
        )
    }
}
