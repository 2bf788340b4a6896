//! The plan for a change of the members of groups. Each operation that adds, removes or moves people makes one.
//!
//! Its input is the groups that some people have and get. It reads only those groups, and changes nothing until it is
//! applied. `restrictions.rs` and `warnings.rs` find its consequences, and `apply.rs` takes its steps.

mod apply;
mod restrictions;
mod warnings;

use std::collections::{BTreeMap, BTreeSet};

use stentor_entity_core::groups::{GroupMemberState, NewGroupMember, StoredGroup, is_turnover};
use stentor_xmpp::BareJid;

use super::group_membership::existing_group;
use super::group_names::group_address;
use crate::{AdminContext, ControlError, OperationResult};

/// Somebody in a plan.
pub(crate) enum PlannedPerson {
    /// An account that was read already.
    Known(NewGroupMember),
    /// The username of an account that may not exist yet, and the state that the operation leaves it in.
    Listed(String, GroupMemberState),
    /// The username or the invitation's id of somebody without an account. Only the warnings concern them.
    Invited(String),
}

impl PlannedPerson {
    pub(crate) fn username(&self) -> &str {
        match self {
            Self::Known(member) => &member.local,
            Self::Listed(username, _) | Self::Invited(username) => username,
        }
    }

    fn account(&self, domain: &str) -> OperationResult<BareJid> {
        BareJid::new(Some(self.username()), domain).map_err(ControlError::unexpected)
    }

    fn state(&self) -> GroupMemberState {
        match self {
            Self::Known(member) => member.state,
            Self::Listed(_, state) => *state,
            Self::Invited(_) => GroupMemberState::Active,
        }
    }
}

/// The ids of a person's groups before and after a change. Groups that are in neither set stay as they are.
pub(crate) struct PlannedGroupChange {
    pub(crate) person: PlannedPerson,
    pub(crate) before: BTreeSet<String>,
    pub(crate) after: BTreeSet<String>,
}

/// The ids of these groups.
pub(crate) fn ids<'a>(groups: impl IntoIterator<Item = &'a BareJid>) -> BTreeSet<String> {
    groups.into_iter().filter_map(BareJid::local).map(str::to_owned).collect()
}

impl PlannedGroupChange {
    pub(crate) fn joining(person: PlannedPerson, group: &BareJid) -> Self {
        Self { person, before: BTreeSet::new(), after: ids([group]) }
    }

    pub(crate) fn leaving(member: NewGroupMember, group: &BareJid) -> Self {
        Self { person: PlannedPerson::Known(member), before: ids([group]), after: BTreeSet::new() }
    }
}

/// The planned changes of the members of one domain's groups.
#[derive(Default)]
pub(crate) struct GroupMemberPlan {
    domain: String,
    changes: Vec<PlannedGroupChange>,
    /// Each group that the changes name, by id.
    groups: BTreeMap<String, PlannedGroup>,
}

/// A group in a plan.
struct PlannedGroup {
    address: BareJid,
    /// The default for a group that does not exist yet.
    stored: StoredGroup,
    /// The indexes of the changes whose accounts are added.
    joining: Vec<usize>,
    /// The usernames of the members that are removed.
    leaving: BTreeSet<String>,
    /// The state of each person of the plan who is in the group afterwards, or invited to it.
    staying: BTreeMap<String, GroupMemberState>,
    /// True if somebody joins it, is invited to it, or is no longer dormant.
    is_growing: bool,
    /// The number of people who join it, or are invited to it, in place of another group.
    moving_in: usize,
}

impl PlannedGroup {
    /// The state of each person who is in the group afterwards.
    fn states_after(&self) -> impl Iterator<Item = GroupMemberState> {
        let untouched = self.stored.members().filter(|(username, _)| {
            !self.leaving.contains(*username) && !self.staying.contains_key(*username)
        });
        untouched.map(|(_, member)| member.state).chain(self.staying.values().copied())
    }

    /// True if the plan passes the group on to other people.
    fn is_passed_on(&self) -> bool {
        let active = self.stored.members().filter(|(_, member)| member.state.is_active());
        let stays = |username: &String| {
            !self.leaving.contains(username)
                && self.staying.get(username).is_none_or(GroupMemberState::is_active)
        };
        let staying = active.filter(|(username, _)| stays(username)).count();
        is_turnover(staying, self.stored.head.active_size().saturating_sub(staying), self.moving_in)
    }

    fn add_change(&mut self, id: &str, index: usize, change: &PlannedGroupChange) {
        let username = change.person.username();
        let member = self.stored.member(username);
        if !change.after.contains(id) {
            if member.is_some() {
                self.leaving.insert(username.to_owned());
            }
            return;
        }
        let state = change.person.state();
        let is_new = !change.before.contains(id);
        let is_invited = matches!(change.person, PlannedPerson::Invited(_));
        if !is_invited && (is_new || member.is_none()) {
            self.joining.push(index);
        }
        if is_new && member.is_none() && !change.before.is_subset(&change.after) {
            self.moving_in += 1;
        }
        self.is_growing |=
            is_new || state.is_active() && member.is_some_and(|member| !member.state.is_active());
        self.staying.insert(username.to_owned(), state);
    }
}

impl GroupMemberPlan {
    pub(crate) async fn new(
        context: &AdminContext,
        domain: &str,
        changes: Vec<PlannedGroupChange>,
    ) -> OperationResult<Self> {
        let named: BTreeSet<&String> =
            changes.iter().flat_map(|change| change.before.union(&change.after)).collect();
        let mut groups = BTreeMap::new();
        for id in named {
            let address = group_address(id, domain)?;
            let group = PlannedGroup {
                stored: existing_group(context, &address).await?.unwrap_or_default(),
                address,
                joining: Vec::new(),
                leaving: BTreeSet::new(),
                staying: BTreeMap::new(),
                is_growing: false,
                moving_in: 0,
            };
            groups.insert(id.clone(), group);
        }
        for (index, change) in changes.iter().enumerate() {
            for id in change.before.union(&change.after) {
                if let Some(group) = groups.get_mut(id) {
                    group.add_change(id, index, change);
                }
            }
        }
        Ok(Self { domain: domain.to_owned(), changes, groups })
    }

    /// Lets the warnings name the groups that the operation creates before it applies the plan. `names` has them by id.
    pub(crate) fn name_new_groups(&mut self, names: &BTreeMap<String, String>) {
        for (id, group) in &mut self.groups {
            if let Some(name) = names.get(id) {
                group.stored.head.name.clone_from(name);
            }
        }
    }
}

/// The plan by which an account joins some groups, and leaves others.
pub(crate) async fn plan_for_account(
    context: &AdminContext,
    account: &BareJid,
    joining: &[BareJid],
    leaving: &[BareJid],
) -> OperationResult<GroupMemberPlan> {
    let member = context.administration.group_member(account).await.map_err(ControlError::unavailable)?;
    let change = member.map(|member| PlannedGroupChange {
        person: PlannedPerson::Known(member),
        before: ids(leaving),
        after: ids(joining),
    });
    GroupMemberPlan::new(context, account.domain(), Vec::from_iter(change)).await
}
