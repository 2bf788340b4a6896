//! The people who follow a room without being in it. A listener keeps the list. The room reads it for their nicknames.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use stentor_engine::LogId;
use stentor_xmpp::{BareJid, compared_nickname};

/// A subscriber, as the room stores it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Subscriber {
    pub person: String,
    pub nick: String,
    /// The wanted nodes, with a bit for each.
    pub nodes: u16,
    /// The last message that the account is known to have heard of.
    #[serde(skip)]
    pub confirmed: LogId,
}

/// The subscribers of a room.
#[derive(Debug, Default)]
pub(crate) struct Subscribers {
    people: BTreeMap<BareJid, Subscriber>,
    /// The same, by the form in which nicknames are compared.
    by_nick: BTreeMap<Box<str>, BareJid>,
}

impl Subscribers {
    /// The list of a room without subscribers.
    pub(crate) const NONE: &'static Self = &Self { people: BTreeMap::new(), by_nick: BTreeMap::new() };

    pub(crate) fn all(&self) -> &BTreeMap<BareJid, Subscriber> {
        &self.people
    }

    /// The subscriber who has this nickname, or one that looks like it.
    pub(crate) fn holder_of(&self, nick: &str) -> Option<&BareJid> {
        self.by_nick.get(&*compared_nickname(nick))
    }

    pub(crate) fn insert(&mut self, person: BareJid, subscriber: Subscriber) {
        self.remove(&person);
        self.by_nick.insert(compared_nickname(&subscriber.nick).into(), person.clone());
        self.people.insert(person, subscriber);
    }

    pub(crate) fn remove(&mut self, person: &BareJid) -> Option<Subscriber> {
        let subscriber = self.people.remove(person)?;
        self.by_nick.remove(&*compared_nickname(&subscriber.nick));
        Some(subscriber)
    }

    /// Notes that an account has heard of the messages up to this one.
    pub(crate) fn confirm(&mut self, person: &BareJid, id: LogId) {
        if let Some(subscriber) = self.people.get_mut(person) {
            subscriber.confirmed = subscriber.confirmed.max(id);
        }
    }
}
