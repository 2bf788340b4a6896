//! Leaving a room (XEP-0045 7.14), and removal from it because a stanza could not be delivered (11.1, 16.1.2).

use super::presence::Notice;
use crate::room::Room;
use crate::room::lifecycle::Stage;
use stentor_engine::{Effects, Now};
use stentor_xmpp::{Condition, FullJid, Jid, Kind, Stanza};

/// Errors which show that a client does not exist any more: the list of 16.1.2, and the usual answers of servers for
/// a client that is offline.
const GONE: &[Condition] = &[
    Condition::Gone,
    Condition::ItemNotFound,
    Condition::RecipientUnavailable,
    Condition::Redirect,
    Condition::RemoteServerNotFound,
    Condition::RemoteServerTimeout,
    Condition::ServiceUnavailable,
    Condition::JidMalformed,
];

impl Room {
    /// Removes all clients with a nickname, and notifies first them, then the others.
    pub(crate) fn remove_occupant(&mut self, nick: &str, notice: &Notice<'_>, effects: &mut Effects) {
        let Some(gone) = self.occupants.remove_all(nick, effects) else { return };
        self.show_self(&gone, notice, effects);
        self.show_others(&gone, notice, effects);
    }

    /// A client leaves. If it is not in the room, nothing happens (17.3).
    pub(crate) fn leaves(&mut self, now: Now, client: &FullJid, stanza: &Stanza, effects: &mut Effects) {
        self.forget_list(client, effects);
        let farewell = super::entering::without_claims(stanza);
        let notice =
            Notice { is_gone: true, farewell: Some(&farewell), id: stanza.id(), ..Notice::default() };
        self.take_out(now, client, &notice, effects);
    }

    /// Removes a client that has disappeared. Other clients of the same person stay.
    pub(crate) fn drop_client(&mut self, now: Now, client: &FullJid, codes: &[u16], effects: &mut Effects) {
        let notice = Notice { is_gone: true, codes, ..Notice::default() };
        self.take_out(now, client, &notice, effects);
    }

    fn take_out(&mut self, now: Now, client: &FullJid, notice: &Notice<'_>, effects: &mut Effects) {
        let Some((gone, others_stay)) = self.occupants.remove(client, effects) else { return };
        self.note_end_of_stay(now, client);
        self.asked.remove(client);
        self.end_requests_to(client, effects);
        // 10.1.3: if the creator leaves a room that he has not configured, the room ends, and he is notified.
        let is_end = matches!(self.stage, Stage::Locked) && self.occupants.is_empty();
        self.show_self(&gone, &Notice { is_end, ..*notice }, effects);
        match self.occupants.get(gone.nick()).filter(|_| others_stay) {
            Some(occupant) => self.show_others(occupant, &Notice::default(), effects),
            None => self.show_others(&gone, notice, effects),
        }
        self.end_if_left(now, effects);
    }

    /// Ends a room if its last occupant has left and it is not persistent, or if its creator has left before
    /// configuring it (10.1.3).
    pub(crate) fn end_if_left(&mut self, now: Now, effects: &mut Effects) {
        let is_over = !self.config.is_persistent || matches!(self.stage, Stage::Locked);
        if self.stage.exists() && self.occupants.is_empty() && is_over {
            self.end(now, effects);
        }
    }

    /// Handles the error for a stanza that could not be delivered to a client.
    pub(crate) fn undeliverable(&mut self, now: Now, stanza: &Stanza, effects: &mut Effects) {
        let Some((client, error)) = stanza.from().and_then(Jid::to_full).zip(stanza.error()) else { return };
        // A client of another server has missed a message that has no position, or that its server refused. It is
        // removed, and gets the history when it enters again.
        let has_no_room = error.condition == Condition::ResourceConstraint;
        let is_behind = has_no_room && self.is_foreign(&client) && stanza.kind() == Kind::Message;
        // This server itself reports that the client's server cannot be reached, so that error is never late.
        let is_unreachable =
            matches!(error.condition, Condition::RemoteServerNotFound | Condition::RemoteServerTimeout);
        let is_gone =
            GONE.contains(&error.condition) && (is_unreachable || !self.has_recent_stay(now, &client));
        if is_gone || is_behind {
            self.forget_list(&client, effects);
            self.drop_client(now, &client, &[333], effects);
        } else if has_no_room && stanza.kind() == Kind::Presence {
            self.owe(client, stanza.to(), effects);
        } else if has_no_room {
            self.note_missed(client, effects);
        }
    }
}
