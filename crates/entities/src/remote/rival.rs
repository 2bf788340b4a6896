//! A component that connects while it has all the connections that it may have. In most cases it has restarted, and the
//! server does not know yet that an older connection is dead. So the component is asked on each of them. If all answer, too
//! many programs use the same name, and the newer connection is refused. If not, it takes the place of a silent one.

use super::RemoteDomain;
use super::limits::RIVAL_TIME;
use super::link::{Open, State};
use std::collections::VecDeque;
use stentor_engine::{Effects, Now, PeerLink, SessionKey, ToSession};
use stentor_xmpp::{StreamCondition, StreamError};

#[derive(Debug, Default)]
pub(super) struct Rivals {
    /// The sessions of the newer connections, with their names. There are no more than the component may have.
    waiting: VecDeque<(SessionKey, Box<str>)>,
    /// The older connections that have not answered.
    silent: Vec<PeerLink>,
    /// When these count as dead, on the monotonic clock.
    until: u64,
}

/// Ends the stream of a session, because another one has its place.
fn refuse(session: SessionKey, text: &str, effects: &mut Effects) {
    let error = StreamError::new(StreamCondition::Conflict).with_text(text);
    effects.session(session, ToSession::End(error));
}

impl RemoteDomain {
    /// The sessions of the component's open connections.
    fn connected(&self) -> impl Iterator<Item = SessionKey> {
        self.links.values().filter_map(|link| match &link.state {
            State::Open(Open { session, .. }) => *session,
            _ => None,
        })
    }

    fn has_free_place(&self) -> bool {
        self.connected().count() < self.connections_max()
    }

    /// True if a connection has to wait, because the component has others that may still work.
    pub(super) fn hold_rival(
        &mut self,
        now: Now,
        session: SessionKey,
        name: &str,
        effects: &mut Effects,
    ) -> bool {
        if self.has_free_place() || self.connected().any(|older| older == session) {
            return false;
        }
        self.forget_rival(|it| it == session);
        if self.rivals.waiting.len() >= self.connections_max()
            && let Some((before, _)) = self.rivals.waiting.pop_front()
        {
            refuse(before, "The component has connected once more.", effects);
        }
        self.rivals.waiting.push_back((session, name.into()));
        self.rivals.until = now.monotonic + RIVAL_TIME;
        self.rivals.silent.clear();
        for (from, link) in &mut self.links {
            if let State::Open(open) = &mut link.state {
                open.ping(now, from, self.domain.as_str(), effects);
                self.rivals.silent.push(open.link);
            }
        }
        true
    }

    /// The component has answered on this older connection. The newer ones are refused once it has done so on all.
    pub(super) fn refuse_rivals(&mut self, answered: PeerLink, effects: &mut Effects) {
        self.rivals.silent.retain(|link| *link != answered);
        if self.rivals.silent.is_empty() {
            self.refuse_waiting(effects);
        }
    }

    fn refuse_waiting(&mut self, effects: &mut Effects) {
        for (session, _) in std::mem::take(&mut self.rivals.waiting) {
            let text = match self.connections_max() {
                1 => "The component is connected already.".to_owned(),
                most => format!("The limit of connections of the component is {most}."),
            };
            refuse(session, &text, effects);
        }
    }

    /// Gives the places of dead connections to newer ones.
    pub(super) fn settle_rivals(&mut self, now: Now, effects: &mut Effects) {
        if self.rivals.waiting.is_empty() {
            return;
        }
        let is_over = now.monotonic >= self.rivals.until;
        if is_over {
            self.end_silent(effects);
        }
        while self.has_free_place()
            && let Some((session, name)) = self.rivals.waiting.pop_front()
        {
            self.attach(now, session, &name, effects);
        }
        if is_over {
            self.refuse_waiting(effects);
        } else if !self.rivals.waiting.is_empty() {
            self.look_later(now, self.rivals.until - now.monotonic, effects);
        }
    }

    fn end_silent(&mut self, effects: &mut Effects) {
        for link in self.links.values_mut() {
            if let State::Open(Open { link: number, session: Some(session), .. }) = &link.state
                && self.rivals.silent.contains(number)
            {
                refuse(*session, "The component has connected once more.", effects);
                link.give_up();
            }
        }
    }

    /// These sessions have ended.
    pub(super) fn forget_rival(&mut self, is_gone: impl Fn(SessionKey) -> bool) {
        self.rivals.waiting.retain(|(session, _)| !is_gone(*session));
    }

    /// Lets the newer connections ask the next entity of the domain.
    pub(super) fn pass_rival_on(&self, effects: &mut Effects) {
        self.rivals.waiting.iter().for_each(|(session, _)| effects.session(*session, ToSession::Reattach));
    }
}
