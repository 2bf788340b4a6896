//! The table of a room's members, with the one index of their nicknames. Each change passes [`RoomMemberTable::update`].

use super::RoomMemberDelivery;
use super::records::{read_delivery, write_delivery};
use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, HashMap};
use stentor_engine::{Effects, StoredRecord};
use stentor_entity_core::room_model::collection::AFFILIATIONS;
use stentor_entity_core::room_model::{AffiliationRecord, RoomAffiliation};
use stentor_entity_core::stanza::mucsub::MucSubNode;
use stentor_entity_core::state::stored;
use stentor_xmpp::{BareJid, nickname_comparison_key};

/// A person or a domain with an affiliation, a subscription, or both.
#[derive(Debug)]
pub(super) struct RoomMember {
    pub affiliation: Option<AffiliationRecord>,
    pub delivery: RoomMemberDelivery,
}

impl RoomMember {
    /// The nicknames that nobody else may use, beginning with the one under which the person appears. Only somebody
    /// who has reserved one nickname, and subscribed with another, has two.
    fn nicks(&self) -> impl Iterator<Item = &str> {
        let subscribed = self.delivery.subscriber().map(|subscriber| subscriber.nick.as_str());
        let reserved = self.affiliation.as_ref().and_then(|record| record.nick.as_deref());
        let second = if reserved == subscribed { None } else { reserved };
        subscribed.into_iter().chain(second)
    }
}

/// The number of members of each kind.
#[derive(Debug, Default)]
pub(super) struct RoomMemberCounts {
    pub affiliated: usize,
    pub subscribed: usize,
    /// Subscribers who get the changes of affiliations or of subscribers.
    pub watching_members: usize,
    pub waiting: usize,
    pub awaiting_scripts: usize,
}

impl RoomMemberCounts {
    /// The counts to which a member belongs.
    fn including(&mut self, member: &RoomMember) -> impl Iterator<Item = &mut usize> {
        let nodes = member.delivery.subscriber().map_or(0, |subscriber| subscriber.nodes);
        let is_watching = MucSubNode::Affiliations.is_in(nodes) || MucSubNode::Subscribers.is_in(nodes);
        let counts = [
            member.affiliation.is_some().then_some(&mut self.affiliated),
            is_watching.then_some(&mut self.watching_members),
            member.delivery.subscriber().is_some().then_some(&mut self.subscribed),
            member.delivery.waiting().is_some().then_some(&mut self.waiting),
            member.delivery.awaits_scripts().then_some(&mut self.awaiting_scripts),
        ];
        counts.into_iter().flatten()
    }
}

/// The members of a room, including its outcasts and its subscribers without an affiliation.
#[derive(Debug, Default)]
pub(crate) struct RoomMemberTable {
    /// Boxed, because a node of the map has capacity for eleven records, and most rooms have only their owner.
    pub(super) by_jid: BTreeMap<BareJid, Box<RoomMember>>,
    /// The people who have nicknames, by the form in which nicknames are compared.
    by_nick: HashMap<Box<str>, Vec<BareJid>>,
    pub(super) counts: RoomMemberCounts,
}

impl RoomMemberTable {
    /// Restores the table from the records of the collections `affiliations` and `room`.
    pub(crate) fn recover(affiliations: &[StoredRecord], room: &[StoredRecord]) -> Self {
        let read = |record: &StoredRecord| {
            let affiliation: AffiliationRecord = stored::decode(&record.value)?;
            Some((BareJid::parse(&record.key).ok()?, affiliation))
        };
        let mut table = Self::default();
        for (user, affiliation) in affiliations.iter().filter_map(read) {
            table.update(&user, |member| member.affiliation = Some(affiliation));
        }
        for (user, delivery) in room.iter().filter_map(read_delivery) {
            table.update(&user, |member| member.delivery = delivery);
        }
        table
    }

    /// Sets and stores somebody's affiliation.
    pub(in crate::room) fn set_affiliation(
        &mut self,
        user: &BareJid,
        record: AffiliationRecord,
        effects: &mut Effects,
    ) {
        if record.affiliation == RoomAffiliation::None {
            effects.delete(AFFILIATIONS, user.as_str());
            self.update(user, |member| member.affiliation = None);
        } else {
            effects.put(AFFILIATIONS, user.as_str(), stored::encode_sorted(&record));
            self.update(user, |member| member.affiliation = Some(record));
        }
    }

    /// Forgets the affiliations of an erased room. Its subscriptions end only when their accounts are notified.
    pub(in crate::room) fn forget_affiliations(&mut self) {
        for user in self.affiliated() {
            self.update(&user, |member| member.affiliation = None);
        }
    }

    /// Applies a transition to a person's state of delivery, and stores the difference. Returns the state before.
    pub(in crate::room) fn change_delivery(
        &mut self,
        user: &BareJid,
        transition: impl FnOnce(RoomMemberDelivery) -> RoomMemberDelivery,
        effects: &mut Effects,
    ) -> RoomMemberDelivery {
        let before = self.delivery(user).clone();
        let after = transition(before.clone());
        write_delivery(user, &before, &after, effects);
        self.update(user, |member| member.delivery = after);
        before
    }

    /// Changes a person's record in memory, and keeps the index and the counts in step.
    fn update(&mut self, user: &BareJid, change: impl FnOnce(&mut RoomMember)) {
        let absent = || Box::new(RoomMember { affiliation: None, delivery: RoomMemberDelivery::Off });
        let mut member = self.remove(user).unwrap_or_else(absent);
        change(&mut member);
        if member.affiliation.is_some() || !matches!(member.delivery, RoomMemberDelivery::Off) {
            self.insert(user, member);
        }
    }

    fn insert(&mut self, user: &BareJid, member: Box<RoomMember>) {
        for nick in member.nicks() {
            let holders = self.by_nick.entry(nickname_comparison_key(nick).into()).or_default();
            holders.reserve_exact(1);
            holders.push(user.clone());
        }
        for count in self.counts.including(&member) {
            *count += 1;
        }
        self.by_jid.insert(user.clone(), member);
    }

    fn remove(&mut self, user: &BareJid) -> Option<Box<RoomMember>> {
        let member = self.by_jid.remove(user)?;
        for nick in member.nicks() {
            if let Entry::Occupied(mut holders) = self.by_nick.entry(nickname_comparison_key(nick).into()) {
                holders.get_mut().retain(|holder| holder != user);
                if holders.get().is_empty() {
                    holders.remove();
                }
            }
        }
        for count in self.counts.including(&member) {
            *count -= 1;
        }
        Some(member)
    }

    /// The nickname under which a person appears: that of the subscription, or else the reserved one.
    pub(crate) fn nick(&self, user: &BareJid) -> Option<&str> {
        self.by_jid.get(user)?.nicks().next()
    }

    /// The people who have this nickname, or one that looks like it, as the kind of nickname that `nick_of` returns.
    /// An import or an admin can give one nickname to several.
    pub(super) fn holders<'a>(
        &'a self,
        nick: &str,
        nick_of: impl Fn(&BareJid) -> Option<&'a str>,
    ) -> impl Iterator<Item = &'a BareJid> {
        let key = nickname_comparison_key(nick);
        let holders = self.by_nick.get(&*key).into_iter().flatten();
        holders.filter(move |user| nick_of(user).is_some_and(|own| nickname_comparison_key(own) == key))
    }
}
