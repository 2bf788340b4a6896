//! `stentor ldap`: synchronises a domain with its directory now, and shows the result of the last round.

use std::sync::Arc;

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_logins::{LoginTrace, ProviderUserStatus};

use crate::inputs::{AccountJid, DomainInput};
use crate::providers::LimitedProvider;
pub use crate::providers::ldap::LdapSyncReport;
use crate::providers::ldap::{LdapSyncOptions, LdapSyncRound};
use crate::{
    AdminContext, AdminRole, Caller, ControlError, Done, Operation, OperationEffect, OperationMetadata,
    OperationResult, OperationTarget,
};

/// The maximum number of names that a command prints per category. `--json` has more.
const DISPLAYED_MAX: usize = 20;

/// Sync a domain's accounts and groups with its LDAP directory now
///
/// The server also syncs automatically, every `recheck_seconds`. A sync creates, disables and enables
/// accounts, but never deletes an account or a group.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SyncLdap {
    /// The domain, such as example.org
    pub domain: DomainInput,
    /// Only show what would change
    #[arg(long)]
    #[serde(default)]
    pub dry_run: bool,
    /// Accept a result that lacks more accounts or groups than `disable_percent_max`, or in which all groups
    /// are empty
    #[arg(long)]
    #[serde(default)]
    pub force: bool,
    /// Relink every account to the directory entry that now has its name, for example after a move to another
    /// directory
    #[arg(long)]
    #[serde(default)]
    pub relink: bool,
}

impl Operation for SyncLdap {
    const METADATA: OperationMetadata =
        OperationMetadata::new("ldap.sync", AdminRole::Administer, OperationEffect::Changes).long_running();
    type Output = LdapSyncReport;

    fn target(&self) -> OperationTarget {
        let flags = [("dry run", self.dry_run), ("force", self.force), ("relink", self.relink)];
        let flags: Vec<_> = flags.into_iter().filter_map(|(name, is_set)| is_set.then_some(name)).collect();
        OperationTarget::domain(&self.domain).detail((!flags.is_empty()).then(|| flags.join(", ")))
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<LdapSyncReport> {
        let gate = gate(context, &self.domain)?;
        let ldap = gate.ldap().ok_or_else(|| no_directory_error(&self.domain))?;
        context.require_open(&self.domain)?;
        let options = LdapSyncOptions {
            is_dry_run: self.dry_run,
            is_forced: self.force,
            relinks: self.relink,
            progress: caller.progress.as_ref(),
        };
        let report = redact_report(LdapSyncRound::run(context, &self.domain, ldap, options).await, caller);
        match &report.error {
            Some(error) if report.server.is_none() => Err(directory_error(error)),
            Some(error) if !self.dry_run => Err(ControlError::refused(error)),
            _ => Ok(report),
        }
    }

    fn format_output(&self, report: &LdapSyncReport) -> Vec<String> {
        lines(report)
            .into_iter()
            .chain(self.dry_run.then(|| "this was a dry run: nothing has changed".to_owned()))
            .collect()
    }
}

/// Show the result of a domain's last LDAP sync
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ShowLdapStatus {
    /// The domain, such as example.org
    pub domain: DomainInput,
}

impl Operation for ShowLdapStatus {
    const METADATA: OperationMetadata =
        OperationMetadata::new("ldap.status", AdminRole::Read, OperationEffect::Reads);
    type Output = LdapSyncReport;

    fn target(&self) -> OperationTarget {
        OperationTarget::domain(&self.domain)
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<LdapSyncReport> {
        gate(context, &self.domain)?;
        let none =
            || ControlError::not_found("no sync has finished yet").with_hint("`stentor ldap sync` runs one");
        LdapSyncReport::load_last(context, &self.domain)
            .await?
            .map(|report| redact_report(report, caller))
            .ok_or_else(none)
    }

    fn format_output(&self, report: &LdapSyncReport) -> Vec<String> {
        lines(report)
    }
}

/// Relink an account to the directory entry that now has its name
///
/// That person gets all of the account's data. Use this for somebody whose entry was deleted and created
/// again.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RelinkLdapAccount {
    /// The account's address
    pub jid: AccountJid,
}

impl Operation for RelinkLdapAccount {
    const METADATA: OperationMetadata =
        OperationMetadata::new("ldap.relink", AdminRole::Administer, OperationEffect::Changes).long_running();
    type Output = Done;

    fn target(&self) -> OperationTarget {
        OperationTarget::account(&self.jid)
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult {
        let jid = &self.jid.0;
        let domain = self.jid.domain();
        let gate = gate(context, domain)?;
        if context.providers.external_state(jid).await?.is_none() {
            return Err(ControlError::not_found(format!("there is no account {jid}"))
                .with_hint("`stentor user list` shows the accounts"));
        }
        let status =
            gate.account_status(jid.local().unwrap_or_default(), domain, &mut LoginTrace::default()).await;
        match status.map_err(|why| directory_error(&caller.redact_provider_reason(why)))? {
            ProviderUserStatus::Enabled(person) => context.providers.relink(jid, &person).await.and(Done::OK),
            ProviderUserStatus::Disabled(why) => {
                Err(ControlError::refused(caller.redact_provider_reason(why)))
            }
            ProviderUserStatus::Unknown => Err(no_directory_error(domain)),
        }
    }

    fn format_output(&self, _: &Done) -> Vec<String> {
        vec!["the account is now linked to the directory entry with its name".to_owned()]
    }
}

/// Hides the operator's servers from a caller that is limited to one domain.
fn redact_report(mut report: LdapSyncReport, caller: &Caller) -> LdapSyncReport {
    match &mut report.server {
        Some(server) if caller.domain.is_some() => "the directory".clone_into(server),
        Some(_) => {}
        None => report.error = report.error.map(|error| caller.redact_provider_reason(error)),
    }
    report
}

/// The provider of a domain that has a directory.
fn gate(context: &AdminContext, domain: &str) -> OperationResult<Arc<LimitedProvider>> {
    context.require_served(domain)?;
    context
        .providers
        .for_domain(domain)
        .filter(|provider| provider.ldap().is_some())
        .ok_or_else(|| no_directory_error(domain))
}

fn directory_error(reason: &str) -> ControlError {
    let reason = stentor_jobs::without_final_period(reason);
    ControlError::unavailable(format!(
        "{reason}. Check the LDAP server and the login.ldap settings with `stentor check login JID`, and try \
         again"
    ))
}

fn no_directory_error(domain: &str) -> ControlError {
    ControlError::not_configured(format!(
        "{domain} has no directory: its login.provider is not \"ldap\". Choose a domain that uses LDAP"
    ))
}

fn lines(report: &LdapSyncReport) -> Vec<String> {
    let line = |label: &str, value: &dyn std::fmt::Display| format!("{:<16}{value}", format!("{label}:"));
    let seconds = report.milliseconds as f64 / 1_000.0;
    let mut lines = vec![line("ended", &format!("{}, after {seconds:.1} seconds", report.ended))];
    if let Some(server) = &report.server {
        lines.extend([line("server", server), line("people", &report.people)]);
    }
    for (label, names) in [
        ("created", &report.created),
        ("linked", &report.linked),
        ("enabled", &report.enabled),
        ("disabled", &report.disabled),
        ("groups", &report.groups),
        ("groups changed", &report.groups_changed),
        ("groups missing", &report.groups_removed),
        ("problems", &report.problems),
    ] {
        if names.count > 0 {
            lines.push(line(label, &names.count));
            lines.extend(names.first.iter().take(DISPLAYED_MAX).map(|name| format!("  {name}")));
            let more = names.count.saturating_sub(DISPLAYED_MAX as u64);
            lines.extend((more > 0).then(|| format!("  and {more} more")));
        }
    }
    lines.extend(report.warnings.iter().map(|warning| line("warning", warning)));
    lines.extend(report.error.iter().map(|error| line("error", error)));
    lines
}
