//! Logins that the provider of a domain checks, such as a directory.

use super::Session;
use crate::addresses::LoginDecision;
use crate::limits::SERVER_WAIT_EXEMPTION_MIN;
use actix::fut::{ActorFutureExt, wrap_future};
use actix::{AsyncContext, Context};
use std::sync::Arc;
use std::time::{Duration, Instant};
use stentor_auth::{ProviderLogin, SaslFailure};
use stentor_stream::PostponeReason;

impl Session {
    /// Has the provider check a password or a token. A signed token, or one without a name, cannot be guessed, so
    /// earlier failures do not block it.
    pub(super) fn check_with_provider(&mut self, login: ProviderLogin, actor: &mut Context<Self>) {
        let is_signed = self.services.providers.uses_signed_tokens(&login.domain);
        let login_decision = self.unauthenticated.as_mut().map(|guard| match &login.account {
            Some(account) if !is_signed => guard.begin_attempt(account, Instant::now()),
            _ => LoginDecision::AllowedAfter(Duration::ZERO),
        });
        let Some(LoginDecision::AllowedAfter(wait)) = login_decision else {
            self.postpone_login(PostponeReason::TooManyFailures);
            return;
        };
        let providers = Arc::clone(&self.services.providers);
        let services = Arc::clone(&self.services);
        let admission = async move {
            if wait > Duration::ZERO {
                tokio::time::sleep(wait).await;
            }
            let account = providers.verify(login).await?;
            // Read afterwards, because this login may have created the account, or ended its generation.
            match services.runtime.login_records(&account, None).await {
                Ok(records) => Ok((account, records)),
                Err(_) => Err(SaslFailure::TemporaryAuthFailure),
            }
        };
        self.await_response(Some(wait), admission, actor, |admission, session| {
            session.end_if_blocked();
            if let Ok((account, records)) = &admission {
                session.set_login_basis(account.clone(), None, records);
            }
            let verdict = admission.map(|(account, _)| account);
            if verdict == Err(SaslFailure::TemporaryAuthFailure) {
                session.exempt_address();
            }
            // With OAUTHBEARER a challenge precedes the failure, and a client may leave without responding to it.
            if verdict.as_ref().is_err_and(|failure| failure.follows_verification())
                && let Some(guard) = &mut session.unauthenticated
            {
                guard.record_verified_refusal();
            }
            if let Some(stream) = &mut session.stream {
                stream.on_provider_verdict(verdict, &mut session.output);
            }
        });
    }

    /// Waits for a response. If it needs a provider, `provider_delay` is the time until the provider is queried. If the
    /// provider is slow, the next connection of the address gets the permit, because it may be for another domain.
    pub(super) fn await_response<T: 'static>(
        &mut self,
        provider_delay: Option<Duration>,
        response: impl Future<Output = T> + 'static,
        actor: &mut Context<Self>,
        on_response: impl FnOnce(T, &mut Self) + 'static,
    ) {
        let release_timer = provider_delay.map(|wait| {
            actor.run_later(wait + SERVER_WAIT_EXEMPTION_MIN, |session, _| {
                if let Some(guard) = &mut session.unauthenticated {
                    guard.release_permit();
                }
            })
        });
        actor.spawn(wrap_future::<_, Self>(response).map(move |response, session, actor| {
            if let Some(release_timer) = release_timer {
                actor.cancel_future(release_timer);
            }
            on_response(response, session);
            session.continue_stream(actor);
        }));
    }

    /// Keeps this connection from counting against its address. Clients retry during an outage, and that must not block
    /// their address.
    pub(super) fn exempt_address(&mut self) {
        if let Some(guard) = &mut self.unauthenticated {
            guard.exempt();
        }
    }
}
