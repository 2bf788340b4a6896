//! Makes the changes of a plan. If it stops halfway, a new plan for the same input has the remaining ones.

use stentor_entity_core::groups::{GroupEdit, MEMBERS_MAX, MoveStep, move_order};

use super::{GroupMemberPlan, PlannedGroup, PlannedPerson};
use crate::operations::shared::group_restrictions::wait_for_restriction;
use crate::{AdminContext, OperationResult};

impl GroupMemberPlan {
    /// Changes each group at most twice.
    pub(in crate::operations) async fn apply(&self, context: &AdminContext) -> OperationResult<()> {
        self.check_sizes()?;
        for group in self.groups.values().filter(|group| group.is_passed_on()) {
            context.hide_room_history(&group.address, &group.stored.head).await?;
        }
        let is_crowded = |group: &&PlannedGroup| group.stored.head.size + group.joining.len() > MEMBERS_MAX;
        for (step, group) in move_order(self.groups.values(), is_crowded) {
            match step {
                MoveStep::Join => self.add_members(context, group).await?,
                MoveStep::Leave => remove_members(context, group).await?,
            }
        }
        Ok(())
    }

    async fn add_members(&self, context: &AdminContext, group: &PlannedGroup) -> OperationResult<()> {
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
        context.change_group(&group.address, false, GroupEdit::Add(members)).await?;
        if group.stored.head.is_restricted {
            wait_for_restriction(context, &group.address, &usernames).await?;
        }
        Ok(())
    }
}

async fn remove_members(context: &AdminContext, group: &PlannedGroup) -> OperationResult<()> {
    if group.leaving.is_empty() {
        return Ok(());
    }
    let usernames = group.leaving.iter().cloned().collect();
    context.change_group(&group.address, false, GroupEdit::Remove(usernames)).await.map(drop)
}
