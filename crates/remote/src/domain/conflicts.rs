//! Handles a component that connects while it has all the connections that it may have. In most cases it has restarted,
//! and the server does not know yet that an older connection is dead. So the component is pinged on each of them. If
//! all respond, too many programs use the same name, and the newer connection is refused. Otherwise it replaces an
//! unresponsive one.

use super::RemoteDomain;
use super::limits::CONFLICT_PROBE_TIMEOUT;
use super::link::RemoteLinkState;
use super::peer_connection::PeerConnection;
use std::collections::VecDeque;
use stentor_engine::{Effects, Now, PeerConnectionId, SessionKey, ToSession};
use stentor_xmpp::{StreamCondition, StreamError};

#[derive(Debug, Default)]
pub(super) struct ConflictingConnections {
    /// The sessions of the newer connections, with their names. There are no more than the component may have.
    waiting: VecDeque<(SessionKey, Box<str>)>,
    /// The older connections that have not responded.
    unresponsive: Vec<PeerConnectionId>,
    /// When these count as dead, on the monotonic clock.
    deadline: u64,
}

/// Ends the stream of a session, because it conflicts with another one.
fn reject(session: SessionKey, text: &str, effects: &mut Effects) {
    let error = StreamError::new(StreamCondition::Conflict).with_text(text);
    effects.send_to_session(session, ToSession::End(error));
}

impl RemoteDomain {
    /// The sessions of the component's open connections.
    fn connected_sessions(&self) -> impl Iterator<Item = SessionKey> {
        self.links.values().filter_map(|link| match &link.state {
            RemoteLinkState::Open(PeerConnection { session, .. }) => *session,
            _ => None,
        })
    }

    fn has_connection_capacity(&self) -> bool {
        self.connected_sessions().count() < self.connections_max()
    }

    /// True if a connection has to wait, because the component has others that may still work.
    pub(super) fn hold_conflicting(
        &mut self,
        now: Now,
        session: SessionKey,
        name: &str,
        effects: &mut Effects,
    ) -> bool {
        if self.has_connection_capacity() || self.connected_sessions().any(|older| older == session) {
            return false;
        }
        self.remove_conflicting(|other| other == session);
        if self.conflicts.waiting.len() >= self.connections_max()
            && let Some((before, _)) = self.conflicts.waiting.pop_front()
        {
            reject(before, "A newer connection of this component has replaced this one.", effects);
        }
        self.conflicts.waiting.push_back((session, name.into()));
        self.conflicts.deadline = now.monotonic + CONFLICT_PROBE_TIMEOUT;
        self.conflicts.unresponsive.clear();
        for (from, link) in &mut self.links {
            if let RemoteLinkState::Open(open) = &mut link.state {
                open.ping(now, from, self.domain.as_str(), effects);
                self.conflicts.unresponsive.push(open.link);
            }
        }
        true
    }

    /// The component has responded on this older connection. The newer ones are refused once it has done so on all.
    pub(super) fn reject_conflicting(&mut self, responded: PeerConnectionId, effects: &mut Effects) {
        self.conflicts.unresponsive.retain(|link| *link != responded);
        if self.conflicts.unresponsive.is_empty() {
            self.reject_waiting(effects);
        }
    }

    fn reject_waiting(&mut self, effects: &mut Effects) {
        for (session, _) in std::mem::take(&mut self.conflicts.waiting) {
            let text = match self.connections_max() {
                1 => "The component is already connected. Close its other connection first.".to_owned(),
                most => {
                    format!("The component can have at most {most} connections. Close one of them first.")
                }
            };
            reject(session, &text, effects);
        }
    }

    /// Replaces dead connections by newer ones.
    pub(super) fn resolve_conflicts(&mut self, now: Now, effects: &mut Effects) {
        if self.conflicts.waiting.is_empty() {
            return;
        }
        let is_over = now.monotonic >= self.conflicts.deadline;
        if is_over {
            self.close_unresponsive(effects);
        }
        while self.has_connection_capacity()
            && let Some((session, name)) = self.conflicts.waiting.pop_front()
        {
            self.attach(now, session, &name, effects);
        }
        if is_over {
            self.reject_waiting(effects);
        } else if !self.conflicts.waiting.is_empty() {
            Self::schedule_poll(self.conflicts.deadline - now.monotonic, effects);
        }
    }

    fn close_unresponsive(&mut self, effects: &mut Effects) {
        for link in self.links.values_mut() {
            if let RemoteLinkState::Open(PeerConnection { link: number, session: Some(session), .. }) =
                &link.state
                && self.conflicts.unresponsive.contains(number)
            {
                reject(*session, "A newer connection of this component has replaced this one.", effects);
                link.requeue_in_flight();
            }
        }
    }

    /// Forgets the waiting connections of sessions that have ended.
    pub(super) fn remove_conflicting(&mut self, is_closed: impl Fn(SessionKey) -> bool) {
        self.conflicts.waiting.retain(|(session, _)| !is_closed(*session));
    }

    /// Lets the newer connections ask the next entity of the domain.
    pub(super) fn hand_over_conflicting(&self, effects: &mut Effects) {
        for (session, _) in self.conflicts.waiting.iter() {
            effects.send_to_session(*session, ToSession::Reattach);
        }
    }
}
