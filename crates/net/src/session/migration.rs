//! A session moves once. When its account is known, it moves to the arbiter of its user, and stays there. From then
//! on, their messages wake no other thread (see `docs/decisions/0008-a-session-lives-with-its-user.md`).

use super::{ConnectionPhase, Session, SessionParts};
use actix::Actor;
use std::sync::Arc;

/// The target of this module's log events. Operators name it in `log.filter`, so it does not follow the module's path.
const LOG_TARGET: &str = "stentor_net::session::moving";

impl Session {
    /// Moves the connection to the user's arbiter, with its unread input. All output was written before. This actor
    /// ends.
    pub(super) fn move_to_user(&mut self) {
        self.phase = ConnectionPhase::Closed;
        self.is_moving = false;
        let Some(user) = self.user.clone() else { return };
        let transport = match self.transport.detach() {
            Ok(transport) => transport,
            Err(error) => {
                tracing::warn!(
                    target: LOG_TARGET, %error, address = %self.address,
                    "could not move a connection to another thread; the client has to reconnect. If this \
                     continues, check the limit on open files"
                );
                return;
            }
        };
        let services = Arc::clone(&self.services);
        let limits = Arc::clone(&self.limits);
        let stream = self.stream.take();
        let input = std::mem::take(&mut self.input);
        let rate = self.rate.take();
        let websocket = self.websocket.take();
        let address = self.address;
        let connection_guard = self.connection_guard.take();
        let key = user.clone();
        let login = self.login.take();
        stentor_runtime::spawn_at(&key, move |load| {
            let transport = match transport.attach() {
                Ok(transport) => transport,
                Err(error) => {
                    tracing::warn!(
                        target: LOG_TARGET, %error, %address,
                        "could not move a connection to another thread; the client has to reconnect. If \
                         this continues, check the limit on open files"
                    );
                    return;
                }
            };
            let mut session = Self::from(SessionParts {
                services,
                limits,
                transport,
                websocket,
                stream,
                handshake: None,
                input,
                output: Vec::new(),
                user: Some(user),
                rate,
                login,
                unauthenticated: None,
                address,
                connection_guard,
                load,
            });
            // With its authentication, the client may have requested more features (XEP-0388).
            session.needs_poll = true;
            Actor::start(session);
        });
    }
}
