//! A component that connects while it is connected already. In most cases it has restarted, and the server does not know
//! yet that the older connection is dead. So the component is asked on that connection. If it answers, two programs use
//! the same name, and the newer one is refused. If not, the newer one gets the domain.

use super::RemoteDomain;
use super::limits::RIVAL_TIME;
use super::link::{Open, State};
use stentor_engine::{Effects, Now, SessionKey, ToSession};
use stentor_xmpp::{StreamCondition, StreamError};

/// See the module.
#[derive(Debug)]
pub(super) struct Rival {
    session: SessionKey,
    /// When the older connection counts as dead, on the monotonic clock.
    until: u64,
}

/// Ends the stream of a session, because another one has its name.
fn refuse(session: SessionKey, text: &str, effects: &mut Effects) {
    let error = StreamError::new(StreamCondition::Conflict).with_text(text);
    effects.session(session, ToSession::End(error));
}

impl RemoteDomain {
    /// The session of the component's open connection.
    fn connected(&self) -> Option<SessionKey> {
        self.links.values().find_map(|link| match &link.state {
            State::Open(Open { session, .. }) => *session,
            _ => None,
        })
    }

    /// True if a connection has to wait, because the component has another one that may still work.
    pub(super) fn hold_rival(&mut self, now: Now, session: SessionKey, effects: &mut Effects) -> bool {
        if self.connected().is_none_or(|older| older == session) {
            return false;
        }
        let until = now.monotonic + RIVAL_TIME;
        let before = self.rival.replace(Rival { session, until });
        if let Some(before) = before.filter(|before| before.session != session) {
            refuse(before.session, "The component has connected once more.", effects);
        }
        let domain = self.domain.clone();
        for (from, link) in &mut self.links {
            if let State::Open(open) = &mut link.state {
                open.ping(now, from, domain.as_str(), effects);
            }
        }
        true
    }

    /// The component has answered on its older connection.
    pub(super) fn refuse_rival(&mut self, effects: &mut Effects) {
        if let Some(rival) = self.rival.take() {
            refuse(rival.session, "The component is connected already.", effects);
        }
    }

    /// Gives the domain to the newer connection, if the older one is dead.
    pub(super) fn settle_rival(&mut self, now: Now, effects: &mut Effects) {
        let Some(Rival { session, until }) = self.rival else { return };
        let older = self.connected();
        if older.is_some() && now.monotonic < until {
            return self.look_later(now, until - now.monotonic, effects);
        }
        self.rival = None;
        if let Some(older) = older {
            refuse(older, "The component has connected once more.", effects);
        }
        self.attach(now, session, effects);
    }

    /// These sessions have ended.
    pub(super) fn forget_rival(&mut self, is_gone: impl Fn(SessionKey) -> bool) {
        self.rival.take_if(|rival| is_gone(rival.session));
    }

    /// Lets the newer connection ask the next entity of the domain.
    pub(super) fn pass_rival_on(&self, effects: &mut Effects) {
        if let Some(rival) = &self.rival {
            effects.session(rival.session, ToSession::Reattach);
        }
    }
}
