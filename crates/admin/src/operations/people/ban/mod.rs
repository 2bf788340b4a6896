//! `stentor user ban` and `ban-many`: stop spammers, and remove what they have sent.
//!
//! A ban first locks its addresses out. The archive of a local account then leads to its messages
//! (`known_places.rs`). Where that proves nothing, all accounts and rooms are searched (`search.rs`). On a small server,
//! the command waits for that search. On a larger one, it runs as a [background job](super::cleanups).
//! An index by sender would add a write to every message, so there is none (`docs/decisions/0034-chores.md`).

mod known_places;
mod lockout;
mod purge;
mod report;
mod search;

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_engine::FormatChange;
use stentor_jobs::cleanups::{CleanupTask, PendingCleanup};
use stentor_xmpp::BareJid;

pub(super) use purge::{PurgeMode, SenderPurge};
pub use report::{BanListReport, BanReport, RemovedData};

use super::ban_list::{AccountOrigin, origin, rules_name};
use super::cleanups::can_defer_search;
use crate::audit::{AuditedOutput, PendingAudit, list_addresses};
use crate::inputs::{AccountJid, AccountOrDomainJid, DomainInput, TimeInput};
use crate::limits::CLEANUP_BYTES_MAX;
use crate::operations::moderation::reports;
use crate::operations::shared::account_batch::{AccountBatch, validate_reason};
use crate::operations::shared::imported_people::is_former_user;
use crate::{
    AdminContext, AdminRole, Caller, ControlError, ControlErrorKind, Operation, OperationEffect,
    OperationMetadata, OperationResult, OperationTarget,
};
use known_places::KnownPlaces;

/// Ban a spammer, and remove the messages and files that the spammer has sent
///
/// A local account is disabled. A remote address, or each address at a domain of another server, is refused
/// from now on. The spammer's messages are removed from all offline storage, archives and rooms, also private
/// ones through rooms. Their files, invitations and contact requests are deleted, and the reports about them
/// are dismissed. Removed data cannot be restored, so try --dry-run first. An interrupted ban can safely be
/// repeated.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct BanAddress {
    /// The spammer's address, on this server or another, or the domain of another server
    pub jid: AccountOrDomainJid,
    /// A reason to show in the clients of a local account
    #[arg(long)]
    pub reason: Option<String>,
    /// Remove only messages and files since this time, such as 2h, 7d or 2026-01-31 [default: all]
    #[arg(long)]
    pub since: Option<TimeInput>,
    /// Clean up only this domain. A remote address is then banned only on this domain
    #[arg(long)]
    pub host: Option<DomainInput>,
    /// Also destroy the rooms that only this address owns
    #[arg(long)]
    #[serde(default)]
    pub destroy_rooms: bool,
    /// Change nothing, and only count what would be removed
    #[arg(long)]
    #[serde(default)]
    pub dry_run: bool,
    /// Proceed even if the account is the last administrator of the server
    #[arg(long)]
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub force: bool,
}

impl Operation for BanAddress {
    const METADATA: OperationMetadata =
        OperationMetadata::new("user.ban", AdminRole::Moderate, OperationEffect::Destroys).long_running();
    type Output = BanReport;

    fn target(&self) -> OperationTarget {
        self.options().target_for(&self.jid)
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<BanReport> {
        let options = self.options();
        let jid = &self.jid.0;
        let scope = context.scope(options.host, caller)?;
        if jid.local().is_none() {
            check_domain(context, jid)?;
        }
        let mut removed = RemovedData::default();
        let is_local = origin(context, caller, jid)? == AccountOrigin::Local;
        let (local, remote) = if is_local {
            if let Err(error) = lockout::require_account(context, jid).await
                && (error.kind != ControlErrorKind::NotFound
                    || !is_former_user(context, context.scope(None, caller)?.as_deref(), jid).await?)
            {
                return Err(error);
            }
            removed.add(lockout::lock_out(context, caller, jid, &options, self.force).await?);
            (vec![jid.clone()], Vec::new())
        } else {
            (Vec::new(), vec![jid.clone()])
        };
        options.ban_and_remove(context, caller, scope.as_deref(), local, remote, &mut removed).await?;
        Ok(BanReport { jid: jid.to_string(), is_dry_run: self.dry_run, is_local, removed })
    }

    fn format_output(&self, report: &BanReport) -> Vec<String> {
        self.options().lines(&report.jid, "is", &report.removed, report.is_local)
    }

    fn failure(&self, report: &BanReport) -> Option<ControlError> {
        report.removed.failure()
    }
}

impl BanAddress {
    // The words for its options in the audit log, from which a ban is repeated after a restore.
    pub(crate) const DRY_RUN_DETAIL: &str = "dry run";
    pub(crate) const DESTROY_ROOMS_DETAIL: &str = "destroy rooms";
    pub(crate) const SINCE_DETAIL: &str = "since ";

    fn options(&self) -> BanOptions<'_> {
        BanOptions {
            reason: self.reason.as_deref(),
            since: self.since,
            host: self.host.as_ref(),
            destroys_rooms: self.destroy_rooms,
            is_dry_run: self.dry_run,
        }
    }
}

/// Refuses the ban of a domain that is not another server's.
fn check_domain(context: &AdminContext, domain: &BareJid) -> OperationResult<()> {
    if context.host_of(domain.as_str()).is_some() {
        return Err(ControlError::refused(format!(
            "{domain} belongs to this server, so it cannot be banned; ban single addresses instead"
        )));
    }
    // It is more likely a username than a server.
    if !domain.as_str().contains(['.', ':']) {
        return Err(ControlError::bad_request("write an account as name@domain, or a whole domain"));
    }
    let level = context.administration.level();
    level.require(FormatChange::BanCleanups, "the ban of a domain").map_err(ControlError::not_configured)
}

/// Ban several spammers, and remove the messages and files that they have sent
///
/// Local accounts are disabled, and remote addresses are refused from now on. Their messages are removed from
/// all offline storage, archives and rooms. Removed data cannot be restored, so try --dry-run first.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct BanAddresses {
    /// The spammers' addresses, on this server or others
    #[arg(required = true)]
    pub accounts: Vec<AccountJid>,
    /// A reason to show in the clients of local accounts
    #[arg(long)]
    pub reason: Option<String>,
    /// Remove only messages and files since this time, such as 2h, 7d or 2026-01-31 [default: all]
    #[arg(long)]
    pub since: Option<TimeInput>,
    /// Clean up only this domain. Remote addresses are then banned only on this domain
    #[arg(long)]
    pub host: Option<DomainInput>,
    /// Also destroy the rooms whose only owner is one of these addresses
    #[arg(long)]
    #[serde(default)]
    pub destroy_rooms: bool,
    /// Change nothing, and only count what would be removed
    #[arg(long)]
    #[serde(default)]
    pub dry_run: bool,
}

impl Operation for BanAddresses {
    const METADATA: OperationMetadata =
        OperationMetadata::new("user.ban-many", AdminRole::Moderate, OperationEffect::Destroys)
            .long_running()
            .large_input();
    type Output = BanListReport;

    fn target(&self) -> OperationTarget {
        let addresses: Vec<&str> = self.accounts.iter().map(|account| account.as_str()).collect();
        let mut details = self.options().details();
        details.push(list_addresses(&addresses));
        OperationTarget::filtered(self.host.as_deref().map(String::as_str))
            .with_subjects(self.accounts.iter().map(|account| &account.0))
            .detail(details.join(", "))
    }

    /// The input may be large, but one record has all addresses.
    fn validate(&self) -> OperationResult<()> {
        validate_reason(self.reason.as_deref())?;
        if self.accounts.iter().map(|account| account.as_str().len()).sum::<usize>() > CLEANUP_BYTES_MAX {
            return Err(ControlError::bad_request(format!(
                "the addresses can have at most {CLEANUP_BYTES_MAX} bytes in all; split the list"
            )));
        }
        Ok(())
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<BanListReport> {
        let options = &self.options();
        let scope = context.scope(options.host, caller)?;
        let mut batch = AccountBatch::new(caller, self.accounts.clone())?;
        let lock_out = |AccountJid(jid)| async move {
            if origin(context, caller, &jid)? == AccountOrigin::Remote {
                return Ok((jid, None));
            }
            lockout::require_account(context, &jid).await?;
            let own = lockout::lock_out(context, caller, &jid, options, false).await?;
            Ok((jid, Some(own)))
        };
        let mut removed = RemovedData::default();
        let (mut local, mut remote) = (Vec::new(), Vec::new());
        for (jid, own) in batch.step(lock_out).await? {
            match own {
                Some(own) => {
                    removed.add(own);
                    local.push(jid);
                }
                None => remote.push(jid),
            }
        }
        options.ban_and_remove(context, caller, scope.as_deref(), local, remote, &mut removed).await?;
        if !self.dry_run {
            batch.step(|jid| options.audit(context, caller, jid.0)).await?;
        }
        let batch = batch.finish(Vec::new())?;
        Ok(BanListReport { banned: batch.changed, skipped: batch.skipped, is_dry_run: self.dry_run, removed })
    }

    fn format_output(&self, report: &BanListReport) -> Vec<String> {
        let (noun, verb) = if report.banned == 1 { ("address", "is") } else { ("addresses", "are") };
        let mut lines =
            self.options().lines(&format!("{} {noun}", report.banned), verb, &report.removed, true);
        lines.extend(
            report.skipped.iter().map(|account| format!("skipped {}: {}", account.jid, account.reason)),
        );
        lines
    }

    fn failure(&self, report: &BanListReport) -> Option<ControlError> {
        if report.skipped.is_empty() {
            return report.removed.failure();
        }
        Some(ControlError::refused(format!("skipped {} of the addresses", report.skipped.len())))
    }
}

impl BanAddresses {
    fn options(&self) -> BanOptions<'_> {
        BanOptions {
            reason: self.reason.as_deref(),
            since: self.since,
            host: self.host.as_ref(),
            destroys_rooms: self.destroy_rooms,
            is_dry_run: self.dry_run,
        }
    }
}

/// The options that both operations have.
struct BanOptions<'a> {
    reason: Option<&'a str>,
    since: Option<TimeInput>,
    host: Option<&'a DomainInput>,
    destroys_rooms: bool,
    is_dry_run: bool,
}

impl BanOptions<'_> {
    fn since(&self) -> u64 {
        self.since.map_or(0, |since| since.0)
    }

    /// The options in the words of the audit log.
    fn details(&self) -> Vec<String> {
        let mut details = Vec::new();
        if self.is_dry_run {
            details.push(BanAddress::DRY_RUN_DETAIL.to_owned());
        }
        if self.destroys_rooms {
            details.push(BanAddress::DESTROY_ROOMS_DETAIL.to_owned());
        }
        details.extend(self.since.map(|since| format!("{}{since}", BanAddress::SINCE_DETAIL)));
        details
    }

    fn target_for(&self, jid: &BareJid) -> OperationTarget {
        let detail = Some(self.details().join(", ")).filter(|detail| !detail.is_empty());
        OperationTarget::filtered(self.host.map(|host| host.as_str())).with_subject(jid).detail(detail)
    }

    /// Gives an address of a list the audit entry of a single ban. The list's entry names only a few, and a ban is
    /// repeated after a restore from these entries.
    async fn audit(&self, context: &AdminContext, caller: &Caller, jid: BareJid) -> OperationResult<()> {
        let metadata = BanAddress::METADATA;
        if let Some(audit) = PendingAudit::begin(context, &metadata, caller, self.target_for(&jid)).await? {
            audit.finish(Ok(AuditedOutput::default())).await;
        }
        Ok(())
    }

    /// Bans the `remote` addresses, and removes what they and the disabled `local` accounts have sent to others.
    async fn ban_and_remove(
        &self,
        context: &AdminContext,
        caller: &Caller,
        scope: Option<&str>,
        local: Vec<BareJid>,
        remote: Vec<BareJid>,
        removed: &mut RemovedData,
    ) -> OperationResult<()> {
        if !self.is_dry_run && !remote.is_empty() {
            context.set_banned(rules_name(scope), &remote, true).await?;
        }
        let since = self.since();
        let mode = if self.is_dry_run { PurgeMode::DryRun } else { PurgeMode::InCall };
        let purge = SenderPurge { context, caller, scope, mode };
        let (covered, uncovered) = known_places::partition_by_coverage(context, local, since).await?;
        let searched = [&uncovered[..], &remote[..]].concat();
        let is_deferred =
            !searched.is_empty() && !self.is_dry_run && can_defer_search(context, scope).await?;
        let mut owned =
            KnownPlaces::read(&purge, &covered, since).await?.purge(&purge, since, removed).await?;
        if is_deferred {
            // Their rooms stay for the clean-up, which needs them to recognise old private messages.
            KnownPlaces::read(&purge, &uncovered, since).await?.purge(&purge, since, removed).await?;
            let senders = searched.iter().map(BareJid::to_string).collect();
            let task = CleanupTask::Ban { senders, since, destroys_rooms: self.destroys_rooms };
            let cleanup = PendingCleanup::new(scope, task);
            context.add_cleanup(&cleanup).await?;
            removed.cleanup = Some(cleanup.id);
        } else if !searched.is_empty() {
            let senders = searched.iter().map(|sender| (sender.clone(), since)).collect();
            owned.extend(purge.search(&senders, removed).await?);
        }
        if self.destroys_rooms && !self.is_dry_run {
            purge.destroy_rooms(&owned, removed).await?;
        }
        for sender in covered.iter().chain(&searched) {
            removed.reports += match sender.local() {
                Some(_) => reports::dismiss_about(context, sender, scope, self.is_dry_run).await?,
                None => reports::dismiss_about_domain(context, sender, scope, self.is_dry_run).await?,
            };
        }
        Ok(())
    }
}
