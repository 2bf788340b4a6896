//! `stentor announce`: a message from the server to all accounts, to a group, or to those online.

use clap::Args;
use futures_util::future::join_all;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_engine::EntityKey;
use stentor_entity_core::admin_tasks::{AdminCommand, Announcement, AnnouncementOutcome};
use stentor_xmpp::BareJid;
use tokio::time::{Instant, sleep_until};

use crate::cli::plural;
use crate::inputs::{DomainInput, GroupJid};
use crate::limits::{ANNOUNCEMENT_BYTES_MAX, ANNOUNCEMENT_INTERVAL, WALK_PAGE_SIZE};
use crate::walk::{EntityWalk, WalkTarget, record_failure};
use crate::{
    AdminContext, AdminRole, Caller, ControlError, Operation, OperationEffect, OperationMetadata,
    OperationResult, OperationTarget,
};

/// Send an announcement from the server to all accounts, to a group, or only to those who are online
///
/// An account receives the same text only once in 24 hours, so it is safe to repeat an announcement after an
/// interruption.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SendAnnouncement {
    /// The text of the message
    #[schemars(extend("format" = "textarea"), example = &"The server restarts at 22:00 UTC.")]
    pub text: String,
    /// Send only to the accounts of this domain
    #[arg(long)]
    pub host: Option<DomainInput>,
    /// Send only to the members of this group
    #[arg(long)]
    pub group: Option<GroupJid>,
    /// Send only to accounts that are online
    #[arg(long)]
    #[serde(default)]
    pub online: bool,
    /// A deduplication key. Use a new key to send the same text again
    #[arg(long)]
    pub key: Option<String>,
}

/// The accounts that an announcement has reached.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Reach")]
pub struct AnnouncementReport {
    /// Accounts that received the announcement.
    pub sent: u64,
    /// Accounts that had already received it.
    pub repeated: u64,
    /// Accounts whose offline storage is full.
    pub refused: u64,
    /// Accounts that did not respond. The server's log lists them.
    pub failed: u64,
}

impl AnnouncementReport {
    /// Sends an announcement to a page of accounts, and counts the outcomes. It takes its time, to limit the load.
    async fn send_to(
        &mut self,
        context: &AdminContext,
        caller: &Caller,
        accounts: &[EntityKey],
        announcement: &AdminCommand,
    ) -> OperationResult<()> {
        let earliest = Instant::now() + ANNOUNCEMENT_INTERVAL * accounts.len() as u32;
        let results =
            join_all(accounts.iter().map(|account| context.run_task(account, announcement.clone()))).await;
        for (account, result) in accounts.iter().zip(results) {
            match result {
                Ok(Some(AnnouncementOutcome::Sent)) => self.sent += 1,
                Ok(Some(AnnouncementOutcome::Repeated)) => self.repeated += 1,
                Ok(Some(AnnouncementOutcome::Refused)) => self.refused += 1,
                Ok(Some(AnnouncementOutcome::Offline) | None) => {}
                Err(error) => record_failure(&mut self.failed, account, &error)?,
            }
        }
        caller.report_progress(format!("sent to {}", plural(self.sent + self.repeated, "account")));
        sleep_until(earliest).await;
        Ok(())
    }
}

async fn members_of(context: &AdminContext, group: &GroupJid) -> OperationResult<Vec<EntityKey>> {
    let stored = context.group(group).await?;
    let accounts =
        stored.listed_members().filter_map(|(local, _)| BareJid::new(Some(local), group.domain()).ok());
    Ok(accounts.map(EntityKey::User).collect())
}

/// The text of a message from the server, with plain ends of lines. `what` names it in the error.
pub(super) fn validate_text(what: &str, text: &str) -> OperationResult<String> {
    let text = text.replace("\r\n", "\n");
    let is_refused = |character: char| {
        (character.is_control() && !matches!(character, '\n' | '\t'))
            || matches!(character, '\u{fffe}' | '\u{ffff}')
    };
    if text.trim().is_empty() || text.len() > ANNOUNCEMENT_BYTES_MAX || text.contains(is_refused) {
        let message =
            format!("{what} must be 1 to {ANNOUNCEMENT_BYTES_MAX} bytes long, without control characters");
        return Err(ControlError::refused(message));
    }
    Ok(text)
}

impl Operation for SendAnnouncement {
    const METADATA: OperationMetadata =
        OperationMetadata::new("announce", AdminRole::Administer, OperationEffect::Changes).long_running();
    type Output = AnnouncementReport;

    fn target(&self) -> OperationTarget {
        let online = self.online.then(|| "online".to_owned());
        match &self.group {
            Some(group) => OperationTarget::domain(group.domain())
                .detail(online.map_or_else(|| group.to_string(), |online| format!("{group}: {online}"))),
            None => OperationTarget::filtered(self.host.as_deref().map(String::as_str)).detail(online),
        }
    }

    fn validate(&self) -> OperationResult<()> {
        match (&self.group, &self.host) {
            (Some(group), Some(host)) if group.domain() != host.as_str() => {
                Err(ControlError::bad_request(format!("{group} is not in the domain {host}")))
            }
            _ => Ok(()),
        }
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<AnnouncementReport> {
        let scope = match &self.group {
            Some(group) => Some(group.domain().to_owned()),
            None => context.scope(self.host.as_ref(), caller)?,
        };
        if let Some(domain) = &scope {
            context.require_open(domain)?;
        }
        let text = validate_text("an announcement", &self.text)?;
        let admin_command = AdminCommand::Announce(Announcement::new(
            text,
            self.key.as_deref().unwrap_or_default(),
            self.online,
        ));
        let mut report = AnnouncementReport::default();
        if let Some(group) = &self.group {
            for accounts in members_of(context, group).await?.chunks(WALK_PAGE_SIZE) {
                report.send_to(context, caller, accounts, &admin_command).await?;
            }
            return Ok(report);
        }
        let mut walk = EntityWalk::new(
            context,
            if self.online { WalkTarget::Loaded } else { WalkTarget::Accounts },
            scope.as_deref(),
        );
        while let Some(accounts) = walk.next_page().await? {
            report.send_to(context, caller, &accounts, &admin_command).await?;
        }
        Ok(report)
    }

    fn format_output(&self, report: &AnnouncementReport) -> Vec<String> {
        let others = [
            (report.repeated, "already received"),
            (report.refused, "inbox is full"),
            (report.failed, "did not respond"),
        ];
        let others =
            others.iter().filter(|(count, _)| *count > 0).map(|(count, what)| format!("{what}: {count}"));
        [format!("accounts reached: {}", report.sent)].into_iter().chain(others).collect()
    }

    fn failure(&self, report: &AnnouncementReport) -> Option<ControlError> {
        (report.failed > 0).then(|| {
            ControlError::internal("some accounts did not respond: run the command again to reach them")
        })
    }
}
