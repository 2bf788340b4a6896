//! `stentor user trash`, `restore` and `deleted`: deletions that can be undone.
//!
//! A deleted account stays in its groups as a dormant member. It reports that state to them itself.

use std::collections::{BTreeMap, BTreeSet};

use clap::Args;
use futures_util::future::try_join_all;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_engine::EntityCommand;
use stentor_entity_core::account_model::PendingDeletion;
use stentor_entity_core::groups::GroupMemberState;
use stentor_entity_core::protocol::accounts::{RestoreAccount, TrashAccount};
use stentor_jobs::trash::TrashEntry;
use stentor_xmpp::BareJid;

use super::user_selection::check_search_text;
use crate::cli::{CliError, CliSession, table};
use crate::groups::poll_until;
use crate::inputs::{AccountJid, DomainInput};
use crate::last_administrator::AffectedAccounts;
use crate::limits::{CONTROL_PAGE_ENTRIES_MAX, GROUP_UPDATE_TIMEOUT, WALK_PAGE_SIZE};
use crate::listing::check_registry_position;
use crate::operations::shared::account_batch::{AccountBatch, AccountBatchReport, accounts_target};
use crate::operations::shared::former_memberships::rejoin_groups;
use crate::operations::shared::group_membership::groups_of;
use crate::operations::shared::room_owners;
use crate::{
    AdminContext, AdminRole, Caller, CallerIdentity, ControlError, CursorPage, Operation, OperationEffect,
    OperationMetadata, OperationResult, OperationTarget,
};

const MILLISECONDS_PER_DAY: u64 = 86_400_000;

/// Delete accounts so that they can be restored for some days
///
/// They are logged out and hidden in their groups, and their usernames stay reserved. When the time is over, they
/// are erased with their own chats and contacts.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TrashUsers {
    /// The accounts
    #[arg(required = true)]
    pub accounts: Vec<AccountJid>,
    /// Proceed even if an account is the last administrator of the server
    #[arg(long)]
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub force: bool,
}

impl Operation for TrashUsers {
    const METADATA: OperationMetadata =
        OperationMetadata::new("user.trash", AdminRole::Administer, OperationEffect::Changes)
            .long_running()
            .large_input();
    type Output = AccountBatchReport;

    fn target(&self) -> OperationTarget {
        accounts_target(&self.accounts)
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<AccountBatchReport> {
        let days = context.undo_delete_days();
        if days == 0 {
            return Err(ControlError::not_configured(
                "deletions cannot be undone on this server, so nothing was deleted; admin.undo_delete_days is 0",
            ));
        }
        if let CallerIdentity::Owner(own) = &caller.identity
            && let Some(refusal) = context.self_removal_refusal(own).await?
        {
            return Err(ControlError::forbidden(refusal));
        }
        let erase_at = AdminContext::now() + days * MILLISECONDS_PER_DAY;
        let mut batch = AccountBatch::new(caller, self.accounts)?;
        let groups = batch.step(|account| async move { groups_of(context, &account).await }).await?;
        batch.change(|account| trash(context, caller, account, erase_at, self.force)).await?;
        wait_for_lists(context, groups, &batch.accounts, true).await?;
        let warnings = room_owners::warnings(context, caller, &batch.accounts).await;
        batch.finish(warnings)
    }

    fn format_output(&self, report: &AccountBatchReport) -> Vec<String> {
        report.lines("deleted")
    }

    fn failure(&self, report: &AccountBatchReport) -> Option<ControlError> {
        report.failure()
    }
}

/// Deletes an account. Returns false if it was deleted already.
async fn trash(
    context: &AdminContext,
    caller: &Caller,
    account: AccountJid,
    erase_at: u64,
    is_forced: bool,
) -> OperationResult<bool> {
    if context.pending_deletion(&account).await?.is_some() {
        return Ok(false);
    }
    let _guard =
        context.protect_last_administrator(caller, AffectedAccounts::Account(&account), is_forced).await?;
    context.put_trash_entry(&TrashEntry::new(&account, erase_at)).await?;
    context.send_request(&account, TrashAccount { erase_at }).await?;
    Ok(true)
}

/// Waits a moment until these groups know which of the accounts are deleted, so that the next request sees that.
async fn wait_for_lists(
    context: &AdminContext,
    groups: Vec<BTreeSet<BareJid>>,
    accounts: &[AccountJid],
    is_deleted: bool,
) -> OperationResult<()> {
    let groups: BTreeSet<BareJid> = groups.into_iter().flatten().collect();
    let all_know = || async {
        for group in &groups {
            let stored = context.existing_group(group).await?.unwrap_or_default();
            let own = accounts.iter().filter(|account| account.domain() == group.domain());
            let mut members = own.filter_map(|account| stored.member(account.local()?));
            let is_outdated = |state| {
                state != GroupMemberState::Excluded && (state == GroupMemberState::Deleted) != is_deleted
            };
            if members.any(|member| is_outdated(member.state)) {
                return Ok(false);
            }
        }
        Ok(true)
    };
    poll_until(GROUP_UPDATE_TIMEOUT, all_know).await.map(drop)
}

/// Restore deleted accounts
///
/// They get back their passwords, messages, contacts and groups. An account that was disabled before stays
/// disabled.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RestoreUsers {
    /// The deleted accounts
    #[arg(required = true)]
    pub accounts: Vec<AccountJid>,
}

impl Operation for RestoreUsers {
    const METADATA: OperationMetadata =
        OperationMetadata::new("user.restore", AdminRole::Administer, OperationEffect::Changes)
            .long_running()
            .large_input();
    type Output = AccountBatchReport;

    fn target(&self) -> OperationTarget {
        accounts_target(&self.accounts)
    }

    /// Former groups come first, so that their restrictions apply from the first login.
    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<AccountBatchReport> {
        let mut batch = AccountBatch::new(caller, self.accounts)?;
        let entries = batch.step(|account| restorable_entry(context, account)).await?;
        let entries: BTreeMap<BareJid, TrashEntry> = entries.into_iter().flatten().collect();
        let mut warnings = rejoin_groups(context, &entries).await?;
        for account in &batch.accounts {
            if !entries.contains_key(&account.0) && context.disabled_record(account).await?.is_some() {
                warnings.push(format!("{account} was not deleted, and stays disabled until you enable it"));
            }
        }
        let groups = batch.step(|account| restore(context, entries.get(&account.0), account)).await?;
        batch.unchanged = batch.accounts.iter().filter(|account| !entries.contains_key(&account.0)).count();
        wait_for_lists(context, groups, &batch.accounts, false).await?;
        batch.finish(warnings)
    }

    fn format_output(&self, report: &AccountBatchReport) -> Vec<String> {
        report.lines("restored")
    }

    fn failure(&self, report: &AccountBatchReport) -> Option<ControlError> {
        report.failure()
    }
}

/// The entry of a deleted account. `None` if the account exists and is not deleted, as after an earlier attempt.
async fn restorable_entry(
    context: &AdminContext,
    account: AccountJid,
) -> OperationResult<Option<(BareJid, TrashEntry)>> {
    context.send_command(&account, EntityCommand::Describe).await?;
    let Some(deletion) = context.pending_deletion(&account).await? else { return Ok(None) };
    if deletion.erase_at <= context.expiry_time() {
        return Err(ControlError::conflict(format!("the time to restore {account} is over")));
    }
    let entry = context.trash_entry(&account, deletion.erase_at).await?;
    Ok(Some((account.0, entry)))
}

/// Restores an account, and returns its groups.
async fn restore(
    context: &AdminContext,
    entry: Option<&TrashEntry>,
    account: AccountJid,
) -> OperationResult<BTreeSet<BareJid>> {
    if let Some(entry) = entry {
        context.send_request(&account, RestoreAccount {}).await?;
        context.remove_trash_entry(entry).await?;
    }
    groups_of(context, &account).await
}

/// List the deleted accounts that can still be restored, the latest first
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ListDeletedUsers {
    /// List only the accounts that have this text in their name or address
    #[arg(long, value_name = "TEXT")]
    pub search: Option<String>,
    /// List only the accounts of this domain
    #[arg(long)]
    pub host: Option<DomainInput>,
    /// The maximum number of entries per page, up to 500
    #[arg(skip)]
    pub limit: Option<u16>,
    /// The `next` value of the previous page
    #[arg(skip)]
    pub after: Option<String>,
}

/// A deleted account that can still be restored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DeletedAccount {
    /// The account's address.
    pub jid: String,
    /// When it was deleted (RFC 3339).
    pub time: String,
    /// When it will be erased (RFC 3339).
    pub expires: String,
}

impl DeletedAccount {
    pub(super) fn new(account: &BareJid, deletion: PendingDeletion) -> Self {
        Self {
            jid: account.to_string(),
            time: AdminContext::timestamp(deletion.at),
            expires: AdminContext::timestamp(deletion.erase_at),
        }
    }
}

impl Operation for ListDeletedUsers {
    // Its search reveals names, so it needs the role of `user search`.
    const METADATA: OperationMetadata =
        OperationMetadata::new("user.deleted", AdminRole::Moderate, OperationEffect::Reads);
    type Output = CursorPage<DeletedAccount>;

    fn target(&self) -> OperationTarget {
        OperationTarget::filtered(self.host.as_deref().map(String::as_str))
    }

    fn validate(&self) -> OperationResult<()> {
        self.after.as_deref().map_or(Ok(()), check_registry_position)?;
        check_search_text(self.search.as_deref().unwrap_or_default())
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<Self::Output> {
        let host = context.scope(self.host.as_ref(), caller)?;
        let limit =
            self.limit.map_or(CONTROL_PAGE_ENTRIES_MAX, usize::from).clamp(1, CONTROL_PAGE_ENTRIES_MAX);
        let text = self.search.unwrap_or_default();
        let mut accounts = Vec::new();
        let mut position = self.after;
        loop {
            let (entries, next) =
                context.trash_entries(host.as_deref(), position.as_deref(), WALK_PAGE_SIZE).await?;
            let found =
                try_join_all(entries.iter().map(|entry| listed_account(context, entry, &text))).await?;
            for (entry, account) in entries.iter().zip(found) {
                let Some(account) = account else { continue };
                if accounts.len() == limit {
                    return Ok(CursorPage::from_entries(accounts, position));
                }
                accounts.push(account);
                position = Some(entry.position());
            }
            if next.is_none() {
                return Ok(CursorPage::from_entries(accounts, None));
            }
            position = next;
        }
    }

    fn format_output(&self, page: &Self::Output) -> Vec<String> {
        let row = |account: &DeletedAccount| {
            vec![account.jid.clone(), account.time.clone(), account.expires.clone()]
        };
        table(&["ACCOUNT", "DELETED", "RESTORABLE UNTIL"], &page.entries.iter().map(row).collect::<Vec<_>>())
    }

    fn run_cli(self, cli_session: &mut CliSession) -> Result<(), CliError> {
        cli_session.print_all_cursor_pages(self, |list| &mut list.after)
    }
}

/// The account of an entry. `None` if it does not match the search, or the entry has outlived its deletion.
async fn listed_account(
    context: &AdminContext,
    entry: &TrashEntry,
    text: &str,
) -> OperationResult<Option<DeletedAccount>> {
    let account = BareJid::parse(&entry.jid).map_err(ControlError::internal)?;
    if !text.is_empty() && !context.is_found_by(&account, text).await? {
        return Ok(None);
    }
    let deletion = context.pending_deletion(&account).await?;
    let deletion = deletion.filter(|deletion| deletion.erase_at == entry.erase_at);
    Ok(deletion.map(|deletion| DeletedAccount::new(&account, deletion)))
}
