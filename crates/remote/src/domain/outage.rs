//! The stanzas that wait while a domain cannot be reached.
//!
//! Errors, and messages that their senders keep, stay queued. Of presence, only the last state is kept. Requests fail.
//!
//! Rooms need more. An error removes an occupant, and a client relies on the order of presence, history and subject. So
//! during a short outage of another server, the stanzas of rooms stay queued too. After that they are rejected, and
//! rooms remove that server's occupants. A component starts anew with each connection, so its occupants are removed at
//! once.

use super::RemoteDomain;
use super::link::{QueuedStanza, RemoteLink, RemoteLinkState};
use stentor_engine::{Effects, Now};
use stentor_xmpp::{PresenceType, StanzaKind};

/// The kind of a pause.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum OutageKind {
    Short,
    Long,
}

impl OutageKind {
    /// The kind of the link's current pause.
    pub(super) fn from_link(link: &RemoteLink, now: Now, is_component: bool) -> Self {
        if !is_component && link.is_short_outage(now) { Self::Short } else { Self::Long }
    }

    /// Removes the queued stanzas that do not wait through such a pause. Returns those that have to be rejected.
    pub(super) fn prune_queue(self, link: &mut RemoteLink) -> Vec<QueuedStanza> {
        let queued = link.take_waiting(|_| true);
        queued.into_iter().filter_map(|queued_stanza| self.retain(link, queued_stanza)).collect()
    }

    /// Keeps a stanza if it waits through such a pause. Returns it if it has to be rejected.
    fn retain(self, link: &mut RemoteLink, queued_stanza: QueuedStanza) -> Option<QueuedStanza> {
        if queued_stanza.name.is_none() && !queued_stanza.is_error() && !self.retains_for_room(&queued_stanza)
        {
            return link.buffer_presence(queued_stanza);
        }
        link.push(queued_stanza);
        None
    }

    /// Keeps a new stanza, unless the queue is full. Returns it if it has to be rejected.
    pub(super) fn admit(self, link: &mut RemoteLink, queued_stanza: QueuedStanza) -> Option<QueuedStanza> {
        match link.is_full_of_relayed() {
            false => self.retain(link, queued_stanza),
            true if self == Self::Short && queued_stanza.is_transient() => None,
            true => link.buffer_presence(queued_stanza),
        }
    }

    /// True for a stanza between a room and an occupant, during a short outage. Presence to a full address counts as
    /// one.
    fn retains_for_room(self, queued_stanza: &QueuedStanza) -> bool {
        let stanza = &queued_stanza.stanza;
        let is_of_room = match stanza.kind() {
            StanzaKind::Presence => {
                stanza.to().is_some_and(|to| !to.is_bare()) && stanza.presence_type() != PresenceType::Probe
            }
            StanzaKind::Message | StanzaKind::Iq => queued_stanza.is_groupchat(),
        };
        self == Self::Short && is_of_room
    }
}

impl RemoteDomain {
    /// Rejects the stanzas of rooms once an outage has become long. The next attempt to connect can be minutes away.
    pub(super) fn end_short_outage(&mut self, now: Now, from: &str, effects: &mut Effects) {
        if self.is_component() {
            return;
        }
        let Some(link) = self.links.get_mut(from) else { return };
        let RemoteLinkState::Backoff { until, why, .. } = &link.state else { return };
        // An attempt that is due decides by itself.
        if *until <= now.monotonic || link.is_short_outage(now) {
            return;
        }
        let why = why.clone();
        for queued_stanza in OutageKind::Long.prune_queue(link) {
            self.reject(queued_stanza, why.clone(), effects);
        }
    }
}
