//! A session that has logged in by certificate lasts only as long as the certificate is trusted (RFC 6120 13.7.2.3).

use super::Session;
use actix::fut::{ActorFutureExt, wrap_future};
use actix::{AsyncContext, Context};
use stentor_auth::Mechanism;
use stentor_xmpp::{StreamCondition, StreamError};

impl Session {
    /// Starts to watch the client's certificate, if the client has logged in by it. Call it once after the
    /// authentication, on the arbiter where the session stays.
    pub(super) fn watch_certificate_login(&mut self, actor: &mut Context<Self>) {
        if self.login.as_ref().is_some_and(|login| login.mechanism == Mechanism::External.name()) {
            self.watch_certificate(actor);
        }
    }

    /// Checks the certificate now, because the handshake may have preceded a reload, and again after each change.
    fn watch_certificate(&mut self, actor: &mut Context<Self>) {
        let Some(user) = &self.user else { return };
        let certificates = &self.services.certificates;
        let mut changes = certificates.client_trust_changes();
        let chain = self.transport.tls().and_then(|connection| connection.peer_certificates());
        if !chain.is_some_and(|chain| certificates.is_client_trusted(chain, user.jid())) {
            tracing::info!(
                account = %user.jid(), address = %self.address,
                "closed a session whose client certificate is no longer trusted"
            );
            let text = "The client certificate is no longer trusted. Ask the administrator for a new one.";
            self.fail(StreamError::new(StreamCondition::Reset).with_text(text));
            self.wake();
            return;
        }
        let changed = async move { changes.changed().await.is_ok() };
        actor.spawn(wrap_future::<_, Self>(changed).map(|has_changed, session, actor| {
            if has_changed {
                session.watch_certificate(actor);
            }
        }));
    }
}
