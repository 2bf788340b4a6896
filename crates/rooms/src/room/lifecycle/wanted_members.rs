//! Works out the members that a declaration asks for, and checks them as a whole. Only the state after the declaration
//! counts, so one person can take the nickname that another gives up in it.

use crate::room::Room;
use crate::room::rights::numbered_nick;
use std::collections::{BTreeMap, BTreeSet};
use stentor_entity_core::protocol::declarations::{DeclaredPerson, RoomDeclaration};
use stentor_entity_core::room_model::{RoomAffiliation, RoomConfig};
use stentor_xmpp::{BareJid, StanzaCondition, StanzaError, nickname_comparison_key};

/// The affiliation and the nickname that one person has after a declaration.
pub(super) struct WantedRoomMember<'a> {
    pub affiliation: RoomAffiliation,
    /// The nickname to reserve, which a subscription gets too. `None` if the person keeps what they have.
    pub nick: Option<String>,
    /// The entry that names the person. `None` for one of the others whom the declaration removes.
    pub declared: Option<&'a DeclaredPerson>,
}

/// The people whom a declaration names or removes. All others stay as they are.
pub(super) type WantedRoomMembers<'a> = BTreeMap<BareJid, WantedRoomMember<'a>>;

pub(super) fn not_acceptable(text: String) -> StanzaError {
    StanzaError::new(StanzaCondition::NotAcceptable).with_text(text)
}

impl Room {
    /// Checks the people of a declaration for a room with these settings, and returns what becomes of them.
    pub(super) fn wanted_members<'a>(
        &self,
        declaration: &'a RoomDeclaration,
        config: &RoomConfig,
    ) -> Result<WantedRoomMembers<'a>, StanzaError> {
        let mut named = Vec::new();
        let mut members = WantedRoomMembers::new();
        for person in &declaration.people {
            let user = BareJid::parse(&person.jid).map_err(|_| StanzaCondition::JidMalformed)?;
            self.check_group_member_remains(&user, person.affiliation)?;
            let member =
                WantedRoomMember { affiliation: person.affiliation, nick: None, declared: Some(person) };
            if members.insert(user.clone(), member).is_some() {
                return Err(not_acceptable(format!("{user} is named twice. Name each person once.")));
            }
            if person.affiliation >= RoomAffiliation::Member {
                named.push((user, person));
            }
        }
        if declaration.keeps_bans {
            let is_banned = |user: &BareJid| self.members.effective(user) == RoomAffiliation::Outcast;
            members.retain(|user, _| !is_banned(user));
            named.retain(|(user, _)| !is_banned(user));
        }
        if declaration.removes_others {
            for user in self.members.affiliated() {
                if self.members.effective(&user) >= RoomAffiliation::Member && !self.is_member_managed(&user)
                {
                    let removed =
                        WantedRoomMember { affiliation: RoomAffiliation::None, nick: None, declared: None };
                    members.entry(user).or_insert(removed);
                }
            }
        }
        let affiliations = members.iter().map(|(user, member)| (user, member.affiliation));
        // The operator is shown the text of this condition, which names the limit.
        let refuse = |error: StanzaError| not_acceptable(error.text.unwrap_or_default());
        self.members.check_capacity_after(affiliations).map_err(refuse)?;

        let mut wanted = WantedRoom { room: self, config, members, assigned: BTreeSet::new() };
        // A default must not take a nickname that is declared for somebody else.
        named.sort_by_key(|(_, person)| person.nick.is_none());
        for (user, person) in named {
            wanted.assign_nick(&user, person)?;
        }
        Ok(wanted.members)
    }
}

/// A room as it will be after a declaration.
struct WantedRoom<'a, 'r> {
    room: &'r Room,
    config: &'r RoomConfig,
    members: WantedRoomMembers<'a>,
    /// The nicknames that `members` have got so far, in the form in which nicknames are compared.
    assigned: BTreeSet<String>,
}

impl WantedRoom<'_, '_> {
    /// Gives a member the declared nickname, or else a default if none is reserved.
    fn assign_nick(&mut self, user: &BareJid, person: &DeclaredPerson) -> Result<(), StanzaError> {
        let reserved = self.room.members.reserved_nick(user);
        let nick = match &person.nick {
            Some(declared) => self.check_declared_nick(user, declared)?,
            None if reserved.is_some_and(|nick| !self.config.is_post_nickname(nick)) => return Ok(()),
            None => match self.default_nick(user, person) {
                Some(nick) => numbered_nick(&nick, |nick| self.is_taken(nick, user)),
                None => return Ok(()),
            },
        };
        self.assigned.insert(nickname_comparison_key(&nick).into_owned());
        if let Some(member) = self.members.get_mut(user) {
            member.nick = Some(nick);
        }
        Ok(())
    }

    /// Checks that a person can have a declared nickname, and returns it as an occupant's address has it.
    fn check_declared_nick(&self, user: &BareJid, declared: &str) -> Result<String, StanzaError> {
        let invalid =
            || not_acceptable(format!("The nickname of {user} is blank, or has a forbidden character."));
        let nick = self.room.prepare_nick(declared).ok_or_else(invalid)?;
        if self.is_taken(&nick, user) {
            let text = format!("Somebody else in the room has the nickname {nick}. Give {user} another one.");
            return Err(StanzaError::new(StanzaCondition::Conflict).with_text(text));
        }
        Ok(nick)
    }

    /// The nickname to reserve for a person who has none: the one under which a member appears already, or else the
    /// name in the profile, or else the usual one. Since it is reserved, no later profile replaces it.
    fn default_nick(&self, user: &BareJid, person: &DeclaredPerson) -> Option<String> {
        let room = self.room;
        let usual = room.usual_nick(user);
        let is_known_by_it = room.members.accepted(user) >= RoomAffiliation::Member
            && (room.members.subscriber(user).is_some() || room.config.has_fixed_nicknames);
        if is_known_by_it && !self.config.is_post_nickname(&usual) {
            return room.prepare_nick(&usual);
        }
        let of_profile = person.default_nick.as_deref().and_then(|nick| room.prepare_nick(nick));
        of_profile.or_else(|| room.prepare_nick(&usual))
    }

    /// True if somebody else will have this nickname, or one that looks like it.
    fn is_taken(&self, nick: &str, user: &BareJid) -> bool {
        let members = &self.room.members;
        let is_reserved = members.reserved_nick(user) != Some(nick)
            && members.nick_owners(nick).any(|other| other != user && self.keeps_reserved_nick(other));
        let is_subscribed = members
            .subscriber_by_nick(nick)
            .is_some_and(|other| other != user && self.keeps_subscribed_nick(other));
        // A declaration does not rename the clients that are in the room.
        let mut occupants = self.room.occupants.with_similar_nick(nick).map(|occupant| occupant.bare_jid());
        let is_occupied = occupants.any(|other| other != *user && !self.is_excluded(&other));
        is_reserved
            || is_subscribed
            || is_occupied
            || self.assigned.contains(&*nickname_comparison_key(nick))
            || self.config.is_post_nickname(nick)
    }

    fn keeps_reserved_nick(&self, user: &BareJid) -> bool {
        !self.is_renamed(user) && !self.is_removed(user)
    }

    fn keeps_subscribed_nick(&self, user: &BareJid) -> bool {
        let was_member = self.room.members.accepted(user) >= RoomAffiliation::Member;
        let is_unsubscribed = self.config.subscribes_members && was_member && self.is_removed(user);
        !self.is_renamed(user) && !is_unsubscribed && !self.is_excluded(user)
    }

    /// True if the declaration names a nickname for this person.
    fn is_renamed(&self, user: &BareJid) -> bool {
        let declared = self.members.get(user).and_then(|member| member.declared);
        declared.is_some_and(|person| person.affiliation >= RoomAffiliation::Member && person.nick.is_some())
    }

    /// True if the declaration leaves this person without a membership of their own.
    fn is_removed(&self, user: &BareJid) -> bool {
        self.members.get(user).is_some_and(|member| member.affiliation < RoomAffiliation::Member)
    }

    /// True if this person will be neither an occupant nor a subscriber, for lack of an affiliation.
    fn is_excluded(&self, user: &BareJid) -> bool {
        let affiliation = self.affiliation(user).or_else(|| self.affiliation(&user.to_domain()));
        match affiliation {
            Some(affiliation) => affiliation == RoomAffiliation::Outcast,
            None => self.config.is_members_only,
        }
    }

    /// The affiliation that an address itself will have.
    fn affiliation(&self, address: &BareJid) -> Option<RoomAffiliation> {
        match self.members.get(address) {
            Some(member) if member.affiliation == RoomAffiliation::None => None,
            Some(member) => Some(member.affiliation),
            None => self.room.members.affiliation(address).map(|record| record.affiliation),
        }
    }
}
