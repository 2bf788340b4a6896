//! The state of a resource that its session, or the next owner of the account, continues with.

use super::resource::{Available, Management, Resource};
use super::unacknowledged::Pending;
use stentor_engine::{Attach, Effects, Heard, LogId, Managed, SessionKey, Snapshot, ToSession};

impl Resource {
    /// The state that the next user needs if this one is lost.
    pub(crate) fn snapshot(&self) -> Snapshot {
        let managed = |management: &Management| Managed {
            stream: management.stream,
            is_resumable: management.is_resumable,
            max: management.max,
            unmanaged: management.unmanaged,
        };
        let mut switches = self.switches.clone();
        self.heard.iter().for_each(|heard| heard.put(&mut switches));
        Snapshot {
            since: self.since,
            presence: self.presence.as_ref().map(|presence| presence.stanza.clone()),
            is_interested: self.is_interested,
            directed: self.directed.clone(),
            management: self.management.as_deref().map(managed),
            reached: self.reached,
            switches,
        }
    }

    /// Its session, and the data that the session would hand over, if the stream is managed. There is no session
    /// while the stream waits to be resumed.
    pub(crate) fn managed(&self, taken: impl FnOnce() -> Vec<LogId>) -> Option<(Option<SessionKey>, Attach)> {
        let management = self.management.as_ref().filter(|m| m.is_resumable || self.session.is_some())?;
        let attach = Attach {
            attachment: self.attachment,
            jid: self.jid.clone(),
            peer: self.peer,
            snapshot: self.snapshot(),
            confirmed: self.handled,
            unconfirmed: Vec::new(),
            acknowledged: management.queue.acknowledged(),
            unacknowledged: management.queue.iter().map(Pending::copy).collect(),
            taken: taken(),
        };
        Some((self.session, attach))
    }

    /// Restores the state from a snapshot.
    pub(crate) fn restore(&mut self, snapshot: Snapshot) {
        self.since = if snapshot.since == 0 { self.since } else { snapshot.since };
        self.presence = snapshot.presence.and_then(Available::of).map(Box::new);
        self.notes.is_greeted = self.presence.is_some();
        self.is_interested = snapshot.is_interested;
        self.directed = snapshot.directed;
        self.reached = snapshot.reached;
        self.switches = snapshot.switches;
        self.heard = Heard::take(&mut self.switches);
    }

    /// Sends the current state to the session, which keeps it.
    pub(crate) fn show(&self, effects: &mut Effects) {
        if let Some(session) = self.session {
            let (attachment, snapshot) = (self.attachment, Box::new(self.snapshot()));
            effects.session(session, ToSession::Snapshot { attachment, snapshot });
        }
    }
}
