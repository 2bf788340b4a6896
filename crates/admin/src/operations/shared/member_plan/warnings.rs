//! The consequences of a plan that its author may not expect.

use stentor_entity_core::groups::{CONTACTS_MAX, GroupMemberState, MEMBERS_MAX};
use stentor_xmpp::BareJid;

use super::{GroupMemberPlan, PlannedGroup};
use crate::operations::shared::consequences::warnings_of;
use crate::operations::shared::room_owners::owners_of;
use crate::{AdminContext, ControlError, OperationResult};

/// The warning for a group with too many active members for shared contacts. `None` if it is small enough.
fn size_warning(name: &str, size: usize) -> Option<String> {
    (size > CONTACTS_MAX).then(|| {
        format!(
            "the group \"{name}\" comes to {size} members; with more than {CONTACTS_MAX}, they are not added to each \
             other's contact lists"
        )
    })
}

impl GroupMemberPlan {
    /// All warnings.
    pub(in crate::operations) async fn warnings(
        &self,
        context: &AdminContext,
    ) -> OperationResult<Vec<String>> {
        let mut warnings = warnings_of(&self.restriction_changes(context).await?);
        warnings.extend(self.group_warnings(context).await?);
        Ok(warnings)
    }

    /// The warnings about whole groups.
    pub(in crate::operations) async fn group_warnings(
        &self,
        context: &AdminContext,
    ) -> OperationResult<Vec<String>> {
        let mut warnings = Vec::new();
        for group in self.groups.values() {
            warnings.extend(group.owner_warning(context).await?);
        }
        warnings.extend(self.size_warnings());
        Ok(warnings)
    }

    /// Refuses a plan that fills a group beyond the limit of members. Invited people count, as they are going to join.
    pub(in crate::operations) fn check_sizes(&self) -> OperationResult<()> {
        for group in self.groups.values().filter(|group| group.is_growing) {
            let size = group.states_after().count();
            if size > MEMBERS_MAX {
                return Err(ControlError::refused(format!(
                    "the group \"{}\" would have {size} members, and the limit is {MEMBERS_MAX}; split the group",
                    group.stored.head.name
                )));
            }
        }
        Ok(())
    }

    /// A warning for each group that the plan fills beyond shared contacts.
    pub(in crate::operations) fn size_warnings(&self) -> Vec<String> {
        let growing = self.groups.values().filter(|group| group.is_growing);
        let warning = |group: &PlannedGroup| {
            size_warning(
                &group.stored.head.name,
                group.states_after().filter(GroupMemberState::is_active).count(),
            )
        };
        growing.filter_map(warning).collect()
    }
}

impl PlannedGroup {
    /// The warning for a room whose owners all leave its group, and so the room.
    async fn owner_warning(&self, context: &AdminContext) -> OperationResult<Option<String>> {
        if self.leaving.is_empty() || !self.stored.head.has_room {
            return Ok(None);
        }
        let Some(room) = context.room_of_group(&self.address) else { return Ok(None) };
        let owners = owners_of(context, &room).await?;
        let is_leaving = |owner: &BareJid| {
            owner.domain() == self.address.domain()
                && owner.local().is_some_and(|local| self.leaving.contains(local))
        };
        let is_orphaned = !owners.is_empty() && owners.iter().all(is_leaving);
        Ok(is_orphaned.then(|| format!("the room {room} loses its last owner; give it another")))
    }
}
