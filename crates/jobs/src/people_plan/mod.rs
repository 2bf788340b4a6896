//! The plan for a change of the members of groups. Each operation that adds, removes or moves people makes one, and so
//! does each round of an LDAP sync.
//!
//! Its input is the groups that some people have and get. It reads only those groups, and changes nothing until it is
//! applied. `restrictions.rs` and `warnings.rs` find its consequences, and `apply.rs` takes its steps. An operation stops at
//! the first guard that fails. A sync has nobody to correct its input, so `refusals.rs` takes out only the refused steps.

mod apply;
mod consequences;
mod group_restrictions;
mod refusals;
mod restrictions;
mod warnings;

use std::collections::{BTreeMap, BTreeSet};

use stentor_entity_core::groups::{GroupMemberState, NewGroupMember, StoredGroup, is_turnover};
use stentor_xmpp::BareJid;

use crate::groups::group_address;
use crate::{ControlError, ControlResult, JobContext};

pub use consequences::{AffectedPeople, Consequence, ConsequenceKind, check_warnings, warnings_of};
pub use group_restrictions::{kept_restriction_warning, wait_for_restriction_of_all};
pub use warnings::ordinary_leavers_max;

/// Somebody in a plan.
pub enum PlannedPerson {
    /// An account that was read already.
    Known(NewGroupMember),
    /// The username of an account that may not exist yet, and the state that the operation leaves it in.
    Listed(String, GroupMemberState),
    /// The username or the invitation's id of somebody without an account. Only the warnings concern them.
    Invited(String),
}

impl PlannedPerson {
    /// The username, or the id of an invitation that reserves none.
    pub fn username(&self) -> &str {
        match self {
            Self::Known(member) => &member.local,
            Self::Listed(username, _) | Self::Invited(username) => username,
        }
    }

    fn account(&self, domain: &str) -> ControlResult<BareJid> {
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
pub struct PlannedGroupChange {
    /// The person.
    pub person: PlannedPerson,
    /// The groups before the change.
    pub before: BTreeSet<String>,
    /// The groups after it.
    pub after: BTreeSet<String>,
}

/// The ids of these groups.
pub fn ids<'a>(groups: impl IntoIterator<Item = &'a BareJid>) -> BTreeSet<String> {
    groups.into_iter().filter_map(BareJid::local).map(str::to_owned).collect()
}

impl PlannedGroupChange {
    /// The change by which a person joins one group.
    pub fn joining(person: PlannedPerson, group: &BareJid) -> Self {
        Self { person, before: BTreeSet::new(), after: ids([group]) }
    }

    /// The change by which a member leaves one group.
    pub fn leaving(member: NewGroupMember, group: &BareJid) -> Self {
        Self { person: PlannedPerson::Known(member), before: ids([group]), after: BTreeSet::new() }
    }
}

/// The planned changes of the members of one domain's groups.
#[derive(Default)]
pub struct GroupMemberPlan {
    domain: String,
    /// True if the changes come from the directory, which alone may change its groups.
    is_directory: bool,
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
    /// The number of active people who join it, or are invited to it.
    newcomers: usize,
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
        let head = &self.stored.head;
        // The last class may have been disabled earlier. Newcomers count as far as they take the places of such members.
        let dormant = head.size.saturating_sub(head.active_size() + head.excluded);
        let moving_in = self.moving_in.max(self.newcomers.min(dormant));
        is_turnover(staying, head.active_size().saturating_sub(staying), moving_in)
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
        if is_new && member.is_none() {
            self.moving_in += usize::from(!change.before.is_subset(&change.after));
            self.newcomers += usize::from(state.is_active());
        }
        self.is_growing |=
            is_new || state.is_active() && member.is_some_and(|member| !member.state.is_active());
        self.staying.insert(username.to_owned(), state);
    }
}

impl GroupMemberPlan {
    /// Reads the groups that the changes name.
    pub async fn new(
        context: &JobContext,
        domain: &str,
        changes: Vec<PlannedGroupChange>,
    ) -> ControlResult<Self> {
        let mut stored = BTreeMap::new();
        for id in named_groups(&changes) {
            let group = context.existing_group(&group_address(id, domain)?).await?;
            stored.insert(id.clone(), group.unwrap_or_default());
        }
        Self::from_stored(domain, false, changes, stored)
    }

    /// The plan for groups that were read already. `stored` has them by id.
    pub(crate) fn from_stored(
        domain: &str,
        is_directory: bool,
        changes: Vec<PlannedGroupChange>,
        mut stored: BTreeMap<String, StoredGroup>,
    ) -> ControlResult<Self> {
        let mut groups = BTreeMap::new();
        for id in named_groups(&changes) {
            let group = PlannedGroup {
                address: group_address(id, domain)?,
                stored: stored.remove(id).unwrap_or_default(),
                joining: Vec::new(),
                leaving: BTreeSet::new(),
                staying: BTreeMap::new(),
                is_growing: false,
                moving_in: 0,
                newcomers: 0,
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
        Ok(Self { domain: domain.to_owned(), is_directory, changes, groups })
    }

    /// True if the group with this id gains or loses members.
    pub(crate) fn changes_group(&self, id: &str) -> bool {
        self.groups.get(id).is_some_and(|group| !group.joining.is_empty() || !group.leaving.is_empty())
    }

    /// Lets the warnings name the groups that the operation creates before it applies the plan. `names` has them by id.
    pub fn name_new_groups(&mut self, names: &BTreeMap<String, String>) {
        for (id, group) in &mut self.groups {
            if let Some(name) = names.get(id) {
                group.stored.head.name.clone_from(name);
            }
        }
    }
}

fn named_groups(changes: &[PlannedGroupChange]) -> BTreeSet<&String> {
    changes.iter().flat_map(|change| change.before.union(&change.after)).collect()
}

/// The plan by which an account joins some groups, and leaves others.
pub async fn plan_for_account(
    context: &JobContext,
    account: &BareJid,
    joining: &[BareJid],
    leaving: &[BareJid],
) -> ControlResult<GroupMemberPlan> {
    let member = context.administration.group_member(account).await.map_err(ControlError::unavailable)?;
    let change = member.map(|member| PlannedGroupChange {
        person: PlannedPerson::Known(member),
        before: ids(leaving),
        after: ids(joining),
    });
    GroupMemberPlan::new(context, account.domain(), Vec::from_iter(change)).await
}
