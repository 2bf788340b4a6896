//! Logins that the provider of a domain checks, such as a directory.

use super::Session;
use crate::addresses::Attempt;
use crate::limits::GAVE_UP_AFTER;
use actix::fut::{ActorFutureExt, wrap_future};
use actix::{AsyncContext, Context};
use std::sync::Arc;
use std::time::{Duration, Instant};
use stentor_auth::{ProviderLogin, SaslFailure};
use stentor_stream::Postponed;

impl Session {
    /// Has a password or a token checked. A token without a name cannot be guessed, so failures do not bar it.
    pub(super) fn ask_provider(&mut self, login: ProviderLogin, actor: &mut Context<Self>) {
        let attempt = self.unauthenticated.as_mut().map(|one| match &login.account {
            Some(account) => one.begin_attempt(account, Instant::now()),
            None => Attempt::After(Duration::ZERO),
        });
        let Some(Attempt::After(wait)) = attempt else { return self.postpone(Postponed::TooManyFailures) };
        let providers = Arc::clone(&self.services.providers);
        let verdict = async move {
            if wait > Duration::ZERO {
                tokio::time::sleep(wait).await;
            }
            providers.verify(login).await
        };
        self.await_answer(Some(wait), verdict, actor, |verdict, session| {
            session.end_if_barred();
            if verdict == Err(SaslFailure::TemporaryAuthFailure) {
                session.excuse();
            }
            if let Some(stream) = &mut session.stream {
                stream.provided(verdict, &mut session.output);
            }
        });
    }

    /// Waits for an answer. If it needs a provider, `asked_after` is the time until that is asked. If the provider is slow,
    /// the next connection of the address gets the place: it may be for another domain.
    pub(super) fn await_answer<T: 'static>(
        &mut self,
        asked_after: Option<Duration>,
        answer: impl Future<Output = T> + 'static,
        actor: &mut Context<Self>,
        then: impl FnOnce(T, &mut Self) + 'static,
    ) {
        let slow = asked_after.map(|wait| {
            actor.run_later(wait + GAVE_UP_AFTER, |session, _| {
                session.unauthenticated.iter_mut().for_each(|one| one.give_place_back());
            })
        });
        actor.spawn(wrap_future::<_, Self>(answer).map(move |answer, session, actor| {
            if let Some(slow) = slow {
                actor.cancel_future(slow);
            }
            then(answer, session);
            session.answer_given(actor);
        }));
    }

    /// Clients try again and again during an outage. That must not bar their address.
    pub(super) fn excuse(&mut self) {
        self.unauthenticated.iter_mut().for_each(|one| one.excuse());
    }
}
