//! Requests of owners: the configuration (XEP-0045 10.1, 10.2), and the end of the room (10.9).

use super::RoomLifecycle;
use crate::room::occupants::{PresenceDetails, stamp};
use crate::room::requests::RoomRequest;
use crate::room::rights::RoomActor;
use crate::room::{Room, RoomFact};
use stentor_engine::{Effects, Now};
use stentor_entity_core::protocol::subscriptions::RoomDetails;
use stentor_entity_core::room_model::{RoomAffiliation, RoomConfig, RoomConfigField, default_config};
use stentor_entity_core::stanza::response::{IqResponse, IqResult};
use stentor_entity_core::stanza::xep_0004_forms::{self as forms, SubmittedForm};
use stentor_entity_core::stanza::xep_0045_status::{absent, with_codes};
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{BareJid, Jid, PresenceType, Stanza, StanzaCondition, StanzaError, ns};

/// The fields with lists of people, the affiliation that each field gives, and the one that remains for somebody who is
/// no longer in the field (10.2).
const AFFILIATION_FIELDS: [(&str, &str, RoomAffiliation, RoomAffiliation); 2] = [
    ("muc#roomconfig_roomadmins", "Admins", RoomAffiliation::Admin, RoomAffiliation::Member),
    ("muc#roomconfig_roomowners", "Owners", RoomAffiliation::Owner, RoomAffiliation::Admin),
];

impl Room {
    pub(crate) fn check_owner(&self, from: &Jid) -> Result<(), StanzaCondition> {
        let is_owner = self.affiliation_of(from) == RoomAffiliation::Owner;
        if is_owner { Ok(()) } else { Err(StanzaCondition::Forbidden) }
    }

    /// The form with the current values.
    pub(crate) fn config_form(&self, from: &Jid) -> Result<IqResponse, StanzaError> {
        self.check_owner(from)?;
        let mut fields = self.config.fields();
        fields.extend(AFFILIATION_FIELDS.map(|(name, label, affiliation, _)| {
            let values = self.members.list(affiliation).map(|(user, _)| user.to_string()).collect();
            RoomConfigField { name, kind: "jid-multi", label, values, options: &[] }
        }));
        let form = forms::write("form", ns::MUC_ROOMCONFIG, fields.iter().map(RoomConfigField::field));
        Ok(IqResponse::Payload(ElementBuilder::new("query", ns::MUC_OWNER).child(form.root()).build()))
    }

    /// An owner submits or cancels the form, or destroys the room.
    pub(crate) fn configure(&mut self, request: RoomRequest<'_>, effects: &mut Effects) -> IqResult {
        let RoomRequest { now, from, payload, .. } = request;
        self.check_owner(from)?;
        let actor = self.actor(from, None);
        if let Some(destroy) = payload.child("destroy", ns::MUC_OWNER) {
            self.destroy(now, &destroy.to_element(), actor, effects);
            return Ok(IqResponse::Empty);
        }
        let form = SubmittedForm::find_in(payload.root()).ok_or(StanzaCondition::BadRequest)?;
        if form.is_cancelled() {
            if matches!(self.lifecycle, RoomLifecycle::Locked) {
                // 10.1.3: the creator cancels the creation of the room.
                let nothing = ElementBuilder::new("destroy", ns::MUC_OWNER).build();
                self.remove_all_occupants(&nothing, effects);
                self.shut_down(now, effects);
            }
            return Ok(IqResponse::Empty);
        }
        let is_of_other = form.form_type().is_some_and(|about| about != ns::MUC_ROOMCONFIG);
        if !form.is_submitted() || (is_of_other && form.fields().next().is_some()) {
            return Err(StanzaCondition::BadRequest.into());
        }
        let config = self.config.with_form(&form)?;
        let users = self.affiliation_changes(&form)?;
        self.apply_config(now, config, actor.map(|actor| actor.jid), effects);
        if !self.lifecycle.exists() {
            // The room was temporary and had no occupants left, so this configuration has ended it. Nothing may be
            // stored about it any more.
            return Ok(IqResponse::Empty);
        }
        for (user, affiliation) in users {
            let to = self.members.with_affiliation(&user, affiliation);
            self.affiliate(now, &user, to, actor, effects);
        }
        self.unlock(now, effects);
        Ok(IqResponse::Empty)
    }

    /// The people who become owners or admins by the form, and those who lose that affiliation.
    fn affiliation_changes(
        &self,
        form: &SubmittedForm,
    ) -> Result<Vec<(BareJid, RoomAffiliation)>, StanzaError> {
        let mut changes = Vec::new();
        let mut named: Vec<BareJid> = Vec::new();
        for (var, _, affiliation, _) in AFFILIATION_FIELDS.iter().rev() {
            let Some(values) = form.values(var) else { continue };
            for value in values.iter().filter(|value| !value.trim().is_empty()) {
                let user = self.resolve_address(value.trim())?;
                if named.contains(&user) {
                    continue;
                }
                if self.members.effective(&user) != *affiliation {
                    changes.push((user.clone(), *affiliation));
                }
                named.push(user);
            }
        }
        for (var, _, affiliation, remaining) in AFFILIATION_FIELDS {
            if form.values(var).is_some() {
                let left = self.members.list(affiliation).map(|(user, _)| user);
                let left = left.filter(|user| !named.contains(user));
                changes.extend(left.map(|user| (user.clone(), remaining)));
            }
        }
        let is_owner = |user: &BareJid| match changes.iter().find(|(changed, _)| changed == user) {
            Some((_, affiliation)) => *affiliation == RoomAffiliation::Owner,
            None => self.members.effective(user) == RoomAffiliation::Owner,
        };
        let before = self.members.list(RoomAffiliation::Owner).map(|(user, _)| user);
        let has_owner = before.chain(changes.iter().map(|(user, _)| user)).any(is_owner);
        self.protect_last_owner(has_owner)?;
        self.members.check_capacity_after(changes.iter().map(|(user, affiliation)| (user, *affiliation)))?;
        Ok(changes)
    }

    /// Applies this configuration. Occupants are notified by the codes of 10.2.1.
    pub(crate) fn apply_config(
        &mut self,
        now: Now,
        config: RoomConfig,
        actor: Option<&Jid>,
        effects: &mut Effects,
    ) {
        let before = std::mem::replace(&mut self.config, config);
        if before == self.config {
            return;
        }
        self.put_config(effects);
        if (before.is_archived, before.archive_days) != (self.config.is_archived, self.config.archive_days) {
            self.delivery.reset_retention_check(effects);
            self.expire(now, effects);
        }
        if matches!(self.lifecycle, RoomLifecycle::Open) {
            self.emit_fact(now, RoomFact::Changed, effects);
        }
        if (&before.shown_roles, before.shown_max) != (&self.config.shown_roles, self.config.shown_max) {
            self.on_visibility_configured(&before);
        }
        if before.is_moderated && !self.config.is_moderated {
            self.voices.on_unmoderated(effects);
            self.invalidate_visibility();
        }
        if self.config.is_members_only && !before.is_members_only {
            self.remove_non_members(now, effects);
        }
        if self.config.is_non_anonymous && !before.is_non_anonymous {
            self.mark_non_anonymous(effects);
        }
        if RoomDetails::from(&before) != RoomDetails::from(&self.config) {
            self.emit_fact(now, RoomFact::DetailsChanged, effects);
        }
        // The creator of a locked room is told too: Dino reads a room's features again only after these codes.
        let codes = self.config.status_codes_since(before);
        self.broadcast_status(&codes, effects);
        if matches!(self.lifecycle, RoomLifecycle::Open) {
            self.emit_fact(now, RoomFact::Configured { codes: &codes, actor }, effects);
        }
    }

    /// 10.2: the room becomes members-only, so occupants who are not members are removed.
    fn remove_non_members(&mut self, now: Now, effects: &mut Effects) {
        let is_non_member = |user: &BareJid| self.members.effective(user) < RoomAffiliation::Member;
        let details = PresenceDetails { is_unavailable: true, codes: &[322], ..PresenceDetails::default() };
        let had_occupants = !self.occupants.is_empty();
        for nick in self.occupants.nicks(is_non_member) {
            self.remove_occupant(&nick, &details, effects);
        }
        if had_occupants {
            self.shut_down_if_abandoned(now, effects);
        }
    }

    /// Sends all occupants a message of the room itself, with status codes.
    pub(crate) fn broadcast_status(&self, codes: &[u16], effects: &mut Effects) {
        let x = with_codes(ElementBuilder::new("x", ns::MUC_USER), codes);
        self.send_to_all(&self.empty_message().with(&x.build()), effects);
    }

    fn destroy(&mut self, now: Now, destroy: &Element, actor: Option<RoomActor<'_>>, effects: &mut Effects) {
        let reason = destroy.child("reason", ns::MUC_OWNER).map(|reason| reason.text());
        let alternate = destroy.attribute("jid").and_then(|alternate| Jid::parse(alternate).ok());
        if self.config.has_silent_changes && actor.is_none() {
            self.use_notice(reason.clone());
        }
        let absent_members = self.absent_members();
        self.remove_all_occupants(destroy, effects);
        self.shut_down_with_tombstone(now, alternate, reason, actor.map(|actor| actor.jid.clone()), effects);
        self.notify_end(now, &absent_members, actor, effects);
    }

    /// 10.9: each occupant gets one notice of their own removal with the reason, and none about the others.
    fn remove_all_occupants(&mut self, destroy: &Element, effects: &mut Effects) {
        let notice = destroy.clone().with_namespace(ns::MUC_OWNER, ns::MUC_USER);
        let x = with_codes(absent().child(notice.root()), &[110]).build();
        let stanza = Stanza::presence(PresenceType::Unavailable).with(&x);
        for nick in self.occupants.nicks(|_| true) {
            let Some(occupant) = self.occupants.remove_all(&nick, effects) else { continue };
            let mut stanza = stanza.clone().with_from(&occupant.address);
            stamp(&mut stanza, &occupant.id);
            for client in &occupant.clients {
                self.send_self_presence_to(&stanza, client, &PresenceDetails::default(), effects);
            }
        }
    }

    /// The configuration with which this room begins: `base` with the operator's defaults.
    pub(crate) fn initial_config(&self, base: RoomConfig, effects: &mut Effects) -> RoomConfig {
        let host = self.hosts.domains.find(self.jid.domain());
        let Some(rules) = host.and_then(|served| self.hosts.domains.rules(&served.host.domain)) else {
            return base;
        };
        default_config(base.clone(), &rules.room_defaults).unwrap_or_else(|why| {
            effects.limit_reached(format!("The defaults for new rooms were not applied: {why}"));
            base
        })
    }
}
