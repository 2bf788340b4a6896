//! The occupants of a room: nicknames, each of one person with one or more clients. Each client has a record, so
//! occupants survive the process with the room.

use super::clients::{ClientsByDomain, insert_tightly};
use super::xep_0421_occupant_ids::OccupantId;
use serde::{Deserialize, Serialize};
use smallvec::SmallVec;
use std::borrow::Cow;
use std::collections::hash_map::Entry;
use std::collections::{BTreeSet, HashMap};
use stentor_engine::{Effects, LogId, StoredRecord};
use stentor_entity_core::protocol::occupant_session::OccupantSignal;
use stentor_entity_core::room_model::OccupantRole;
use stentor_entity_core::room_model::collection::OCCUPANTS;
use stentor_entity_core::state::stored;
use stentor_xmpp::{BareJid, FullJid, PresenceType, Stanza, nickname_comparison_key};

/// A person in the room, under one nickname.
#[derive(Clone, Debug)]
pub(crate) struct Occupant {
    /// The room's address with the nickname.
    pub address: FullJid,
    pub role: OccupantRole,
    /// The others can see him. A large room does not show everybody.
    pub is_visible: bool,
    /// XEP-0421: the id of this person, which is the same at each visit.
    pub id: OccupantId,
    /// At least one. The presence of the last one is shown.
    pub clients: SmallVec<OccupantClient, 1>,
}

/// One client of an occupant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct OccupantClient {
    pub jid: FullJid,
    pub session: OccupantSession,
    /// Its last presence as XML. A `Stanza` takes several times as much memory, and a room keeps this for as long as
    /// the client stays.
    presence: Box<str>,
}

/// A client's time in the room, from one request to enter until it leaves, or its account names another.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct OccupantSession {
    /// The number that the client's account gave it. Zero for a client of another server.
    pub id: u64,
    /// The last message before the session.
    pub start: LogId,
}

impl OccupantSession {
    /// The occupant session that a client's presence names, beginning after the message `start`.
    pub(crate) fn from_presence(presence: &Stanza, start: LogId) -> Self {
        Self { id: OccupantSignal::session_id_in(presence).unwrap_or(0), start }
    }

    /// Adds the session id to a presence for its client, if the client's account knows it.
    pub(crate) fn add_to(self, presence: &mut Stanza) {
        if self.id != 0 {
            OccupantSignal::Session(self.id).add_to(presence);
        }
    }
}

impl OccupantClient {
    /// A client with this presence, from which addresses and elements that only the room may add were removed.
    pub(crate) fn new(jid: FullJid, session: OccupantSession, presence: &Stanza) -> Self {
        Self { jid, session, presence: String::from_utf8_lossy(&presence.to_bytes()).into() }
    }

    /// Its last presence.
    pub(crate) fn presence(&self) -> Stanza {
        Stanza::parse(&self.presence).unwrap_or_else(|_| Stanza::presence(PresenceType::Available))
    }
}

impl Occupant {
    /// The nickname.
    pub(crate) fn nick(&self) -> &str {
        self.address.resource()
    }

    /// The account of all its clients.
    pub(crate) fn bare_jid(&self) -> BareJid {
        self.primary_client().map_or(&self.address, |client| &client.jid).to_bare()
    }

    /// The client whose presence is shown.
    pub(crate) fn primary_client(&self) -> Option<&OccupantClient> {
        self.clients.last()
    }
}

#[derive(Debug, Default)]
pub(crate) struct OccupantTable {
    /// Moderators and visible occupants. Presence concerns only them, and a large room has few.
    visible: OccupantsByNick,
    /// All other occupants.
    hidden: OccupantsByNick,
    /// Nicknames that differ from the form in which nicknames are compared, by that form.
    by_normalized_nick: HashMap<Box<str>, Vec<Box<str>>>,
    clients: ClientsByDomain,
    /// A shown occupant has left since the last call of [`take_left`](OccupantTable::take_left).
    has_left: bool,
    /// Nicknames whose presence has changed for others since the last call of
    /// [`take_changed`](OccupantTable::take_changed).
    changed: Vec<Box<str>>,
    /// The [position](super::changes) that records of clients get. Zero if they need none.
    position: u64,
}

/// Occupants, sorted by nickname. They are in boxes, because the vector moves its values when somebody enters.
type OccupantsByNick = Vec<Box<Occupant>>;

/// The index of the occupant with this nickname. As an error, the index at which a new one belongs.
fn search_nick(all: &[Box<Occupant>], nick: &str) -> Result<usize, usize> {
    all.binary_search_by(|occupant| occupant.nick().cmp(nick))
}

/// The record of a client.
#[derive(Serialize, Deserialize)]
struct OccupantRecord {
    v: u8,
    nick: String,
    role: OccupantRole,
    presence: String,
    /// The others cannot see him.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_hidden: bool,
    /// The position among the room's changes at which it was written. Zero outside a cluster.
    #[serde(default, skip_serializing_if = "stored::is_zero")]
    at: u64,
    /// The fields of its [`OccupantSession`].
    #[serde(default, skip_serializing_if = "stored::is_zero")]
    stay: u64,
    #[serde(default, skip_serializing_if = "stored::is_zero")]
    start: u64,
}

impl OccupantTable {
    /// The nicknames of the people whom `predicate` selects.
    pub(crate) fn nicks(&self, predicate: impl Fn(&BareJid) -> bool) -> Vec<String> {
        self.iter()
            .filter(|occupant| predicate(&occupant.bare_jid()))
            .map(|occupant| occupant.nick().to_owned())
            .collect()
    }

    /// The nicknames of one person.
    pub(crate) fn nicks_of(&self, user: &BareJid) -> Vec<String> {
        let own = self.clients.of_user(user).filter_map(|client| self.by_client(&client));
        own.map(|occupant| occupant.nick().to_owned()).collect::<BTreeSet<_>>().into_iter().collect()
    }

    /// Restores a client of a room from its record, which was written at the position returned with it. `None` if the record
    /// cannot be read.
    pub(crate) fn recover(
        &mut self,
        room: &BareJid,
        record: &StoredRecord,
        id: OccupantId,
    ) -> Option<(FullJid, u64)> {
        let stored: OccupantRecord = stored::decode(&record.value)?;
        let jid = FullJid::parse(&record.key).ok()?;
        let address = room.with_resource(&stored.nick).ok()?;
        let session = OccupantSession { id: stored.stay, start: LogId(stored.start) };
        let client = OccupantClient { jid: jid.clone(), session, presence: stored.presence.into() };
        self.add(&address, (stored.role, !stored.is_hidden), client, id);
        Some((jid, stored.at))
    }

    fn with_client(&self, jid: &FullJid) -> Option<(&Occupant, &OccupantClient)> {
        let occupant = self.by_client(jid)?;
        Some((occupant, occupant.clients.iter().find(|client| client.jid == *jid)?))
    }

    /// Takes an occupant out of the indexes of nicknames.
    fn take(&mut self, nick: &str) -> Option<Box<Occupant>> {
        let list =
            if search_nick(&self.visible, nick).is_ok() { &mut self.visible } else { &mut self.hidden };
        let index = search_nick(list, nick).ok()?;
        let occupant = list.remove(index);
        if let Cow::Owned(compared) = nickname_comparison_key(nick)
            && let Entry::Occupied(mut nicks) = self.by_normalized_nick.entry(compared.into())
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
        if let Cow::Owned(compared) = nickname_comparison_key(occupant.nick()) {
            self.by_normalized_nick.entry(compared.into()).or_default().push(occupant.nick().into());
        }
        let is_in_front = occupant.is_visible || occupant.role == OccupantRole::Moderator;
        let list = if is_in_front { &mut self.visible } else { &mut self.hidden };
        let (Ok(at) | Err(at)) = search_nick(list, occupant.nick());
        insert_tightly(list, at, occupant);
    }

    fn add(
        &mut self,
        address: &FullJid,
        (role, is_visible): (OccupantRole, bool),
        client: OccupantClient,
        id: OccupantId,
    ) {
        let mut occupant = self.take(address.resource()).unwrap_or_else(|| {
            Box::new(Occupant { address: address.clone(), role, is_visible, id, clients: SmallVec::new() })
        });
        self.clients.insert(&client.jid, &occupant.address);
        occupant.clients.retain(|other| other.jid != client.jid);
        occupant.clients.push(client);
        self.insert(occupant);
    }

    /// Adds a client to the room, with this address and presence. If another client has the same nickname already,
    /// the role and `is_visible` stay as they are for that nickname. `id` is the person's occupant id (XEP-0421).
    pub(crate) fn put(
        &mut self,
        address: &FullJid,
        role: (OccupantRole, bool),
        client: OccupantClient,
        id: OccupantId,
        effects: &mut Effects,
    ) {
        let jid = client.jid.clone();
        self.record_change(address.resource(), role.1);
        self.add(address, role, client, id);
        self.store_client(&jid, effects);
    }

    /// Stores a client.
    fn store_client(&self, jid: &FullJid, effects: &mut Effects) {
        let Some((occupant, client)) = self.with_client(jid) else { return };
        let presence = client.presence.to_string();
        let nick = occupant.nick().to_owned();
        let role = occupant.role;
        let is_hidden = !occupant.is_visible;
        let session = client.session.id;
        let start = client.session.start.0;
        let record =
            OccupantRecord { v: 1, nick, role, presence, is_hidden, at: self.position, stay: session, start };
        effects.put(OCCUPANTS, jid.as_str(), stored::encode_sorted(&record));
    }

    /// Removes a client. Returns the occupant with this client alone, and whether other clients of the person stay.
    pub(crate) fn remove(&mut self, jid: &FullJid, effects: &mut Effects) -> Option<(Occupant, bool)> {
        let address = self.by_client(jid)?.address.clone();
        self.record_change(address.resource(), false);
        effects.delete(OCCUPANTS, jid.as_str());
        self.clients.remove(jid);
        let mut occupant = self.take(address.resource())?;
        let (left, remaining) =
            std::mem::take(&mut occupant.clients).into_iter().partition(|client| client.jid == *jid);
        occupant.clients = remaining;
        let others_stay = !occupant.clients.is_empty();
        let gone = Occupant { clients: left, ..(*occupant).clone() };
        if others_stay {
            self.insert(occupant);
        }
        self.has_left |= !others_stay && gone.is_visible;
        Some((gone, others_stay))
    }

    /// Removes an occupant with all clients.
    pub(crate) fn remove_all(&mut self, nick: &str, effects: &mut Effects) -> Option<Occupant> {
        self.record_change(nick, false);
        let occupant = self.take(nick)?;
        self.has_left |= occupant.is_visible;
        for client in &occupant.clients {
            self.clients.remove(&client.jid);
            effects.delete(OCCUPANTS, client.jid.as_str());
        }
        Some(*occupant)
    }

    /// Changes an occupant's role, and whether he is shown to the others, for all his clients.
    pub(crate) fn change(&mut self, nick: &str, role: OccupantRole, is_visible: bool, effects: &mut Effects) {
        self.record_change(nick, is_visible);
        let Some(mut occupant) = self.take(nick) else { return };
        occupant.role = role;
        occupant.is_visible = is_visible;
        let clients: Vec<FullJid> = occupant.clients.iter().map(|client| client.jid.clone()).collect();
        self.insert(occupant);
        for jid in clients.iter() {
            self.store_client(jid, effects);
        }
    }

    /// Changes the presence of all clients of an occupant.
    pub(crate) fn change_presence(&mut self, nick: &str, change: fn(&mut Stanza), effects: &mut Effects) {
        let Some(occupant) = self.get(nick).cloned() else { return };
        for client in occupant.clients {
            let mut presence = client.presence();
            change(&mut presence);
            let client = OccupantClient::new(client.jid, client.session, &presence);
            self.put(
                &occupant.address,
                (occupant.role, occupant.is_visible),
                client,
                occupant.id.clone(),
                effects,
            );
        }
    }

    /// The occupant with this nickname.
    pub(crate) fn get(&self, nick: &str) -> Option<&Occupant> {
        [&self.visible, &self.hidden]
            .into_iter()
            .find_map(|list| list.get(search_nick(list, nick).ok()?))
            .map(Box::as_ref)
    }

    /// The occupants who have this nickname, or one that looks like it (RFC 8266).
    pub(crate) fn with_similar_nick(&self, nick: &str) -> impl Iterator<Item = &Occupant> + use<'_> {
        let compared = nickname_comparison_key(nick);
        let by_normalized_nick = self.by_normalized_nick.get(&*compared).into_iter().flatten();
        by_normalized_nick.filter_map(move |nick| self.get(nick)).chain(self.get(&compared))
    }

    /// True if somebody else has this nickname, or one that looks like it.
    pub(crate) fn is_nick_taken(&self, nick: &str, user: &BareJid) -> bool {
        self.with_similar_nick(nick).any(|occupant| occupant.bare_jid() != *user)
    }

    /// The occupant to whom a client belongs.
    pub(crate) fn by_client(&self, client: &FullJid) -> Option<&Occupant> {
        self.get(self.clients.address_of(client)?.resource())
    }

    /// The occupant session of a client that is in the room.
    pub(crate) fn session_of(&self, client: &FullJid) -> Option<OccupantSession> {
        self.with_client(client).map(|(_, client)| client.session)
    }

    /// Begins a new occupant session for a client that is in the room. Returns the client.
    pub(crate) fn renew_session(
        &mut self,
        jid: &FullJid,
        session: OccupantSession,
        effects: &mut Effects,
    ) -> Option<OccupantClient> {
        let nick = self.clients.address_of(jid)?.resource();
        let list =
            if search_nick(&self.visible, nick).is_ok() { &mut self.visible } else { &mut self.hidden };
        let occupant = search_nick(list, nick).ok().and_then(|at| list.get_mut(at))?;
        let client = occupant.clients.iter_mut().find(|client| client.jid == *jid)?;
        // Another server retransmits requests after a broken connection. Its client still needs the messages in flight.
        if session.id != 0 || client.session.id != 0 {
            client.session = session;
        }
        let client = client.clone();
        self.store_client(jid, effects);
        Some(client)
    }

    /// All occupants.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Occupant> {
        self.visible.iter().chain(&self.hidden).map(Box::as_ref)
    }

    /// The shown occupants whose nicknames sort after this one. Without a nickname, all who are shown.
    pub(crate) fn visible_after(&self, nick: Option<&str>) -> impl Iterator<Item = &Occupant> {
        let start = nick.map_or(0, |nick| search_nick(&self.visible, nick).map_or_else(|at| at, |at| at + 1));
        self.visible.iter().skip(start).map(Box::as_ref).filter(|occupant| occupant.is_visible)
    }

    /// The occupants with the role of a moderator.
    pub(crate) fn moderators(&self) -> impl Iterator<Item = &Occupant> {
        self.visible.iter().map(Box::as_ref).filter(|occupant| occupant.role == OccupantRole::Moderator)
    }

    /// The number of occupants that are shown and are not moderators.
    pub(crate) fn visible_count(&self) -> usize {
        self.visible.len() - self.moderators().count()
    }

    /// True if a shown occupant has left since the last call.
    pub(crate) fn take_left(&mut self) -> bool {
        std::mem::take(&mut self.has_left)
    }

    /// Sets the position for the records that the current event writes. Only called in a cluster.
    pub(crate) fn begin_event(&mut self, position: u64) {
        self.position = position;
    }

    /// Records a nickname that is about to change. The others must not learn of one that they neither saw nor will see.
    fn record_change(&mut self, nick: &str, will_be_visible: bool) {
        if will_be_visible || self.get(nick).is_some_and(|occupant| occupant.is_visible) {
            self.changed.push(nick.into());
        }
    }

    /// The nicknames that have changed since the last call.
    pub(crate) fn take_changed(&mut self) -> Vec<Box<str>> {
        std::mem::take(&mut self.changed)
    }

    /// The clients in the room.
    pub(crate) fn clients(&self) -> &ClientsByDomain {
        &self.clients
    }

    /// The number of nicknames.
    pub(crate) fn len(&self) -> usize {
        self.visible.len() + self.hidden.len()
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
    fn clients_are_found_while_others_join_and_leave() {
        let mut occupant_table = OccupantTable::default();
        let mut nicks = BTreeMap::<String, String>::new();
        let jid = |text: &str| FullJid::parse(text).unwrap();
        let presence = Stanza::presence(PresenceType::Available);
        let effects = &mut Effects::new();
        for step in 0..3_000_u64 {
            let draw = step.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32;
            let client = format!("u{}@b/{}", draw % 9, draw / 9 % 3);
            let nick = format!("N{}", draw / 27 % 7);
            if draw / 189 % 5 == 0 {
                occupant_table.remove_all(&nick, effects);
                nicks.retain(|_, other| *other != nick);
            } else if draw / 189 % 5 == 1 {
                assert_eq!(
                    occupant_table.remove(&jid(&client), effects).is_some(),
                    nicks.remove(&client).is_some()
                );
            } else {
                let address = jid(&format!("r@b/{}", nicks.entry(client.clone()).or_insert(nick)));
                let client = OccupantClient::new(jid(&client), OccupantSession::default(), &presence);
                let role = (OccupantRole::Participant, step % 2 == 0);
                occupant_table.put(&address, role, client, OccupantId::Own([0; _]), effects);
            }
            assert!(
                occupant_table
                    .clients()
                    .at_domain("b")
                    .map(|client| client.to_string())
                    .eq(nicks.keys().cloned())
            );
            for (client, nick) in &nicks {
                assert_eq!(occupant_table.by_client(&jid(client)).map(Occupant::nick), Some(&**nick));
            }
        }
    }
}
