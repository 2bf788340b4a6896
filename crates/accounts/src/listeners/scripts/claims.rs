//! Passes an account's claims to the scripts of rooms. Only the rooms of the account's own host learn them.

use super::AccountScripts;
use crate::user::AccountView;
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

    /// Lets the rooms to which the account subscribes decide again, after its claims have changed.
    pub(super) fn recheck_subscriptions(&mut self) {
        let mut checks = Vec::new();
        for subscription in self.all_listeners().subscriptions().values() {
            let Ok(room) = BareJid::parse(&subscription.room) else { continue };
            if !subscription.is_over && self.learns_claims(&room.to_jid()) {
                let mut check = SubscriberCheck {}.to_message(self.jid(), &room);
                self.add_claims(&mut check);
                checks.push((EntityKey::Room(room), check));
            }
        }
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
        let hosts = self.hosts();
        let domain = self.jid().domain();
        (hosts.has_hook(ScriptHook::RoomEnter, domain) || hosts.has_hook(ScriptHook::RoomCreate, domain))
            && to.local().is_some()
            && hosts.muc_domain(domain) == Some(to.domain())
    }
}
