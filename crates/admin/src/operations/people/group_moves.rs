//! `stentor group move` and `move-all`: move people from one group to another.

use std::collections::{BTreeMap, BTreeSet};

use clap::Args;
use futures_util::future::try_join_all;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_entity_core::groups::NewGroupMember;
use stentor_entity_core::registry::RegistryRequest;
use stentor_xmpp::BareJid;
use tokio::sync::Mutex;

use crate::audit::list_addresses;
use crate::cli::plural;
use crate::inputs::{AccountJid, GroupJid};
use crate::limits::{GROUP_MOVES_RETRY_WINDOW, WALK_PAGE_SIZE};
use crate::operations::shared::account_batch::{AccountBatchReport, SkippedAccount, accounts_target};
use crate::operations::shared::group_membership::editable_group;
use crate::operations::shared::invited_groups::GroupInvitations;
use crate::people_plan::{GroupMemberPlan, PlannedGroupChange, PlannedPerson, check_warnings, ids};
use crate::registry::VERSION;
use crate::tokens::digest;
use crate::{
    AdminContext, AdminRole, Caller, ControlError, Operation, OperationEffect, OperationMetadata,
    OperationResult, OperationTarget,
};

/// Orders this process's moves of whole groups, so that a form that is sent twice sees its own progress.
static MOVE_LOCK: Mutex<()> = Mutex::const_new(());

/// Move accounts to another group
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct MoveGroupMembers {
    /// The group that they leave
    pub from: GroupJid,
    /// The group that they join
    pub to: GroupJid,
    /// The accounts, or the addresses of invited people
    #[arg(required = true)]
    pub members: Vec<AccountJid>,
    /// Change nothing if there is a warning, such as a restriction that begins
    #[arg(long)]
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stop_on_warning: bool,
}

impl Operation for MoveGroupMembers {
    const METADATA: OperationMetadata =
        OperationMetadata::new("group.move", AdminRole::Administer, OperationEffect::Changes)
            .long_running()
            .large_input();
    type Output = AccountBatchReport;

    fn target(&self) -> OperationTarget {
        let addresses: Vec<&str> = self.members.iter().map(|member| member.as_str()).collect();
        let detail = format!("{} to {}: {}", self.from, self.to, list_addresses(&addresses));
        accounts_target(&self.members)
            .with_domain(self.from.domain())
            .with_domain(self.to.domain())
            .detail(detail)
    }

    fn validate(&self) -> OperationResult<()> {
        if self.from == self.to {
            return Err(ControlError::bad_request("choose two different groups"));
        }
        Ok(())
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<AccountBatchReport> {
        let domain = self.from.domain();
        let source = editable_group(context, &self.from, domain).await?;
        let target = editable_group(context, &self.to, domain).await?;
        let mut report = AccountBatchReport::default();
        let in_domain = self.members.iter().filter(|member| member.domain() == domain);
        let mut non_members: BTreeSet<&str> = in_domain.filter_map(|member| member.local()).collect();
        non_members.retain(|local| source.member(local).is_none() && target.member(local).is_none());
        let mut invitations = GroupInvitations::for_usernames(context, domain, &non_members).await?;
        let invited_to_source = invitations.usernames_in(&self.from, &source.head);
        let invited_to_target = invitations.usernames_in(&self.to, &target.head);
        let mut changes = invitations.planned_changes(context, &[(&self.from.0, Some(&self.to.0))]).await?;
        for account in self.members.iter().map(|member| &member.0).collect::<BTreeSet<_>>() {
            let local = if account.domain() == domain { account.local().unwrap_or_default() } else { "" };
            if let Some(member) = source.member(local) {
                let person = PlannedPerson::Known(member.to_new_member(local));
                changes.push(PlannedGroupChange {
                    person,
                    before: ids([&self.from.0]),
                    after: ids([&self.to.0]),
                });
                report.changed += 1;
            } else if invited_to_source.contains(local) {
                *report.invited.get_or_insert(0) += 1;
            } else if target.member(local).is_some() || invited_to_target.contains(local) {
                report.unchanged += 1;
            } else {
                let reason = format!("it is not in the group {}", source.head.name);
                report.skipped.push(SkippedAccount { jid: account.to_string(), reason });
            }
        }
        let plan = GroupMemberPlan::new(context, domain, changes).await?;
        report.warnings = plan.warnings(context).await?;
        check_warnings(self.stop_on_warning, &report.warnings)?;
        plan.apply(context).await?;
        if !invited_to_source.is_empty() {
            invitations.replace_group(context, &self.from.0, Some(&self.to.0)).await?;
        }
        Ok(report)
    }

    fn format_output(&self, report: &AccountBatchReport) -> Vec<String> {
        report.lines("moved")
    }

    fn failure(&self, report: &AccountBatchReport) -> Option<ControlError> {
        report.failure()
    }
}

/// Move whole groups
///
/// All members of each group move to another one, as when every class of a school moves up. Everybody moves
/// only one step, also disabled, deleted and invited people. The groups keep their names and rooms. In their
/// new room, people cannot read the earlier messages.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct MoveAllGroupMembers {
    /// The groups whose members move
    #[arg(long, required = true, value_name = "GROUP")]
    pub from: Vec<GroupJid>,
    /// The new group for each of them, in the same order
    #[arg(long, required = true, value_name = "GROUP")]
    pub to: Vec<GroupJid>,
    /// Move everybody a further step, although the same moves were made in the last 24 hours
    #[arg(long)]
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub force: bool,
    /// Change nothing if there is a warning, such as a restriction that begins
    #[arg(long)]
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stop_on_warning: bool,
}

/// How far a domain's last moves of whole groups have come. Without it, a retry would move a class up twice.
#[derive(Serialize, Deserialize)]
struct MoveProgress {
    v: u8,
    /// The digest of the moves.
    moves: String,
    /// When they began, in milliseconds since 1970 UTC.
    at: u64,
    /// The number of those that are complete.
    done: usize,
}

impl MoveAllGroupMembers {
    /// The moves, in an order in which each group is emptied before it is filled.
    fn ordered_moves(&self) -> OperationResult<Vec<(&BareJid, &BareJid)>> {
        if self.from.is_empty() || self.from.len() != self.to.len() {
            return Err(ControlError::bad_request("specify at least one group, and one new group for each"));
        }
        let mut waiting = BTreeMap::new();
        for (from, to) in self.from.iter().zip(&self.to) {
            if waiting.insert(&from.0, &to.0).is_some() {
                return Err(ControlError::bad_request(format!(
                    "the members of {from} can move to only one group"
                )));
            }
        }
        let mut ordered = Vec::new();
        while let Some(first) = waiting.pop_first() {
            let mut chain = vec![first];
            let mut sources = BTreeSet::from([first.0]);
            let mut last = first.1;
            while let Some(next) = waiting.remove_entry(last) {
                chain.push(next);
                sources.insert(next.0);
                last = next.1;
            }
            if sources.contains(last) {
                return Err(ControlError::bad_request(format!(
                    "the moves lead in a circle back to {last}; move one of these groups to an empty group first"
                )));
            }
            ordered.extend(chain.into_iter().rev());
        }
        Ok(ordered)
    }

    /// The progress to continue from. Moves in which no group is both emptied and filled can be repeated freely.
    async fn progress(
        &self,
        context: &AdminContext,
        record: &str,
        moves: &[(&BareJid, &BareJid)],
    ) -> OperationResult<MoveProgress> {
        let text: String = moves.iter().map(|(from, to)| format!("{from} {to} ")).collect();
        let fresh = MoveProgress { v: VERSION, moves: digest(&text), at: AdminContext::now(), done: 0 };
        let sources: BTreeSet<&BareJid> = moves.iter().map(|(from, _)| *from).collect();
        let is_chain = moves.iter().any(|(_, to)| sources.contains(to));
        let Some(earlier) = context.registry_record::<MoveProgress>(record).await? else { return Ok(fresh) };
        let is_recent =
            u128::from(fresh.at.saturating_sub(earlier.at)) < GROUP_MOVES_RETRY_WINDOW.as_millis();
        if !is_chain || self.force || earlier.moves != fresh.moves {
            Ok(fresh)
        } else if earlier.done < moves.len() {
            Ok(earlier)
        } else if is_recent {
            Err(ControlError::conflict(
                "these moves were already made in the last 24 hours, so nobody was moved again; to move everybody a \
                 further step, use the option force",
            ))
        } else {
            Ok(fresh)
        }
    }
}

impl Operation for MoveAllGroupMembers {
    const METADATA: OperationMetadata =
        OperationMetadata::new("group.move-all", AdminRole::Administer, OperationEffect::Changes)
            .long_running()
            .large_input();
    type Output = AccountBatchReport;

    fn target(&self) -> OperationTarget {
        let domains: BTreeSet<&str> = self.from.iter().chain(&self.to).map(|group| group.domain()).collect();
        let moves: Vec<String> =
            self.from.iter().zip(&self.to).map(|(from, to)| format!("{from} to {to}")).collect();
        let moves: Vec<&str> = moves.iter().map(String::as_str).collect();
        domains
            .into_iter()
            .fold(OperationTarget::server(), OperationTarget::with_domain)
            .detail(list_addresses(&moves))
    }

    fn validate(&self) -> OperationResult<()> {
        self.ordered_moves().map(drop)
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<AccountBatchReport> {
        let moves = self.ordered_moves()?;
        let domain = self.from.first().map(|group| group.domain()).unwrap_or_default();
        for (from, to) in &moves {
            editable_group(context, to, domain).await?;
            require_rights_over_members(context, caller, from, domain).await?;
        }
        let _guard = MOVE_LOCK.lock().await;
        let record = format!("group-moves {}", digest(domain));
        let mut progress = self.progress(context, &record, &moves).await?;
        let mut report = AccountBatchReport::default();
        if progress.done > 0 {
            let earlier = plural(progress.done, "group");
            report.warnings.push(format!(
                "an interrupted attempt had already moved {earlier}; the others have now followed"
            ));
        }
        let remaining = moves.get(progress.done..).unwrap_or_default();
        let mut invitations = GroupInvitations::read(context, domain).await?;
        let whole = plan_moves(context, domain, remaining, &invitations).await?;
        let warnings = whole.warnings(context).await?;
        check_warnings(self.stop_on_warning, &warnings)?;
        report.warnings.extend(warnings);
        // One move at a time, so that the progress says where a retry has to continue.
        for (from, to) in remaining {
            let step = async {
                let source = context.group_head(from).await?;
                report.changed += source.listed_size();
                let invited = invitations.count_for(from.local().unwrap_or_default(), &source);
                if invited > 0 {
                    *report.invited.get_or_insert(0) += invited;
                }
                context.hide_room_history(to, &context.group_head(to).await?).await?;
                plan_moves(context, domain, &[(from, to)], &invitations).await?.apply(context).await?;
                invitations.replace_group(context, from, Some(to)).await
            };
            step.await.map_err(|error| {
                let message =
                    format!("{from} was not moved: {error}. Repeat the same moves to continue from there");
                error.with_message(message)
            })?;
            progress.done += 1;
            let value = serde_json::json!(progress).to_string();
            context.update_registry(RegistryRequest::Write(vec![(record.clone(), Some(value))])).await?;
            caller.report_progress(format!("{} of {} groups", progress.done, moves.len()));
        }
        Ok(report)
    }

    fn format_output(&self, report: &AccountBatchReport) -> Vec<String> {
        report.lines("moved")
    }
}

/// The plan by which the members and invited people of each first group move to the second.
async fn plan_moves(
    context: &AdminContext,
    domain: &str,
    moves: &[(&BareJid, &BareJid)],
    invitations: &GroupInvitations,
) -> OperationResult<GroupMemberPlan> {
    let mut changes: BTreeMap<String, PlannedGroupChange> = BTreeMap::new();
    for (from, to) in moves {
        let source = context.group(from).await?;
        for (local, member) in source.members() {
            // Nobody has chosen the members of a former group of everybody, and this move does not either.
            let is_automatic = member.is_automatic;
            let person = PlannedPerson::Known(NewGroupMember { is_automatic, ..member.to_new_member(local) });
            let change = changes.entry(person.username().to_owned()).or_insert(PlannedGroupChange {
                person,
                before: BTreeSet::new(),
                after: BTreeSet::new(),
            });
            change.before.extend(ids([*from]));
            change.after.extend(ids([*to]));
        }
    }
    let replacements: Vec<_> = moves.iter().map(|(from, to)| (*from, Some(*to))).collect();
    let invited = invitations.planned_changes(context, &replacements).await?;
    GroupMemberPlan::new(context, domain, changes.into_values().chain(invited).collect()).await
}

/// Refuses a group whose members the caller cannot move. The input does not name them, so dispatch has not checked them.
async fn require_rights_over_members(
    context: &AdminContext,
    caller: &Caller,
    group: &BareJid,
    domain: &str,
) -> OperationResult<()> {
    let stored = editable_group(context, group, domain).await?;
    if caller.has_rights(AdminRole::Administer, None) {
        return Ok(());
    }
    for batch in stored.accounts(domain).chunks(WALK_PAGE_SIZE) {
        try_join_all(batch.iter().map(|member| context.require_rights_over(caller, member))).await?;
    }
    Ok(())
}
