//! Voice: visitors ask for it (XEP-0045 7.13, 8.6), and moderators give and revoke it (8.3, 8.4). The decision of a
//! moderator also counts when the person enters again (5.1). Requests and decisions belong to a person, since anybody
//! may take a nickname that has become free.

use super::privileges::Role;
use crate::room::Room;
use crate::room::collection::VOICES;
use crate::room::occupants::{Notice, Occupant};
use crate::stanza::xep_0004_forms::{self as forms, Field, Submitted, boolean};
use crate::{limit, stored};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use stentor_engine::{Effects, Now, Record};
use stentor_xmpp::{BareJid, Condition, FullJid, Jid, Stanza, StanzaError, ns};

/// The number of people about whose voice a room remembers a decision.
const DECIDED_MAX: usize = 10_000;
/// Milliseconds after which a request may be repeated. Moderators who ignore it send no answer.
const AGAIN_AFTER: u64 = 60_000;

/// The stored decision about a person.
#[derive(Serialize, Deserialize)]
struct Decided {
    v: u8,
    has_voice: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Voices {
    /// People for whom a moderator has decided otherwise than the room does for their affiliation: whether they have
    /// voice.
    decided: BTreeMap<BareJid, bool>,
    /// The people who have asked for voice and have no answer yet, and when they asked, on the monotonic clock.
    asked: BTreeMap<BareJid, u64>,
}

impl Voices {
    /// Restores the decisions from their records.
    pub(crate) fn recover(records: &[Record]) -> Self {
        let read = |record: &Record| {
            let decided: Decided = stored::read(&record.value)?;
            Some((BareJid::parse(&record.key).ok()?, decided.has_voice))
        };
        Self { decided: records.iter().filter_map(read).collect(), asked: BTreeMap::new() }
    }

    /// True if there is a decision about this person.
    pub(crate) fn has(&self, person: &BareJid) -> bool {
        self.decided.contains_key(person)
    }

    /// True if a moderator has revoked this person's voice.
    pub(crate) fn is_revoked(&self, person: &BareJid) -> bool {
        self.decided.get(person) == Some(&false)
    }

    /// Checks that a decision about this person can be remembered.
    pub(crate) fn check_room_for(&self, person: &BareJid) -> Result<(), StanzaError> {
        if self.has(person) || self.decided.len() < DECIDED_MAX {
            return Ok(());
        }
        Err(limit::full("people whose voice a room remembers", DECIDED_MAX))
    }

    /// The room is no longer moderated. Everybody in it may speak.
    pub(crate) fn open(&mut self, effects: &mut Effects) {
        for (person, _) in self.decided.extract_if(.., |_, has_voice| !*has_voice) {
            effects.delete(VOICES, person.as_str());
        }
    }
}

impl Room {
    /// The role with which a person enters (5.1.2).
    pub(crate) fn first_role(&self, person: &BareJid) -> Role {
        let first = self.affiliations.of(person).first_role(self.config.is_moderated);
        match self.voices.decided.get(person) {
            Some(true) if first == Role::Visitor => Role::Participant,
            Some(false) if first == Role::Participant => Role::Visitor,
            _ => first,
        }
    }

    /// A moderator has given this role to a person. Remembers whether the person has voice, if that differs from what
    /// the affiliation says.
    pub(crate) fn decide_voice(&mut self, now: Now, person: &BareJid, role: Role, effects: &mut Effects) {
        let first = self.affiliations.of(person).first_role(self.config.is_moderated);
        let (has_voice, would_have) = (role >= Role::Participant, first >= Role::Participant);
        if has_voice == would_have {
            return self.forget_voice(now, person, effects);
        }
        let did_belong = self.knows(person);
        self.voices.asked.remove(person);
        self.voices.decided.insert(person.clone(), has_voice);
        effects.put(VOICES, person.as_str(), stored::write_sorted(&Decided { v: 1, has_voice }));
        self.tell_account(now, person, did_belong, effects);
    }

    /// Forgets a person's request, and the decision about him.
    pub(crate) fn forget_voice(&mut self, now: Now, person: &BareJid, effects: &mut Effects) {
        let did_belong = self.knows(person);
        self.voices.asked.remove(person);
        if self.voices.decided.remove(person).is_some() {
            effects.delete(VOICES, person.as_str());
            self.tell_account(now, person, did_belong, effects);
        }
    }

    /// A visitor asks for voice, or a moderator answers such a request.
    pub(crate) fn asks_for_voice(
        &mut self,
        now: Now,
        from: &FullJid,
        form: &Submitted,
        effects: &mut Effects,
    ) -> Result<(), StanzaError> {
        let occupant = self.occupants.of(from).ok_or(Condition::NotAcceptable)?;
        if form.is_cancelled() {
            // 8.6: the moderator skips the request.
            return Ok(());
        }
        if form.form_type() != Some(ns::MUC_REQUEST) {
            return Err(Condition::BadRequest.into());
        }
        let (person, role) = (occupant.person(), occupant.role);
        let Some(allow) = form.value("muc#request_allow") else {
            if form.value("muc#role") != Some("participant") {
                return Err(Condition::BadRequest.into());
            }
            let asked = self.voices.asked.get(&person);
            let is_repeated = asked.is_some_and(|at| at.saturating_add(AGAIN_AFTER) > now.monotonic);
            if role == Role::Visitor && !is_repeated {
                self.note_voice_request(now, person, effects);
            }
            return Ok(());
        };
        if role != Role::Moderator {
            return Err(Condition::Forbidden.into());
        }
        let person = self.who_asked(form)?;
        if boolean(allow) != Some(true) {
            self.voices.asked.remove(&person);
            return Ok(());
        }
        let his = self.occupants.iter().filter(|occupant| occupant.person() == person);
        let his: Vec<(String, Role)> = his.map(|his| (his.nick().to_owned(), his.role)).collect();
        if his.is_empty() {
            return Err(Condition::ItemNotFound.into());
        }
        self.voices.check_room_for(&person)?;
        // 9.7: this only gives voice. It takes nothing from somebody who has become a moderator since.
        for (nick, _) in his.iter().filter(|(_, role)| *role == Role::Visitor) {
            self.give_role(nick, Role::Participant, &Notice::default(), effects);
            self.decide_voice(now, &person, Role::Participant, effects);
        }
        Ok(())
    }

    /// The person about whose request a moderator has decided. Usually the form has his address. If it only has the
    /// nickname, that may belong to somebody else by now, who has not asked.
    fn who_asked(&self, form: &Submitted) -> Result<BareJid, Condition> {
        if let Some(jid) = form.value("muc#jid").filter(|jid| !jid.trim().is_empty()) {
            return Jid::parse(jid.trim()).map(Jid::into_bare).map_err(|_| Condition::JidMalformed);
        }
        let nick = form.value("muc#roomnick").ok_or(Condition::BadRequest)?;
        let person = self.occupants.get(nick).map(Occupant::person);
        person.filter(|person| self.voices.asked.contains_key(person)).ok_or(Condition::ItemNotFound)
    }

    /// Remembers a request, and shows it to all moderators in the room.
    fn note_voice_request(&mut self, now: Now, person: BareJid, effects: &mut Effects) {
        let visitors = self.occupants.iter().filter(|occupant| occupant.role == Role::Visitor);
        let visitors: BTreeSet<BareJid> = visitors.map(Occupant::person).collect();
        self.voices.asked.retain(|person, _| visitors.contains(person));
        let Some(visitor) = self.occupants.iter().find(|it| it.person() == person) else {
            return;
        };
        let request = self.voice_request(visitor);
        for client in self.occupants.moderators().flat_map(|moderator| &moderator.clients) {
            self.send_to(&request, &client.jid, effects);
        }
        self.voices.asked.insert(person, now.monotonic);
    }

    /// Shows the open requests to a client, if it is a moderator's.
    pub(crate) fn show_voice_requests(&self, client: &FullJid, effects: &mut Effects) {
        let is_moderator = self.occupants.of(client).is_some_and(|own| own.role == Role::Moderator);
        if !is_moderator || self.voices.asked.is_empty() {
            return;
        }
        let has_asked =
            |it: &&Occupant| it.role == Role::Visitor && self.voices.asked.contains_key(&it.person());
        for visitor in self.occupants.iter().filter(has_asked) {
            self.send_to(&self.voice_request(visitor), client, effects);
        }
    }

    /// The form with which a moderator decides about a request (8.6).
    fn voice_request(&self, visitor: &Occupant) -> Stanza {
        let jid = visitor.shown().map_or("", |client| client.jid.as_str());
        let field = |name, kind, label, value| Field::new(name, kind, label).with(value);
        let fields = [
            field("muc#role", "list-single", "Requested role", "participant"),
            field("muc#jid", "jid-single", "Address", jid),
            field("muc#roomnick", "text-single", "Nickname", visitor.nick()),
            field("muc#request_allow", "boolean", "Give voice to this person?", "false"),
        ];
        self.own_message(&forms::write("form", ns::MUC_REQUEST, fields))
    }

    /// Gives voice to visitors who are still in the room since it was moderated, but to at most so many that `most`
    /// stanzas show it. Returns false if there are more.
    pub(crate) fn give_due_voice(&mut self, most: usize, effects: &mut Effects) -> bool {
        if self.config.is_moderated {
            return true;
        }
        let is_due = |it: &&Occupant| it.role == Role::Visitor && !self.voices.is_revoked(&it.person());
        let (mut due, mut stanzas, mut are_all) = (Vec::new(), 0, true);
        for visitor in self.occupants.iter().filter(is_due) {
            if stanzas >= most {
                are_all = false;
                break;
            }
            stanzas += if visitor.is_shown { self.occupants.len() } else { 1 };
            due.push(visitor.nick().to_owned());
        }
        for nick in due {
            self.give_role(&nick, Role::Participant, &Notice::default(), effects);
        }
        are_all
    }
}
