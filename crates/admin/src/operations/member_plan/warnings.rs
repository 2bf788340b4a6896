//! The consequences of a plan that its author may not expect.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::try_join_all;
use stentor_entity_core::groups::{CONTACTS_MAX, MEMBERS_MAX, MemberState};
use stentor_jobs::health::summarize_names;
use stentor_xmpp::BareJid;

use super::{MemberChange, MemberPlan, PlannedGroup};
use crate::cli::plural;
use crate::limits::WALK_PAGE_SIZE;
use crate::operations::group_names::group_address;
use crate::operations::owned_rooms::owners_of;
use crate::operations::user_groups::existing_group;
use crate::{AdminContext, ControlError, OperationResult};

/// Refuses a change that has warnings, if its input asks for that.
pub(in crate::operations) fn check_warnings(
    stop_on_warning: bool,
    warnings: &[String],
) -> OperationResult<()> {
    if !stop_on_warning || warnings.is_empty() {
        return Ok(());
    }
    Err(ControlError::refused(format!(
        "nothing was changed, because of a warning: {}. To go on anyway, turn off the option to stop on a warning",
        warnings.join("; and ")
    )))
}

/// The warning for a group with too many active members for shared contacts. `None` if it is small enough.
fn size_warning(name: &str, size: usize) -> Option<String> {
    (size > CONTACTS_MAX).then(|| {
        format!(
            "the group \"{name}\" comes to {size} members; with more than {CONTACTS_MAX}, they are not added to each \
             other's contact lists"
        )
    })
}

impl MemberPlan {
    /// All warnings.
    pub(in crate::operations) async fn warnings(
        &self,
        context: &AdminContext,
    ) -> OperationResult<Vec<String>> {
        let mut warnings = Vec::from_iter(self.restriction_warning(context).await?);
        warnings.extend(self.new_restriction_warning(context).await?);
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
            size_warning(&group.stored.head.name, group.states_after().filter(MemberState::is_active).count())
        };
        growing.filter_map(warning).collect()
    }

    /// The warning about people who leave their last restricted group. `None` if there are none.
    pub(in crate::operations) async fn restriction_warning(
        &self,
        context: &AdminContext,
    ) -> OperationResult<Option<String>> {
        let leaving: Vec<&MemberChange> = self
            .changes
            .iter()
            .filter(|change| self.has_restricted(&change.before) && !self.has_restricted(&change.after))
            .collect();
        let mut other_groups = BTreeMap::new();
        let mut lifted = Vec::new();
        for (change, ids) in leaving.iter().zip(self.restricting_groups(context, &leaving).await?) {
            let username = change.person.username();
            let mut stays_restricted = false;
            // The account may not know the latest changes yet, so each of its other groups is asked.
            for id in ids.into_iter().filter(|id| !change.before.contains(id)) {
                if !other_groups.contains_key(&id) {
                    let stored = existing_group(context, &group_address(&id, &self.domain)?).await?;
                    other_groups.insert(id.clone(), stored.unwrap_or_default());
                }
                stays_restricted |= other_groups
                    .get(&id)
                    .is_some_and(|group| group.head.is_restricted && group.member(username).is_some());
            }
            if !stays_restricted {
                lifted.push(format!("{username}@{}", self.domain));
            }
        }
        Ok((!lifted.is_empty()).then(|| {
            format!(
                "the restriction ends for {}, because none of their remaining groups is restricted: {}",
                plural(lifted.len(), "account"),
                summarize_names(&lifted)
            )
        }))
    }

    /// The warning about unrestricted people who move into a restricted group, as when a move is reversed. Adding somebody
    /// is the usual way to restrict them, and has no warning.
    async fn new_restriction_warning(&self, context: &AdminContext) -> OperationResult<Option<String>> {
        let is_entering = |change: &&MemberChange| {
            let is_move = !change.before.is_subset(&change.after);
            is_move && !self.has_restricted(&change.before) && self.has_restricted(&change.after)
        };
        let entering: Vec<&MemberChange> = self.changes.iter().filter(is_entering).collect();
        let mut restricted = Vec::new();
        for (change, ids) in entering.iter().zip(self.restricting_groups(context, &entering).await?) {
            if ids.is_empty() {
                restricted.push(format!("{}@{}", change.person.username(), self.domain));
            }
        }
        Ok((!restricted.is_empty()).then(|| {
            format!(
                "a restriction begins for {}, by the move into a restricted group: {}",
                plural(restricted.len(), "account"),
                summarize_names(&restricted)
            )
        }))
    }

    fn has_restricted(&self, ids: &BTreeSet<String>) -> bool {
        ids.iter().any(|id| self.groups.get(id).is_some_and(|group| group.stored.head.is_restricted))
    }

    /// For each change, the ids of the restricted groups that its person's account knows of.
    async fn restricting_groups(
        &self,
        context: &AdminContext,
        changes: &[&MemberChange],
    ) -> OperationResult<Vec<Vec<String>>> {
        let mut all = Vec::new();
        for batch in changes.chunks(WALK_PAGE_SIZE) {
            let accounts: Vec<BareJid> = batch
                .iter()
                .map(|change| change.person.account(&self.domain))
                .collect::<OperationResult<_>>()?;
            all.extend(
                try_join_all(accounts.iter().map(|account| context.restricting_groups(account))).await?,
            );
        }
        Ok(all)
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
