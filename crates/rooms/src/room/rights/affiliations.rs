//! The affiliations of a room, by bare JID or by domain, and the nicknames that are reserved for people.

use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, HashMap};
use stentor_engine::{Effects, StoredRecord};
use stentor_entity_core::room_model::collection::AFFILIATIONS;
use stentor_entity_core::room_model::{AffiliationRecord, RoomAffiliation};
use stentor_entity_core::stanza::limit;
use stentor_entity_core::state::stored;
use stentor_xmpp::{BareJid, StanzaError, nickname_comparison_key};

/// People who are affiliated with one room.
const AFFILIATIONS_MAX: usize = 10_000;

#[derive(Debug, Default)]
pub(crate) struct AffiliationTable {
    /// Boxed, because a node of the map has capacity for eleven records, and most rooms have only their owner.
    by_jid: BTreeMap<BareJid, Box<AffiliationRecord>>,
    /// The people who have reserved nicknames, by the form in which nicknames are compared.
    reserved: HashMap<Box<str>, Vec<BareJid>>,
}

impl AffiliationTable {
    /// Restores the affiliations from their records.
    pub(crate) fn recover(records: &[StoredRecord]) -> Self {
        let read = |record: &StoredRecord| {
            let affiliated: AffiliationRecord = stored::decode(&record.value)?;
            Some((BareJid::parse(&record.key).ok()?, affiliated))
        };
        let mut affiliations = Self::default();
        for (user, affiliated) in records.iter().filter_map(read) {
            affiliations.insert(&user, Some(affiliated));
        }
        affiliations
    }

    /// Replaces or removes a person's record in memory.
    fn insert(&mut self, user: &BareJid, record: Option<AffiliationRecord>) {
        let nick = record.as_ref().and_then(|record| record.nick.as_deref());
        if let Some(nick) = nick {
            self.reserved.entry(nickname_comparison_key(nick).into()).or_default().push(user.clone());
        }
        let before = match record {
            Some(record) => self.by_jid.insert(user.clone(), Box::new(record)),
            None => self.by_jid.remove(user),
        };
        if let Some(nick) = before.and_then(|before| before.nick)
            && let Entry::Occupied(mut users) = self.reserved.entry(nickname_comparison_key(&nick).into())
        {
            if let Some(index) = users.get().iter().position(|other| other == user) {
                users.get_mut().remove(index);
            }
            if users.get().is_empty() {
                users.remove();
            }
        }
    }

    /// The affiliation of a person: the person's own, or else that of the domain (9.2).
    pub(crate) fn effective(&self, user: &BareJid) -> RoomAffiliation {
        let own = self.by_jid.get(user).or_else(|| self.by_jid.get(&user.to_domain()));
        own.map_or(RoomAffiliation::None, |record| record.affiliation)
    }

    /// The stored affiliation of a person, if there is one.
    pub(crate) fn get(&self, user: &BareJid) -> Option<&AffiliationRecord> {
        self.by_jid.get(user).map(Box::as_ref)
    }

    /// A person's own affiliation. An invitation does not count before the person has entered.
    pub(crate) fn accepted(&self, user: &BareJid) -> RoomAffiliation {
        self.get(user)
            .filter(|record| !record.is_invited)
            .map_or(RoomAffiliation::None, |record| record.affiliation)
    }

    /// Another affiliation for a person, who keeps the reserved nickname.
    pub(crate) fn with_affiliation(&self, user: &BareJid, affiliation: RoomAffiliation) -> AffiliationRecord {
        let nick = self.get(user).and_then(|before| before.nick.clone());
        AffiliationRecord { nick, ..AffiliationRecord::new(affiliation) }
    }

    /// Everybody with an affiliation.
    pub(crate) fn by_jid(&self) -> Vec<BareJid> {
        self.by_jid.keys().cloned().collect()
    }

    /// Everybody with this affiliation.
    pub(crate) fn list(
        &self,
        affiliation: RoomAffiliation,
    ) -> impl Iterator<Item = (&BareJid, &AffiliationRecord)> {
        let users = self.by_jid.iter().map(|(user, record)| (user, &**record));
        users.filter(move |(_, record)| record.affiliation == affiliation)
    }

    /// The person for whom this nickname is reserved, or one that looks like it.
    pub(crate) fn nick_owner(&self, nick: &str) -> Option<&BareJid> {
        let users = self.reserved.get(&*nickname_comparison_key(nick))?;
        let has_exactly =
            |user: &&BareJid| self.get(user).is_some_and(|record| record.nick.as_deref() == Some(nick));
        users.iter().find(has_exactly).or_else(|| users.first())
    }

    /// True if this nickname is reserved for somebody else.
    pub(crate) fn is_reserved(&self, nick: &str, user: &BareJid) -> bool {
        self.nick_owner(nick).is_some_and(|other| other != user)
    }

    /// Checks that this person has an affiliation, or that there is room for one more.
    pub(crate) fn check_capacity_for(&self, user: &BareJid) -> Result<(), StanzaError> {
        self.check_capacity_after([(user, RoomAffiliation::Member)])
    }

    /// Checks that these changes together do not make the table grow beyond its limit.
    pub(crate) fn check_capacity_after<'a>(
        &self,
        changes: impl IntoIterator<Item = (&'a BareJid, RoomAffiliation)>,
    ) -> Result<(), StanzaError> {
        let changes: BTreeMap<_, _> = changes.into_iter().collect();
        let before = changes.keys().filter(|user| self.get(user).is_some()).count();
        let after = changes.values().filter(|affiliation| **affiliation != RoomAffiliation::None).count();
        if after <= before || self.by_jid.len() - before + after <= AFFILIATIONS_MAX {
            return Ok(());
        }
        Err(limit::full("members and bans of a room", AFFILIATIONS_MAX))
    }

    /// Sets and stores somebody's affiliation.
    pub(crate) fn set(&mut self, user: &BareJid, record: AffiliationRecord, effects: &mut Effects) {
        if record.affiliation == RoomAffiliation::None {
            self.insert(user, None);
            effects.delete(AFFILIATIONS, user.as_str());
            return;
        }
        effects.put(AFFILIATIONS, user.as_str(), stored::encode_sorted(&record));
        self.insert(user, Some(record));
    }
}
