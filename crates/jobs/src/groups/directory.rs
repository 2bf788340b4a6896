//! The groups that a directory manages: their ids and their properties. A [plan](crate::people_plan) changes their members.

use std::collections::BTreeSet;

use stentor_entity_core::groups::{GroupEdit, GroupRecord, NewGroupMember};
use stentor_runtime::RuntimeHandle;
use stentor_xmpp::BareJid;

use super::store::read_group_heads;
use crate::limits::GROUP_ROOMS_TRIED_MAX;
use crate::{ControlError, ControlErrorKind, ControlResult, JobContext};

/// The properties of a group, as a directory has them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct DirectoryGroup {
    /// Its id: a localpart, which is also that of its room. [`group_id`] makes one.
    pub(crate) id: String,
    /// See [`GroupRecord::entry`].
    pub(crate) entry: Option<String>,
    /// The name that people see.
    pub(crate) name: String,
    /// True if it has a room.
    pub(crate) has_room: bool,
}

impl DirectoryGroup {
    /// True if this record is that of an active group with these properties.
    pub(crate) fn is_stored_as(&self, head: &GroupRecord) -> bool {
        let stored = (&head.name, head.has_room, &head.entry);
        head.exists && !head.is_dormant && stored == (&self.name, self.has_room, &self.entry)
    }

    /// The edit that gives the group these properties and members.
    pub(crate) fn to_edit(&self, members: Vec<NewGroupMember>, is_new: bool) -> GroupEdit {
        let Self { entry, name, has_room, .. } = self.clone();
        GroupEdit::Put { name, has_room, members, is_new, imported: None, entry }
    }
}

/// Makes the id of a group from a name: `Sales & Support` becomes `sales-support`.
pub fn group_id(name: &str) -> Option<String> {
    stentor_xmpp::prepare_localpart(&stentor_transfer::TransferGroup::id_from_name(name)).ok().map(Into::into)
}

fn address(domain: &str, id: &str) -> ControlResult<BareJid> {
    BareJid::new(Some(id), domain)
        .map_err(|error| ControlError::refused(format!("the group {id:.80?}: {error}")))
}

/// The directory's groups at a domain with their ids, also dormant ones, and deleted ones that have left a record.
pub(crate) async fn directory_groups(
    runtime_handle: &RuntimeHandle,
    domain: &str,
) -> ControlResult<Vec<(String, GroupRecord)>> {
    read_group_heads(runtime_handle, domain, None, usize::MAX, |_, head| head.is_directory).await
}

impl JobContext {
    /// The id for a new group: its own, with a suffix if that is `used`, or if another group or room has it.
    pub(crate) async fn free_group_id(
        &self,
        domain: &str,
        group: &DirectoryGroup,
        used: &BTreeSet<String>,
    ) -> ControlResult<String> {
        let mut number = 0;
        loop {
            number += 1;
            let id = if number == 1 { group.id.clone() } else { format!("{}-{number}", group.id) };
            if used.contains(&id) {
                continue;
            }
            let address = address(domain, &id)?;
            let has_other_room = group.has_room
                && number <= GROUP_ROOMS_TRIED_MAX
                && self
                    .room_rejection(&address, None)
                    .await?
                    .is_some_and(|error| error.kind == ControlErrorKind::Conflict);
            // Another round may just have created this group, and then its room. So the group is read last.
            let head = self.stored_group(&address).await?.head;
            let is_same = head.is_directory && (&head.name, &head.entry) == (&group.name, &group.entry);
            if is_same || !(has_other_room || head.exists || head.entry.is_some()) {
                return Ok(id);
            }
        }
    }

    /// The reason for which a group can have no room.
    pub(crate) async fn room_rejection(
        &self,
        group: &BareJid,
        group_record: Option<&GroupRecord>,
    ) -> ControlResult<Option<ControlError>> {
        match self.check_room_available_for_head(group, group_record).await {
            Err(error) if matches!(error.kind, ControlErrorKind::Conflict | ControlErrorKind::Refused) => {
                Ok(Some(error))
            }
            other => other.map(|()| None),
        }
    }
}
