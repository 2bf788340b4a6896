//! The occupants of a room: nicknames, each of one person with one or more clients. Each client has a record, so
//! occupants survive the process with the room.

use super::clients::{Clients, insert_tightly};
use super::xep_0421_occupant_ids::OccupantId;
use crate::protocol::stay::Signal;
use crate::room::collection::OCCUPANTS;
use crate::room::rights::Role;
use crate::stored;
use serde::{Deserialize, Serialize};
use smallvec::SmallVec;
use std::borrow::Cow;
use std::collections::hash_map::Entry;
use std::collections::{BTreeSet, HashMap};
use stentor_engine::{Effects, LogId, Record};
use stentor_xmpp::{BareJid, FullJid, PresenceType, Stanza, compared_nickname};

/// A person in the room, under one nickname.
#[derive(Clone, Debug)]
pub(crate) struct Occupant {
    /// The room's address with the nickname.
    pub address: FullJid,
    pub role: Role,
    /// The others can see him. A large room does not show everybody.
    pub is_shown: bool,
    /// XEP-0421: the id of this person, which is the same at each visit.
    pub id: OccupantId,
    /// At least one. The presence of the last one is shown.
    pub clients: SmallVec<[Client; 1]>,
}

/// One client of an occupant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Client {
    pub jid: FullJid,
    pub stay: Stay,
    /// Its last presence as XML. A `Stanza` takes several times as much memory, and a room keeps this for as long as
    /// the client stays.
    presence: Box<str>,
}

/// A client's time in the room, from one request to enter until it leaves, or its account names another.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Stay {
    /// The number that the client's account gave it. Zero for a client of another server.
    pub id: u64,
    /// The last message before the stay.
    pub start: LogId,
}

impl Stay {
    /// The stay that a client's presence names, if it began behind this message.
    pub(crate) fn named_in(presence: &Stanza, start: LogId) -> Self {
        Self { id: if let Some(Signal::Stay(id)) = Signal::of(presence) { id } else { 0 }, start }
    }

    /// Names the stay in a presence for its client, if the client's account knows it.
    pub(crate) fn add_to(self, presence: &mut Stanza) {
        if self.id != 0 {
            Signal::Stay(self.id).add_to(presence);
        }
    }
}

impl Client {
    /// A client with this presence, from which addresses and elements that only the room may add were removed.
    pub(crate) fn new(jid: FullJid, stay: Stay, presence: &Stanza) -> Self {
        Self { jid, stay, presence: String::from_utf8_lossy(&presence.to_bytes()).into() }
    }

    /// Its last presence.
    pub(crate) fn presence(&self) -> Stanza {
        Stanza::parse(&self.presence).unwrap_or_else(|_| Stanza::presence(PresenceType::Available))
    }
}

impl Occupant {
    /// A subscriber who speaks by this client, without being in the room.
    pub(crate) fn absent(address: FullJid, role: Role, id: OccupantId, jid: FullJid) -> Self {
        let client = Client { jid, stay: Stay::default(), presence: Box::default() };
        Self { address, role, is_shown: false, id, clients: [client].into() }
    }

    /// The nickname.
    pub(crate) fn nick(&self) -> &str {
        self.address.resource()
    }

    /// The account of all its clients.
    pub(crate) fn person(&self) -> BareJid {
        self.shown().map_or(&self.address, |client| &client.jid).to_bare()
    }

    /// The client whose presence is shown.
    pub(crate) fn shown(&self) -> Option<&Client> {
        self.clients.last()
    }
}

#[derive(Debug, Default)]
pub(crate) struct Occupants {
    /// Moderators, and those who are shown. Presence concerns only them, and a large room has few.
    front: ByNick,
    /// All others.
    back: ByNick,
    /// Nicknames that differ from the form in which nicknames are compared, by that form.
    unlike: HashMap<Box<str>, Vec<Box<str>>>,
    clients: Clients,
    /// A shown occupant has left since the last call of [`take_left`](Occupants::take_left).
    has_left: bool,
    /// Nicknames whose presence has changed for others since the last call of
    /// [`take_changed`](Occupants::take_changed).
    changed: Vec<Box<str>>,
    /// The time that records of clients get, in milliseconds since 1970 UTC. Zero if they need none.
    now: u64,
}

/// Occupants, sorted by nickname. They are in boxes, because the vector moves its values when somebody enters.
type ByNick = Vec<Box<Occupant>>;

/// The index of the occupant with this nickname. As an error, the index at which a new one belongs.
fn place(all: &[Box<Occupant>], nick: &str) -> Result<usize, usize> {
    all.binary_search_by(|occupant| occupant.nick().cmp(nick))
}

/// The record of a client.
#[derive(Serialize, Deserialize)]
struct Stored {
    v: u8,
    nick: String,
    role: Role,
    presence: String,
    /// The others cannot see him.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_hidden: bool,
    /// When it was written, in milliseconds since 1970 UTC. Zero outside a cluster.
    #[serde(default, skip_serializing_if = "is_zero")]
    at: u64,
    /// The fields of its [`Stay`].
    #[serde(default, skip_serializing_if = "is_zero")]
    stay: u64,
    #[serde(default, skip_serializing_if = "is_zero")]
    start: u64,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
fn is_zero(at: &u64) -> bool {
    *at == 0
}

impl Occupants {
    /// The nicknames of the people who are meant.
    pub(crate) fn nicks(&self, is_meant: impl Fn(&BareJid) -> bool) -> Vec<String> {
        self.iter().filter(|it| is_meant(&it.person())).map(|it| it.nick().to_owned()).collect()
    }

    /// The nicknames of one person.
    pub(crate) fn nicks_of(&self, person: &BareJid) -> Vec<String> {
        let own = self.clients.of(person).filter_map(|client| self.of(&client));
        own.map(|it| it.nick().to_owned()).collect::<BTreeSet<_>>().into_iter().collect()
    }

    /// Restores a client of a room from its record, which was written at the time returned with it. `None` if the record
    /// cannot be read.
    pub(crate) fn recover(
        &mut self,
        room: &BareJid,
        record: &Record,
        id: OccupantId,
    ) -> Option<(FullJid, u64)> {
        let stored: Stored = stored::read(&record.value)?;
        let (jid, address) = (FullJid::parse(&record.key).ok()?, room.with_resource(&stored.nick).ok()?);
        let stay = Stay { id: stored.stay, start: LogId(stored.start) };
        let client = Client { jid: jid.clone(), stay, presence: stored.presence.into() };
        self.add(&address, (stored.role, !stored.is_hidden), client, id);
        Some((jid, stored.at))
    }

    fn with_client(&self, jid: &FullJid) -> Option<(&Occupant, &Client)> {
        let occupant = self.of(jid)?;
        Some((occupant, occupant.clients.iter().find(|client| client.jid == *jid)?))
    }

    /// Takes an occupant out of the indexes of nicknames.
    fn take(&mut self, nick: &str) -> Option<Box<Occupant>> {
        let mut lists = [&mut self.front, &mut self.back].into_iter();
        let occupant = lists.find_map(|list| Some(list.remove(place(list, nick).ok()?)))?;
        if let Cow::Owned(compared) = compared_nickname(nick)
            && let Entry::Occupied(mut nicks) = self.unlike.entry(compared.into())
        {
            nicks.get_mut().retain(|other| **other != *nick);
            if nicks.get().is_empty() {
                nicks.remove();
            }
        }
        Some(occupant)
    }

    /// Puts an occupant into the indexes of nicknames. Nobody else has the nickname.
    fn insert(&mut self, occupant: Box<Occupant>) {
        if let Cow::Owned(compared) = compared_nickname(occupant.nick()) {
            self.unlike.entry(compared.into()).or_default().push(occupant.nick().into());
        }
        let is_in_front = occupant.is_shown || occupant.role == Role::Moderator;
        let list = if is_in_front { &mut self.front } else { &mut self.back };
        let (Ok(at) | Err(at)) = place(list, occupant.nick());
        insert_tightly(list, at, occupant);
    }

    fn add(&mut self, address: &FullJid, (role, is_shown): (Role, bool), client: Client, id: OccupantId) {
        let mut occupant = self.take(address.resource()).unwrap_or_else(|| {
            Box::new(Occupant { address: address.clone(), role, is_shown, id, clients: SmallVec::new() })
        });
        self.clients.insert(&client.jid, &occupant.address);
        occupant.clients.retain(|other| other.jid != client.jid);
        occupant.clients.push(client);
        self.insert(occupant);
    }

    /// Adds a client to the room, with this address and presence. If another client has the same nickname already,
    /// the role and `is_shown` stay as they are for that nickname. `id` is the person's occupant id (XEP-0421).
    pub(crate) fn put(
        &mut self,
        address: &FullJid,
        role: (Role, bool),
        client: Client,
        id: OccupantId,
        effects: &mut Effects,
    ) {
        let jid = client.jid.clone();
        self.note_change(address.resource(), role.1);
        self.add(address, role, client, id);
        self.record(&jid, effects);
    }

    /// Stores a client.
    fn record(&self, jid: &FullJid, effects: &mut Effects) {
        let Some((occupant, client)) = self.with_client(jid) else { return };
        let presence = client.presence.to_string();
        let (nick, role, is_hidden) = (occupant.nick().to_owned(), occupant.role, !occupant.is_shown);
        let (stay, start) = (client.stay.id, client.stay.start.0);
        let stored = Stored { v: 1, nick, role, presence, is_hidden, at: self.now, stay, start };
        effects.put(OCCUPANTS, jid.as_str(), stored::write_sorted(&stored));
    }

    /// Removes a client. Returns the occupant with this client alone, and whether other clients of the person stay.
    pub(crate) fn remove(&mut self, jid: &FullJid, effects: &mut Effects) -> Option<(Occupant, bool)> {
        let address = self.of(jid)?.address.clone();
        self.note_change(address.resource(), false);
        effects.delete(OCCUPANTS, jid.as_str());
        self.clients.remove(jid);
        let mut occupant = self.take(address.resource())?;
        let (left, stay) =
            std::mem::take(&mut occupant.clients).into_iter().partition(|client| client.jid == *jid);
        occupant.clients = stay;
        let others_stay = !occupant.clients.is_empty();
        let gone = Occupant { clients: left, ..(*occupant).clone() };
        if others_stay {
            self.insert(occupant);
        }
        self.has_left |= !others_stay && gone.is_shown;
        Some((gone, others_stay))
    }

    /// Removes an occupant with all clients.
    pub(crate) fn remove_all(&mut self, nick: &str, effects: &mut Effects) -> Option<Occupant> {
        self.note_change(nick, false);
        let occupant = self.take(nick)?;
        self.has_left |= occupant.is_shown;
        for client in &occupant.clients {
            self.clients.remove(&client.jid);
            effects.delete(OCCUPANTS, client.jid.as_str());
        }
        Some(*occupant)
    }

    /// Changes an occupant's role, and whether he is shown to the others, for all his clients.
    pub(crate) fn change(&mut self, nick: &str, role: Role, is_shown: bool, effects: &mut Effects) {
        self.note_change(nick, is_shown);
        let Some(mut occupant) = self.take(nick) else { return };
        (occupant.role, occupant.is_shown) = (role, is_shown);
        let clients: Vec<FullJid> = occupant.clients.iter().map(|client| client.jid.clone()).collect();
        self.insert(occupant);
        clients.iter().for_each(|jid| self.record(jid, effects));
    }

    /// The occupant with this nickname.
    pub(crate) fn get(&self, nick: &str) -> Option<&Occupant> {
        [&self.front, &self.back]
            .into_iter()
            .find_map(|list| list.get(place(list, nick).ok()?))
            .map(Box::as_ref)
    }

    /// True if somebody else has this nickname, or one that looks like it (RFC 8266).
    pub(crate) fn is_anothers(&self, nick: &str, person: &BareJid) -> bool {
        let compared = compared_nickname(nick);
        let unlike = self.unlike.get(&*compared).into_iter().flatten();
        let mut alike = unlike.map(AsRef::as_ref).chain([&*compared]).filter_map(|nick| self.get(nick));
        alike.any(|occupant| occupant.person() != *person)
    }

    /// The occupant to whom a client belongs.
    pub(crate) fn of(&self, client: &FullJid) -> Option<&Occupant> {
        self.get(self.clients.address_of(client)?.resource())
    }

    /// The stay of a client that is in the room.
    pub(crate) fn stay_of(&self, client: &FullJid) -> Option<Stay> {
        self.with_client(client).map(|(_, client)| client.stay)
    }

    /// A client that is in the room begins a new stay. Returns the client.
    pub(crate) fn renew(&mut self, jid: &FullJid, stay: Stay, effects: &mut Effects) -> Option<Client> {
        let nick = self.clients.address_of(jid)?.resource();
        let list = if place(&self.front, nick).is_ok() { &mut self.front } else { &mut self.back };
        let occupant = place(list, nick).ok().and_then(|at| list.get_mut(at))?;
        let client = occupant.clients.iter_mut().find(|client| client.jid == *jid)?;
        // Another server repeats requests after a broken connection. Its client still needs the messages under way.
        if stay.id != 0 || client.stay.id != 0 {
            client.stay = stay;
        }
        let client = client.clone();
        self.record(jid, effects);
        Some(client)
    }

    /// All of them.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Occupant> {
        self.front.iter().chain(&self.back).map(Box::as_ref)
    }

    /// The shown occupants whose nicknames sort after this one. Without a nickname, all who are shown.
    pub(crate) fn shown_after(&self, nick: Option<&str>) -> impl Iterator<Item = &Occupant> {
        let start = nick.map_or(0, |nick| place(&self.front, nick).map_or_else(|at| at, |at| at + 1));
        self.front.iter().skip(start).map(Box::as_ref).filter(|occupant| occupant.is_shown)
    }

    /// The occupants with the role of a moderator.
    pub(crate) fn moderators(&self) -> impl Iterator<Item = &Occupant> {
        self.front.iter().map(Box::as_ref).filter(|occupant| occupant.role == Role::Moderator)
    }

    /// The number of occupants that are shown and are not moderators.
    pub(crate) fn shown(&self) -> usize {
        self.front.len() - self.moderators().count()
    }

    /// True if a shown occupant has left since the last call.
    pub(crate) fn take_left(&mut self) -> bool {
        std::mem::take(&mut self.has_left)
    }

    /// An event begins, in a cluster.
    pub(crate) fn begin(&mut self, now: u64) {
        self.now = now;
    }

    /// Somebody is about to change. The others must not learn of one whom they neither saw nor will see.
    fn note_change(&mut self, nick: &str, will_be_shown: bool) {
        if will_be_shown || self.get(nick).is_some_and(|occupant| occupant.is_shown) {
            self.changed.push(nick.into());
        }
    }

    /// The nicknames that have changed since the last call.
    pub(crate) fn take_changed(&mut self) -> Vec<Box<str>> {
        std::mem::take(&mut self.changed)
    }

    /// The clients in the room.
    pub(crate) fn clients(&self) -> &Clients {
        &self.clients
    }

    /// The number of nicknames.
    pub(crate) fn len(&self) -> usize {
        self.front.len() + self.back.len()
    }

    /// True if the room is empty.
    pub(crate) fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    #[test]
    fn clients_are_found_while_others_come_and_go() {
        let (mut occupants, mut nicks) = (Occupants::default(), BTreeMap::<String, String>::new());
        let jid = |text: &str| FullJid::parse(text).unwrap();
        let (presence, effects) = (Stanza::presence(PresenceType::Available), &mut Effects::new());
        for step in 0..3_000_u64 {
            let draw = step.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32;
            let (client, nick) = (format!("u{}@b/{}", draw % 9, draw / 9 % 3), format!("N{}", draw / 27 % 7));
            if draw / 189 % 5 == 0 {
                occupants.remove_all(&nick, effects);
                nicks.retain(|_, other| *other != nick);
            } else if draw / 189 % 5 == 1 {
                assert_eq!(
                    occupants.remove(&jid(&client), effects).is_some(),
                    nicks.remove(&client).is_some()
                );
            } else {
                let address = jid(&format!("r@b/{}", nicks.entry(client.clone()).or_insert(nick)));
                let client = Client::new(jid(&client), Stay::default(), &presence);
                let role = (Role::Participant, step % 2 == 0);
                occupants.put(&address, role, client, OccupantId::Own([0; _]), effects);
            }
            assert!(occupants.clients().at("b").map(|it| it.to_string()).eq(nicks.keys().cloned()));
            for (client, nick) in &nicks {
                assert_eq!(occupants.of(&jid(client)).map(Occupant::nick), Some(&**nick));
            }
        }
    }
}
