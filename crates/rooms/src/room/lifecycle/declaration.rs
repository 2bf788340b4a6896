//! A backend declares the settings and the people of a room. Everything is checked before anything changes, and a
//! declaration that already holds changes nothing.

use super::RoomCreator;
use super::wanted_members::{WantedRoomMember, WantedRoomMembers, not_acceptable};
use crate::room::{Room, RoomFact};
use stentor_engine::{CommandReply, Effects, Now};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::declarations::{RoomDeclaration, RoomDeclared};
use stentor_entity_core::room_model::{AffiliationRecord, RoomAffiliation, RoomConfig, apply_changes};
use stentor_xmpp::{BareJid, Stanza, StanzaError};

/// The settings of a room that a declaration creates, before the operator's defaults and its own. A backend that forgets
/// a setting then gets a private chat, and not a public one.
fn private_chat() -> RoomConfig {
    let mut config = RoomConfig::default();
    config.is_members_only = true;
    config.is_public = false;
    config.is_non_anonymous = true;
    config.subscribes_members = true;
    config.has_silent_changes = true;
    config.has_fixed_nicknames = true;
    config
}

impl Room {
    /// Applies a declaration, and returns the response to its request.
    pub(super) fn handle_declaration(
        &mut self,
        now: Now,
        request: &Stanza,
        declaration: &RoomDeclaration,
        effects: &mut Effects,
    ) -> CommandReply {
        let response = match self.declare(now, declaration, effects) {
            Ok(declared) => Some(request.result_reply(Some(&declared.to_element()))),
            Err(error) => request.error_reply(error),
        };
        response.map_or(CommandReply::Failed, CommandReply::Response)
    }

    fn declare(
        &mut self,
        now: Now,
        declaration: &RoomDeclaration,
        effects: &mut Effects,
    ) -> Result<RoomDeclared, StanzaError> {
        let is_created = !self.lifecycle.exists();
        let was_user_created = self.is_user_created;
        let is_takeover = self.check_takeover(declaration)?;
        let base = if is_created || is_takeover {
            self.initial_config(private_chat(), effects)
        } else {
            self.config.clone()
        };
        let config = apply_changes(base, &declaration.settings, &[]).map_err(not_acceptable)?;
        let wanted = if is_takeover {
            self.wanted_after_takeover(declaration, &config)?
        } else {
            self.wanted_members(declaration, &config)?
        };

        let is_open = !config.is_members_only;
        let had_occupants = !self.occupants.is_empty() && !is_takeover;
        if is_created {
            self.create(now, RoomCreator::Operator { owner: None }, effects);
        } else if is_takeover {
            self.take_over(now, effects);
        }
        self.use_notice(declaration.notice.clone());
        // The settings apply to the people who join. But a room that becomes members-only must not remove them first.
        let mut first = config.clone();
        first.is_members_only &= self.config.is_members_only;
        self.apply_config(now, first, None, effects);
        // People leave and are renamed first, so that their nicknames are free for those who are subscribed next.
        let (staying, leaving): (WantedRoomMembers<'_>, WantedRoomMembers<'_>) =
            wanted.into_iter().partition(|(_, member)| member.affiliation >= RoomAffiliation::Member);
        self.apply_affiliations(now, &leaving, effects);
        self.apply_nicks(now, &staying, effects);
        self.apply_affiliations(now, &staying, effects);
        let becomes_members_only = config.is_members_only && !self.config.is_members_only;
        self.apply_config(now, config, None, effects);
        if becomes_members_only {
            // The nicknames of those who are no members are only free now.
            self.apply_nicks(now, &staying, effects);
        }
        self.unlock(now, effects);
        if had_occupants {
            self.shut_down_if_abandoned(now, effects);
        }
        Ok(RoomDeclared { is_created, was_user_created, is_open })
    }

    /// Sets the affiliations that differ from the wanted ones.
    fn apply_affiliations(&mut self, now: Now, wanted: &WantedRoomMembers<'_>, effects: &mut Effects) {
        for (user, member) in wanted {
            if !self.has_wanted_affiliation(user, member) {
                let mut record = AffiliationRecord::new(member.affiliation);
                if member.affiliation >= RoomAffiliation::Member {
                    let reserved = self.members.reserved_nick(user);
                    record.nick = member.nick.as_deref().or(reserved).map(str::to_owned);
                }
                self.affiliate(now, user, record, None, effects);
            } else if let Some(person) = member.declared {
                let has_no_account = person.has_no_account;
                self.emit_fact(now, RoomFact::Redeclared { user, has_no_account }, effects);
            }
        }
    }

    fn has_wanted_affiliation(&self, user: &BareJid, wanted: &WantedRoomMember<'_>) -> bool {
        match self.members.affiliation(user) {
            Some(record) => record.affiliation == wanted.affiliation && !record.is_invited,
            None => wanted.affiliation == RoomAffiliation::None,
        }
    }

    /// Renames the members and subscribers whose nicknames differ from the wanted ones.
    fn apply_nicks(&mut self, now: Now, wanted: &WantedRoomMembers<'_>, effects: &mut Effects) {
        for (user, member) in wanted {
            let Some(nick) = &member.nick else { continue };
            if let Some(record) = self.members.affiliation(user)
                && record.nick != member.nick
            {
                let renamed = AffiliationRecord { nick: member.nick.clone(), ..record.clone() };
                self.members.set_affiliation(user, renamed, effects);
            }
            self.emit_fact(now, RoomFact::Renamed { user, before: None, nick }, effects);
        }
    }
}
