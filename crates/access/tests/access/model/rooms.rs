//! Rooms: who is admitted, who takes part, and with which rights.

use super::chats::ChatWith;
use super::history::HistoryStarts;
use super::members::OwedSubscription;
use super::{Destination, Model, Place, Verdict, toggle};
use crate::actions::{Actor, Address, Affiliation, Rule, Setting};
use crate::cast::{Device, Domain, Person, Room, Token};
use std::collections::{BTreeMap, BTreeSet};

/// The number of recent messages that somebody who joins has to get.
const HISTORY_MIN: usize = 10;

/// A person's state in one room.
#[derive(Clone, Copy, Debug)]
pub(super) struct Participant {
    pub affiliation: Affiliation,
    /// True for a member by invitation who has not joined or subscribed yet.
    pub is_invited: bool,
    pub subscription: Verdict,
    pub owed: OwedSubscription,
    pub history: HistoryStarts,
    was_subscribed: bool,
    is_muted: Verdict,
    /// Whether the person has voice without being a member.
    has_voice: Verdict,
    /// True if the occupant has another nickname than usual.
    pub is_renamed: bool,
}

impl Participant {
    const NEW: Self = Self {
        affiliation: Affiliation::None,
        is_invited: false,
        subscription: Verdict::No,
        owed: OwedSubscription::NONE,
        history: HistoryStarts::NONE,
        was_subscribed: false,
        is_muted: Verdict::No,
        has_voice: Verdict::No,
        is_renamed: false,
    };

    pub(super) fn is_accepted_member(self) -> bool {
        self.affiliation >= Affiliation::Member && !self.is_invited
    }
}

/// A message in a room's archive.
#[derive(Clone, Copy, Debug)]
pub(super) struct RoomMessage {
    pub token: Token,
    pub is_text: bool,
    pub is_subject: bool,
    pub corrects: Option<Token>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct RoomState {
    settings: BTreeSet<Setting>,
    pub participants: BTreeMap<Person, Participant>,
    pub banned_domains: BTreeSet<Domain>,
    pub occupants: BTreeSet<Device>,
    /// The messages that are not retracted.
    pub log: Vec<RoomMessage>,
    pub name: Option<Token>,
    /// True if so many messages were written that the history may have none of the earlier ones.
    pub is_flooded: bool,
}

impl RoomState {
    pub(super) fn of_group() -> Self {
        Self { settings: [Setting::MembersOnly, Setting::NonAnonymous].into(), ..Self::default() }
    }

    pub(super) fn has(&self, setting: Setting) -> bool {
        self.settings.contains(&setting)
    }

    pub(super) fn subject(&self) -> Option<Token> {
        self.log.iter().rfind(|message| message.is_subject).map(|message| message.token)
    }
}

impl Model {
    pub(super) fn existing_rooms(&self) -> Vec<Room> {
        self.rooms.keys().copied().collect()
    }

    pub(super) fn room(&self, room: Room) -> &RoomState {
        self.rooms.get(&room).unwrap()
    }

    pub(super) fn room_mut(&mut self, room: Room) -> &mut RoomState {
        self.rooms.get_mut(&room).unwrap()
    }

    pub(super) fn participant(&self, room: Room, person: Person) -> Participant {
        let known = self.rooms.get(&room).and_then(|state| state.participants.get(&person));
        known.copied().unwrap_or(Participant::NEW)
    }

    pub(super) fn participant_mut(&mut self, room: Room, person: Person) -> &mut Participant {
        self.room_mut(room).participants.entry(person).or_insert(Participant::NEW)
    }

    /// The person's own affiliation, or else that of the person's domain.
    pub(super) fn affiliation(&self, room: Room, person: Person) -> Affiliation {
        match self.participant(room, person).affiliation {
            Affiliation::None if self.room(room).banned_domains.contains(&person.domain()) => {
                Affiliation::Outcast
            }
            own => own,
        }
    }

    pub(crate) fn is_renamed(&self, room: Room, person: Person) -> bool {
        self.participant(room, person).is_renamed
    }

    pub(crate) fn is_occupant(&self, room: Room, device: Device) -> bool {
        self.rooms.get(&room).is_some_and(|state| state.occupants.contains(&device))
    }

    pub(super) fn has_occupant(&self, room: Room, person: Person) -> bool {
        person.devices().any(|device| self.is_occupant(room, device))
    }

    /// Whether the person is an occupant or a subscriber.
    pub(super) fn takes_part(&self, room: Room, person: Person) -> Verdict {
        self.participant(room, person).subscription | self.has_occupant(room, person)
    }

    /// Whether this device can act as an occupant or a subscriber.
    pub(super) fn can_act(&self, room: Room, device: Device) -> Verdict {
        let is_in = self.participant(room, device.person).subscription | self.is_occupant(room, device);
        is_in & self.standing(room, device.person)
    }

    /// True if the room's own rules exclude the person.
    fn is_excluded(&self, room: Room, person: Person) -> bool {
        let least =
            if self.room(room).has(Setting::MembersOnly) { Affiliation::Member } else { Affiliation::None };
        self.affiliation(room, person) < least
    }

    fn is_block_listed(&self, room: Room, person: Person) -> bool {
        self.has_rule(Rule::BlockListed(person)) && self.affiliation(room, person) < Affiliation::Member
    }

    /// True if the person's stanzas get to the room.
    pub(super) fn can_address(&self, room: Room, person: Person) -> bool {
        !self.is_closed(room.host())
            && !self.is_banned_at(person, room.host())
            && !self.has_blocked(person, Address::Room(room))
    }

    pub(super) fn is_refused_by_script(&self, room: Room, person: Person) -> bool {
        let lacks_claim = room == Room::Club && person.domain() != Domain::Tenant;
        self.has_rule(Rule::ScriptRefusesEntry(person))
            || (lacks_claim && self.has_rule(Rule::ScriptRequiresClaim))
    }

    pub(crate) fn is_admitted(&self, room: Room, person: Person) -> bool {
        !self.is_excluded(room, person)
            && !self.is_block_listed(room, person)
            && !self.is_refused_by_script(room, person)
            && !self.is_banned_at(person, room.host())
    }

    /// Whether a person can use the rights that they have. A new script rule need not end these.
    pub(super) fn standing(&self, room: Room, person: Person) -> Verdict {
        let is_refused = !self.can_address(room, person) || self.is_block_listed(room, person);
        Verdict::open_if(!self.is_admitted(room, person)) & !is_refused
    }

    /// Whether the device can read the archive and the subject.
    pub(super) fn may_read_room(&self, room: Room, device: Device) -> Verdict {
        let person = device.person;
        if !self.is_admitted(room, person) || !self.can_address(room, person) {
            return self.can_act(room, device) & Verdict::Maybe;
        }
        let is_trusted =
            self.has_occupant(room, person) || self.affiliation(room, person) == Affiliation::Owner;
        self.can_act(room, device) | !self.room(room).has(Setting::Password) | (Verdict::Maybe & is_trusted)
    }

    /// Whether the person has voice.
    pub(super) fn has_voice(&self, room: Room, person: Person) -> Verdict {
        let participant = self.participant(room, person);
        let by_default =
            participant.affiliation >= Affiliation::Member || !self.room(room).has(Setting::Moderated);
        ((participant.has_voice | by_default) & !participant.is_muted) | self.is_moderator(room, person)
    }

    pub(crate) fn is_moderator(&self, room: Room, person: Person) -> bool {
        self.participant(room, person).affiliation >= Affiliation::Admin
    }

    pub(crate) fn sees_real_jids(&self, room: Room, person: Person) -> bool {
        self.is_moderator(room, person)
            || self.rooms.get(&room).is_some_and(|state| state.has(Setting::NonAnonymous))
    }

    /// The last text in the room, or the last one of this author.
    pub(crate) fn last_text_in(&self, room: Room, author: Option<Person>) -> Option<Token> {
        let mut texts =
            self.room(room).log.iter().filter(|message| message.is_text).map(|message| message.token);
        texts.rfind(|token| author.is_none() || self.secret(*token).unwrap().author == author)
    }

    pub(super) fn create_room(&mut self, by: Actor, room: Room, owner: Person) {
        self.rooms.insert(room, RoomState { settings: [Setting::Public].into(), ..RoomState::default() });
        self.participant_mut(room, owner).affiliation = Affiliation::Owner;
        if let Actor::Client(device) = by {
            self.room_mut(room).occupants.insert(device);
        }
    }

    /// The group's room is created again, empty. It notifies its members, also those whom the old room had banned.
    pub(super) fn destroy_room(&mut self, room: Room) {
        self.rooms.remove(&room);
        self.destroyed.insert(room);
        for account in self.accounts.values_mut() {
            account.chats.remove(&ChatWith::Room(room));
        }
        if room == Room::Sales {
            self.rooms.insert(room, RoomState::of_group());
            for person in self.group.clone() {
                self.participant_mut(room, person).affiliation = Affiliation::Member;
                if self.may_reach_through(room, None, person).is_possible() {
                    self.notify(person);
                }
            }
        }
    }

    pub(super) fn name_room(&mut self, by: Actor, room: Room) {
        self.create_secret(by.person(), Place::RoomName(room), true);
        self.room_mut(room).name = Some(self.token);
        self.announce_details(room);
    }

    /// A subscriber's chat list has the room's name. An app that has requested the list gets it again with each new name,
    /// and when the room is closed or opened.
    fn announce_details(&mut self, room: Room) {
        let Some(name) = self.room(room).name else { return };
        for person in Person::LOCAL {
            if self.participant(room, person).subscription.is_possible() {
                self.secrets.get_mut(&name).unwrap().readers.insert(person);
            }
        }
    }

    pub(super) fn configure(&mut self, by: Actor, room: Room, setting: Setting, is_on: bool) {
        toggle(&mut self.room_mut(room).settings, setting, is_on);
        if setting == Setting::ReadOnly {
            self.announce_details(room);
        }
        for person in Person::ALL {
            if setting == Setting::Moderated {
                self.leave_voice_open(room, person);
            }
            if setting == Setting::SubscribesMembers && self.participant(room, person).is_accepted_member() {
                self.subscribe_member(by.person(), room, person);
            }
        }
    }

    /// The manual does not say what becomes of somebody's voice if the room or the affiliation changes.
    fn leave_voice_open(&mut self, room: Room, person: Person) {
        let takes_part = self.takes_part(room, person);
        let participant = self.participant_mut(room, person);
        participant.is_muted = participant.is_muted & Verdict::Maybe;
        participant.has_voice = (participant.has_voice | takes_part) & Verdict::Maybe;
    }

    pub(super) fn affiliate(&mut self, by: Actor, room: Room, person: Person, affiliation: Affiliation) {
        // A new member of a members-only room is invited.
        let is_invited = self.is_excluded(room, person) && affiliation > Affiliation::None;
        self.set_affiliation(by.person(), room, person, affiliation);
        if is_invited {
            let reach = self.may_reach_through(room, by.person(), person);
            self.forward(ChatWith::Forwarded(room), person, reach & Verdict::Maybe);
        }
        self.restore_group_member(room, person, affiliation);
    }

    /// A person in the room's group whose ban was lifted becomes a member again.
    fn restore_group_member(&mut self, room: Room, person: Person, affiliation: Affiliation) {
        if room == Room::Sales && affiliation == Affiliation::None && self.group.contains(&person) {
            self.enforce_room_rules();
            self.set_affiliation(None, room, person, Affiliation::Member);
        }
    }

    pub(super) fn declare(&mut self, room: Room, person: Person, affiliation: Affiliation, keeps_bans: bool) {
        let is_ban_kept = keeps_bans && self.affiliation(room, person) == Affiliation::Outcast;
        let current = self.participant(room, person);
        if !is_ban_kept && (current.affiliation != affiliation || current.is_invited) {
            self.set_affiliation(None, room, person, affiliation);
            self.restore_group_member(room, person, affiliation);
        }
    }

    /// Removes all members but the named one and those of the room's group.
    pub(super) fn remove_others(&mut self, room: Room, named: Person) {
        for person in Person::ALL {
            let is_in_group = room == Room::Sales && self.group.contains(&person);
            if person != named && !is_in_group && self.affiliation(room, person) >= Affiliation::Member {
                self.set_affiliation(None, room, person, Affiliation::None);
            }
        }
    }

    /// `by` is the person who acts, or `None` for the operator.
    pub(super) fn set_affiliation(
        &mut self,
        by: Option<Person>,
        room: Room,
        person: Person,
        to: Affiliation,
    ) {
        self.leave_voice_open(room, person);
        self.begin_membership(room, person);
        let subscribes_members = self.room(room).has(Setting::SubscribesMembers);
        let participant = self.participant_mut(room, person);
        let was_member = participant.is_accepted_member();
        participant.affiliation = to;
        participant.is_invited = false;
        let is_member = participant.is_accepted_member();
        if was_member && !is_member && subscribes_members {
            self.opt_out(room, person);
        } else if is_member && !was_member {
            self.subscribe_member(by, room, person);
        }
    }

    pub(super) fn add_invited_member(&mut self, room: Room, person: Person) {
        self.leave_voice_open(room, person);
        self.begin_membership(room, person);
        let participant = self.participant_mut(room, person);
        participant.affiliation = Affiliation::Member;
        participant.is_invited = true;
    }

    /// Whether a subscription that somebody makes for a person takes effect.
    pub(super) fn may_subscribe_other(&self, by: Option<Person>, room: Room, person: Person) -> Verdict {
        let reach = by.map_or(Verdict::Yes, |by| self.may_reach_in_room(by, person));
        let may_refuse_room = !self.may_reach_through(room, None, person).is_certain();
        reach & Verdict::open_if(may_refuse_room) & self.is_admitted(room, person)
    }

    pub(super) fn subscribe_self(&mut self, room: Room, person: Person) {
        self.subscribe(room, person, Verdict::Yes);
        self.accept_invitation(room, person);
    }

    /// An invited person who joins or subscribes becomes a member like any other.
    fn accept_invitation(&mut self, room: Room, person: Person) {
        if self.participant(room, person).is_invited {
            self.set_affiliation(Some(person), room, person, Affiliation::Member);
        }
    }

    pub(super) fn subscribe_other(&mut self, by: Person, room: Room, person: Person) {
        let verdict = self.may_subscribe_other(Some(by), room, person);
        // A moderator can end a subscription anyway.
        let current = self.participant(room, person).subscription & Verdict::Maybe;
        self.subscribe(room, person, verdict | current);
    }

    pub(super) fn subscribe(&mut self, room: Room, person: Person, verdict: Verdict) {
        let before = self.participant(room, person);
        self.participant_mut(room, person).history.as_subscriber = self.hidden_until(room, person);
        self.participant_mut(room, person).subscription = verdict;
        if !verdict.is_possible() || before.subscription.is_certain() {
            return;
        }
        self.participant_mut(room, person).was_subscribed = true;
        // Messages of an earlier subscription can still be unread. Those from the time in between never arrive.
        if before.was_subscribed {
            self.leave_unread_open(person, room);
        }
    }

    /// Lets a person who may read the archive get its messages in any way.
    pub(super) fn grant_log(&mut self, room: Room, person: Person) {
        let state = self.room(room);
        let mut tokens: Vec<Token> = state.log.iter().map(|message| message.token).collect();
        tokens.retain(|token| {
            self.shows(room, person, *token).is_possible() || Some(*token) == state.subject()
        });
        for token in tokens {
            self.secrets.get_mut(&token).unwrap().readers.insert(person);
        }
    }

    pub(super) fn join(&mut self, device: Device, room: Room) {
        let person = device.person;
        if !self.has_occupant(room, person) {
            self.participant_mut(room, person).history.as_occupant = self.last_token_in(room);
        }
        self.room_mut(room).occupants.insert(device);
        self.accept_invitation(room, person);
        self.grant_log(room, person);
        if self.blocks_anybody_in(person, room) || self.room(room).is_flooded {
            return;
        }
        let state = self.room(room);
        let history = state.log.iter().rev().take(HISTORY_MIN);
        let history =
            history.filter(|message| message.is_text && self.shows(room, person, message.token).is_certain());
        let tokens: Vec<Token> = history.map(|message| message.token).chain(state.subject()).collect();
        self.expected.deliveries.extend(tokens.into_iter().map(|token| (token, Destination::Stream(device))));
    }

    pub(super) fn blocks_anybody_in(&self, person: Person, room: Room) -> bool {
        Person::ALL.into_iter().any(|other| self.has_blocked(person, Address::Occupant(room, other)))
    }

    pub(crate) fn leave(&mut self, device: Device, room: Room) {
        let was_in = self.room_mut(room).occupants.remove(&device);
        if was_in && !self.has_occupant(room, device.person) {
            self.participant_mut(room, device.person).is_renamed = false;
        }
    }

    fn remove_occupant(&mut self, room: Room, person: Person) {
        for device in person.devices() {
            self.leave(device, room);
        }
    }

    pub(super) fn kick(&mut self, room: Room, person: Person) {
        self.remove_occupant(room, person);
        self.opt_out(room, person);
    }

    pub(super) fn mute(&mut self, room: Room, person: Person, is_on: bool) {
        let is_needed = self.room(room).has(Setting::Moderated);
        let participant = self.participant_mut(room, person);
        participant.is_muted = is_on.into();
        participant.has_voice = Verdict::open_if(!is_needed) & !is_on;
    }

    /// Retracts the last text, or the last one of this author, with its corrections.
    pub(super) fn retract(&mut self, room: Room, author: Option<Person>) {
        let text = self.last_text_in(room, author).unwrap();
        let is_version = |message: &mut RoomMessage| message.token == text || message.corrects == Some(text);
        let versions: Vec<RoomMessage> = self.room_mut(room).log.extract_if(.., is_version).collect();
        for message in versions {
            let secret = self.secrets.get_mut(&message.token).unwrap();
            secret.is_retracted = true;
            // The accounts of this server lose their mentions of it.
            let writer = secret.author;
            secret.keepers.retain(|keeper| !keeper.is_local() || Some(*keeper) == writer);
        }
        self.on_retracted(room, text);
    }

    /// Removes the occupants and subscribers whom a room does not admit any more.
    pub(super) fn enforce_room_rules(&mut self) {
        for room in self.existing_rooms() {
            for person in Person::ALL {
                if !self.takes_part(room, person).is_possible() {
                    continue;
                }
                let must_leave = self.is_excluded(room, person)
                    || self.is_block_listed(room, person)
                    || self.is_banned_at(person, room.host())
                    || self.is_closed(room.host());
                if must_leave {
                    self.remove_occupant(room, person);
                }
                if !self.is_admitted(room, person) {
                    self.interrupt(room, person);
                    // A closed room decides that when it opens again.
                    let stays = Verdict::Maybe & self.is_closed(room.host());
                    let participant = self.participant_mut(room, person);
                    participant.subscription = participant.subscription & stays;
                }
            }
        }
    }
}
