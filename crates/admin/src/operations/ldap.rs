//! `stentor ldap`: follows a domain's directory now, and shows the last round.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_logins::Provider;

use crate::directory::{Options, Report, Round};
use crate::inputs::Domain;
use crate::{About, Answer, Caller, Context, ControlError, Effect, Operation, Role, Target};

/// The names of each kind that a command prints. `--json` has more.
const SHOWN_MAX: usize = 20;

/// Make the accounts and groups of a domain follow its directory now
///
/// The server also does this by itself, every `recheck_seconds`. It creates, disables and enables accounts, and never
/// removes one.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Synchronise {
    /// The domain, such as example.org
    pub domain: Domain,
    /// Only show what would change
    #[arg(long)]
    #[serde(default)]
    pub dry_run: bool,
    /// Disable more accounts than `disable_percent_max` allows, and remove the groups if the directory has none
    #[arg(long)]
    #[serde(default)]
    pub force: bool,
}

impl Operation for Synchronise {
    const ABOUT: About = About::new("ldap.sync", Role::Administer, Effect::Changes).long();
    type Output = Report;

    fn target(&self) -> Target {
        let detail = if self.dry_run { Some("dry run") } else { self.force.then_some("forced") };
        Target::domain(&self.domain).detail(detail.map(str::to_owned))
    }

    async fn run(self, context: &Context, caller: &Caller) -> Answer<Report> {
        let provider = provider(context, &self.domain)?;
        let Provider::Ldap(ldap) = provider.provider() else { return Err(no_directory(&self.domain)) };
        context.expect_open(&self.domain)?;
        let options = Options { is_dry_run: self.dry_run, is_forced: self.force, caller: Some(caller) };
        let report = Round::run(context, &self.domain, ldap, options).await;
        match &report.error {
            Some(error) if report.server.is_none() => Err(ControlError::unavailable(error)),
            Some(error) if !self.dry_run => Err(ControlError::refused(error)),
            _ => Ok(report),
        }
    }

    fn lines(&self, report: &Report) -> Vec<String> {
        lines(report).into_iter().chain(self.dry_run.then(|| "this was a dry run: nothing has changed".to_owned())).collect()
    }
}

/// Show the last round in which a domain followed its directory
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Status {
    /// The domain, such as example.org
    pub domain: Domain,
}

impl Operation for Status {
    const ABOUT: About = About::new("ldap.status", Role::Read, Effect::Reads);
    type Output = Report;

    fn target(&self) -> Target {
        Target::domain(&self.domain)
    }

    async fn run(self, context: &Context, _: &Caller) -> Answer<Report> {
        if !matches!(provider(context, &self.domain)?.provider(), Provider::Ldap(_)) {
            return Err(no_directory(&self.domain));
        }
        let none = || ControlError::not_found("no round has ended yet; `stentor ldap sync` runs one");
        Report::last(context, &self.domain).await?.ok_or_else(none)
    }

    fn lines(&self, report: &Report) -> Vec<String> {
        lines(report)
    }
}

fn no_directory(domain: &str) -> ControlError {
    ControlError::not_configured(format!("{domain} has no directory: its login.provider is not \"ldap\""))
}

fn lines(report: &Report) -> Vec<String> {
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
        ("groups removed", &report.groups_removed),
        ("problems", &report.problems),
    ] {
        if names.count > 0 {
            lines.push(line(label, &names.count));
            lines.extend(names.first.iter().take(SHOWN_MAX).map(|name| format!("  {name}")));
            let more = names.count.saturating_sub(SHOWN_MAX as u64);
            lines.extend((more > 0).then(|| format!("  and {more} more")));
        }
    }
    lines.extend(report.error.iter().map(|error| line("error", error)));
    lines
}
