//! The consequences of a plan that its author may not expect.

use stentor_entity_core::groups::{CONTACTS_MAX, GroupMemberState, MEMBERS_MAX};
use stentor_xmpp::BareJid;

use super::consequences::warnings_of;
use super::{GroupMemberPlan, PlannedGroup};
use crate::limits::ORDINARY_LEAVERS_MIN;
use crate::{ControlError, ControlResult, JobContext};

/// The warning for a group with too many active members for shared contacts. `None` if it is small enough.
fn size_warning(name: &str, size: usize) -> Option<String> {
    (size > CONTACTS_MAX).then(|| {
        format!(
            "the group \"{name}\" comes to {size} members; with more than {CONTACTS_MAX}, they are not added to each \
             other's contact lists"
        )
    })
}

/// The most of the `enabled` people that a list is believed to drop at once. More suggest that the list is incomplete.
pub fn ordinary_leavers_max(enabled: usize, percent_max: usize) -> usize {
    ORDINARY_LEAVERS_MIN.max(enabled * percent_max / 100)
}

impl GroupMemberPlan {
    /// All warnings.
    pub async fn warnings(&self, context: &JobContext) -> ControlResult<Vec<String>> {
        let mut warnings = warnings_of(&self.restriction_changes(context).await?);
        warnings.extend(self.group_warnings(context).await?);
        Ok(warnings)
    }

    /// The warnings about whole groups.
    pub async fn group_warnings(&self, context: &JobContext) -> ControlResult<Vec<String>> {
        let mut warnings = Vec::new();
        for group in self.groups.values() {
            warnings.extend(group.owner_warning(context).await?);
        }
        warnings.extend(self.size_warnings());
        Ok(warnings)
    }

    /// Refuses a plan that fills a group beyond the limit of members. Invited people count, as they are going to join.
    pub fn check_sizes(&self) -> ControlResult<()> {
        self.groups.values().try_for_each(PlannedGroup::check_size)
    }

    /// A warning for each group that the plan fills beyond shared contacts.
    pub fn size_warnings(&self) -> Vec<String> {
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
    pub(super) fn check_size(&self) -> ControlResult<()> {
        let size = self.states_after().count();
        if self.is_growing && size > MEMBERS_MAX {
            return Err(ControlError::refused(format!(
                "the group \"{}\" would have {size} members, and the limit is {MEMBERS_MAX}; split the group",
                self.stored.head.name
            )));
        }
        Ok(())
    }

    /// The warning for a room whose owners all leave its group, and so the room.
    async fn owner_warning(&self, context: &JobContext) -> ControlResult<Option<String>> {
        if self.leaving.is_empty() || !self.stored.head.has_room {
            return Ok(None);
        }
        let Some(room) = context.room_of_group(&self.address) else { return Ok(None) };
        let owners = context.room_owners(&room).await?;
        let is_leaving = |owner: &BareJid| {
            owner.domain() == self.address.domain()
                && owner.local().is_some_and(|local| self.leaving.contains(local))
        };
        let is_orphaned = !owners.is_empty() && owners.iter().all(is_leaving);
        Ok(is_orphaned.then(|| format!("the room {room} loses its last owner; give it another")))
    }
}
