//! `stentor user ban`: stops a spammer, and removes what that address has sent.

use std::time::Duration;

use clap::Args;
use futures_util::future::join_all;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_engine::{EntityCommand, EntityKey};
use stentor_entity_core::admin_tasks::AdminCommand;
use stentor_entity_core::admin_tasks::purge::{PurgeCommand, PurgeResult, WithholdResult};
use stentor_xmpp::BareJid;
use tokio::time::sleep;

use super::ban_list::{AccountOrigin, origin, rules_name};
use super::{invitation_list, users};
use crate::cli::{CliError, CliSession};
use crate::inputs::{AccountJid, DisableCause, DomainInput, RoomJid, TimeInput};
use crate::last_administrator::AffectedAccounts;
use crate::limits::{CONTROL_PAGE_ENTRIES_MAX, WALK_ATTEMPTS_MAX, WALK_RETRY_DELAY};
use crate::operations::messages::space::size;
use crate::operations::messages::{files, rooms};
use crate::operations::moderation::reports;
use crate::operations::shared::authored_messages::purge_messages;
use crate::walk::{EntityWalk, WalkTarget, record_failure};
use crate::{
    AdminContext, AdminRole, Caller, ControlError, ControlErrorKind, Operation, OperationEffect,
    OperationMetadata, OperationResult, OperationTarget,
};

/// Ban a spammer, and remove the messages and files that the spammer has sent
///
/// A local account is disabled. A remote address is refused from now on. The spammer's messages are removed
/// from all offline storage, archives and rooms. Their files, invitations and contact requests are deleted,
/// and the reports about them are dismissed. Removed data cannot be restored, so try --dry-run first. An
/// interrupted ban can safely be repeated.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct BanAddress {
    /// The spammer's address, on this server or another
    pub jid: AccountJid,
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

/// The report of a ban: everything that it has removed, or would remove.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Removal")]
pub struct BanReport {
    /// The banned address.
    pub jid: String,
    /// True if nothing was changed.
    pub is_dry_run: bool,
    /// True if the address is at a domain of this server.
    pub is_local: bool,
    /// Accounts that had received something from the address.
    pub accounts: u64,
    /// Offline messages from the address.
    pub waiting: u64,
    /// Messages from the address in the recipients' archives.
    pub archived: u64,
    /// Contact requests from the address.
    pub requests: u64,
    /// Rooms that had messages from the address.
    pub rooms: u64,
    /// Messages from the address in those rooms.
    pub room_messages: u64,
    /// Messages from the address that were queued for other servers.
    pub unsent: u64,
    /// Files that the address had uploaded.
    pub files: u64,
    /// The total size of those files in bytes.
    pub file_bytes: u64,
    /// Invitations issued in the name of the address.
    pub invitations: u64,
    /// Reports about the address.
    pub reports: u64,
    /// The number of rooms that only this address owns.
    pub owned: u64,
    /// The first 500 of those rooms.
    pub own_rooms: Vec<String>,
    /// Accounts and rooms that did not respond. The server's log lists them.
    pub failed: u64,
}

impl Operation for BanAddress {
    const METADATA: OperationMetadata =
        OperationMetadata::new("user.ban", AdminRole::Moderate, OperationEffect::Destroys).long_running();
    type Output = BanReport;

    fn target(&self) -> OperationTarget {
        let since = self.since.map(|since| format!("{}{since}", Self::SINCE_DETAIL));
        let flags = [(self.dry_run, Self::DRY_RUN_DETAIL), (self.destroy_rooms, Self::DESTROY_ROOMS_DETAIL)];
        let flags = flags.into_iter().filter(|(is_set, _)| *is_set).map(|(_, flag)| flag.to_owned());
        let detail =
            Some(flags.chain(since).collect::<Vec<_>>().join(", ")).filter(|detail| !detail.is_empty());
        OperationTarget::filtered(self.host.as_deref().map(String::as_str))
            .with_subject(&self.jid)
            .detail(detail)
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<BanReport> {
        let scope = context.scope(self.host.as_ref(), caller)?;
        let scope = scope.as_deref();
        let is_local = origin(context, caller, &self.jid)? == AccountOrigin::Local;
        let mut report = BanReport {
            jid: self.jid.to_string(),
            is_dry_run: self.dry_run,
            is_local,
            ..BanReport::default()
        };
        if is_local {
            self.disable_account(context, caller, &mut report).await?;
        } else if !self.dry_run {
            context.set_banned(rules_name(scope), &self.jid, true).await?;
        }
        // Rooms come first, since more people see those messages.
        for (walk_target, noun) in [(WalkTarget::Rooms, "rooms"), (WalkTarget::Accounts, "accounts")] {
            let mut walk = EntityWalk::new(context, walk_target, scope);
            let mut searched = 0;
            while let Some(page) = walk.next_page().await? {
                let results =
                    join_all(page.iter().map(|owner| self.purge_entity(context, caller, owner))).await;
                for (owner, result) in page.iter().zip(results) {
                    match result {
                        Ok(purged) => report.record_purge(owner, purged),
                        Err(error) => record_failure(&mut report.failed, owner, &error)?,
                    }
                }
                searched += page.len();
                caller.report_progress(format!("searched {searched} {noun}"));
            }
        }
        report.reports = reports::dismiss_about(context, &self.jid, scope, self.dry_run).await?;
        Ok(report)
    }

    fn format_output(&self, report: &BanReport) -> Vec<String> {
        let mut lines = vec![match report.is_dry_run {
            true => format!("dry run: a ban of {} would remove", report.jid),
            false => format!("{} is banned; removed:", report.jid),
        }];
        let mut add = |what: &str, count: String| lines.push(format!("  {what:31}{count}"));
        add("offline messages", report.waiting.to_string());
        add("messages in archives", report.archived.to_string());
        add("contact requests", report.requests.to_string());
        add("  from accounts", report.accounts.to_string());
        add("messages in rooms", report.room_messages.to_string());
        add("  from rooms", report.rooms.to_string());
        if report.is_local {
            add("messages for other servers", report.unsent.to_string());
            add("files", format!("{} ({})", report.files, size(report.file_bytes)));
            add("invitations", report.invitations.to_string());
        }
        add("reports about it", report.reports.to_string());
        if report.owned > 0 {
            let disposition =
                if self.destroy_rooms { "to destroy" } else { "kept unless you pass --destroy-rooms" };
            let disposition =
                if self.destroy_rooms && !report.is_dry_run { "now destroyed" } else { disposition };
            lines.push(format!("rooms that only this address owns, {disposition}: {}", report.owned));
            lines.extend(report.own_rooms.iter().map(|room| format!("  {room}")));
        }
        lines.extend(
            (report.failed > 0)
                .then(|| format!("accounts and rooms that did not respond: {}", report.failed)),
        );
        lines
    }

    fn run_cli(self, cli_session: &mut CliSession) -> Result<(), CliError> {
        match cli_session.call_and_print(&self)?.failed {
            0 => Ok(()),
            _ => Err(CliError::new(
                ControlErrorKind::Fault,
                "some data may not have been removed: run the command again",
            )),
        }
    }
}

impl BanAddress {
    // The words for its options in the audit log, from which a ban is repeated after a restore.
    pub(crate) const DRY_RUN_DETAIL: &str = "dry run";
    pub(crate) const DESTROY_ROOMS_DETAIL: &str = "destroy rooms";
    pub(crate) const SINCE_DETAIL: &str = "since ";

    fn since(&self) -> u64 {
        self.since.map_or(0, |since| since.0)
    }

    /// Disables an account of this server, and removes what it has itself. The account may have been removed before.
    async fn disable_account(
        &self,
        context: &AdminContext,
        caller: &Caller,
        report: &mut BanReport,
    ) -> OperationResult<()> {
        let jid = &self.jid;
        let is_dry_run = self.dry_run;
        // Disabling checks this too, but a dry run does not get there, and invitations are revoked before it.
        drop(context.protect_last_administrator(caller, AffectedAccounts::Account(jid), self.force).await?);
        // Disabling removes them too, but does not count them.
        report.invitations = invitation_list::revoke_all(context, jid, is_dry_run).await?;
        match context.send_command(jid, EntityCommand::Describe).await {
            Ok(_) if is_dry_run => {}
            Ok(_) => drop(
                users::DisableUser {
                    jid: jid.clone(),
                    cause: Some(DisableCause::Banned),
                    reason: self.reason.clone(),
                    force: self.force,
                }
                .run(context, caller)
                .await?,
            ),
            Err(error) if error.kind != ControlErrorKind::NotFound => return Err(error),
            Err(_) if stentor_xmpp::is_guest(jid) => {}
            Err(error) => drop(context.administration.removed_until(jid.0.clone()).await.ok_or(error)?),
        }
        // Its last messages must have arrived before their recipients are searched.
        for attempt in 1..=WALK_ATTEMPTS_MAX {
            let admin_command = AdminCommand::Withhold { since: self.since(), is_dry: is_dry_run };
            let result: WithholdResult =
                context.run_task(&EntityKey::User(jid.0.clone()), admin_command).await?.unwrap_or_default();
            report.unsent += result.dropped;
            if !is_dry_run {
                for domain in result.domains.iter().filter_map(|domain| BareJid::parse(domain).ok()) {
                    let purge_command = PurgeCommand {
                        sender: jid.to_string(),
                        since: self.since(),
                        before: None,
                        retractions: 0,
                        is_dry: is_dry_run,
                    };
                    context
                        .run_task::<PurgeResult>(
                            &EntityKey::Domain(domain),
                            AdminCommand::Purge(purge_command),
                        )
                        .await?;
                }
            }
            if is_dry_run || result.in_flight == 0 {
                break;
            }
            if attempt == WALK_ATTEMPTS_MAX {
                let error = ControlError::internal(
                    "some of the address's messages are still in transit; run the command again in a moment",
                );
                record_failure(&mut report.failed, &EntityKey::User(jid.0.clone()), &error)?;
            }
            sleep(WALK_RETRY_DELAY).await;
        }
        if !is_dry_run {
            report.invitations += invitation_list::revoke_all(context, jid, false).await?;
        }
        // An unavailable S3 server must not prevent the removal of its messages.
        match files::delete_since(context, jid, Duration::from_millis(self.since()), is_dry_run).await {
            Ok((count, bytes)) => {
                report.files = count;
                report.file_bytes = bytes;
            }
            Err(error) => record_failure(&mut report.failed, &EntityKey::User(jid.0.clone()), &error)?,
        }
        Ok(())
    }

    /// Removes the spammer's messages from an account or a room, and destroys the room if the ban asks for that.
    async fn purge_entity(
        &self,
        context: &AdminContext,
        caller: &Caller,
        owner: &EntityKey,
    ) -> OperationResult<PurgeResult> {
        let all = purge_messages(context, owner, &self.jid, self.since(), self.dry_run).await?;
        if all.is_sole_owner && self.destroy_rooms && !self.dry_run {
            match (rooms::DestroyRoom { room: RoomJid(owner.jid().clone()), reason: None })
                .run(context, caller)
                .await
            {
                // A temporary room has ended when the spammer left.
                Err(error) if error.kind != ControlErrorKind::NotFound => return Err(error),
                _ => {}
            }
        }
        Ok(all)
    }
}

impl BanReport {
    fn record_purge(&mut self, owner: &EntityKey, purge_result: PurgeResult) {
        let PurgeResult { waiting, archived, requests, is_sole_owner, .. } = purge_result;
        let has_some = u64::from(waiting + archived + requests > 0);
        if matches!(owner, EntityKey::User(_)) {
            self.accounts += has_some;
            self.waiting += waiting;
            self.archived += archived;
            self.requests += requests;
            return;
        }
        self.rooms += has_some;
        self.room_messages += archived;
        self.owned += u64::from(is_sole_owner);
        if is_sole_owner && self.own_rooms.len() < CONTROL_PAGE_ENTRIES_MAX {
            self.own_rooms.push(owner.jid().to_string());
        }
    }
}
