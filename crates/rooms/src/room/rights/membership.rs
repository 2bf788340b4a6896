//! An account of this server knows the rooms that store something about it, so that they forget it after its removal.

use super::{NoticeStyle, RoomActor};
use crate::room::{Room, RoomFact};
use std::collections::BTreeSet;
use stentor_engine::{Effects, EntityKey, FormatChange, Now};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::accounts::RoomBanNotice;
use stentor_entity_core::protocol::rooms::{RoomMembershipNotice, RoomUserRemoval};
use stentor_entity_core::room_model::{AffiliationRecord, RoomAffiliation};
use stentor_xmpp::{BareJid, Jid, Stanza};

impl Room {
    /// Sets somebody's affiliation.
    pub(crate) fn set_affiliation(
        &mut self,
        now: Now,
        user: &BareJid,
        to: AffiliationRecord,
        effects: &mut Effects,
    ) {
        self.set_affiliation_by(now, user, to, None, effects);
    }

    /// Sets somebody's affiliation, and names the person who has asked for that to the listeners.
    pub(super) fn set_affiliation_by(
        &mut self,
        now: Now,
        user: &BareJid,
        to: AffiliationRecord,
        actor: Option<&Jid>,
        effects: &mut Effects,
    ) {
        let had_data = self.has_data_about(user);
        let before = self.members.accepted(user);
        if to.affiliation == RoomAffiliation::None && self.hosts.block_lists().is_some() {
            // The block lists apply to a former member.
            self.are_rules_applied = false;
        }
        let joined_after =
            if to.affiliation >= RoomAffiliation::Member { self.hidden_until(user).0 } else { 0 };
        let was_member = self.has_membership(user);
        let is_banned = to.affiliation == RoomAffiliation::Outcast;
        if is_banned != (before == RoomAffiliation::Outcast) {
            let notice = RoomBanNotice { person: user.to_string(), is_banned };
            effects.call(notice.to_iq().with_from(self.jid.to_jid()));
        }
        let is_set_here = self.imported.as_ref().is_some_and(|imported| imported.is_finished)
            && self.hosts.level.allows(FormatChange::FormerUsers);
        self.members.set_affiliation(user, AffiliationRecord { joined_after, is_set_here, ..to }, effects);
        if self.reports_silent_changes() && was_member != self.has_membership(user) {
            self.post_membership(now, user, effects);
        } else {
            self.notify_membership(now, user, had_data, effects);
        }
        self.emit_fact(now, RoomFact::Affiliated { user, before, actor }, effects);
    }

    /// True if this person is stored as a member, an admin or an owner.
    fn has_membership(&self, user: &BareJid) -> bool {
        self.members.affiliation(user).is_some_and(|record| record.affiliation >= RoomAffiliation::Member)
    }

    fn has_imported_affiliation(&self, user: &BareJid) -> bool {
        self.imported.is_some() && self.members.affiliation(user).is_some_and(|record| !record.is_set_here)
    }

    /// True if this event sends no notices, so that accounts have to withdraw those that it outdates.
    fn reports_silent_changes(&self) -> bool {
        self.notice_style() == NoticeStyle::Silent
    }

    /// True if something is stored about this person.
    pub(crate) fn has_data_about(&self, user: &BareJid) -> bool {
        self.members.affiliation(user).is_some()
            || self.hats.has_hats(user)
            || self.voices.has_decision(user)
            || self.mutes.contains(user)
    }

    /// The people about whom something is stored.
    pub(crate) fn people_with_data(&self) -> BTreeSet<BareJid> {
        let affiliated = self.members.affiliated().into_iter();
        let moderated = self.voices.people().chain(self.mutes.people()).cloned();
        affiliated.chain(self.hats.wearers()).chain(moderated).collect()
    }

    /// Reports to these people's accounts that their data was erased with the room.
    pub(crate) fn notify_erased(&mut self, now: Now, people: &BTreeSet<BareJid>, effects: &mut Effects) {
        let is_room_closed = self.hosts.is_closed(self.jid.domain());
        for user in people {
            // The accounts of a domain that is being removed are erased too, and must not be written to again.
            if !(is_room_closed && self.hosts.is_closed(user.domain())) {
                self.notify_membership(now, user, true, effects);
            }
        }
    }

    /// Reports to an account of this server whether something is stored about it, if that has changed. `had_data` says
    /// whether something was stored before.
    pub(crate) fn notify_membership(
        &mut self,
        now: Now,
        user: &BareJid,
        had_data: bool,
        effects: &mut Effects,
    ) {
        if had_data != self.has_data_about(user) {
            self.post_membership(now, user, effects);
        }
    }

    fn post_membership(&mut self, now: Now, user: &BareJid, effects: &mut Effects) {
        let notice = RoomMembershipNotice {
            is: self.has_data_about(user),
            is_member_silently: self.reports_silent_changes().then(|| self.has_membership(user)),
        };
        if let Some(account @ EntityKey::User(_)) = self.hosts.entity_of(&user.to_jid()) {
            self.delivery.post(now, account, notice.to_message(&self.jid, user), effects);
        }
    }

    /// Forgets an account that was removed. Only an account of this server reports this, from its bare address.
    pub(crate) fn on_account_removed(
        &mut self,
        now: Now,
        stanza: &Stanza,
        removal: &RoomUserRemoval,
        effects: &mut Effects,
    ) {
        let is_account = |from: &&Jid| from.is_bare() && self.hosts.get(from.domain()).is_some();
        let Some(from) = stanza.from().filter(is_account) else { return };
        let user = from.to_bare();
        if !removal.is_imported_only {
            self.remove_hats(&user, effects);
            self.clear_voice(now, &user, effects);
            self.unmute(now, &user, effects);
        } else if !self.has_imported_affiliation(&user) {
            return;
        }
        if let Some(nick) = self.members.reserved_nick(&user).map(str::to_owned) {
            self.attribute_subject(&user, &nick, effects);
        }
        if self.members.affiliation(&user).is_some() {
            let actor = RoomActor { jid: from, nick: None };
            self.change_affiliation(
                now,
                &user,
                AffiliationRecord::new(RoomAffiliation::None),
                Some(actor),
                effects,
            );
        }
    }
}
