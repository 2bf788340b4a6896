//! Entering a room, changing the nickname, and changing what others see (XEP-0045 7.2, 7.6, 7.7).

use super::lists::{List, Then};
use super::presence::Notice;
use super::table::{Client, Stay};
use super::xep_0317_hats as hats;
use super::xep_0421_occupant_ids::stamp;
use crate::protocol::scripts::Claims;
use crate::protocol::stay::{Signal, plain};
use crate::protocol::{Internal, is_internal};
use crate::room::lifecycle::{Stage, changed};
use crate::room::messages::Wanted;
use crate::room::rights::{Affiliation, Role};
use crate::room::{Admission, Fact, Room};
use crate::stanza::xep_0045_status::{own_codes, with_codes};
use crate::stanza::xep_0203_delay;
use crate::{RoomCreators, limit};
use stentor_engine::{Effects, Key, Now};
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{BareJid, Condition, ErrorType, FullJid, Jid, PresenceType, Stanza, StanzaError, ns};

/// Bytes of one client's presence, which every occupant gets.
const PRESENCE_BYTES_MAX: usize = 8 * 1024;
/// If a nickname is taken, the room tries it with a number behind it, up to this one.
const NUMBERS_MAX: u32 = 100;
/// Nicknames above the room's limit that are reserved for owners and admins (7.2.9).
const SPARE: usize = 20;

impl Room {
    /// Handles presence that was sent to the room.
    pub(crate) fn presence(&mut self, now: Now, stanza: &Stanza, effects: &mut Effects) {
        if self.answered(now, stanza, effects) {
            return;
        }
        let Some(from) = stanza.from().and_then(Jid::to_full) else { return };
        match stanza.presence_type() {
            PresenceType::Available => self.comes(now, &from, stanza, effects),
            PresenceType::Unavailable => self.leaves(now, &from, stanza, effects),
            PresenceType::Error => self.undeliverable(now, stanza, effects),
            // 17.3: a probe is neither a request to enter nor one to leave.
            _ => {}
        }
    }

    fn comes(&mut self, now: Now, from: &FullJid, stanza: &Stanza, effects: &mut Effects) {
        let join = stanza.child("x", ns::MUC);
        let Some(address) = stanza.to().and_then(Jid::to_full) else {
            // 7.2.1: the address has no nickname.
            return self.refuse_entry(stanza, Condition::JidMalformed.into(), effects);
        };
        let claims = stanza.child_in(Claims::NAMESPACE).map_or(0, |(_, claims)| claims.bytes.len());
        if plain(stanza).size() > PRESENCE_BYTES_MAX + claims {
            let error =
                limit::reached(Condition::PolicyViolation, "bytes of presence in a room", PRESENCE_BYTES_MAX);
            return self.refuse_entry(stanza, error, effects);
        }
        let current = self.occupants.of(from).map(|occupant| occupant.address.clone());
        match (current, join) {
            (None, None) => match self.lists.request_of(from) {
                // The client is still entering. This presence replaces the one with which it will be shown.
                Some(request) => {
                    let join = request.child("x", ns::MUC);
                    *request = stanza.clone();
                    join.iter().for_each(|join| request.push(join));
                }
                // The client waits to enter. Its presence waits behind its request.
                None if self.asked.defers(from) && self.asked.defer(stanza) => {}
                None => self.turn_out(from, &address, stanza, effects),
            },
            (_, Some(_)) if self.asked.defer(stanza) => {}
            // 7.1: a client that asks to enter first gets the list of occupants.
            (None, Some(join)) => {
                let address = self.free_address(from, &address);
                let list = List::new(from, &address, Then::Enter(stanza.clone()));
                let enter = |room: &mut Self, effects: &mut Effects| room.begin_list(now, list, effects);
                if let Err(error) = self.let_pass(now, (from, &address), (stanza, &join), enter, effects) {
                    self.refuse_entry(stanza, error, effects);
                }
            }
            (Some(current), join) => {
                if current == address {
                    self.updates(from, &address, stanza, effects);
                } else if !self.renames(from, &address, stanza, effects) {
                    return;
                }
                if join.is_some() {
                    self.note_end_of_stay(now, from);
                    self.asked.remove(from);
                    // 17.3: the client has lost its state, so it gets everything that it would get on entering.
                    self.begin_list(now, List::new(from, &address, Then::Welcome(stanza.clone())), effects);
                }
            }
        }
    }

    /// Calls `then` if the listeners and the room allow a client to enter. The affiliation that a listener gives can be
    /// the reason why the room does. Returns false if the request waits.
    pub(crate) fn let_pass(
        &mut self,
        now: Now,
        (from, address): (&FullJid, &FullJid),
        (request, join): (&Stanza, &Element),
        then: impl FnOnce(&mut Self, &mut Effects),
        effects: &mut Effects,
    ) -> Result<bool, StanzaError> {
        let (person, exists) = (from.to_bare(), self.stage.exists());
        let had = self.affiliations.of(&person);
        if !matches!(self.stage, Stage::Open) || had == Affiliation::Outcast {
            self.admit(now, from, address, join)?;
        }
        let Some(Admission { affiliation, settings }) = self.vet_entry(now, request, effects)? else {
            return Ok(false);
        };
        if let Some(given) = affiliation.filter(|given| exists && *given != had && had != Affiliation::Owner)
        {
            self.affiliations.check_room_for(&person)?;
            self.affiliate(now, &person, self.affiliations.changed(&person, given), None, effects);
        }
        self.admit(now, from, address, join)?;
        then(self, effects);
        if let Some(Ok(config)) = settings.map(|settings| changed(self.config.clone(), &settings, &[])) {
            self.apply(now, config, effects);
            self.unlock(now, effects);
        }
        Ok(true)
    }

    /// 7.2.18: a client that is not in the room has sent presence as if it were. This presence tells the client that
    /// it is not.
    fn turn_out(&self, from: &FullJid, address: &FullJid, presence: &Stanza, effects: &mut Effects) {
        let mut x = ElementBuilder::new("x", ns::MUC_USER).open("item", ns::MUC_USER);
        x = x.attr("affiliation", "none").attr("role", "none");
        x = x.open("reason", ns::MUC_USER).text("You are not in the room.").close().close();
        let x = with_codes(x, &[110, 307, 333]);
        let mut stanza = Stanza::presence(PresenceType::Unavailable).with_from(address);
        stanza.push(&x.build());
        stamp(&mut stanza, &self.secret.id_of(&from.to_bare()));
        Stay::named_in(presence, self.last_said).add_to(&mut stanza);
        self.send_to(&stanza, from, effects);
    }

    fn refuse_entry(&self, stanza: &Stanza, error: StanzaError, effects: &mut Effects) {
        if let Some(mut reply) = stanza.error_reply(error) {
            reply.push(&ElementBuilder::new("x", ns::MUC).build());
            if let Some(Signal::Stay(stay)) = Signal::of(stanza) {
                let kept = stanza.from().and_then(|from| self.occupants.stay_of(&from.to_full()?));
                Signal::Refusal { stay, kept: kept.map(|kept| kept.id) }.add_to(&mut reply);
            }
            self.hosts.send(reply, effects);
        }
    }

    /// Sends the first portion of a list, and finishes the list if that is all.
    fn begin_list(&mut self, now: Now, list: List, effects: &mut Effects) {
        if let Some(list) = self.show_list(list, effects) {
            self.finish_list(now, list, effects);
        }
    }

    /// True if the client may still get the rest of the list. A client that is entering and no longer may gets an
    /// error.
    pub(crate) fn may_go_on(&self, now: Now, list: &List, effects: &mut Effects) -> bool {
        let Then::Enter(request) = &list.then else { return self.occupants.of(&list.client).is_some() };
        let Some(join) = request.child("x", ns::MUC) else { return false };
        let admitted = self.admit(now, &list.client, &list.address, &join);
        admitted.map_err(|error| self.refuse_entry(request, error, effects)).is_ok()
    }

    /// A client has received the whole list of occupants.
    pub(crate) fn finish_list(&mut self, now: Now, list: List, effects: &mut Effects) {
        let List { client, address, then, .. } = list;
        match then {
            Then::Enter(request) => self.add_occupant(now, &client, &address, &request, effects),
            Then::Welcome(request) => {
                let stay = Stay::named_in(&request, self.last_said);
                let renewed = self.occupants.renew(&client, stay, effects);
                let Some((renewed, occupant)) = renewed.zip(self.occupants.of(&client)) else { return };
                let own_codes = &own_codes(&request, &address, &[(100, self.config.is_non_anonymous)]);
                let notice =
                    Notice { own_codes, id: request.id(), newcomer: Some(&client), ..Notice::default() };
                self.send_own(&self.presence_of(occupant, &notice, true, true), &renewed, &notice, effects);
                self.show_history(now, &client, &request, effects);
            }
            Then::Nothing => {}
        }
    }

    /// Makes the client an occupant.
    fn add_occupant(
        &mut self,
        now: Now,
        from: &FullJid,
        address: &FullJid,
        stanza: &Stanza,
        effects: &mut Effects,
    ) {
        let person = from.to_bare();
        let is_new = !self.stage.exists();
        if is_new {
            self.found(now, Some(&person), effects);
        }
        self.accept_invitation(now, &person, effects);
        let role = self.role_of(from, address);
        let is_shown = self.should_show(role, false);
        let client =
            Client::new(from.clone(), Stay::named_in(stanza, self.last_said), &without_claims(stanza));
        self.occupants.put(address, (role, is_shown), client, self.secret.id_of(&person), effects);
        self.hear(stanza.from(), effects);
        let codes = own_codes(stanza, address, &[(100, self.config.is_non_anonymous), (201, is_new)]);
        let notice = Notice { own_codes: &codes, id: stanza.id(), newcomer: Some(from), ..Notice::default() };
        if let Some(occupant) = self.occupants.get(address.resource()) {
            self.show(occupant, &notice, effects);
        }
        self.show_history(now, from, stanza, effects);
        if is_new && self.hosts.host_of_rooms(self.jid.domain()).is_some_and(|host| !host.locks_new_rooms) {
            self.unlock(now, effects);
        }
    }

    /// The address with which a client enters. Usually this is the one that it asks for. If another person has that
    /// nickname and the room is configured so, it is a similar one (7.2.2).
    fn free_address(&self, from: &FullJid, wanted: &FullJid) -> FullJid {
        let is_taken = |address: &FullJid| {
            self.may_have(from, address).is_err_and(|error| error.condition == Condition::Conflict)
        };
        if !self.config.finds_nicknames || !is_taken(wanted) {
            return wanted.clone();
        }
        let like = |number| self.jid.with_resource(&format!("{} {number}", wanted.resource())).ok();
        let free = (2..=NUMBERS_MAX).filter_map(like).find(|address| !is_taken(address));
        free.unwrap_or_else(|| wanted.clone())
    }

    /// The role that a client has with this nickname, or would have.
    pub(crate) fn role_of(&self, client: &FullJid, address: &FullJid) -> Role {
        let occupant = self.occupants.get(address.resource());
        occupant.map_or_else(|| self.first_role(&client.to_bare()), |occupant| occupant.role)
    }

    /// Checks that a client may enter, and may have this nickname.
    fn admit(&self, now: Now, from: &FullJid, address: &FullJid, join: &Element) -> Result<(), StanzaError> {
        let admitted =
            if self.stage.exists() { self.may_enter(from, address, join) } else { self.may_found(now, from) };
        admitted.and_then(|()| self.may_have(from, address))
    }

    /// Checks that somebody may create this room. The configuration of the host says who may. If a room of this name
    /// was destroyed lately, only its owners may (10.9).
    fn may_found(&self, now: Now, from: &FullJid) -> Result<(), StanzaError> {
        let person = from.to_bare();
        match &self.stage {
            Stage::Destroyed(tombstone) if !tombstone.yields_to(now, &person) => {
                let mut error = StanzaError::new(Condition::Gone);
                if let Some(venue) = &tombstone.venue {
                    error = error.with_uri(format!("xmpp:{venue}?join"));
                }
                Err(match &tombstone.reason {
                    Some(reason) => error.with_text(reason),
                    None => error,
                })
            }
            // A guest's account ends soon, and would leave the room without an owner.
            _ if stentor_xmpp::is_guest(&person) => Err(Condition::NotAllowed.into()),
            _ => {
                let creators = self.hosts.host_of_rooms(self.jid.domain()).map(|host| host.room_creators);
                match (creators.unwrap_or_default(), self.hosts.entity_of(&person.to_jid())) {
                    (RoomCreators::Anybody, _) => Ok(()),
                    (RoomCreators::Accounts, Some(Key::User(_)))
                        if !self.hosts.are_apart(person.domain(), self.jid.domain()) =>
                    {
                        Ok(())
                    }
                    _ => Err(Condition::NotAllowed.into()),
                }
            }
        }
    }

    /// Checks that somebody may enter an existing room (7.2.6 to 7.2.11).
    fn may_enter(&self, from: &FullJid, address: &FullJid, join: &Element) -> Result<(), StanzaError> {
        let affiliation = self.affiliations.of(&from.to_bare());
        let password = join.child("password", ns::MUC).map(|password| password.text());
        let most = self.config.occupants_max() + if affiliation >= Affiliation::Admin { SPARE } else { 0 };
        if affiliation == Affiliation::Outcast {
            Err(Condition::Forbidden.into())
        } else if matches!(self.stage, Stage::Locked) && affiliation != Affiliation::Owner {
            Err(Condition::ItemNotFound.into())
        } else if self.config.is_members_only && affiliation < Affiliation::Member {
            Err(Condition::RegistrationRequired.into())
        } else if !self.config.takes(password.as_deref()) {
            Err(Condition::NotAuthorized.into())
        } else if self.occupants.len() >= most && self.occupants.get(address.resource()).is_none() {
            // A further client of a person who is in the room already needs no place of its own.
            Err(StanzaError::new(Condition::ServiceUnavailable).with_type(ErrorType::Wait))
        } else {
            Ok(())
        }
    }

    /// Checks that somebody may use this nickname (7.2.8). Several clients of one person can share it.
    fn may_have(&self, from: &FullJid, address: &FullJid) -> Result<(), StanzaError> {
        let (nick, person) = (address.resource(), from.to_bare());
        if nick.chars().all(char::is_whitespace) {
            // 17.1: a nickname of spaces would be invisible.
            Err(StanzaError::new(Condition::NotAcceptable).with_type(ErrorType::Cancel))
        } else if self.is_anothers(nick, &person) {
            Err(Condition::Conflict.into())
        } else {
            Ok(())
        }
    }

    /// True if somebody else has this nickname: an occupant, a subscriber, or a member who has reserved it.
    pub(crate) fn is_anothers(&self, nick: &str, person: &BareJid) -> bool {
        self.occupants.is_anothers(nick, person)
            || self.affiliations.is_reserved(nick, person)
            || self.subscribers().holder_of(nick).is_some_and(|holder| holder != person)
    }

    /// Shows a client the history and the subject. Live messages follow (7.2.13, 7.2.15).
    fn show_history(&mut self, now: Now, client: &FullJid, request: &Stanza, effects: &mut Effects) {
        let wanted = request.child("x", ns::MUC).map(|join| Wanted::of(join.root(), now.unix));
        let has_stay = self.occupants.stay_of(client).is_some_and(|stay| stay.id != 0);
        let start = has_stay.then(|| self.ids.text(self.last_said));
        for (id, mut said) in
            self.recent.wanted(wanted.unwrap_or_default(), self.config.history_max, &self.jid)
        {
            start.iter().for_each(|after| Signal::Said { after, id: None }.add_to(&mut said));
            self.mark_if_awaited(client, id, &mut said);
            self.send_to(&said, client, effects);
        }
        let set = self.subject.as_ref().and_then(|subject| {
            let mut stanza = Stanza::parse(&subject.stanza).ok()?;
            xep_0203_delay::stamp(&mut stanza, self.jid.as_str(), subject.at);
            Some(stanza)
        });
        let none = || self.empty_message().with(&ElementBuilder::new("subject", ns::CLIENT).build());
        self.send_to(&set.unwrap_or_else(none), client, effects);
        self.tell(now, Fact::Entered(client), effects);
        self.show_voice_requests(client, effects);
    }

    /// An occupant changes their presence (7.7).
    fn updates(&mut self, from: &FullJid, address: &FullJid, stanza: &Stanza, effects: &mut Effects) {
        let is_join = stanza.has_child("x", ns::MUC);
        let Some(occupant) = self.occupants.get(address.resource()) else { return };
        let stay = self.occupants.stay_of(from).unwrap_or_default();
        let client = Client::new(from.clone(), stay, &without_claims(stanza));
        // 17.3: a repeated request to enter is shown to others only if the presence has changed.
        if is_join && occupant.shown() == Some(&client) {
            return;
        }
        let (role, id) = ((occupant.role, occupant.is_shown), occupant.id.clone());
        self.occupants.put(address, role, client, id, effects);
        if let Some(occupant) = self.occupants.get(address.resource()) {
            let own_codes = &own_codes(stanza, address, &[]);
            let notice = Notice { own_codes, id: stanza.id(), ..Notice::default() };
            self.show_others(occupant, &notice, effects);
            if !is_join {
                self.show_self(occupant, &notice, effects);
            }
        }
    }

    /// A client changes its nickname (7.6). Returns whether it may.
    fn renames(&mut self, from: &FullJid, address: &FullJid, stanza: &Stanza, effects: &mut Effects) -> bool {
        if let Err(error) = self.may_have(from, address) {
            self.refuse_entry(stanza, error, effects);
            return false;
        }
        let Some((before, others_stay)) = self.occupants.remove(from, effects) else { return false };
        let (role, id) = (before.role, before.id.clone());
        let stay = before.shown().map(|client| client.stay).unwrap_or_default();
        let notice =
            Notice { is_gone: true, new_nick: Some(address.resource()), codes: &[303], ..Notice::default() };
        // Other clients of the same person may keep the old nickname. Then it does not disappear.
        if !others_stay {
            self.show_others(&before, &notice, effects);
        }
        self.show_self(&before, &notice, effects);
        let role = self.occupants.get(address.resource()).map_or(role, |occupant| occupant.role);
        let client = Client::new(from.clone(), stay, &without_claims(stanza));
        self.occupants.put(address, (role, self.should_show(role, before.is_shown)), client, id, effects);
        if let Some(occupant) = self.occupants.get(address.resource()) {
            let own_codes = &own_codes(stanza, address, &[]);
            self.show(occupant, &Notice { own_codes, id: stanza.id(), ..Notice::default() }, effects);
        }
        if let Some(occupant) = self.occupants.get(before.nick()) {
            self.show_others(occupant, &Notice::default(), effects);
        }
        true
    }
}

/// A client's stanza without addresses and id, and without elements that only the room may add (17.3, XEP-0421 4).
pub(crate) fn without_claims(stanza: &Stanza) -> Stanza {
    let mut stanza = stanza.clone();
    stanza.set_to(None);
    stanza.set_from(None);
    stanza.set_id(None);
    stanza.remove(|child| {
        let is_claim =
            matches!(child.namespace, ns::MUC | ns::MUC_USER | ns::OCCUPANT_ID | ns::STANZA_IDS | ns::DELAY);
        is_claim || is_internal(child.namespace) || child.is("hats", hats::NS)
    });
    stanza
}
