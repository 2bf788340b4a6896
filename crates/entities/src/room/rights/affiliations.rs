//! The affiliations of a room, by bare JID or by domain, and the nicknames that are reserved for people.

use super::privileges::Affiliation;
use crate::room::collection::AFFILIATIONS;
use crate::{limit, stored};
use serde::{Deserialize, Serialize};
use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, HashMap};
use stentor_engine::{Effects, Record};
use stentor_xmpp::{BareJid, StanzaError, compared_nickname};

/// People who are affiliated with one room.
const AFFILIATIONS_MAX: usize = 10_000;

/// The stored affiliation of somebody.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Affiliated {
    pub v: u8,
    pub affiliation: Affiliation,
    /// The reserved nickname. Nobody else may use it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub nick: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// True if the person is a member only because somebody has invited him, and has not entered yet.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_invited: bool,
}

impl Affiliated {
    /// An affiliation without a nickname or a reason.
    pub(crate) fn new(affiliation: Affiliation) -> Self {
        Self { v: 1, affiliation, nick: None, reason: None, is_invited: false }
    }
}

#[derive(Debug, Default)]
pub(crate) struct Affiliations {
    /// Boxed, because the map has room for eleven, and most rooms have only their owner.
    people: BTreeMap<BareJid, Box<Affiliated>>,
    /// The people who have reserved nicknames, by the form in which nicknames are compared.
    reserved: HashMap<Box<str>, Vec<BareJid>>,
}

impl Affiliations {
    /// Restores the affiliations from their records.
    pub(crate) fn recover(records: &[Record]) -> Self {
        let read = |record: &Record| {
            let affiliated: Affiliated = stored::read(&record.value)?;
            Some((BareJid::parse(&record.key).ok()?, affiliated))
        };
        let mut affiliations = Self::default();
        for (person, affiliated) in records.iter().filter_map(read) {
            affiliations.insert(&person, Some(affiliated));
        }
        affiliations
    }

    /// Replaces what is known about a person.
    fn insert(&mut self, person: &BareJid, affiliated: Option<Affiliated>) {
        let nick = affiliated.as_ref().and_then(|affiliated| affiliated.nick.as_deref());
        if let Some(nick) = nick {
            self.reserved.entry(compared_nickname(nick).into()).or_default().push(person.clone());
        }
        let before = match affiliated {
            Some(affiliated) => self.people.insert(person.clone(), Box::new(affiliated)),
            None => self.people.remove(person),
        };
        if let Some(nick) = before.and_then(|before| before.nick)
            && let Entry::Occupied(mut people) = self.reserved.entry(compared_nickname(&nick).into())
        {
            let place = people.get().iter().position(|other| other == person);
            place.map(|place| people.get_mut().remove(place));
            if people.get().is_empty() {
                people.remove();
            }
        }
    }

    /// The affiliation of a person: the person's own, or else that of the domain (9.2).
    pub(crate) fn of(&self, person: &BareJid) -> Affiliation {
        let own = self.people.get(person).or_else(|| self.people.get(&person.to_domain()));
        own.map_or(Affiliation::None, |affiliated| affiliated.affiliation)
    }

    /// The stored affiliation of a person, if there is one.
    pub(crate) fn get(&self, person: &BareJid) -> Option<&Affiliated> {
        self.people.get(person).map(Box::as_ref)
    }

    /// A person's own affiliation. An invitation does not count before the person has entered.
    pub(crate) fn accepted(&self, person: &BareJid) -> Affiliation {
        self.get(person).filter(|it| !it.is_invited).map_or(Affiliation::None, |it| it.affiliation)
    }

    /// Another affiliation for a person, who keeps the reserved nickname.
    pub(crate) fn changed(&self, person: &BareJid, affiliation: Affiliation) -> Affiliated {
        let nick = self.get(person).and_then(|before| before.nick.clone());
        Affiliated { nick, ..Affiliated::new(affiliation) }
    }

    /// Everybody with an affiliation.
    pub(crate) fn people(&self) -> Vec<BareJid> {
        self.people.keys().cloned().collect()
    }

    /// Everybody with this affiliation.
    pub(crate) fn list(&self, affiliation: Affiliation) -> impl Iterator<Item = (&BareJid, &Affiliated)> {
        let people = self.people.iter().map(|(person, affiliated)| (person, &**affiliated));
        people.filter(move |(_, affiliated)| affiliated.affiliation == affiliation)
    }

    /// The person for whom this nickname is reserved, or one that looks like it.
    pub(crate) fn who_has_reserved(&self, nick: &str) -> Option<&BareJid> {
        let people = self.reserved.get(&*compared_nickname(nick))?;
        let has_exactly =
            |person: &&BareJid| self.get(person).is_some_and(|it| it.nick.as_deref() == Some(nick));
        people.iter().find(has_exactly).or_else(|| people.first())
    }

    /// True if this nickname is reserved for somebody else.
    pub(crate) fn is_reserved(&self, nick: &str, person: &BareJid) -> bool {
        self.who_has_reserved(nick).is_some_and(|other| other != person)
    }

    /// Checks that this person has an affiliation, or that there is room for one more.
    pub(crate) fn check_room_for(&self, person: &BareJid) -> Result<(), StanzaError> {
        if self.get(person).is_some() || self.people.len() < AFFILIATIONS_MAX {
            return Ok(());
        }
        Err(limit::full("members and bans of a room", AFFILIATIONS_MAX))
    }

    /// Sets and stores somebody's affiliation.
    pub(crate) fn set(&mut self, person: &BareJid, affiliated: Affiliated, effects: &mut Effects) {
        if affiliated.affiliation == Affiliation::None {
            self.insert(person, None);
            return effects.delete(AFFILIATIONS, person.as_str());
        }
        effects.put(AFFILIATIONS, person.as_str(), stored::write_sorted(&affiliated));
        self.insert(person, Some(affiliated));
    }
}
