//! Requests of owners: the configuration (XEP-0045 10.1, 10.2), and the end of the room (10.9).

use super::Stage;
use super::config::{Config, Shown};
use crate::room::occupants::{Notice, stamp};
use crate::room::requests::Request;
use crate::room::rights::Affiliation;
use crate::room::{Fact, Room};
use crate::stanza::answer::{Answer, Answered};
use crate::stanza::xep_0004_forms::{self as forms, Submitted};
use crate::stanza::xep_0045_status::{absent, with_codes};
use stentor_engine::{Effects, Now};
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{BareJid, Condition, Jid, PresenceType, Stanza, StanzaError, ns};

/// The fields with lists of people, the affiliation that each field gives, and the one that remains for somebody who is
/// no longer in the field (10.2).
const PEOPLE: [(&str, &str, Affiliation, Affiliation); 2] = [
    ("muc#roomconfig_roomadmins", "Admins", Affiliation::Admin, Affiliation::Member),
    ("muc#roomconfig_roomowners", "Owners", Affiliation::Owner, Affiliation::Admin),
];

impl Room {
    pub(crate) fn check_owner(&self, from: &Jid) -> Result<(), Condition> {
        let is_owner = self.affiliation_of(from) == Affiliation::Owner;
        if is_owner { Ok(()) } else { Err(Condition::Forbidden) }
    }

    /// The form with the current values.
    pub(crate) fn configuration(&self, from: &Jid) -> Result<Answer, StanzaError> {
        self.check_owner(from)?;
        let mut fields = self.config.fields();
        fields.extend(PEOPLE.map(|(name, label, affiliation, _)| {
            let values = self.affiliations.list(affiliation).map(|(person, _)| person.to_string()).collect();
            Shown { name, kind: "jid-multi", label, values, options: &[] }
        }));
        let form = forms::write("form", ns::MUC_ROOMCONFIG, fields.iter().map(Shown::field));
        Ok(Answer::With(ElementBuilder::new("query", ns::MUC_OWNER).child(form.root()).build()))
    }

    /// An owner submits or cancels the form, or destroys the room.
    pub(crate) fn configure(&mut self, request: Request<'_>, effects: &mut Effects) -> Answered {
        let Request { now, from, payload, .. } = request;
        self.check_owner(from)?;
        if let Some(destroy) = payload.child("destroy", ns::MUC_OWNER) {
            self.destroy(now, &destroy.to_element(), effects);
            return Ok(Answer::Done);
        }
        let form = Submitted::within(payload.root()).ok_or(Condition::BadRequest)?;
        if form.is_cancelled() {
            if matches!(self.stage, Stage::Locked) {
                // 10.1.3: the creator cancels the creation of the room.
                let nothing = ElementBuilder::new("destroy", ns::MUC_OWNER).build();
                self.take_everybody_out(&nothing, effects);
                self.end(now, effects);
            }
            return Ok(Answer::Done);
        }
        let is_of_other = form.form_type().is_some_and(|about| about != ns::MUC_ROOMCONFIG);
        if !form.is_submitted() || (is_of_other && form.fields().next().is_some()) {
            return Err(Condition::BadRequest.into());
        }
        let config = self.config.with(&form)?;
        let people = self.people(&form)?;
        self.apply(now, config, effects);
        if !self.stage.exists() {
            // The room was temporary and had no occupants left, so this configuration has ended it. Nothing may be
            // stored about it any more.
            return Ok(Answer::Done);
        }
        for (person, affiliation) in people {
            let to = self.affiliations.changed(&person, affiliation);
            self.affiliate(now, &person, to, None, effects);
        }
        self.unlock(now, effects);
        Ok(Answer::Done)
    }

    /// The people who become owners or admins by the form, and those who lose that affiliation.
    fn people(&self, form: &Submitted) -> Result<Vec<(BareJid, Affiliation)>, Condition> {
        let mut changes = Vec::new();
        let mut named: Vec<BareJid> = Vec::new();
        for (var, _, affiliation, _) in PEOPLE.iter().rev() {
            let Some(values) = form.values(var) else { continue };
            for value in values.iter().filter(|value| !value.trim().is_empty()) {
                let person = Jid::parse(value.trim()).map_err(|_| Condition::JidMalformed)?.to_bare();
                if named.contains(&person) {
                    continue;
                }
                if self.affiliations.of(&person) != *affiliation {
                    changes.push((person.clone(), *affiliation));
                }
                named.push(person);
            }
        }
        for (var, _, affiliation, remaining) in PEOPLE {
            if form.values(var).is_some() {
                let left = self.affiliations.list(affiliation).map(|(person, _)| person);
                let left = left.filter(|person| !named.contains(person));
                changes.extend(left.map(|person| (person.clone(), remaining)));
            }
        }
        // 10.2: a room needs at least one owner, unless it is a group's.
        let is_owner = |person: &BareJid| match changes.iter().find(|(changed, _)| changed == person) {
            Some((_, affiliation)) => *affiliation == Affiliation::Owner,
            None => self.affiliations.of(person) == Affiliation::Owner,
        };
        let before = self.affiliations.list(Affiliation::Owner).map(|(person, _)| person);
        let has_owner = before.chain(changes.iter().map(|(person, _)| person)).any(is_owner);
        if has_owner || self.is_governed() { Ok(changes) } else { Err(Condition::Conflict) }
    }

    /// Applies this configuration. Occupants are notified by the codes of 10.2.1.
    pub(crate) fn apply(&mut self, now: Now, config: Config, effects: &mut Effects) {
        let before = std::mem::replace(&mut self.config, config);
        if before == self.config {
            return;
        }
        self.put_config(effects);
        if (before.is_archived, before.archive_days) != (self.config.is_archived, self.config.archive_days) {
            self.mail.forget_check(effects);
            self.expire(now, effects);
        }
        if matches!(self.stage, Stage::Open) {
            self.tell(now, Fact::Changed, effects);
        }
        if (&before.shown_roles, before.shown_max) != (&self.config.shown_roles, self.config.shown_max) {
            self.unsettle_crowd();
        }
        if before.is_moderated && !self.config.is_moderated {
            self.voices.open(effects);
            self.unsettle_crowd();
        }
        if self.config.is_members_only && !before.is_members_only {
            self.take_out_strangers(now, effects);
        }
        if self.config.is_non_anonymous && !before.is_non_anonymous {
            self.reveal_addresses(effects);
        }
        if matches!(self.stage, Stage::Open) {
            let codes = self.config.codes_since(before);
            self.tell_all(&codes, effects);
            self.tell(now, Fact::Configured(&codes), effects);
        }
    }

    /// 10.2: the room becomes members-only, so occupants who are not members are removed.
    fn take_out_strangers(&mut self, now: Now, effects: &mut Effects) {
        let is_stranger = |person: &BareJid| self.affiliations.of(person) < Affiliation::Member;
        let notice = Notice { is_gone: true, codes: &[322], ..Notice::default() };
        for nick in self.occupants.nicks(is_stranger) {
            self.remove_occupant(&nick, &notice, effects);
        }
        self.end_if_left(now, effects);
    }

    /// Sends all occupants a message of the room itself, with status codes.
    pub(crate) fn tell_all(&self, codes: &[u16], effects: &mut Effects) {
        let x = with_codes(ElementBuilder::new("x", ns::MUC_USER), codes);
        self.send_to_all(&self.empty_message().with(&x.build()), effects);
    }

    fn destroy(&mut self, now: Now, destroy: &Element, effects: &mut Effects) {
        let reason = destroy.child("reason", ns::MUC_OWNER).map(|reason| reason.text());
        let venue = destroy.attribute("jid").and_then(|venue| Jid::parse(venue).ok());
        self.take_everybody_out(destroy, effects);
        self.bury(now, venue, reason, effects);
    }

    /// 10.9: each occupant gets one notice of their own removal with the reason, and none about the others.
    fn take_everybody_out(&mut self, destroy: &Element, effects: &mut Effects) {
        let told = destroy.clone().with_namespace(ns::MUC_OWNER, ns::MUC_USER);
        let x = with_codes(absent().child(told.root()), &[110]).build();
        let stanza = Stanza::presence(PresenceType::Unavailable).with(&x);
        for nick in self.occupants.nicks(|_| true) {
            let Some(occupant) = self.occupants.remove_all(&nick, effects) else { continue };
            let mut stanza = stanza.clone().with_from(&occupant.address);
            stamp(&mut stanza, &occupant.id);
            for client in &occupant.clients {
                self.send_own(&stanza, client, &Notice::default(), effects);
            }
        }
    }
}
