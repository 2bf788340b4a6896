//! `stentor group`: the commands that change groups. The accounts and the room follow a moment after the response, but
//! a restriction is in force by then.

use std::collections::BTreeSet;

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_entity_core::groups::{CONTACTS_MAX, GroupEdit, GroupFlags, NewGroupMember};

use crate::audit::list_addresses;
use crate::cli::plural;
use crate::groups::check_name;
use crate::inputs::{AccountJid, DomainInput, GroupJid};
use crate::operations::shared::invited_groups::GroupInvitations;
use crate::people_plan::{
    GroupMemberPlan, PlannedGroupChange, PlannedPerson, check_warnings, kept_restriction_warning,
    wait_for_restriction_of_all, warnings_of,
};
use crate::{
    AdminContext, AdminRole, Caller, ControlError, Done, Operation, OperationEffect, OperationMetadata,
    OperationResult, OperationTarget,
};

/// A group after a change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct GroupSize {
    /// The group's id and domain.
    #[serde(default)]
    pub group: String,
    /// The number of its members.
    pub members: usize,
    /// False if the group is too large for its members to be added to each other's contact lists.
    pub has_contacts: bool,
    /// Consequences that the caller may not expect.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

impl GroupSize {
    async fn read(context: &AdminContext, group: &GroupJid, warnings: Vec<String>) -> OperationResult<Self> {
        let head = context.group_head(group).await?;
        Ok(Self {
            group: group.to_string(),
            members: head.listed_size(),
            has_contacts: head.has_contacts(),
            warnings,
        })
    }

    /// `subject` names the group in the first line.
    fn format_output(&self, subject: &str) -> Vec<String> {
        let count = format!("{subject} has {}", plural(self.members, "member"));
        let warning = format!(
            "with more than {CONTACTS_MAX} members, they are not added to each other's contact lists"
        );
        let mut lines = vec![count];
        lines.extend((!self.has_contacts).then_some(warning));
        lines.extend(self.warnings.iter().cloned());
        lines
    }
}

/// The text for the audit log.
fn detail(group: &str, members: &[AccountJid]) -> String {
    let addresses: Vec<&str> = members.iter().map(|member| member.as_str()).collect();
    if members.is_empty() { group.to_owned() } else { format!("{group}: {}", list_addresses(&addresses)) }
}

fn target(group: &GroupJid, members: &[AccountJid]) -> OperationTarget {
    OperationTarget::domain(group.domain())
        .with_subjects(members.iter().map(|member| &member.0))
        .detail(detail(group.as_str(), members))
}

/// These accounts as members. Refused if one does not exist.
async fn people(
    context: &AdminContext,
    group: &GroupJid,
    members: &[AccountJid],
) -> OperationResult<Vec<NewGroupMember>> {
    context.existing_members(group, &Vec::from_iter(members.iter().map(|member| &member.0))).await
}

/// Create a group, whose members are on each other's contact lists
#[derive(Debug, Default, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CreateGroup {
    /// The group's id and domain, such as sales@example.org [default: derived from the name]
    #[arg(required_unless_present = "name")]
    pub group: Option<GroupJid>,
    /// The initial members
    #[serde(default)]
    pub members: Vec<AccountJid>,
    /// The group's display name [default: the id]
    #[arg(long)]
    pub name: Option<String>,
    /// The domain of a group whose id is derived [default: the first domain]
    #[arg(long, conflicts_with = "group")]
    pub host: Option<DomainInput>,
    /// Create a members-only room for the group
    #[arg(long)]
    #[serde(default)]
    pub room: bool,
    /// Let the members reach only the people and rooms of their own groups
    #[arg(long)]
    #[serde(default)]
    pub restricted: bool,
    /// Add all accounts of the domain except restricted ones, also those that are created later
    #[arg(long)]
    #[serde(default)]
    pub everybody: bool,
}

impl Operation for CreateGroup {
    const METADATA: OperationMetadata =
        OperationMetadata::new("group.create", AdminRole::Administer, OperationEffect::Changes)
            .long_running()
            .large_input();
    type Output = GroupSize;

    fn target(&self) -> OperationTarget {
        match &self.group {
            Some(group) => target(group, &self.members),
            None => OperationTarget::domain_or_default(self.host.as_deref().map(String::as_str))
                .with_subjects(self.members.iter().map(|member| &member.0))
                .detail(self.name.as_ref().map(|name| detail(&format!("{name:.80}"), &self.members))),
        }
    }

    fn validate(&self) -> OperationResult<()> {
        match (&self.group, &self.host) {
            (None, _) if self.name.is_none() => Err(ControlError::bad_request("give the group a name")),
            (Some(group), Some(host)) if group.domain() != host.as_str() => {
                Err(ControlError::bad_request(format!("{group} is not in the domain {host}")))
            }
            _ => Ok(()),
        }
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<GroupSize> {
        let id = self.group.as_ref().and_then(|group| group.local());
        let name = self.name.unwrap_or_else(|| id.unwrap_or_default().to_owned());
        check_name(&name)?;
        let group = match self.group {
            Some(group) => group,
            None => {
                let host = context.scope(self.host.as_ref(), caller)?.unwrap_or_else(|| context.first_host());
                context.address_for_new_group(&host, &name).await?
            }
        };
        let members = people(context, &group, &self.members).await?;
        if self.room {
            context.check_room_available(&group).await?;
        }
        let edit =
            GroupEdit::Put { name, has_room: self.room, members, is_new: true, imported: None, entry: None };
        let flags = GroupFlags {
            is_restricted: self.restricted.then_some(true),
            has_everybody: self.everybody.then_some(true),
        };
        context.change_group_with_flags(&group, false, edit, flags).await?;
        if self.restricted {
            wait_for_restriction_of_all(context, &group).await?;
        }
        GroupSize::read(context, &group, Vec::new()).await
    }

    fn format_output(&self, size: &GroupSize) -> Vec<String> {
        match self.group {
            Some(_) => size.format_output("the group"),
            None => size.format_output(&format!("the group {}", size.group)),
        }
    }
}

/// Add accounts to a group
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct AddGroupMembers {
    /// The group's id and domain
    pub group: GroupJid,
    /// The accounts, which must exist
    #[arg(required = true)]
    pub members: Vec<AccountJid>,
    /// The name that the other members see, if you add a single account [default: the name in the account's
    /// profile]
    #[arg(long)]
    pub name: Option<String>,
    /// Change nothing if there is a warning, such as a restriction that begins
    #[arg(long)]
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stop_on_warning: bool,
}

impl Operation for AddGroupMembers {
    const METADATA: OperationMetadata =
        OperationMetadata::new("group.add", AdminRole::Administer, OperationEffect::Changes)
            .long_running()
            .large_input();
    type Output = GroupSize;

    fn target(&self) -> OperationTarget {
        target(&self.group, &self.members)
    }

    fn validate(&self) -> OperationResult<()> {
        if self.name.is_some() && self.members.len() != 1 {
            return Err(ControlError::bad_request("a name can only be given for one account"));
        }
        if let Some(name) = &self.name {
            check_name(name)?;
        }
        Ok(())
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<GroupSize> {
        let joining = people(context, &self.group, &self.members).await?.into_iter().map(|member| {
            let member = NewGroupMember { name: self.name.clone(), ..member };
            PlannedGroupChange::joining(PlannedPerson::Known(member), &self.group)
        });
        let plan = GroupMemberPlan::new(context, self.group.domain(), joining.collect()).await?;
        // The result says by itself that a group is too large for shared contacts.
        let warnings = warnings_of(&plan.restriction_changes(context).await?);
        check_warnings(self.stop_on_warning, &[warnings.clone(), plan.size_warnings()].concat())?;
        plan.apply(context).await?;
        GroupSize::read(context, &self.group, warnings).await
    }

    fn format_output(&self, size: &GroupSize) -> Vec<String> {
        size.format_output("the group")
    }
}

/// Remove accounts from a group
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RemoveGroupMembers {
    /// The group's id and domain
    pub group: GroupJid,
    /// The accounts, which must be members
    #[arg(required = true)]
    pub members: Vec<AccountJid>,
    /// Change nothing if there is a warning, such as a room that loses its last owner
    #[arg(long)]
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stop_on_warning: bool,
}

impl Operation for RemoveGroupMembers {
    const METADATA: OperationMetadata =
        OperationMetadata::new("group.remove", AdminRole::Administer, OperationEffect::Changes).large_input();
    type Output = GroupSize;

    fn target(&self) -> OperationTarget {
        target(&self.group, &self.members)
    }

    /// A mistyped address must not look like a success.
    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<GroupSize> {
        let group = &self.group;
        let stored = context.group(&self.group).await?;
        let mut leaving = Vec::new();
        for account in self.members.iter().map(|member| &member.0).collect::<BTreeSet<_>>() {
            let local =
                if account.domain() == group.domain() { account.local().unwrap_or_default() } else { "" };
            let member = stored.member(local).ok_or_else(|| {
                ControlError::not_found(format!("{account} is not in {group}; nothing was changed"))
                    .with_hint("`stentor group show` lists the members")
            })?;
            leaving.push(PlannedGroupChange::leaving(member.to_new_member(local), group));
        }
        let plan = GroupMemberPlan::new(context, group.domain(), leaving).await?;
        let warnings = plan.warnings(context).await?;
        check_warnings(self.stop_on_warning, &warnings)?;
        plan.apply(context).await?;
        GroupSize::read(context, group, warnings).await
    }

    fn format_output(&self, size: &GroupSize) -> Vec<String> {
        size.format_output("the group")
    }
}

/// Change a group: its name, its room, whom its members reach, or whether it contains everybody
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ChangeGroup {
    /// The group's id and domain
    pub group: GroupJid,
    /// The group's display name
    #[arg(long)]
    pub name: Option<String>,
    /// Create a room for the group, or recreate a destroyed room
    #[arg(long)]
    #[serde(default)]
    pub room: bool,
    /// Remove the group's members from its room. The room and its history are kept
    #[arg(long)]
    #[serde(default)]
    pub no_room: bool,
    /// Let the members reach only the people and rooms of their own groups
    #[arg(long)]
    #[serde(default)]
    pub restricted: bool,
    /// Lift that restriction
    #[arg(long)]
    #[serde(default)]
    pub no_restricted: bool,
    /// Add all accounts of the domain except restricted ones, also those that are created later
    #[arg(long)]
    #[serde(default)]
    pub everybody: bool,
    /// Stop adding new accounts. The members stay, and can be removed again
    #[arg(long)]
    #[serde(default)]
    pub no_everybody: bool,
}

/// The new value that a pair of options gives to a flag.
fn switch(is_on: bool, is_off: bool) -> Option<bool> {
    (is_on || is_off).then_some(is_on)
}

impl ChangeGroup {
    /// An input that changes nothing in this group.
    pub(super) fn nothing(group: GroupJid) -> Self {
        Self {
            group,
            name: None,
            room: false,
            no_room: false,
            restricted: false,
            no_restricted: false,
            everybody: false,
            no_everybody: false,
        }
    }

    /// Makes the change, without looking for its consequences.
    pub(crate) async fn apply(&self, context: &AdminContext) -> OperationResult<()> {
        let has_room = switch(self.room, self.no_room);
        if self.room {
            context.require_served(self.group.domain())?;
            context.check_room_available(&self.group).await?;
        }
        let flags = self.flags();
        // A directory has no say in the restriction, so that can be changed for its groups too.
        let is_only_restriction = self.name.is_none() && has_room.is_none() && flags.has_everybody.is_none();
        let is_directory = is_only_restriction && context.group_head(&self.group).await?.is_directory;
        let edit = GroupEdit::Configure { name: self.name.clone(), has_room };
        context.change_group_with_flags(&self.group, is_directory, edit, flags).await?;
        if self.restricted {
            wait_for_restriction_of_all(context, &self.group).await?;
        }
        Ok(())
    }

    fn flags(&self) -> GroupFlags {
        GroupFlags {
            is_restricted: switch(self.restricted, self.no_restricted),
            has_everybody: switch(self.everybody, self.no_everybody),
        }
    }
}

impl Operation for ChangeGroup {
    const METADATA: OperationMetadata =
        OperationMetadata::new("group.change", AdminRole::Administer, OperationEffect::Changes)
            .long_running();
    type Output = Done;

    fn target(&self) -> OperationTarget {
        let group = &self.group;
        match self.flags().is_restricted {
            Some(true) => target(group, &[]).detail(format!("{group}: restricted")),
            Some(false) => target(group, &[]).detail(format!("{group}: not restricted")),
            None => target(group, &[]),
        }
    }

    fn validate(&self) -> OperationResult<()> {
        if self.room && self.no_room {
            return Err(ControlError::bad_request(
                "the options to attach and to detach the room cannot be combined; choose one",
            ));
        }
        if self.restricted && self.no_restricted {
            return Err(ControlError::bad_request(
                "the options to set and to lift the restriction cannot be combined; choose one",
            ));
        }
        if self.everybody && self.no_everybody {
            return Err(ControlError::bad_request(
                "the options to add everybody and to stop that cannot be combined; choose one",
            ));
        }
        if !self.room && !self.no_room && self.name.is_none() && self.flags() == GroupFlags::default() {
            return Err(ControlError::bad_request(
                "nothing to change: specify a new name, attach or detach the room, or choose another option",
            ));
        }
        if let Some(name) = &self.name {
            check_name(name)?;
        }
        Ok(())
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult {
        let is_lifting = self.no_restricted && context.group_head(&self.group).await?.is_restricted;
        self.apply(context).await?;
        let mut warnings = Vec::new();
        if is_lifting {
            warnings.extend(kept_restriction_warning(context, &self.group).await?);
        }
        Ok(Done { done: true, warnings })
    }

    fn format_output(&self, done: &Done) -> Vec<String> {
        done.lines("the group is changed")
    }
}

/// Delete a group. Its accounts are kept, and so is its room, without members
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DeleteGroup {
    /// The group's id and domain
    pub group: GroupJid,
    /// Delete the group even if the LDAP directory manages it. The next sync recreates it if it is still in
    /// the directory
    #[arg(long)]
    #[serde(default)]
    pub force: bool,
    /// Change nothing if there is a warning, such as people who stay restricted
    #[arg(long)]
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stop_on_warning: bool,
}

impl Operation for DeleteGroup {
    const METADATA: OperationMetadata =
        OperationMetadata::new("group.delete", AdminRole::Administer, OperationEffect::Destroys);
    type Output = Done;

    fn target(&self) -> OperationTarget {
        target(&self.group, &[])
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult {
        let stored = context.group(&self.group).await?;
        let mut leaving: Vec<PlannedGroupChange> = stored
            .members()
            .map(|(local, member)| PlannedGroupChange::leaving(member.to_new_member(local), &self.group))
            .collect();
        let mut invitations = None;
        if stored.head.is_restricted {
            let read = invitations.insert(GroupInvitations::read(context, self.group.domain()).await?);
            leaving.extend(read.planned_changes(context, &[(&self.group, None)]).await?);
        }
        let plan = GroupMemberPlan::new(context, self.group.domain(), leaving).await?;
        let warnings = warnings_of(&plan.restriction_changes(context).await?);
        check_warnings(self.stop_on_warning, &warnings)?;
        if let Some(invitations) = &mut invitations {
            invitations.replace_group(context, &self.group, None).await?;
        }
        let is_directory = self.force && stored.head.is_directory || stored.head.is_dormant;
        context.change_group(&self.group, is_directory, GroupEdit::Delete).await?;
        context.set_joined_by_new_accounts(&self.group, false).await?;
        Ok(Done { done: true, warnings })
    }

    fn format_output(&self, done: &Done) -> Vec<String> {
        done.lines("the group is deleted")
    }
}
