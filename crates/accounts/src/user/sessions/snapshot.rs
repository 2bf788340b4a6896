//! The state of a resource that its session, or the next owner of the account, continues with.

use super::resource::{AvailablePresence, Resource, StreamManagementState};
use super::unacknowledged::UnackedStanza;
use crate::user::rooms::OccupantRecords;
use stentor_engine::{
    Effects, LogId, ResourceSnapshot, RoomCursors, SessionHandover, SessionKey, StreamManagementSnapshot,
    ToSession,
};

impl Resource {
    /// The state that the next user needs if this one is lost.
    pub(crate) fn snapshot(&self) -> ResourceSnapshot {
        let snapshot = |management: &StreamManagementState| StreamManagementSnapshot {
            stream: management.stream,
            is_resumable: management.is_resumable,
            max: management.max,
            unmanaged: management.unmanaged,
        };
        let mut properties = self.properties.clone();
        self.occupant_records.store_in(&mut properties);
        if let Some(room_cursors) = &self.room_cursors {
            room_cursors.store_in(&mut properties);
        }
        ResourceSnapshot {
            since: self.since,
            presence: self.presence.as_ref().map(|presence| presence.stanza.clone()),
            is_interested: self.is_interested,
            directed: self.directed.clone(),
            management: self.management.as_deref().map(snapshot),
            log_position: self.log_position,
            properties,
        }
    }

    /// Its session, and the data that the session would hand over, if the stream is managed. There is no session
    /// while the stream waits to be resumed.
    pub(crate) fn handover(
        &self,
        delivered: impl FnOnce() -> Vec<LogId>,
    ) -> Option<(Option<SessionKey>, SessionHandover)> {
        let management = self.management.as_ref().filter(|m| m.is_resumable || self.session.is_some())?;
        let mut delivered = delivered();
        delivered.extend(self.unread.iter());
        delivered.sort_unstable();
        let handover = SessionHandover {
            attachment: self.attachment,
            jid: self.jid.clone(),
            peer: self.peer,
            snapshot: self.snapshot(),
            confirmed: self.handled,
            unconfirmed: Vec::new(),
            acknowledged: management.queue.acknowledged(),
            unacknowledged: management.queue.iter().map(UnackedStanza::copy).collect(),
            delivered,
        };
        Some((self.session, handover))
    }

    /// Restores the state from a snapshot.
    pub(crate) fn restore(&mut self, snapshot: ResourceSnapshot) {
        self.since = if snapshot.since == 0 { self.since } else { snapshot.since };
        self.presence = snapshot.presence.and_then(AvailablePresence::parse).map(Box::new);
        self.listener_data.is_greeted = self.presence.is_some();
        self.is_interested = snapshot.is_interested;
        self.directed = snapshot.directed;
        self.log_position = snapshot.log_position;
        self.properties = snapshot.properties;
        self.room_cursors = RoomCursors::take_from(&mut self.properties);
        self.occupant_records = OccupantRecords::take_from(
            &mut self.properties,
            self.room_cursors.as_ref(),
            self.directed.as_deref(),
        );
    }

    /// Sends the current state to the session, which keeps it.
    pub(crate) fn send_snapshot(&self, effects: &mut Effects) {
        if let Some(session) = self.session {
            let attachment = self.attachment;
            let snapshot = Box::new(self.snapshot());
            effects.send_to_session(session, ToSession::Snapshot { attachment, snapshot });
        }
    }
}
