//! Leaving a room (XEP-0045 7.14), and removal from it because a stanza could not be delivered (11.1, 16.1.2).

use super::presence::PresenceDetails;
use crate::room::Room;
use crate::room::lifecycle::RoomLifecycle;
use stentor_engine::{Effects, Now};
use stentor_xmpp::{FullJid, Jid, Stanza, StanzaCondition, StanzaKind};

/// Errors which show that a client does not exist any more: the list of 16.1.2, and the usual errors of servers for
/// a client that is offline.
const UNREACHABLE_CONDITIONS: &[StanzaCondition] = &[
    StanzaCondition::Gone,
    StanzaCondition::ItemNotFound,
    StanzaCondition::RecipientUnavailable,
    StanzaCondition::Redirect,
    StanzaCondition::RemoteServerNotFound,
    StanzaCondition::RemoteServerTimeout,
    StanzaCondition::ServiceUnavailable,
    StanzaCondition::JidMalformed,
];

impl Room {
    /// Removes all clients with a nickname, and notifies first them, then the others.
    pub(crate) fn remove_occupant(
        &mut self,
        nick: &str,
        details: &PresenceDetails<'_>,
        effects: &mut Effects,
    ) {
        let Some(gone) = self.occupants.remove_all(nick, effects) else { return };
        self.send_self_presence(&gone, details, effects);
        self.send_presence_to_others(&gone, details, effects);
    }

    /// A client leaves. If it is not in the room, nothing happens (17.3).
    pub(crate) fn handle_leave(
        &mut self,
        now: Now,
        client: &FullJid,
        stanza: &Stanza,
        effects: &mut Effects,
    ) {
        self.cancel_list(client, effects);
        let leave_presence = super::join::sanitize(stanza);
        let details = PresenceDetails {
            is_unavailable: true,
            leave_presence: Some(&leave_presence),
            id: stanza.id(),
            ..PresenceDetails::default()
        };
        self.remove_client(now, client, &details, effects);
    }

    /// Removes a client that has disappeared. Other clients of the same person stay.
    pub(crate) fn drop_client(&mut self, now: Now, client: &FullJid, codes: &[u16], effects: &mut Effects) {
        let details = PresenceDetails { is_unavailable: true, codes, ..PresenceDetails::default() };
        self.remove_client(now, client, &details, effects);
    }

    fn remove_client(
        &mut self,
        now: Now,
        client: &FullJid,
        details: &PresenceDetails<'_>,
        effects: &mut Effects,
    ) {
        let Some((gone, others_stay)) = self.occupants.remove(client, effects) else { return };
        self.record_session_end(now, client);
        self.probes.remove(client);
        self.fail_requests_to(client, effects);
        // 10.1.3: if the creator leaves a room that he has not configured, the room ends, and he is notified.
        let is_destroyed = matches!(self.lifecycle, RoomLifecycle::Locked) && self.occupants.is_empty();
        self.send_self_presence(&gone, &PresenceDetails { is_destroyed, ..*details }, effects);
        let remaining = if others_stay { self.occupants.get(gone.nick()) } else { None };
        match remaining {
            Some(occupant) => self.send_presence_to_others(occupant, &PresenceDetails::default(), effects),
            None => self.send_presence_to_others(&gone, details, effects),
        }
        self.shut_down_if_abandoned(now, effects);
    }

    /// Ends a room if its last occupant has left and it is not persistent, or if its creator has left before
    /// configuring it (10.1.3).
    pub(crate) fn shut_down_if_abandoned(&mut self, now: Now, effects: &mut Effects) {
        let is_over = !self.config.is_persistent || matches!(self.lifecycle, RoomLifecycle::Locked);
        if self.lifecycle.exists() && self.occupants.is_empty() && is_over {
            self.shut_down(now, effects);
        }
    }

    /// Handles the error for a stanza that could not be delivered to a client.
    pub(crate) fn handle_bounce(&mut self, now: Now, stanza: &Stanza, effects: &mut Effects) {
        let Some((client, error)) = stanza.from().and_then(Jid::to_full).zip(stanza.error()) else { return };
        // A client of another server has missed a message that has no position, or that its server refused. It is
        // removed, and gets the history when it enters again.
        let is_resource_constraint = error.condition == StanzaCondition::ResourceConstraint;
        let is_behind =
            is_resource_constraint && self.is_remote(&client) && stanza.kind() == StanzaKind::Message;
        // This server itself reports that the client's server cannot be reached, so that error is never late.
        let is_unreachable = matches!(
            error.condition,
            StanzaCondition::RemoteServerNotFound | StanzaCondition::RemoteServerTimeout
        );
        let is_gone = UNREACHABLE_CONDITIONS.contains(&error.condition)
            && (is_unreachable || !self.has_recent_session(now, &client));
        if is_gone || is_behind {
            self.cancel_list(&client, effects);
            self.drop_client(now, &client, &[333], effects);
        } else if is_resource_constraint && stanza.kind() == StanzaKind::Presence {
            self.queue_presence_resend(client, stanza.to(), effects);
        } else if is_resource_constraint {
            self.record_missed(client, effects);
        }
    }
}
