//! XEP-0410, version 1.1.0: join responses that arrive after the room seemed to end the occupant session.
//!
//! After a broken connection, an `unavailable` or an error can belong to an earlier occupant session, and the real
//! response to the join request follows. Presence does not say to which session it belongs. So the account takes the
//! client out at once, but keeps a [pending leave](super::leaving) with the password. If the room then reports that the
//! client is in, the account restores the occupant. If the client has left by then, the checks of the pending leave
//! send the room an `unavailable`.
//!
//! Only an address that the client has asked to join is restored, so a stranger cannot become a recipient of directed
//! presence. Nothing here is stored, or sends a join request.

use super::ROOM_PROPERTY_PREFIX;
use crate::user::User;
use crate::user::contacts::DIRECTED_MAX;
use stentor_engine::{Effects, Now};
use stentor_entity_core::stanza::xep_0045_status::{SELF_PRESENCE, codes};
use stentor_xmpp::{Jid, PresenceType, Stanza, StanzaKind};

impl User {
    /// The room has ended an occupant session, or refused a join request.
    pub(super) fn on_ended_by_room(&mut self, now: Now, occupant_index: usize, effects: &mut Effects) {
        let Some(occupant) = self.rooms.remote_occupants.occupants.get(occupant_index) else { return };
        let client = occupant.client.clone();
        let address = occupant.address.clone();
        let Some(resource) = self.resources.iter().find(|resource| resource.jid == client) else { return };
        let property = format!("{ROOM_PROPERTY_PREFIX}{address}");
        let password = resource.properties.get(&property).unwrap_or_default().to_owned();
        self.leave_remote_at(now, occupant_index, effects);
        self.rooms.remote_occupants.allow_late_join(client.as_str(), address.as_str(), password);
    }

    /// Restores an occupant that the room has ended recently, if this stanza says that the client is in the room.
    pub(super) fn on_late_join(&mut self, now: Now, stanza: &Stanza, effects: &mut Effects) {
        if self.rooms.remote_occupants.pending_leaves.is_empty() || !is_available_self_presence(stanza) {
            return;
        }
        let Some(address) = stanza.from().and_then(Jid::to_full) else { return };
        let Some(client) = stanza.to().and_then(Jid::to_full) else { return };
        let Some(password) = self.rooms.remote_occupants.take_late_join(client.as_str(), address.as_str())
        else {
            return;
        };
        // After each early return below, the pending leave takes the client out of the room.
        if self.is_blocked(&address.to_jid()) {
            return;
        }
        let Some(index) = self.resources.iter().position(|resource| resource.jid == client) else { return };
        let Some(resource) = self.resources.get_mut(index) else { return };
        if !resource.add_directed(address.to_jid(), DIRECTED_MAX) {
            return;
        }
        // A client that has asked to join again may have given another password.
        let property = format!("{ROOM_PROPERTY_PREFIX}{address}");
        if resource.properties.get(&property).is_none() {
            resource.properties.set(&property, Some(&password));
        }
        resource.send_snapshot(effects);
        self.record_online(now, index, true, effects);
        self.rooms.remote_occupants.end_checks(client.as_str(), address.as_str());
        self.monitor_occupant(now, &client, &address, effects);
    }
}

/// The status code tells the client's own presence from that of somebody else who has the nickname now.
fn is_available_self_presence(stanza: &Stanza) -> bool {
    stanza.kind() == StanzaKind::Presence
        && stanza.presence_type() == PresenceType::Available
        && codes(stanza).contains(&SELF_PRESENCE)
}
