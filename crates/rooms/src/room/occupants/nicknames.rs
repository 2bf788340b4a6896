//! Which nickname a person may have, and changing it (XEP-0045 7.2.8, 7.2.9, 7.6).

use super::join::sanitize;
use super::presence::PresenceDetails;
use super::table::OccupantClient;
use crate::room::{AccessKind, AccessRequest, Room, RoomFact};
use stentor_engine::{Effects, Now};
use stentor_entity_core::stanza::xep_0045_status::self_presence_codes;
use stentor_xmpp::{
    BareJid, FullJid, Stanza, StanzaCondition, StanzaError, StanzaErrorType, nickname_comparison_key,
};

/// If a nickname is taken, the room tries it with a numeric suffix, up to this number.
const NICK_SUFFIX_MAX: u32 = 100;

impl Room {
    /// The only address that a person can have, if the room has fixed nicknames (7.2.9).
    pub(crate) fn fixed_address(&self, user: &BareJid) -> Option<FullJid> {
        self.config.has_fixed_nicknames.then(|| self.jid.with_resource(&self.usual_nick(user)).ok())?
    }

    /// The address with which a client enters. Usually this is the one that it asks for. If another person has that
    /// nickname and the room is configured so, it is a similar one (7.2.2).
    pub(super) fn free_address(&self, from: &FullJid, wanted: &FullJid) -> FullJid {
        if let Some(fixed) = self.fixed_address(&from.to_bare()) {
            return fixed;
        }
        let is_taken = |address: &FullJid| {
            self.check_nick(&from.to_bare(), address)
                .is_err_and(|error| error.condition == StanzaCondition::Conflict)
        };
        if !self.config.finds_nicknames || !is_taken(wanted) {
            return wanted.clone();
        }
        let with_suffix = |number| self.jid.with_resource(&format!("{} {number}", wanted.resource())).ok();
        let free = (2..=NICK_SUFFIX_MAX).filter_map(with_suffix).find(|address| !is_taken(address));
        free.unwrap_or_else(|| wanted.clone())
    }

    /// Checks that somebody may use this nickname (7.2.8). Several clients of one person can share it.
    pub(super) fn check_nick(&self, user: &BareJid, address: &FullJid) -> Result<(), StanzaError> {
        let nick = address.resource();
        if nickname_comparison_key(nick).is_empty() {
            // 17.1: the nickname would be invisible.
            Err(StanzaError::new(StanzaCondition::NotAcceptable).with_type(StanzaErrorType::Cancel))
        } else {
            self.check_nick_choice(nick, user)
        }
    }

    /// Checks that a nickname is free, and that the person may choose it.
    pub(crate) fn check_nick_choice(&self, nick: &str, user: &BareJid) -> Result<(), StanzaError> {
        if self.fixed_address(user).is_some_and(|fixed| fixed.resource() != nick) {
            let error = StanzaError::new(StanzaCondition::NotAcceptable).with_type(StanzaErrorType::Cancel);
            Err(error.with_text("Nicknames cannot be changed in this room."))
        } else if self.is_nick_taken(nick, user) {
            Err(StanzaCondition::Conflict.into())
        } else {
            Ok(())
        }
    }

    /// True if somebody else has this nickname: an occupant, a subscriber, a member who has reserved it, or the room
    /// itself, which is the author of a backend's posts. Whoever had it before the room did is not locked out.
    pub(crate) fn is_nick_taken(&self, nick: &str, user: &BareJid) -> bool {
        let holder = self
            .members
            .subscriber_by_nick(nick)
            .or_else(|| self.members.nick_owner(nick))
            .or_else(|| self.config.is_post_nickname(nick).then_some(&self.jid));
        self.occupants.is_nick_taken(nick, user)
            || self.members.is_reserved(nick, user)
            || holder.is_some_and(|holder| holder != user)
    }

    /// A client changes its nickname (7.6). Returns false if it may not, or if the request is parked.
    pub(super) fn change_nick(
        &mut self,
        now: Now,
        from: &FullJid,
        address: &FullJid,
        stanza: &Stanza,
        effects: &mut Effects,
    ) -> bool {
        let user = &from.to_bare();
        let request = AccessRequest { user, nick: address.resource(), kind: AccessKind::Other, stanza };
        let allowed = self.check_not_muted(stanza).and_then(|()| self.check_nick(user, address));
        match allowed.and_then(|()| self.authorize(now, request, effects)) {
            Ok(Some(_)) => {}
            Ok(None) => return false,
            Err(error) => {
                self.reject_join(stanza, error, effects);
                return false;
            }
        }
        let Some((before, others_stay)) = self.occupants.remove(from, effects) else { return false };
        let role = before.role;
        let id = before.id.clone();
        let session = before.primary_client().map(|client| client.session).unwrap_or_default();
        let details = PresenceDetails {
            is_unavailable: true,
            new_nick: Some(address.resource()),
            codes: &[303],
            ..PresenceDetails::default()
        };
        // Other clients of the same person may keep the old nickname. Then it does not disappear.
        if !others_stay {
            self.send_presence_to_others(&before, &details, effects);
        }
        self.send_self_presence(&before, &details, effects);
        let role = self.occupants.get(address.resource()).map_or(role, |occupant| occupant.role);
        let client = OccupantClient::new(from.clone(), session, &sanitize(stanza));
        self.occupants.put(
            address,
            (role, self.should_be_visible(role, before.is_visible)),
            client,
            id,
            effects,
        );
        if let Some(occupant) = self.occupants.get(address.resource()) {
            let own_codes = &self_presence_codes(stanza, address, &[]);
            self.broadcast_presence(
                occupant,
                &PresenceDetails { own_codes, id: stanza.id(), ..PresenceDetails::default() },
                effects,
            );
        }
        if let Some(occupant) = self.occupants.get(before.nick()) {
            self.send_presence_to_others(occupant, &PresenceDetails::default(), effects);
        }
        self.emit_fact(
            now,
            RoomFact::Renamed { user, before: Some(before.nick()), nick: address.resource() },
            effects,
        );
        true
    }
}
