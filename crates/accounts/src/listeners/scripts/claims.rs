//! Passes an account's claims to the scripts of rooms. Only the rooms of the account's own host learn them.

use super::AccountScripts;
use crate::user::{AccountFact, AccountView};
use stentor_engine::EntityKey;
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::scripts::LoginClaims;
use stentor_entity_core::protocol::subscriptions::SubscriberCheck;
use stentor_entity_core::scripts::ScriptHook;
use stentor_xmpp::{BareJid, IqType, Jid, PresenceType, Stanza, StanzaKind};

impl AccountView<'_, AccountScripts> {
    /// Adds the claims to a client's presence or request, since a room's scripts may have to decide about it.
    pub(super) fn add_claims_to_request(&self, stanza: &mut Stanza) {
        let is_request = match stanza.kind() {
            StanzaKind::Presence => stanza.presence_type() == PresenceType::Available,
            // The room would pass a request for a nickname on to that person.
            StanzaKind::Iq => {
                matches!(stanza.iq_type(), IqType::Get | IqType::Set) && stanza.to().is_some_and(Jid::is_bare)
            }
            StanzaKind::Message => false,
        };
        if is_request {
            self.add_claims(stanza);
        }
    }

    /// Sends a room's request for the claims back, with the claims.
    pub(super) fn respond_with_claims(&mut self, request: &Stanza) {
        let Some(room) = request.from().map(Jid::to_bare) else { return };
        let mut response = request.clone().with_from(self.jid()).with_to(&room);
        self.add_claims(&mut response);
        if self.status().exists {
            self.post([(EntityKey::Room(room), response)]);
        } else {
            self.out.relay(EntityKey::Room(room), response);
        }
    }

    /// Reports that the claims have changed, if the scripts of rooms get them.
    pub(super) fn report_changed_claims(&mut self) {
        if self.has_room_hooks() {
            self.emit(AccountFact::ClaimsChanged);
        }
    }

    /// Lets these rooms decide about the account again, with its claims.
    pub(super) fn recheck_rooms(&mut self, rooms: &[BareJid]) {
        let check = |room: &BareJid| {
            let mut check = SubscriberCheck {}.to_message(self.jid(), room);
            self.add_claims(&mut check);
            (EntityKey::Room(room.clone()), check)
        };
        let checks: Vec<_> = rooms.iter().map(check).collect();
        self.post(checks);
    }

    fn add_claims(&self, stanza: &mut Stanza) {
        if stanza.to().is_some_and(|to| self.learns_claims(to))
            && let Some(claims) = self.claims()
        {
            stanza.push(&LoginClaims { json: claims.to_string() }.to_element());
        }
    }

    /// True for an address in a room of the account's host, if scripts decide there.
    fn learns_claims(&self, to: &Jid) -> bool {
        self.has_room_hooks()
            && to.local().is_some()
            && self.hosts().muc_domain(self.jid().domain()) == Some(to.domain())
    }

    fn has_room_hooks(&self) -> bool {
        [ScriptHook::RoomEnter, ScriptHook::RoomCreate]
            .into_iter()
            .any(|hook| self.hosts().has_hook(hook, self.jid().domain()))
    }
}
