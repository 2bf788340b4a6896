//! Requests that an operator or a backend sends in the name of an account or a host. They get the answer that a client would get.

use crate::user::User;
use crate::user::feature::{Asked, Passing};
use crate::user::iq::Origin;
use crate::{Responsible, protocol};
use stentor_engine::{Ask, Effects, Event, Now, Reply};
use stentor_xmpp::{Condition, Stanza, StanzaError};

impl User {
    /// Answers the request, or sends it on.
    pub(crate) fn ask_on_behalf(&mut self, now: Now, ask: Ask, xml: &str, effects: &mut Effects) {
        let Ok(mut request) = Stanza::parse(xml) else { return effects.reply(ask, Reply::Failed) };
        let to = request.to().cloned().unwrap_or_else(|| self.jid.to_jid());
        request.set_from(Some(self.jid.to_jid()));
        request.set_to(Some(to.clone()));
        let is_own = to.as_str() == self.jid.as_str();
        // A disabled account's data can still be changed, but it sends nothing.
        let stopped = self.standing().may_act().err().filter(|_| !is_own && self.jid.local().is_some());
        let refusal = stopped.map(|it| StanzaError::new(Condition::NotAllowed).with_text(it.to_string()));
        let refusal = refusal.or(protocol::strip(&mut request).err().map(Into::into));
        let refusal =
            match (refusal.or_else(|| self.guarded(Passing::Sent, &request)), self.hosts.responsible(&to)) {
                (Some(error), _) => error,
                (None, Responsible::Nobody) => Condition::RemoteServerNotFound.into(),
                (None, responsible) => {
                    self.waiting.await_answer(ask, &mut request);
                    return match responsible {
                        Responsible::Entity(target) if !is_own => {
                            effects.send(self.hosts.named_in(&request, target), Event::Relay(request));
                        }
                        _ => self.ask(
                            now,
                            Origin::Operator,
                            Asked::by_own(&request, &self.hosts),
                            &request,
                            effects,
                        ),
                    };
                }
            };
        effects.reply(ask, request.error_reply(refusal).map_or(Reply::Failed, Reply::Answer));
    }
}
