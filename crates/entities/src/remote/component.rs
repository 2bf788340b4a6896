//! A component (XEP-0114): a remote domain that connects by itself, to any member. A session on that member holds its
//! stream.

use super::RemoteDomain;
use super::link::{Open, State};
use crate::hosts::privileged::{announced_delegations, announced_privileges};
use stentor_engine::{Effects, FromSession, LogId, Lost, Now, PeerOrder, SessionKey, ToSession};
use stentor_xmpp::{Condition, Jid, Stanza, StanzaError, StreamCondition};

/// The error for senders while a component is not connected.
pub(super) fn away() -> StanzaError {
    StanzaError::from(Condition::RemoteServerTimeout).with_text("The component is not connected.")
}

impl Open {
    /// Sends a stanza by this connection. A component's connection belongs to a session.
    pub(super) fn send(&self, stanza: Stanza, effects: &mut Effects) {
        match self.session {
            None => effects.peer(PeerOrder::Send(self.link, stanza)),
            Some(session) => {
                let (attachment, stanza) = (self.link.0, stanza.to_bytes());
                let message = ToSession::Outbound { attachment, stanza, entry: None, waiting: LogId(0) };
                effects.session(session, message);
            }
        }
    }

    /// Closes the connection.
    pub(super) fn close(&self, effects: &mut Effects) {
        match self.session {
            None => effects.peer(PeerOrder::Close(self.link)),
            Some(session) => {
                effects.session(session, ToSession::End(StreamCondition::ConnectionTimeout.into()));
            }
        }
    }
}

impl RemoteDomain {
    /// Handles a message of a session: of a component, or of another server that accepts stanzas on a stream that it
    /// opened.
    pub(super) fn session(
        &mut self,
        now: Now,
        session: SessionKey,
        said: &FromSession,
        effects: &mut Effects,
    ) {
        match said {
            FromSession::Bind { resource, .. } if !self.is_component() => {
                self.offered(resource, session, effects)
            }
            FromSession::Bind { resource, .. } => self.bind(now, session, resource, effects),
            FromSession::Gone => self.withdrawn(|it| it == session, effects),
            FromSession::Detached { .. } => {
                self.note_lost(now, session);
                self.withdrawn(|it| it == session, effects);
            }
            _ => {}
        }
    }

    /// The component has connected by this session. No other connection has the same `name`.
    fn bind(&mut self, now: Now, session: SessionKey, name: &str, effects: &mut Effects) {
        if !self.hold_rival(now, session, name, effects) {
            self.attach(now, session, name, effects);
        }
    }

    /// From here on, the component gets its stanzas by this session.
    pub(super) fn attach(&mut self, now: Now, session: SessionKey, name: &str, effects: &mut Effects) {
        let component = self.hosts.components.get(self.domain.as_str());
        let jid = format!("{}/component", self.domain).parse().ok();
        let (Some(component), Some(jid)) = (component.cloned(), jid) else {
            return effects.session(session, ToSession::BindRefused(Condition::ItemNotFound.into()));
        };
        let key = self.key_of_connection(&component.host, name);
        let link = self.links.entry(key).or_default();
        link.give_up();
        self.last.0 += 1;
        let open = Open::new(now, self.last, Some(session));
        effects.session(session, ToSession::Bound { attachment: self.last.0, jid });
        let privileges = component.rights.is_any().then(|| announced_privileges(component.rights));
        let delegations = announced_delegations(&self.hosts, self.domain.as_str());
        for mut message in privileges.into_iter().chain(delegations) {
            let address = |domain| Jid::parse(domain).ok();
            message.set_from(address(&component.host));
            message.set_to(address(self.domain.as_str()));
            open.send(message, effects);
        }
        link.tell_again();
        link.open(open);
    }

    /// The streams of these sessions have ended. Messages that were not acknowledged wait for the next stream. If the
    /// component ends each time at the same stanza, that one is refused. Returns whether one of the streams was in use.
    pub(super) fn unbind(&mut self, is_gone: impl Fn(SessionKey) -> bool, effects: &mut Effects) -> bool {
        let (mut was_open, mut culprits) = (false, Vec::new());
        // The link of one of several connections ends with it, so it cannot remember an earlier failure.
        let has_several = self.connections_max() > 1;
        for link in self.links.values_mut() {
            let State::Open(Open { session: Some(session), under_way, .. }) = &link.state else { continue };
            if !is_gone(*session) {
                continue;
            }
            if !under_way.is_empty() && (link.note_failure() || has_several) {
                culprits.extend(link.blame(&Lost::Cut(away())));
            }
            link.was_cut = link.give_up();
            link.state = State::Idle;
            was_open = true;
        }
        for culprit in culprits {
            let text = "The connection ends each time at this stanza.";
            let why = StanzaError::from(Condition::RemoteServerTimeout).with_text(text);
            self.refuse(culprit, why, effects);
        }
        was_open
    }

    /// True if the remote domain is a component, and not a server.
    pub(super) fn is_component(&self) -> bool {
        self.hosts.components.contains_key(self.domain.as_str())
    }
}
