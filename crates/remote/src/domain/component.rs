//! A component (XEP-0114): a remote domain that connects by itself, to any member. A session on that member holds its
//! stream.

use super::RemoteDomain;
use super::link::RemoteLinkState;
use super::peer_connection::PeerConnection;
use stentor_engine::{Effects, FromSession, LogId, Now, PeerCommand, PeerDisconnect, SessionKey, ToSession};
use stentor_entity_core::hosts::privileged::{delegation_advertisement, privilege_advertisement};
use stentor_xmpp::{Jid, Stanza, StanzaCondition, StanzaError, StreamCondition};

/// The error for senders while a component is not connected.
pub(super) fn not_connected_error() -> StanzaError {
    StanzaError::from(StanzaCondition::RemoteServerTimeout)
        .with_text("The component is not connected. Try again later, or tell the administrator.")
}

impl PeerConnection {
    /// Sends a stanza by this connection. A component's connection belongs to a session.
    pub(super) fn send(&self, stanza: Stanza, effects: &mut Effects) {
        match self.session {
            None => effects.send_peer_command(PeerCommand::Send(self.link, stanza)),
            Some(session) => {
                let attachment = self.link.0;
                let stanza = stanza.to_bytes();
                let message = ToSession::Outbound { attachment, stanza, entry: None, waiting: LogId(0) };
                effects.send_to_session(session, message);
            }
        }
    }

    /// Closes the connection.
    pub(super) fn close(&self, effects: &mut Effects) {
        match self.session {
            None => effects.send_peer_command(PeerCommand::Close(self.link)),
            Some(session) => {
                effects.send_to_session(session, ToSession::End(StreamCondition::ConnectionTimeout.into()));
            }
        }
    }
}

impl RemoteDomain {
    /// Handles a message of a session: of a component, or of another server that accepts stanzas on a stream that it
    /// opened.
    pub(super) fn on_session_event(
        &mut self,
        now: Now,
        session: SessionKey,
        message: &FromSession,
        effects: &mut Effects,
    ) {
        match message {
            FromSession::Bind { resource, .. } if !self.is_component() => {
                self.on_bidi_offer(resource, session, effects)
            }
            FromSession::Bind { resource, .. } => self.bind(now, session, resource, effects),
            FromSession::Aborted => self.on_bidi_closed(|other| other == session, effects),
            FromSession::Detached { .. } => {
                self.on_bidi_lost(now, session);
                self.on_bidi_closed(|other| other == session, effects);
            }
            _ => {}
        }
    }

    /// The component has connected by this session. No other connection has the same `name`.
    fn bind(&mut self, now: Now, session: SessionKey, name: &str, effects: &mut Effects) {
        if !self.hold_conflicting(now, session, name, effects) {
            self.attach(now, session, name, effects);
        }
    }

    /// From here on, the component gets its stanzas by this session.
    pub(super) fn attach(&mut self, now: Now, session: SessionKey, name: &str, effects: &mut Effects) {
        let component = self.hosts.components.get(self.domain.as_str());
        let jid = format!("{}/component", self.domain).parse().ok();
        let (Some(component), Some(jid)) = (component.cloned(), jid) else {
            effects.send_to_session(session, ToSession::BindRejected(StanzaCondition::ItemNotFound.into()));
            return;
        };
        let key = self.connection_key(&component.host, name);
        let link = self.links.entry(key).or_default();
        link.requeue_in_flight();
        self.last_connection.0 += 1;
        let connection = PeerConnection::new(now, self.last_connection, Some(session));
        effects.send_to_session(session, ToSession::Bound { attachment: self.last_connection.0, jid });
        let privileges =
            component.privileges.has_any().then(|| privilege_advertisement(component.privileges));
        let delegations = delegation_advertisement(&self.hosts, self.domain.as_str());
        for mut message in privileges.into_iter().chain(delegations) {
            let address = |domain| Jid::parse(domain).ok();
            message.set_from(address(&component.host));
            message.set_to(address(self.domain.as_str()));
            connection.send(message, effects);
        }
        link.resend_presence();
        link.on_connected(connection);
    }

    /// The streams of these sessions have ended. Messages that were not acknowledged wait for the next stream. If the
    /// component ends each time at the same stanza, that one is refused. Returns whether one of the streams was in use.
    pub(super) fn unbind(&mut self, is_closed: impl Fn(SessionKey) -> bool, effects: &mut Effects) -> bool {
        let mut was_open = false;
        let mut culprits = Vec::new();
        // The link of one of several connections ends with it, so it cannot remember an earlier failure.
        let has_several = self.connections_max() > 1;
        for link in self.links.values_mut() {
            let RemoteLinkState::Open(PeerConnection { session: Some(session), in_flight, .. }) = &link.state
            else {
                continue;
            };
            if !is_closed(*session) {
                continue;
            }
            if !in_flight.is_empty() && (link.record_failure() || has_several) {
                culprits.extend(link.blame(&PeerDisconnect::Interrupted(not_connected_error())));
            }
            link.was_interrupted = link.requeue_in_flight();
            link.state = RemoteLinkState::Idle;
            was_open = true;
        }
        for culprit in culprits {
            let text = "The connection is closed every time this stanza is sent, so it cannot be delivered.";
            let why = StanzaError::from(StanzaCondition::RemoteServerTimeout).with_text(text);
            self.reject(culprit, why, effects);
        }
        was_open
    }

    /// True if the remote domain is a component, and not a server.
    pub(super) fn is_component(&self) -> bool {
        self.hosts.components.contains_key(self.domain.as_str())
    }
}
