//! Messages that a backend sends in the account's name.

use crate::submission::Submission;
use crate::user::User;
use crate::user::feature::Passing;
use stentor_engine::{Effects, Now, Reply};
use stentor_xmpp::{Condition, Stanza, StanzaError};

impl User {
    /// Sends a submitted message as one of the account's clients would. It is refused if it would not be stored.
    pub(crate) fn submitted(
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
            |this, message, effects| {
                let refused = |text| Err(StanzaError::new(Condition::NotAllowed).with_text(text));
                if this.disabled.is_some() || this.is_closed {
                    return refused("the sender is disabled, or its domain is closed");
                }
                if !this.stores(&message) {
                    return refused(
                        "the message would not be stored: its host has keep = false, or a hint forbids it",
                    );
                }
                if let Some(error) = this.guarded(Passing::Sent, &message) {
                    return Err(error);
                }
                let id = message.id().unwrap_or_default().to_owned();
                this.say_on_behalf(now, message, effects).map(|()| id)
            },
        )
    }
}
