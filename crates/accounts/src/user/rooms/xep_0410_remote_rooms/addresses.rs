//! XEP-0410, version 1.1.0: the address under which a room has a client. The room's last presence with the status code
//! 110 decides, because a room can assign another nickname than the client has asked for (XEP-0045 7.2.2, 7.6).
//!
//! After a broken connection, an `unavailable` or an error can belong to an earlier occupant session, and the real
//! response to the join request follows. Presence does not say to which session it belongs. So the account takes the
//! client out at once, but keeps a [pending leave](super::leaving) with the password. If the room then reports that the
//! client is in, the account restores the occupant. If the client has left by then, the checks of the pending leave
//! send the room an `unavailable`.
//!
//! Only a room that the client has asked to join is followed, so a stranger cannot become a recipient of directed
//! presence. Nothing here is stored, or sends a join request.

use super::{ROOM_PROPERTY_PREFIX, RemoteOccupant};
use crate::user::User;
use crate::user::contacts::DIRECTED_MAX;
use stentor_engine::{Effects, Now};
use stentor_entity_core::stanza::xep_0045_status::{SELF_PRESENCE, codes};
use stentor_xmpp::{FullJid, PresenceType, Stanza, StanzaKind};

impl User {
    /// The room has ended an occupant session, or refused a join request.
    pub(super) fn on_ended_by_room(&mut self, now: Now, occupant_index: usize, effects: &mut Effects) {
        let Some(occupant) = self.rooms.remote_occupants.occupants.get(occupant_index) else { return };
        let client = occupant.client.clone();
        let address = occupant.address.clone();
        let Some(resource) = self.resources.iter().find(|resource| resource.jid == client) else { return };
        let password = resource.room_password(address.bare()).unwrap_or_default().to_owned();
        self.end_remote_occupant(now, &client, &address, effects);
        self.rooms.remote_occupants.allow_late_join(client.as_str(), address.as_str(), password);
        self.schedule_self_pings(now, effects);
    }

    /// If this stanza says that a client is in a room, its sender becomes the client's only address there. It replaces
    /// the addresses for which the client has asked, and those that the room has ended recently.
    pub(super) fn follow_address(&mut self, now: Now, stanza: &Stanza, effects: &mut Effects) {
        if stanza.kind() != StanzaKind::Presence || stanza.presence_type() != PresenceType::Available {
            return;
        }
        let Some((from, to)) = stanza.from().zip(stanza.to()) else { return };
        let is_replaced = |other: &FullJid| other.bare() == from.bare() && other.as_str() != from.as_str();
        let is_outdated = |occupant: &RemoteOccupant| {
            occupant.client.as_str() == to.as_str() && is_replaced(&occupant.address)
        };
        let remote_occupants = &self.rooms.remote_occupants;
        let is_expected = remote_occupants.occupants.iter().any(is_outdated)
            || remote_occupants.allows_late_join(to.as_str(), from.bare());
        // The status code tells the client's own presence from that of somebody else, who may have its old nickname.
        if !is_expected || !codes(stanza).contains(&SELF_PRESENCE) {
            return;
        }
        let Some((address, client)) = from.to_full().zip(to.to_full()) else { return };
        let late_join_password = self.rooms.remote_occupants.take_late_join(client.as_str(), address.bare());
        let Some(index) = self.resources.iter().position(|resource| resource.jid == client) else { return };
        let password = self.resources.get(index).and_then(|resource| resource.room_password(address.bare()));
        let password = password.map(str::to_owned).or(late_join_password).unwrap_or_default();
        // The earlier address, or its pending leave, takes the client out of a room that is blocked.
        if self.is_blocked(from) {
            return;
        }
        self.remove_remote_occupants(index, is_replaced);
        let Some(resource) = self.resources.get_mut(index) else { return };
        if !resource.add_directed(address.to_jid(), DIRECTED_MAX) {
            return;
        }
        resource.properties.set(&format!("{ROOM_PROPERTY_PREFIX}{address}"), Some(&password));
        resource.send_snapshot(effects);
        self.record_online(now, index, true, effects);
        self.rooms.remote_occupants.end_checks(client.as_str(), address.as_str());
        self.monitor_occupant(now, &client, &address, effects);
    }
}
