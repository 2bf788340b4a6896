//! Voice: visitors ask for it (XEP-0045 7.13, 8.6), and moderators give and revoke it (8.3, 8.4). The decision of a
//! moderator also counts when the person enters again (5.1). Requests and decisions belong to a person, since anybody
//! may take a nickname that has become free.

use super::Participant;
use crate::room::Room;
use crate::room::occupants::{Occupant, PresenceDetails};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use stentor_engine::{Effects, EntityKey, Now, StoredRecord};
use stentor_entity_core::room_model::collection::VOICES;
use stentor_entity_core::room_model::{OccupantRole, RoomAffiliation};
use stentor_entity_core::stanza::limit;
use stentor_entity_core::stanza::xep_0004_forms::{self as forms, FormField, SubmittedForm, parse_bool};
use stentor_entity_core::state::stored;
use stentor_xml::Element;
use stentor_xmpp::{BareJid, FullJid, Jid, StanzaCondition, StanzaError, ns};

/// The number of people about whose voice a room remembers a decision.
const DECISIONS_MAX: usize = 10_000;
/// Milliseconds after which a request may be repeated. Moderators who ignore it send no response.
const REQUEST_INTERVAL: u64 = 60_000;
/// The number of undecided requests that a room stores for offline moderators within [`STORED_REQUEST_INTERVAL`].
const STORED_REQUESTS_MAX: usize = 20;
/// Milliseconds after which another request of the same person may be stored, if no moderator has decided.
const STORED_REQUEST_INTERVAL: u64 = 24 * 60 * 60_000;

/// The stored decision about a person.
#[derive(Serialize, Deserialize)]
struct VoiceDecision {
    v: u8,
    has_voice: bool,
}

#[derive(Debug, Default)]
pub(crate) struct VoiceTable {
    /// Whether a person has voice, if a moderator's decision differs from the default for the person's affiliation.
    decisions: BTreeMap<BareJid, bool>,
    /// The people with a pending request for voice, and the time of the request, on the monotonic clock.
    requests: BTreeMap<BareJid, u64>,
    /// The senders and times of pending requests that are stored for offline moderators. An entry stays if its sender leaves.
    stored_requests: BTreeMap<BareJid, u64>,
}

impl VoiceTable {
    /// Restores the decisions from their records.
    pub(crate) fn recover(records: &[StoredRecord]) -> Self {
        let read = |record: &StoredRecord| {
            let voice_decision: VoiceDecision = stored::decode(&record.value)?;
            Some((BareJid::parse(&record.key).ok()?, voice_decision.has_voice))
        };
        Self { decisions: records.iter().filter_map(read).collect(), ..Self::default() }
    }

    /// Counts a request that is to be stored for offline moderators. Returns false if the person or the room has
    /// reached the limit.
    fn try_count_stored_request(&mut self, now: Now, user: &BareJid) -> bool {
        self.stored_requests.retain(|_, at| at.saturating_add(STORED_REQUEST_INTERVAL) > now.monotonic);
        if self.stored_requests.len() >= STORED_REQUESTS_MAX || self.stored_requests.contains_key(user) {
            return false;
        }
        self.stored_requests.insert(user.clone(), now.monotonic);
        true
    }

    /// Forgets a person's request, so that the next one counts as new.
    fn remove_request(&mut self, user: &BareJid) {
        self.requests.remove(user);
        self.stored_requests.remove(user);
    }

    /// The people about whom there is a decision.
    pub(crate) fn people(&self) -> impl Iterator<Item = &BareJid> {
        self.decisions.keys()
    }

    /// True if there is a decision about this person.
    pub(crate) fn has_decision(&self, user: &BareJid) -> bool {
        self.decisions.contains_key(user)
    }

    /// True if a moderator has revoked this person's voice.
    pub(crate) fn is_revoked(&self, user: &BareJid) -> bool {
        self.decisions.get(user) == Some(&false)
    }

    /// Checks that a decision about this person can be remembered.
    pub(crate) fn check_capacity_for(&self, user: &BareJid) -> Result<(), StanzaError> {
        if self.has_decision(user) || self.decisions.len() < DECISIONS_MAX {
            return Ok(());
        }
        Err(limit::quota("users whose voice is remembered in a room", DECISIONS_MAX))
    }

    /// The room is no longer moderated. Everybody in it may speak.
    pub(crate) fn on_unmoderated(&mut self, effects: &mut Effects) {
        for (user, _) in self.decisions.extract_if(.., |_, has_voice| !*has_voice) {
            effects.delete(VOICES, user.as_str());
        }
    }
}

impl Room {
    /// The role with which a person enters (5.1.2).
    pub(crate) fn initial_role(&self, user: &BareJid) -> OccupantRole {
        self.limit_role(user, self.role_without_mute(user))
    }

    /// The role that a person has by their affiliation and by the decision about their voice.
    pub(super) fn role_without_mute(&self, user: &BareJid) -> OccupantRole {
        let default_role = self.members.effective(user).default_role(self.config.is_moderated);
        match self.voices.decisions.get(user) {
            Some(true) if default_role == OccupantRole::Visitor => OccupantRole::Participant,
            Some(false) if default_role == OccupantRole::Participant => OccupantRole::Visitor,
            _ => default_role,
        }
    }

    /// A moderator has given this role to a person. Remembers whether the person has voice, if that differs from what
    /// the affiliation says.
    pub(crate) fn record_voice_decision(
        &mut self,
        now: Now,
        user: &BareJid,
        role: OccupantRole,
        effects: &mut Effects,
    ) {
        let default_role = self.members.effective(user).default_role(self.config.is_moderated);
        let has_voice = role >= OccupantRole::Participant;
        let would_have = default_role >= OccupantRole::Participant;
        if has_voice == would_have {
            self.clear_voice(now, user, effects);
            return;
        }
        let had_data = self.has_data_about(user);
        self.voices.remove_request(user);
        self.voices.decisions.insert(user.clone(), has_voice);
        effects.put(VOICES, user.as_str(), stored::encode_sorted(&VoiceDecision { v: 1, has_voice }));
        self.notify_membership(now, user, had_data, effects);
    }

    /// Forgets a person's request, and the decision about him.
    pub(crate) fn clear_voice(&mut self, now: Now, user: &BareJid, effects: &mut Effects) {
        let had_data = self.has_data_about(user);
        self.voices.remove_request(user);
        if self.voices.decisions.remove(user).is_some() {
            effects.delete(VOICES, user.as_str());
            self.notify_membership(now, user, had_data, effects);
        }
    }

    /// A visitor requests voice, or a moderator responds to such a request.
    pub(crate) fn handle_voice_form(
        &mut self,
        now: Now,
        from: &Jid,
        form: &SubmittedForm,
        effects: &mut Effects,
    ) -> Result<(), StanzaError> {
        let sender = self.participant(from).ok_or(StanzaCondition::NotAcceptable)?;
        if form.is_cancelled() {
            // 8.6: the moderator skips the request.
            return Ok(());
        }
        if form.form_type() != Some(ns::MUC_REQUEST) {
            return Err(StanzaCondition::BadRequest.into());
        }
        let role = sender.role;
        let Some(allow) = form.value("muc#request_allow") else {
            if form.value("muc#role") != Some("participant") {
                return Err(StanzaCondition::BadRequest.into());
            }
            let requests = self.voices.requests.get(&sender.user);
            let is_repeated = requests.is_some_and(|at| at.saturating_add(REQUEST_INTERVAL) > now.monotonic);
            if role == OccupantRole::Visitor && !is_repeated {
                self.record_voice_request(now, &sender, effects);
            }
            return Ok(());
        };
        if role != OccupantRole::Moderator {
            return Err(StanzaCondition::Forbidden.into());
        }
        let user = self.voice_requester(form)?;
        if parse_bool(allow) != Some(true) {
            self.voices.remove_request(&user);
            return Ok(());
        }
        let participants = self.participants_of(&user);
        if participants.is_empty() {
            return Err(StanzaCondition::ItemNotFound.into());
        }
        self.voices.check_capacity_for(&user)?;
        // 9.7: this only gives voice. It takes nothing from somebody who has become a moderator since.
        for visitor in participants.iter().filter(|participant| participant.role == OccupantRole::Visitor) {
            self.set_role(visitor.nick(), OccupantRole::Participant, &PresenceDetails::default(), effects);
            self.record_voice_decision(now, &user, OccupantRole::Participant, effects);
        }
        Ok(())
    }

    /// The person about whose request a moderator has decided. Usually the form has his address. If it only has the
    /// nickname, that may belong to somebody else by now, who has not asked.
    fn voice_requester(&self, form: &SubmittedForm) -> Result<BareJid, StanzaCondition> {
        if let Some(jid) = form.value("muc#jid").filter(|jid| !jid.trim().is_empty()) {
            return self.resolve_address(jid.trim());
        }
        let nick = form.value("muc#roomnick").ok_or(StanzaCondition::BadRequest)?;
        let user = self.participant_by_nick(nick).map(|participant| participant.user);
        user.filter(|user| self.voices.requests.contains_key(user)).ok_or(StanzaCondition::ItemNotFound)
    }

    /// Remembers a request, and shows it to all moderators. It waits for subscribed moderators who are offline. A
    /// repeated request does not wait, nor does one above the room's limit, so that visitors cannot fill their offline
    /// storage.
    fn record_voice_request(&mut self, now: Now, visitor: &Participant, effects: &mut Effects) {
        self.voices.requests =
            self.pending_voice_requests().map(|(visitor, at)| (visitor.user, at)).collect();
        let is_new = self.voices.requests.insert(visitor.user.clone(), now.monotonic).is_none();
        let form = self.voice_request_form(visitor);
        let request = self.room_message(&form);
        for client in self.occupants.moderators().flat_map(|moderator| &moderator.clients) {
            self.send_to(&request, &client.jid, effects);
        }
        let is_absent_moderator = |user: &&BareJid| {
            self.members.effective(user) >= RoomAffiliation::Admin && self.occupants.nicks_of(user).is_empty()
        };
        let moderators: Vec<BareJid> =
            self.members.active_subscribers().filter(is_absent_moderator).cloned().collect();
        if moderators.is_empty() {
            return;
        }
        let is_stored = is_new && self.voices.try_count_stored_request(now, &visitor.user);
        for user in moderators {
            if is_stored && self.check_outbox(&user.to_jid()).is_ok() {
                let notice = self.stored_notice(&user, &form, None);
                self.delivery.post(now, EntityKey::User(user), notice, effects);
            } else {
                self.hosts.send(request.clone().with_to(&user), effects);
            }
        }
    }

    /// The people who have asked for voice and are still visitors, each with the time of the request.
    fn pending_voice_requests(&self) -> impl Iterator<Item = (Participant, u64)> {
        self.voices.requests.iter().filter_map(|(user, at)| {
            let mut participants = self.participants_of(user).into_iter();
            Some((participants.find(|participant| participant.role == OccupantRole::Visitor)?, *at))
        })
    }

    /// Shows the open requests to a client, if it is a moderator's.
    pub(crate) fn send_voice_requests(&self, client: &FullJid, effects: &mut Effects) {
        let is_moderator =
            self.occupants.by_client(client).is_some_and(|own| own.role == OccupantRole::Moderator);
        if !is_moderator || self.voices.requests.is_empty() {
            return;
        }
        for (visitor, _) in self.pending_voice_requests() {
            let request = self.room_message(&self.voice_request_form(&visitor));
            self.send_to(&request, client, effects);
        }
    }

    /// The form with which a moderator decides about a request (8.6).
    fn voice_request_form(&self, visitor: &Participant) -> Element {
        let addresses = self.addresses_of(visitor);
        let jid = addresses.last().map_or("", Jid::as_str);
        let field = |name, kind, label, value| FormField::new(name, kind, label).with_value(value);
        let fields = [
            FormField {
                options: &[("participant", "Participant")],
                ..field("muc#role", "list-single", "Requested role", "participant")
            },
            field("muc#jid", "jid-single", "Address", jid),
            field("muc#roomnick", "text-single", "Nickname", visitor.nick()),
            field("muc#request_allow", "boolean", "Grant voice to this person?", "false"),
        ];
        forms::unrequested("Voice request", ns::MUC_REQUEST, fields)
    }

    /// Gives voice to visitors who remain from the time when the room was moderated. Stops once that has cost
    /// `max_stanzas` stanzas. Returns false if more visitors remain.
    pub(crate) fn grant_pending_voice(&mut self, max_stanzas: usize, effects: &mut Effects) -> bool {
        if self.config.is_moderated {
            return true;
        }
        let is_due = |occupant: &&Occupant| {
            let is_silenced = |user| self.voices.is_revoked(&user) || self.mutes.contains(&user);
            occupant.role == OccupantRole::Visitor && !is_silenced(occupant.bare_jid())
        };
        let mut due = Vec::new();
        let mut stanzas = 0;
        let mut is_complete = true;
        for visitor in self.occupants.iter().filter(is_due) {
            if stanzas >= max_stanzas {
                is_complete = false;
                break;
            }
            stanzas += if visitor.is_visible { self.occupants.len() } else { 1 };
            due.push(visitor.nick().to_owned());
        }
        for nick in due {
            self.set_role(&nick, OccupantRole::Participant, &PresenceDetails::default(), effects);
        }
        is_complete
    }
}
