//! The groups of which an account knows, and the rules by which they restrict it.
//!
//! Each change of a group reaches the account as a [`GroupUpdate`], whoever has made it. So only this file decides when a
//! restriction ends, and which groups count for a restricted account. Decision 0053 has the reasons.

use crate::protocol::groups::{GroupMembership, GroupUpdate};
use crate::stored;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use stentor_engine::{FormatChange, FormatLevel, QueryResult};

/// The groups of an account, and its restriction.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct GroupMemberships {
    /// By the ids of the groups.
    groups: BTreeMap<String, GroupMembership>,
    /// True if the account has lost its last restricted group, and nobody has lifted the restriction. 0.5.0 ignores it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    keeps_restriction: bool,
}

/// How far an account is restricted, the narrowest last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RestrictionScope {
    /// It is not restricted.
    None,
    /// It is restricted together with everybody, by a group of everybody.
    Domain,
    /// It reaches only the groups to which somebody has added it.
    NamedGroups,
}

impl RestrictionScope {
    fn of(membership: &GroupMembership) -> Self {
        match membership {
            GroupMembership { is_restricted: false, .. } => Self::None,
            GroupMembership { is_automatic: true, .. } => Self::Domain,
            GroupMembership { .. } => Self::NamedGroups,
        }
    }
}

impl GroupMemberships {
    /// Those of an account without groups.
    pub const NONE: Self = Self { groups: BTreeMap::new(), keeps_restriction: false };

    /// Parses the result of [`restriction_query`](crate::groups::restriction_query).
    pub fn from_rows(query_result: &[QueryResult]) -> Self {
        let [QueryResult::Record(Some(record))] = query_result else { return Self::NONE };
        stored::decode(&record.value).unwrap_or_default()
    }

    /// All memberships by the ids of their groups, also dormant and [excluded](Self::is_excluded_from) ones.
    pub fn all(&self) -> &BTreeMap<String, GroupMembership> {
        &self.groups
    }

    /// The memberships that give the account contacts and rooms, with the ids of their groups.
    pub fn effective(&self) -> impl Iterator<Item = (&String, &GroupMembership)> {
        self.groups.iter().filter(|(_, membership)| self.is_effective(membership))
    }

    /// The membership in this group, if it is [effective](Self::effective).
    pub fn get(&self, id: &str) -> Option<&GroupMembership> {
        self.groups.get(id).filter(|membership| self.is_effective(membership))
    }

    fn is_effective(&self, membership: &GroupMembership) -> bool {
        !membership.is_dormant && !self.excludes(membership)
    }

    /// True if the account is in this group only as one of everybody, and the group would widen its restriction.
    pub fn is_excluded_from(&self, id: &str) -> bool {
        self.groups.get(id).is_some_and(|membership| self.excludes(membership))
    }

    fn excludes(&self, membership: &GroupMembership) -> bool {
        membership.is_automatic && RestrictionScope::of(membership) < self.scope()
    }

    /// How far the account is restricted.
    pub fn scope(&self) -> RestrictionScope {
        if self.keeps_restriction {
            return RestrictionScope::NamedGroups;
        }
        self.groups.values().map(RestrictionScope::of).max().unwrap_or(RestrictionScope::None)
    }

    /// True if the account reaches only the people and rooms of its groups.
    pub fn is_restricted(&self) -> bool {
        self.scope() != RestrictionScope::None
    }

    /// The ids of its restricted groups.
    pub fn restricting_groups(&self) -> impl Iterator<Item = &String> {
        self.groups.iter().filter(|(_, membership)| membership.is_restricted).map(|(id, _)| id)
    }

    /// True if the account has a restriction that outlasts its restricted groups.
    pub fn keeps_restriction(&self) -> bool {
        self.keeps_restriction
    }

    /// True if the account keeps a restriction, or is restricted by a dormant group. `user unrestrict` lifts both.
    pub fn has_former_restriction(&self) -> bool {
        self.keeps_restriction || self.groups.values().any(|group| group.is_restricted && group.is_dormant)
    }

    /// Gives the account a restriction that outlasts its restricted groups, or lifts it.
    pub fn set_kept_restriction(&mut self, is_kept: bool) {
        self.keeps_restriction = is_kept;
    }

    /// Applies a group's update, and returns the former membership.
    ///
    /// A restriction that the update would end is kept, unless it was lifted for that group. A restricted group that the
    /// account joins takes a kept restriction over, so the order in which the updates of a move arrive does not matter.
    pub fn apply(&mut self, update: &GroupUpdate, level: FormatLevel) -> Option<GroupMembership> {
        let scope_before = self.scope();
        let before = match &update.membership {
            Some(membership) => self.groups.insert(update.id.clone(), membership.clone()),
            None => self.groups.remove(&update.id),
        };
        let given = update.membership.as_ref().map_or(RestrictionScope::None, RestrictionScope::of);
        if before.is_none() && given == RestrictionScope::NamedGroups {
            self.keeps_restriction = false;
        }
        let is_lost = given == RestrictionScope::None && !update.is_restriction_lifted;
        // Below that level no update says that a restriction was lifted, so only a removal is a certain loss.
        let is_certain = update.membership.is_none() || level.allows(FormatChange::EndedGroupFlags);
        if is_lost && is_certain && self.scope() < scope_before {
            self.keeps_restriction = true;
        }
        before
    }
}
