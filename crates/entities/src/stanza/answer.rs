//! How a room, a node or a service answers an IQ request.

use crate::Hosts;
use stentor_engine::Effects;
use stentor_xml::Element;
use stentor_xmpp::{Stanza, StanzaError};

/// The result of a request that succeeded.
pub(crate) enum Answer {
    /// An empty result.
    Done,
    /// A result with this payload.
    With(Element),
    /// The handler has sent the answer itself, or it is sent later.
    Itself,
}

pub(crate) type Answered = Result<Answer, StanzaError>;

/// A stanza was accepted, or is refused with an error.
pub(crate) type Decided = Result<(), StanzaError>;

/// The stanza that answers a request now, if there is one.
pub(crate) fn reply_to(request: &Stanza, answer: Answered) -> Option<Stanza> {
    match answer {
        Ok(Answer::Done) => Some(request.result_reply(None)),
        Ok(Answer::With(payload)) => Some(request.result_reply(Some(&payload))),
        Ok(Answer::Itself) => None,
        Err(error) => request.error_reply(error),
    }
}

impl Hosts {
    /// Sends the answer to a request.
    pub(crate) fn answer(&self, request: &Stanza, answer: Answered, effects: &mut Effects) {
        reply_to(request, answer).into_iter().for_each(|reply| self.send(reply, effects));
    }

    /// Answers a stanza with an error, unless it must not be answered.
    pub(crate) fn refuse(&self, stanza: &Stanza, error: impl Into<StanzaError>, effects: &mut Effects) {
        self.answer(stanza, Err(error.into()), effects);
    }
}
