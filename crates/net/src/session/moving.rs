//! A session moves once. When its account is known, it moves to the arbiter of its user, and stays there. From then
//! on, their messages wake no other thread (see `docs/decisions/0008-a-session-lives-with-its-user.md`).

use super::{Parts, Phase, Session};
use actix::Actor;
use std::sync::Arc;

impl Session {
    /// Moves the connection to the user's arbiter, with its unread input. All output was written before. This actor
    /// ends.
    pub(super) fn move_to_user(&mut self) {
        self.phase = Phase::Over;
        self.is_moving = false;
        let Some(user) = self.user.clone() else { return };
        let transport = match self.transport.leave() {
            Ok(transport) => transport,
            Err(error) => {
                return tracing::warn!(%error, address = %self.address, "could not move a connection to another thread");
            }
        };
        let (services, limits) = (Arc::clone(&self.services), Arc::clone(&self.limits));
        let (stream, input, rate) = (self.stream.take(), std::mem::take(&mut self.input), self.rate.take());
        let (websocket, address, entered) = (self.websocket.take(), self.address, self.entered.take());
        let (key, login) = (user.clone(), self.login.take());
        stentor_runtime::place_at(&key, move |load| {
            let transport = match transport.arrive() {
                Ok(transport) => transport,
                Err(error) => {
                    return tracing::warn!(%error, %address, "could not move a connection to another thread");
                }
            };
            let mut session = Self::from(Parts {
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
                entered,
                load,
            });
            // With its authentication, the client may have requested more features (XEP-0388).
            session.is_settling = true;
            Actor::start(session);
        });
    }
}
