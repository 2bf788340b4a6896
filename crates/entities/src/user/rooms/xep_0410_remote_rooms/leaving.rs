//! XEP-0410, version 1.1.0: clients that have left a room of another server, but may still be in it.
//!
//! Presence is not stored. So a member that dies can lose the `unavailable`, and when the domain's entity moves, a repeat
//! of the request to enter can follow it. The occupant would stay as a ghost. The account therefore watches the room's
//! answers for a while, and repeats the `unavailable` unless the last answer says that the client is out.

use super::{BROKEN, ENTERING, Seats};
use crate::stanza::xep_0045_status::codes;
use crate::user::User;
use crate::user::contacts::bare_presence;
use stentor_engine::{Effects, Now};
use stentor_xmpp::{FullJid, Kind, PresenceType, Stanza, ns};

/// Milliseconds from the leaving to each check.
const CHECKS: [u64; 4] = [10_000, 30_000, 60_000, 120_000];

/// A seat that its client has left.
#[derive(Debug)]
pub(super) struct Left {
    client: FullJid,
    address: FullJid,
    /// When it was left, on the monotonic clock.
    at: u64,
    /// The number of checks that are done.
    checks: usize,
    /// True if the room's last answer says that the client is out.
    is_gone: bool,
}

impl Left {
    pub(super) fn new(now: Now, client: FullJid, address: FullJid) -> Self {
        Self { client, address, at: now.monotonic, checks: 0, is_gone: false }
    }

    /// True for this client, with this address in a room.
    pub(super) fn is_of(&self, client: &str, address: &str) -> bool {
        self.client.as_str() == client && self.address.as_str() == address
    }

    /// The time of the next check, on the monotonic clock.
    pub(super) fn due(&self) -> Option<u64> {
        CHECKS.get(self.checks).map(|after| self.at + after)
    }
}

impl Seats {
    /// The room itself has ended this stay, so there is no leaving to repeat.
    pub(super) fn end_checks(&mut self, client: &str, address: &str) {
        self.left
            .iter_mut()
            .filter(|left| left.is_of(client, address))
            .for_each(|left| left.checks = CHECKS.len());
    }
}

/// True if an `unavailable` of a room gives no reason, so it answers the client's own (XEP-0045 7.14).
fn is_echo(presence: &Stanza) -> bool {
    presence.presence_type() == PresenceType::Unavailable
        && !codes(presence).iter().any(|code| (300..400).contains(code))
        && presence.child("x", ns::MUC_USER).is_none_or(|x| x.child("destroy", ns::MUC_USER).is_none())
}

impl User {
    /// Notes the presence of a client that has left its room.
    pub(super) fn note_leaving(&mut self, stanza: &Stanza) {
        if self.rooms.seats.left.is_empty() || stanza.kind() != Kind::Presence {
            return;
        }
        if let Some((address, client)) = stanza.from().zip(stanza.to()) {
            let is_gone = stanza.presence_type() != PresenceType::Available;
            let left = self.rooms.seats.left.iter_mut();
            left.filter(|it| it.is_of(client.as_str(), address.as_str())).for_each(|it| it.is_gone = is_gone);
        }
    }

    /// Handles the late answer to a leaving, for a client that has asked to enter again. A presence of the old stay may
    /// have passed for the answer to that request. So the client counts as entering once more.
    pub(super) fn note_echo(&mut self, now: Now, place: usize, presence: &Stanza, effects: &mut Effects) {
        let Seats { seats, left, .. } = &mut *self.rooms.seats;
        let Some(seat) = seats.get_mut(place).filter(|_| is_echo(presence)) else { return };
        let has_left =
            |it: &Left| it.due().is_some() && it.is_of(seat.client.as_str(), seat.address.as_str());
        let resource = self.resources.iter_mut().find(|it| it.jid == seat.client && !seat.is_entered_by(it));
        if let Some(resource) = resource.filter(|_| left.iter().any(has_left)) {
            resource.switches.set(&format!("{ENTERING}{}", seat.address), Some(""));
            resource.show(effects);
            seat.ask = now.monotonic + BROKEN;
            self.schedule_rooms(now, effects);
        }
    }

    /// Does the checks that are due. A client that has entered the room again is left alone.
    pub(super) fn repeat_leaving(&mut self, now: Now, effects: &mut Effects) {
        let mut repeats = Vec::new();
        let is_due = |left: &&mut Left| left.due().is_some_and(|due| due <= now.monotonic);
        for left in self.rooms.seats.left.iter_mut().filter(is_due) {
            left.checks += 1;
            let resource = self.resources.iter().filter(|resource| resource.jid == left.client);
            let mut directed =
                resource.flat_map(|it| it.directed.iter().flat_map(|directed| directed.iter()));
            if !left.is_gone && !directed.any(|to| to.bare() == left.address.bare()) {
                let mut presence = bare_presence(PresenceType::Unavailable, left.client.to_jid());
                presence.set_to(Some(left.address.to_jid()));
                repeats.push(presence);
            }
        }
        repeats.into_iter().for_each(|presence| self.route(presence, effects));
        if self.mail.is_quiet() {
            self.forget_left();
        }
    }

    /// Forgets the seats whose checks are done. Call it only if no message of the account is under way.
    pub(super) fn forget_left(&mut self) {
        if !self.rooms.seats.left.is_empty() {
            self.rooms.seats.left.retain(|left| left.due().is_some());
        }
    }
}
