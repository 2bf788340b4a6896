//! XEP-0410, version 1.1.0: clients that have left a room of another server, but may still be in it.
//!
//! Presence is not stored. So a member that dies can lose the `unavailable`, and when the domain's entity moves, a repeat
//! of the request to enter can follow it. The occupant would stay as a ghost. The account therefore watches the room's
//! answers for a while, and repeats the `unavailable` unless the last answer says that the client is out.
//! A record names the leavings without such an answer, so that the account's next owner goes on with them.

use super::{BROKEN, ENTERING, SEATS_MAX, Seats};
use crate::stanza::xep_0045_status::codes;
use crate::stored;
use crate::user::User;
use crate::user::collection::STATE;
use crate::user::contacts::bare_presence;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use stentor_engine::{Effects, Key, Now};
use stentor_xmpp::{FullJid, Jid, Kind, PresenceType, Stanza, ns};

/// Milliseconds from the leaving to each check.
const CHECKS: [u64; 4] = [10_000, 30_000, 60_000, 120_000];
/// The name of the [`Unconfirmed`] record.
pub(super) const RECORD: &str = "leaving";

/// The leavings that no room has confirmed: each client, and its address in the room.
#[derive(Debug, Serialize, Deserialize)]
struct Unconfirmed {
    v: u8,
    seats: Vec<(String, String)>,
}

/// A seat that its client has left.
#[derive(Debug)]
pub(super) struct Left {
    client: FullJid,
    address: FullJid,
    /// When the checks began, on the monotonic clock. `None` for a stored leaving, until all sessions have attached.
    at: Option<u64>,
    /// The number of checks that are done.
    checks: usize,
    /// True if the room's last answer says that the client is out.
    is_gone: bool,
}

impl Left {
    /// True for this client, with this address in a room.
    pub(super) fn is_of(&self, client: &str, address: &str) -> bool {
        self.client.as_str() == client && self.address.as_str() == address
    }

    /// The time of the next check, on the monotonic clock.
    pub(super) fn due(&self) -> Option<u64> {
        Some(self.at? + CHECKS.get(self.checks)?)
    }

    fn has_checks(&self) -> bool {
        self.checks < CHECKS.len()
    }
}

impl Seats {
    /// Begins the checks of a leaving, unless there are too many.
    pub(super) fn watch_leaving(&mut self, now: Option<Now>, client: FullJid, address: FullJid) {
        self.left.retain(|it| !it.is_of(client.as_str(), address.as_str()));
        if self.left.len() < SEATS_MAX {
            let at = now.map(|now| now.monotonic);
            self.left.push(Left { client, address, at, checks: 0, is_gone: false });
        }
    }

    /// Restores the stored leavings.
    pub(super) fn recover_leaving(&mut self, record: &[u8]) {
        self.has_record = true;
        for (client, address) in stored::read::<Unconfirmed>(record).into_iter().flat_map(|it| it.seats) {
            if let (Ok(client), Ok(address)) = (FullJid::parse(&client), FullJid::parse(&address)) {
                self.watch_leaving(None, client, address);
            }
        }
    }

    /// The room itself has ended this stay, so there is no leaving to repeat.
    pub(super) fn end_checks(&mut self, client: &str, address: &str) {
        let left = self.left.iter_mut().filter(|left| left.is_of(client, address));
        left.for_each(|left| left.checks = CHECKS.len());
    }
}

/// True if an `unavailable` of a room gives no reason, so it answers the client's own (XEP-0045 7.14).
fn is_echo(presence: &Stanza) -> bool {
    presence.presence_type() == PresenceType::Unavailable
        && !codes(presence).iter().any(|code| (300..400).contains(code))
        && presence.child("x", ns::MUC_USER).is_none_or(|x| x.child("destroy", ns::MUC_USER).is_none())
}

impl User {
    /// All sessions have attached, so the checks of stored leavings can tell who has entered again.
    pub(crate) fn resume_leaving(&mut self, now: Now, effects: &mut Effects) {
        if self.rooms.seats.left.iter().any(|left| left.at.is_none()) {
            self.rooms.seats.left.iter_mut().for_each(|left| left.at = left.at.or(Some(now.monotonic)));
            self.schedule_rooms(now, effects);
        }
    }

    /// A client was lost with its member, and had sent presence to these addresses. Nobody knows any more which of them
    /// are in rooms. So each that could be one is checked.
    pub(crate) fn watch_lost(
        &mut self,
        now: Now,
        client: &FullJid,
        directed: &BTreeSet<Jid>,
        effects: &mut Effects,
    ) {
        let is_remote = |to: &&Jid| matches!(self.hosts.entity_of(to), Some(Key::Domain(_)));
        let others = directed.iter().filter(is_remote).filter(|to| !self.sees_presence(to));
        for address in others.filter_map(Jid::to_full).collect::<Vec<_>>() {
            self.rooms.seats.watch_leaving(Some(now), client.clone(), address);
        }
        if !self.rooms.seats.left.is_empty() {
            self.record_leaving(effects);
            self.schedule_rooms(now, effects);
        }
    }

    /// Stores the leavings that are not confirmed.
    pub(super) fn record_leaving(&mut self, effects: &mut Effects) {
        if self.rooms.seats.left.len() >= SEATS_MAX {
            effects.limit_reached(format!(
                "The limit of rooms on other servers that an account has left and still checks is {SEATS_MAX}."
            ));
        }
        let open = self.rooms.seats.left.iter().filter(|left| left.has_checks() && !left.is_gone);
        let seats: Vec<_> = open.map(|left| (left.client.to_string(), left.address.to_string())).collect();
        if !seats.is_empty() && self.account.is_some() {
            self.rooms.seats.has_record = true;
            effects.put(STATE, RECORD, serde_json::json!(Unconfirmed { v: 1, seats }).to_string());
        } else if self.rooms.seats.has_record {
            self.rooms.seats.has_record = false;
            effects.delete(STATE, RECORD);
        }
    }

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
        let has_left = |it: &Left| it.has_checks() && it.is_of(seat.client.as_str(), seat.address.as_str());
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
        let (mut repeats, mut has_checked) = (Vec::new(), false);
        let is_due = |left: &&mut Left| left.due().is_some_and(|due| due <= now.monotonic);
        for left in self.rooms.seats.left.iter_mut().filter(is_due) {
            left.checks += 1;
            has_checked = true;
            let resource = self.resources.iter().filter(|resource| resource.jid == left.client);
            let mut directed =
                resource.flat_map(|it| it.directed.iter().flat_map(|directed| directed.iter()));
            if !left.is_gone && !directed.any(|to| to.bare() == left.address.bare()) {
                let presence = bare_presence(PresenceType::Unavailable, left.client.to_jid());
                repeats.push(presence.with_to(&left.address));
            }
        }
        repeats.into_iter().for_each(|presence| self.route(presence, effects));
        if has_checked {
            self.record_leaving(effects);
        }
        if self.mail.is_quiet() {
            self.forget_left();
        }
    }

    /// Forgets the seats whose checks are done. Call it only if no message of the account is under way.
    pub(super) fn forget_left(&mut self) {
        if !self.rooms.seats.left.is_empty() {
            self.rooms.seats.left.retain(Left::has_checks);
        }
    }
}
