//! Finds the members of a room by their affiliations, which a bare JID or a domain can have, and by reserved nicknames.

use super::RoomMemberTable;
use std::collections::BTreeMap;
use stentor_entity_core::room_model::{AffiliationRecord, RoomAffiliation};
use stentor_entity_core::stanza::limit;
use stentor_xmpp::{BareJid, StanzaError};

/// People who are affiliated with one room.
const AFFILIATIONS_MAX: usize = 10_000;

impl RoomMemberTable {
    /// The affiliation of a person: the person's own, or else that of the domain (9.2).
    pub(crate) fn effective(&self, user: &BareJid) -> RoomAffiliation {
        let own = self.affiliation(user).or_else(|| self.affiliation(&user.to_domain()));
        own.map_or(RoomAffiliation::None, |record| record.affiliation)
    }

    /// The stored affiliation of a person, if there is one.
    pub(crate) fn affiliation(&self, user: &BareJid) -> Option<&AffiliationRecord> {
        self.by_jid.get(user)?.affiliation.as_ref()
    }

    /// A person's own affiliation. An invitation does not count before the person has entered.
    pub(crate) fn accepted(&self, user: &BareJid) -> RoomAffiliation {
        self.affiliation(user)
            .filter(|record| !record.is_invited)
            .map_or(RoomAffiliation::None, |record| record.affiliation)
    }

    /// Another affiliation for a person, who keeps the reserved nickname.
    pub(crate) fn with_affiliation(&self, user: &BareJid, affiliation: RoomAffiliation) -> AffiliationRecord {
        let nick = self.reserved_nick(user).map(str::to_owned);
        AffiliationRecord { nick, ..AffiliationRecord::new(affiliation) }
    }

    fn affiliations(&self) -> impl Iterator<Item = (&BareJid, &AffiliationRecord)> {
        self.by_jid.iter().filter_map(|(user, member)| Some((user, member.affiliation.as_ref()?)))
    }

    /// Everybody with an affiliation.
    pub(crate) fn affiliated(&self) -> Vec<BareJid> {
        self.affiliations().map(|(user, _)| user.clone()).collect()
    }

    /// Everybody with this affiliation.
    pub(crate) fn list(
        &self,
        affiliation: RoomAffiliation,
    ) -> impl Iterator<Item = (&BareJid, &AffiliationRecord)> {
        self.affiliations().filter(move |(_, record)| record.affiliation == affiliation)
    }

    /// The nickname that is reserved for a person.
    pub(crate) fn reserved_nick(&self, user: &BareJid) -> Option<&str> {
        self.affiliation(user)?.nick.as_deref()
    }

    /// The people for whom this nickname is reserved, or one that looks like it.
    pub(crate) fn nick_owners(&self, nick: &str) -> impl Iterator<Item = &BareJid> {
        self.holders(nick, |user| self.reserved_nick(user))
    }

    /// The person for whom this nickname is reserved, or else one that looks like it.
    pub(crate) fn nick_owner(&self, nick: &str) -> Option<&BareJid> {
        self.nick_owners(nick).min_by_key(|user| (self.reserved_nick(user) != Some(nick), *user))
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
        let before = changes.keys().filter(|user| self.affiliation(user).is_some()).count();
        let after = changes.values().filter(|affiliation| **affiliation != RoomAffiliation::None).count();
        if after <= before || self.counts.affiliated - before + after <= AFFILIATIONS_MAX {
            return Ok(());
        }
        Err(limit::quota("members and bans of a room", AFFILIATIONS_MAX))
    }
}
