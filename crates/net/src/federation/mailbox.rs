//! The mailbox of a task that serves a connection. The entity of a domain sends to it, from any arbiter of any
//! member.

use actix::{Actor, Context, Handler};
use std::net::IpAddr;
use stentor_engine::{EntityEvent, EntityKey, FromSession, SessionKey, StreamEnd};
use stentor_runtime::SessionMessage;
use tokio::sync::mpsc::Sender;

/// A connection as the entity of one domain sees it: like a session.
pub(super) struct DomainBinding {
    pub(super) key: EntityKey,
    session: SessionKey,
    /// The resource with which the connection binds.
    resource: Box<str>,
    /// The other end of the connection.
    peer: IpAddr,
}

impl DomainBinding {
    /// Registers the connection. Messages from the entity are sent to `messages` together with `index`, which
    /// identifies the domain.
    pub(super) fn new(
        key: EntityKey,
        (resource, peer): (Box<str>, IpAddr),
        index: usize,
        messages: Sender<(usize, SessionMessage)>,
    ) -> Option<Self> {
        let mailbox = ConnectionMailbox { index, messages: Some(messages) }.start().recipient();
        let session = stentor_runtime::new_session(mailbox, Some(&key))?;
        Some(Self { key, session, resource, peer })
    }

    /// Asks the entity to send on this connection.
    pub(super) fn bind(&self) {
        let bind = FromSession::Bind { resource: self.resource.clone(), peer: Some(self.peer) };
        stentor_runtime::send(self.key.clone(), EntityEvent::Session(self.session, bind));
    }

    /// Binds again, because the domain has a new entity. That entity responds only when all sessions have attached, so
    /// this one counts as attached before the response.
    pub(super) fn reattach(&self) {
        self.bind();
        stentor_runtime::on_reattached(self.session);
    }

    /// Reports that the connection has ended. `was_closed` is false if it was lost without the end of the stream.
    pub(super) fn unbind(&self, was_closed: bool) {
        let event = match was_closed {
            true => FromSession::Aborted,
            false => FromSession::Detached { attachment: 0, end: StreamEnd::Lost },
        };
        stentor_runtime::send(self.key.clone(), EntityEvent::Session(self.session, event));
        stentor_runtime::remove_session(self.session);
    }
}

/// Receives messages of the entity. If the task is too slow, the connection ends.
struct ConnectionMailbox {
    index: usize,
    messages: Option<Sender<(usize, SessionMessage)>>,
}

impl Actor for ConnectionMailbox {
    type Context = Context<Self>;
}

impl Handler<SessionMessage> for ConnectionMailbox {
    type Result = ();

    fn handle(&mut self, message: SessionMessage, _: &mut Self::Context) {
        if let Some(sender) = &self.messages
            && sender.try_send((self.index, message)).is_err()
        {
            self.messages = None;
        }
    }
}
