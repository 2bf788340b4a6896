//! XEP-0410, version 1.1.0: clients that have left a room of another server, but may still be in it.
//!
//! Presence is not stored. So a member that dies can lose the `unavailable`, and when the domain's entity moves, a
//! retransmitted join request can follow it. The occupant would stay as a ghost. The account therefore watches the
//! room's responses for a while, and resends the `unavailable` unless the last response says that the client is out.
//! A record lists the leaves without such a response, so that the account's next owner continues with them.

use super::{JOINING_PROPERTY_PREFIX, RECONNECT_PING_DELAY, REMOTE_OCCUPANTS_MAX, RemoteOccupants};
use crate::user::User;
use crate::user::contacts::bare_presence;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use stentor_engine::{Effects, Now};
use stentor_entity_core::account_model::collection::STATE;
use stentor_entity_core::stanza::xep_0045_status::codes;
use stentor_entity_core::state::stored;
use stentor_xmpp::{FullJid, Jid, PresenceType, Stanza, StanzaKind, ns};

/// Milliseconds from the leave to each check.
const CHECK_DELAYS: [u64; 4] = [10_000, 30_000, 60_000, 120_000];
/// The name of the [`StoredPendingLeaves`] record.
pub(super) const RECORD: &str = "leaving";

/// The leaves that no room has confirmed: each client, and its address in the room.
#[derive(Debug, Serialize, Deserialize)]
struct StoredPendingLeaves {
    v: u8,
    seats: Vec<(String, String)>,
}

/// A client's leave from a remote room, which is still being checked.
#[derive(Debug)]
pub(super) struct PendingLeave {
    client: FullJid,
    address: FullJid,
    /// When the checks began, on the monotonic clock. `None` for a stored leave, until all sessions have attached.
    at: Option<u64>,
    /// The number of checks that are done.
    checks: usize,
    /// True if the room's last response says that the client is out.
    is_confirmed: bool,
    /// The password of an occupant session that the room has ended, and that a [late join response](super::addresses)
    /// restores. `None` if the client has left.
    late_join_password: Option<String>,
}

impl PendingLeave {
    /// True for this client, with this address in a room.
    pub(super) fn matches(&self, client: &str, address: &str) -> bool {
        self.client.as_str() == client && self.address.as_str() == address
    }

    /// The time of the next check, on the monotonic clock.
    pub(super) fn due(&self) -> Option<u64> {
        Some(self.at? + CHECK_DELAYS.get(self.checks)?)
    }

    fn has_checks(&self) -> bool {
        self.checks < CHECK_DELAYS.len()
    }

    fn allows_late_join(&self, client: &str, room: &str) -> bool {
        self.late_join_password.is_some()
            && self.has_checks()
            && self.client.as_str() == client
            && self.address.bare() == room
    }
}

impl RemoteOccupants {
    /// Begins the checks of a leave, unless there are too many.
    pub(super) fn watch_leaving(&mut self, now: Option<Now>, client: FullJid, address: FullJid) {
        self.pending_leaves.retain(|leave| !leave.matches(client.as_str(), address.as_str()));
        if self.pending_leaves.len() < REMOTE_OCCUPANTS_MAX {
            let at = now.map(|now| now.monotonic);
            self.pending_leaves.push(PendingLeave {
                client,
                address,
                at,
                checks: 0,
                is_confirmed: false,
                late_join_password: None,
            });
        }
    }

    /// Restores the stored leaves.
    pub(super) fn recover_leaving(&mut self, record: &[u8]) {
        self.has_record = true;
        for (client, address) in stored::decode::<StoredPendingLeaves>(record)
            .into_iter()
            .flat_map(|stored_leaves| stored_leaves.seats)
        {
            if let (Ok(client), Ok(address)) = (FullJid::parse(&client), FullJid::parse(&address)) {
                self.watch_leaving(None, client, address);
            }
        }
    }

    /// Ends the checks of a leave for which there is nothing to resend.
    pub(super) fn end_checks(&mut self, client: &str, address: &str) {
        for leave in self.pending_leaves.iter_mut().filter(|leave| leave.matches(client, address)) {
            leave.checks = CHECK_DELAYS.len();
        }
    }

    /// Marks a leave that has just begun as the room's doing. A join response can undo it until its checks are done.
    pub(super) fn allow_late_join(&mut self, client: &str, address: &str, password: String) {
        if let Some(leave) = self.pending_leaves.iter_mut().find(|leave| leave.matches(client, address)) {
            leave.checks = 0;
            leave.is_confirmed = true;
            leave.late_join_password = Some(password);
        }
    }

    /// True if a join response can still undo one of the client's leaves from this room.
    pub(super) fn allows_late_join(&self, client: &str, room: &str) -> bool {
        self.pending_leaves.iter().any(|leave| leave.allows_late_join(client, room))
    }

    /// Takes the password of the client's leaves from this room that a join response can still undo.
    pub(super) fn take_late_join(&mut self, client: &str, room: &str) -> Option<String> {
        let mut password = None;
        for leave in self.pending_leaves.iter_mut().filter(|leave| leave.allows_late_join(client, room)) {
            password = leave.late_join_password.take();
        }
        password
    }

    /// The client itself leaves the room of this address, or all rooms. A join response does not bring it back any more.
    pub(super) fn cancel_late_joins(&mut self, client: &FullJid, at: Option<&Jid>) {
        for leave in self.pending_leaves.iter_mut().filter(|leave| leave.client == *client) {
            if at.is_none_or(|left| left.bare() == leave.address.bare()) {
                leave.late_join_password = None;
            }
        }
    }
}

/// True if an `unavailable` of a room gives no reason, so it echoes the client's own (XEP-0045 7.14).
fn is_echo(presence: &Stanza) -> bool {
    presence.presence_type() == PresenceType::Unavailable
        && !codes(presence).iter().any(|code| (300..400).contains(code))
        && presence.child("x", ns::MUC_USER).is_none_or(|x| x.child("destroy", ns::MUC_USER).is_none())
}

impl User {
    /// All sessions have attached, so the checks of stored leaves can determine which clients have rejoined.
    pub(crate) fn resume_leaving(&mut self, now: Now, effects: &mut Effects) {
        if self.rooms.remote_occupants.pending_leaves.iter().any(|leave| leave.at.is_none()) {
            for leave in self.rooms.remote_occupants.pending_leaves.iter_mut() {
                leave.at = leave.at.or(Some(now.monotonic));
            }
            self.schedule_self_pings(now, effects);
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
        let is_remote = |to: &&Jid| self.hosts.is_remote(to);
        let others = directed.iter().filter(is_remote).filter(|to| !self.sees_presence(to));
        for address in others.filter_map(Jid::to_full).collect::<Vec<_>>() {
            self.rooms.remote_occupants.watch_leaving(Some(now), client.clone(), address);
        }
        if !self.rooms.remote_occupants.pending_leaves.is_empty() {
            self.record_leaving(effects);
            self.schedule_self_pings(now, effects);
        }
    }

    /// Stores the leaves that are not confirmed.
    pub(super) fn record_leaving(&mut self, effects: &mut Effects) {
        if self.rooms.remote_occupants.pending_leaves.len() >= REMOTE_OCCUPANTS_MAX {
            effects.limit_reached(format!(
                "The server keeps checking at most {REMOTE_OCCUPANTS_MAX} remote rooms that an account has left."
            ));
        }
        let open = self
            .rooms
            .remote_occupants
            .pending_leaves
            .iter()
            .filter(|leave| leave.has_checks() && !leave.is_confirmed);
        let unconfirmed: Vec<_> =
            open.map(|leave| (leave.client.to_string(), leave.address.to_string())).collect();
        if !unconfirmed.is_empty() && self.account.is_some() {
            self.rooms.remote_occupants.has_record = true;
            effects.put(
                STATE,
                RECORD,
                serde_json::json!(StoredPendingLeaves { v: 1, seats: unconfirmed }).to_string(),
            );
        } else if self.rooms.remote_occupants.has_record {
            self.rooms.remote_occupants.has_record = false;
            effects.delete(STATE, RECORD);
        }
    }

    /// Notes the presence of a client that has left its room.
    pub(super) fn on_leave_presence(&mut self, stanza: &Stanza) {
        if self.rooms.remote_occupants.pending_leaves.is_empty() || stanza.kind() != StanzaKind::Presence {
            return;
        }
        if stanza.is_temporary_error() {
            // The leave may not have reached the room.
            return;
        }
        if let Some((address, client)) = stanza.from().zip(stanza.to()) {
            let is_confirmed = stanza.presence_type() != PresenceType::Available;
            let pending_leaves = self.rooms.remote_occupants.pending_leaves.iter_mut();
            for leave in pending_leaves.filter(|leave| leave.matches(client.as_str(), address.as_str())) {
                // While a late join is allowed, an available presence that gets here is somebody else's.
                leave.is_confirmed = is_confirmed || leave.late_join_password.is_some();
            }
        }
    }

    /// Handles the late response to a leave, for a client that has asked to join again. A presence of the old occupant
    /// session may have been taken for the response to that request. So the client counts as joining once more.
    pub(super) fn on_leave_echo(
        &mut self,
        now: Now,
        occupant_index: usize,
        presence: &Stanza,
        effects: &mut Effects,
    ) {
        let RemoteOccupants { occupants, pending_leaves, .. } = &mut *self.rooms.remote_occupants;
        if !is_echo(presence) {
            return;
        }
        let Some(occupant) = occupants.get_mut(occupant_index) else { return };
        let has_left = |leave: &PendingLeave| {
            leave.has_checks()
                && leave.late_join_password.is_none()
                && leave.matches(occupant.client.as_str(), occupant.address.as_str())
        };
        let resource = self
            .resources
            .iter_mut()
            .find(|resource| resource.jid == occupant.client && !occupant.is_joining(resource));
        if let Some(resource) = resource
            && pending_leaves.iter().any(has_left)
        {
            resource.properties.set(&format!("{JOINING_PROPERTY_PREFIX}{}", occupant.address), Some(""));
            resource.send_snapshot(effects);
            occupant.next_ping = now.monotonic + RECONNECT_PING_DELAY;
            self.schedule_self_pings(now, effects);
        }
    }

    /// Does the checks that are due. A client that has entered the room again is left alone.
    pub(super) fn retry_leaves(&mut self, now: Now, effects: &mut Effects) {
        let mut retries = Vec::new();
        let mut has_checked = false;
        let is_due =
            |pending_leave: &&mut PendingLeave| pending_leave.due().is_some_and(|due| due <= now.monotonic);
        for pending_leave in self.rooms.remote_occupants.pending_leaves.iter_mut().filter(is_due) {
            pending_leave.checks += 1;
            has_checked = true;
            let resource = self.resources.iter().filter(|resource| resource.jid == pending_leave.client);
            let mut directed =
                resource.flat_map(|resource| resource.directed.iter().flat_map(|directed| directed.iter()));
            if !pending_leave.is_confirmed && !directed.any(|to| to.bare() == pending_leave.address.bare()) {
                let presence = bare_presence(PresenceType::Unavailable, pending_leave.client.to_jid());
                retries.push(presence.with_to(&pending_leave.address));
            }
        }
        for presence in retries {
            self.route(presence, effects);
        }
        if has_checked {
            self.record_leaving(effects);
        }
        if self.delivery.is_idle() {
            self.prune_leaves();
        }
    }

    /// Forgets the leaves whose checks are done. Call it only if no message of the account is in flight.
    pub(super) fn prune_leaves(&mut self) {
        if !self.rooms.remote_occupants.pending_leaves.is_empty() {
            self.rooms.remote_occupants.pending_leaves.retain(PendingLeave::has_checks);
        }
    }
}
