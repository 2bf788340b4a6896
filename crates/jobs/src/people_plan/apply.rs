//! Makes the changes of a plan. If it stops halfway, a new plan for the same input has the remaining ones.

use std::collections::{BTreeMap, BTreeSet};

use stentor_entity_core::groups::{GroupEdit, MEMBERS_MAX, MoveStep, move_order};
use stentor_xmpp::BareJid;

use super::group_restrictions::wait_for_restriction;
use super::{GroupMemberPlan, PlannedGroup, PlannedPerson};
use crate::{ControlError, ControlResult, JobContext};

impl GroupMemberPlan {
    /// Changes each group at most twice, and stops at the first failure.
    pub async fn apply(&self, context: &JobContext) -> ControlResult<()> {
        self.check_sizes()?;
        match self.apply_steps(context, 1).await.pop_first() {
            Some((_, error)) => Err(error),
            None => Ok(()),
        }
    }

    /// Takes the steps until `failures_max` groups have failed, and returns the errors of those. Somebody who could not join
    /// a group stays in their restricted ones.
    pub(crate) async fn apply_steps(
        &self,
        context: &JobContext,
        failures_max: usize,
    ) -> BTreeMap<BareJid, ControlError> {
        let mut failures = BTreeMap::new();
        let mut unplaced = BTreeSet::new();
        // A group whose history is still open stays as it is, so that the next plan sees the same turnover.
        let mut skipped = BTreeSet::new();
        for group in self.groups.values() {
            if failures.len() < failures_max
                && group.is_passed_on()
                && let Err(error) = context.hide_room_history(&group.address, &group.stored.head).await
            {
                failures.insert(group.address.clone(), error);
                unplaced.extend(self.joining_usernames(group));
                skipped.insert(&group.address);
            }
        }
        let is_crowded = |group: &&PlannedGroup| group.stored.head.size + group.joining.len() > MEMBERS_MAX;
        for (step, group) in move_order(self.groups.values(), is_crowded) {
            if failures.len() >= failures_max || skipped.contains(&group.address) {
                continue;
            }
            let result = match step {
                MoveStep::Join => self.add_members(context, group).await,
                MoveStep::Leave => self.remove_members(context, group, &unplaced).await,
            };
            let Err(error) = result else { continue };
            failures.insert(group.address.clone(), error);
            if step == MoveStep::Join {
                unplaced.extend(self.joining_usernames(group));
            }
        }
        failures
    }

    fn joining_usernames(&self, group: &PlannedGroup) -> Vec<&str> {
        let changes = group.joining.iter().filter_map(|index| self.changes.get(*index));
        changes.map(|change| change.person.username()).collect()
    }

    async fn add_members(&self, context: &JobContext, group: &PlannedGroup) -> ControlResult<()> {
        let mut members = Vec::new();
        let mut unread = Vec::new();
        for change in group.joining.iter().filter_map(|index| self.changes.get(*index)) {
            match &change.person {
                PlannedPerson::Known(member) => members.push(member.clone()),
                person => unread.push(person.account(&self.domain)?),
            }
        }
        members.extend(context.existing_members(&group.address, &Vec::from_iter(&unread)).await?);
        if members.is_empty() {
            return Ok(());
        }
        let usernames: Vec<String> = members.iter().map(|member| member.local.clone()).collect();
        context.change_group(&group.address, self.is_directory, GroupEdit::Add(members)).await?;
        if group.stored.head.is_restricted {
            wait_for_restriction(context, &group.address, &usernames).await?;
        }
        Ok(())
    }

    async fn remove_members(
        &self,
        context: &JobContext,
        group: &PlannedGroup,
        unplaced: &BTreeSet<&str>,
    ) -> ControlResult<()> {
        let mut usernames: Vec<String> = group.leaving.iter().cloned().collect();
        if group.stored.head.is_restricted {
            usernames.retain(|username| !unplaced.contains(username.as_str()));
        }
        if usernames.is_empty() {
            return Ok(());
        }
        context.change_group(&group.address, self.is_directory, GroupEdit::Remove(usernames)).await.map(drop)
    }
}
