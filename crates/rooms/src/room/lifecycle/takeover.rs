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
use stentor_xmpp::StanzaError;

impl Room {
    /// Returns true if a declaration with this policy takes the room over.
    ///
    /// # Errors
    /// The policy refuses the room, or the room belongs to a group.
    pub(super) fn check_takeover(&self, policy: UserCreatedPolicy) -> Result<bool, StanzaError> {
        match policy {
            _ if !self.is_user_created => Ok(false),
            UserCreatedPolicy::Keep => Ok(false),
            UserCreatedPolicy::Refuse => Err(not_acceptable(format!(
                "A user has created {}. Take it over, or choose another address.",
                self.jid
            ))),
            UserCreatedPolicy::TakeOver if self.is_membership_managed() => {
                Err(not_acceptable(format!("{} is the room of a group, and cannot be taken over.", self.jid)))
            }
            UserCreatedPolicy::TakeOver => Ok(true),
        }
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
