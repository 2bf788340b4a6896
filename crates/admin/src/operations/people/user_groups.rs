//! `stentor user set-groups`, and the changes of groups that begin with an account.

use std::collections::BTreeSet;

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_xmpp::BareJid;

use crate::audit::list_addresses;
use crate::inputs::{AccountJid, GroupJid};
use crate::operations::shared::group_membership::{
    groups_of, groups_to_join, has_chosen_members, wait_for_groups,
};
use crate::people_plan::{check_warnings, plan_for_account};
use crate::{
    AdminContext, AdminRole, Caller, Done, Operation, OperationEffect, OperationMetadata, OperationResult,
    OperationTarget,
};

/// Change an account's groups
///
/// The account joins the chosen groups, and leaves its others. It stays in the groups of an LDAP directory, and
/// in those of everybody.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SetUserGroups {
    /// The account's address
    pub jid: AccountJid,
    /// All groups in which the account is to be
    pub groups: Vec<GroupJid>,
    /// Change nothing if there is a warning, such as a restriction that begins
    #[arg(long)]
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stop_on_warning: bool,
}

impl Operation for SetUserGroups {
    const METADATA: OperationMetadata =
        OperationMetadata::new("user.set-groups", AdminRole::Administer, OperationEffect::Changes);
    type Output = Done;

    fn target(&self) -> OperationTarget {
        let groups: Vec<&str> = self.groups.iter().map(|group| group.as_str()).collect();
        let detail = if groups.is_empty() { "no group".to_owned() } else { list_addresses(&groups) };
        OperationTarget::account(&self.jid).detail(detail)
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult {
        let current = groups_of(context, &self.jid).await?;
        let wanted: BTreeSet<BareJid> = self.groups.into_iter().map(|group| group.0).collect();
        let domain = self.jid.domain();
        let joining = groups_to_join(context, wanted.difference(&current).cloned().collect(), domain).await?;
        let mut left = Vec::new();
        for group in current.difference(&wanted) {
            if context.existing_group(group).await?.is_some_and(|stored| has_chosen_members(&stored.head)) {
                left.push(group.clone());
            }
        }
        let plan = plan_for_account(context, &self.jid, &joining, &left).await?;
        let warnings = plan.warnings(context).await?;
        check_warnings(self.stop_on_warning, &warnings)?;
        plan.apply(context).await?;
        wait_for_groups(context, &self.jid, &joining, &left).await?;
        Ok(Done { done: true, warnings })
    }

    fn format_output(&self, done: &Done) -> Vec<String> {
        done.lines("the groups are changed")
    }
}
