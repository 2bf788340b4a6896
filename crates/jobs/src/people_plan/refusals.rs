//! Takes the steps that a guard refuses out of a plan, so that the others can still be taken.

use std::collections::BTreeSet;

use stentor_engine::FormatChange;

use super::restrictions::require_kept_restrictions;
use super::{GroupMemberPlan, PlannedGroupChange};
use crate::{ControlError, ControlResult, JobContext};

impl GroupMemberPlan {
    /// The plan without its refused steps, and the reasons. People stay in their last restricted group if the format level
    /// cannot keep their restriction.
    pub(crate) async fn without_refused_steps(
        self,
        context: &JobContext,
    ) -> ControlResult<(Self, Vec<ControlError>)> {
        let (mut plan, mut refusals) = self.without_overfilling()?;
        if !context.administration.level().allows(FormatChange::KeptRestrictions)
            && let Some(staying) = plan.staying_restrictions(context).await?
        {
            refusals.extend(require_kept_restrictions(context, &staying).err());
            plan.stay_in_restricted_groups(&staying.people().collect());
            plan = plan.replanned()?;
        }
        Ok((plan, refusals))
    }

    /// The plan in which nobody joins a group that would be too large, and the reasons. Its leavers still leave.
    fn without_overfilling(mut self) -> ControlResult<(Self, Vec<ControlError>)> {
        let mut refusals = Vec::new();
        let mut full = BTreeSet::new();
        for (id, group) in &self.groups {
            if let Err(error) = group.check_size() {
                full.insert(id.clone());
                refusals.push(error);
            }
        }
        for PlannedGroupChange { before, after, .. } in &mut self.changes {
            after.retain(|id| before.contains(id) || !full.contains(id));
        }
        Ok((self.replanned()?, refusals))
    }

    /// Keeps the people with these addresses in their restricted groups.
    fn stay_in_restricted_groups(&mut self, addresses: &BTreeSet<&String>) {
        for PlannedGroupChange { person, before, after } in &mut self.changes {
            if addresses.contains(&format!("{}@{}", person.username(), self.domain)) {
                let is_restricted =
                    |id: &&String| self.groups.get(*id).is_some_and(|group| group.stored.head.is_restricted);
                after.extend(before.iter().filter(is_restricted).cloned());
            }
        }
    }

    fn replanned(self) -> ControlResult<Self> {
        let stored = self.groups.into_iter().map(|(id, group)| (id, group.stored)).collect();
        Self::from_stored(&self.domain, self.is_directory, self.changes, stored)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use stentor_entity_core::groups::{GroupMemberState, MEMBERS_MAX};

    use super::*;
    use crate::people_plan::PlannedPerson;

    #[test]
    fn oversized_group_does_not_stop_the_others() {
        let change = |number: usize| {
            let groups: &[&str] = if number == 0 { &["all", "team"] } else { &["all"] };
            PlannedGroupChange {
                person: PlannedPerson::Listed(format!("p{number}"), GroupMemberState::Active),
                before: BTreeSet::new(),
                after: groups.iter().map(|id| (*id).to_owned()).collect(),
            }
        };
        let changes = (0..=MEMBERS_MAX).map(change).collect();
        let plan = GroupMemberPlan::from_stored("example.org", true, changes, BTreeMap::new()).unwrap();
        assert!(plan.check_sizes().is_err());
        let (plan, refusals) = plan.without_overfilling().unwrap();
        assert_eq!((refusals.len(), plan.changes_group("all"), plan.changes_group("team")), (1, false, true));
    }
}
