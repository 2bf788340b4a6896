//! A backend takes over a room that a user has created, such as by joining its address too early.
//!
//! The creator could prepare the room in any way: with members, bans, reserved nicknames, moderators, or subscriptions
//! without messages. So no person keeps anything, not even those whom the backend names. Only the messages stay.

use super::wanted_members::{WantedRoomMembers, not_acceptable};
use crate::room::occupants::PresenceDetails;
use crate::room::{Room, RoomFact};
use stentor_engine::{Effects, Now};
use stentor_entity_core::protocol::declarations::{RoomDeclaration, UserCreatedPolicy};
use stentor_entity_core::room_model::{AffiliationRecord, RoomAffiliation, RoomConfig};
use stentor_xmpp::{BareJid, StanzaError};

impl Room {
    /// Returns true if a declaration takes the room over.
    ///
    /// # Errors
    /// Its policy refuses the room, or the room belongs to a group.
    pub(super) fn check_takeover(&self, declaration: &RoomDeclaration) -> Result<bool, StanzaError> {
        match declaration.if_user_created {
            _ if !self.is_user_created => Ok(false),
            UserCreatedPolicy::Keep => Ok(false),
            UserCreatedPolicy::RefuseUnnamed if !self.has_unnamed_creator(declaration) => Ok(false),
            UserCreatedPolicy::Refuse | UserCreatedPolicy::RefuseUnnamed => Err(not_acceptable(format!(
                "A user has created {}. Choose another address, or set `if_user_created` to `take_over`, which \
                 removes its people and settings, or to `keep`.",
                self.jid
            ))),
            UserCreatedPolicy::TakeOver if self.is_membership_managed() => {
                Err(not_acceptable(format!("{} is the room of a group, and cannot be taken over.", self.jid)))
            }
            UserCreatedPolicy::TakeOver => Ok(true),
        }
    }

    /// True if the room knows who has created it, and the declaration does not make that person an owner.
    fn has_unnamed_creator(&self, declaration: &RoomDeclaration) -> bool {
        let Some(creator) = self.creator.as_deref() else { return false };
        let owners = declaration.people.iter().filter(|person| person.affiliation == RoomAffiliation::Owner);
        let addresses = owners.filter_map(|owner| BareJid::parse(&owner.jid).ok());
        let mut ids = addresses.map(|owner| self.occupant_id_key.occupant_id(&owner).to_string());
        !ids.any(|id| id == creator)
    }

    /// Like [`Self::wanted_members`], for the room as [`Self::take_over`] will leave it.
    pub(super) fn wanted_after_takeover<'a>(
        &mut self,
        declaration: &'a RoomDeclaration,
        config: &RoomConfig,
    ) -> Result<WantedRoomMembers<'a>, StanzaError> {
        let members = std::mem::take(&mut self.members);
        let occupants = std::mem::take(&mut self.occupants);
        let wanted = self.wanted_members(declaration, config);
        self.members = members;
        self.occupants = occupants;
        wanted
    }

    /// Removes all people from the room, without a notice.
    pub(super) fn take_over(&mut self, now: Now, effects: &mut Effects) {
        self.is_user_created = false;
        self.creator = None;
        self.put_room_record(effects);
        self.use_notice(None);
        let reason = Some("The service has taken over the room.");
        let details =
            PresenceDetails { is_unavailable: true, codes: &[307], reason, ..PresenceDetails::default() };
        for nick in self.occupants.nicks(|_| true) {
            self.remove_occupant(&nick, &details, effects);
        }
        self.emit_fact(now, RoomFact::TakenOver, effects);
        for user in self.people_with_data() {
            let had_data = self.has_data_about(&user);
            self.remove_hats(&user, effects);
            self.notify_membership(now, &user, had_data, effects);
            self.clear_voice(now, &user, effects);
            if self.members.affiliation(&user).is_some() {
                self.affiliate(now, &user, AffiliationRecord::new(RoomAffiliation::None), None, effects);
            }
        }
    }
}
