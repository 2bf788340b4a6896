//! `stentor domain`: adds, lists, closes and removes domains while the server runs. Only a caller with rights for the
//! whole server may change them.

use std::collections::BTreeSet;
use std::time::SystemTime;

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_config::{DEFAULT_PROFILE, certificate_problems, is_label};
use stentor_entity_core::{DomainState, RemovalStep, VirtualHost};
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use crate::cli::{CliError, CliSession, plural, table};
use crate::domains::{DomainAddition, state_name};
use crate::inputs::DomainInput;
use crate::last_administrator::AffectedAccounts;
use crate::limits::{CONTROL_PAGE_ENTRIES_MAX, DOMAIN_RETRY_DELAY, DOMAINS_PER_CHANGE_MAX};
use crate::target::AuditedDomain;
use crate::{
    AdminContext, AdminRole, Caller, ControlError, Done, Operation, OperationEffect, OperationMetadata,
    OperationResult, OperationTarget, ResultPage,
};

/// Add domains, on all cluster members
///
/// The domains are kept in the store. Their settings and the paths of their certificate files come from a
/// profile in the configuration.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct AddDomain {
    /// The domains, such as example.org
    #[arg(value_name = "DOMAIN", required = true)]
    #[schemars(length(min = 1, max = DOMAINS_PER_CHANGE_MAX))]
    pub domains: Vec<DomainInput>,
    /// The name of a profile in the configuration
    #[arg(long, value_name = "NAME", default_value = DEFAULT_PROFILE)]
    #[serde(default = "default_profile")]
    pub profile: String,
    /// Domains with the same tenant share their directories of rooms and nodes. Hosts in the configuration
    /// file belong to the tenant "operator". Without this option, each domain is its own tenant
    #[arg(long, value_name = "NAME")]
    pub tenant: Option<String>,
}

fn default_profile() -> String {
    DEFAULT_PROFILE.to_owned()
}

/// Domains that were added.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Added")]
pub struct DomainCreationReport {
    /// Warnings about their certificates.
    pub warnings: Vec<String>,
}

impl Operation for AddDomain {
    const METADATA: OperationMetadata =
        OperationMetadata::new("domain.add", AdminRole::Administer, OperationEffect::Changes)
            .long_running()
            .global();
    type Output = DomainCreationReport;

    fn target(&self) -> OperationTarget {
        if let [domain] = self.domains.as_slice() {
            return domain_target(domain).with_audited_domain(AuditedDomain::Named(domain.0.clone()));
        }
        let names: Vec<_> = self.domains.iter().map(|domain| domain.as_str()).collect();
        OperationTarget::server().detail(names.join(", "))
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<DomainCreationReport> {
        let Some(profile) = context.config().profile(&self.profile).cloned() else {
            let message = format!(
                "the configuration has no [[profile]] with the name {}; check the name, or add the profile",
                self.profile
            );
            return Err(ControlError::not_found(message));
        };
        if !(1..=DOMAINS_PER_CHANGE_MAX).contains(&self.domains.len()) {
            return Err(ControlError::bad_request(format!(
                "a request can add 1 to {DOMAINS_PER_CHANGE_MAX} domains"
            )));
        }
        if self.tenant.as_deref().is_some_and(|tenant| !is_label(tenant)) {
            return Err(ControlError::bad_request(
                "a tenant name must consist of 1 to 63 lower-case letters, digits and -",
            ));
        }
        let mut domains: Vec<_> = self.domains.into_iter().map(|domain| domain.0).collect();
        let mut seen = BTreeSet::new();
        if let Some(repeated) = domains.iter().find(|domain| !seen.insert(String::clone(domain))) {
            return Err(ControlError::bad_request(format!(
                "{repeated} is listed twice; name each domain once"
            )));
        }
        let addition =
            DomainAddition { domains: &domains, profile: &profile.name, tenant: self.tenant.as_deref() };
        context.catalog_sync.add(addition).await?;
        // These need no files.
        domains.retain(|domain| !profile.settings.acme && !context.keystore.has_certificate(domain));
        let check = move || {
            let problem = |domain: &String| {
                let first = certificate_problems(&profile.host_config(domain), SystemTime::now())
                    .into_iter()
                    .next()?;
                let warning = format!("clients may refuse the certificate of {domain}: {first}");
                Some(warning)
            };
            domains.iter().filter_map(problem).collect()
        };
        Ok(DomainCreationReport { warnings: spawn_blocking(check).await.unwrap_or_default() })
    }

    fn format_output(&self, report: &DomainCreationReport) -> Vec<String> {
        let text = match self.domains.len() {
            1 => "the domain is added".to_owned(),
            count => format!("{count} domains are added"),
        };
        report.warnings.iter().cloned().chain([text]).collect()
    }

    /// Sends any number of domains, in batches.
    fn run_cli(self, cli_session: &mut CliSession) -> Result<(), CliError> {
        for (number, batch) in self.domains.chunks(DOMAINS_PER_CHANGE_MAX).enumerate() {
            let batch =
                Self { domains: batch.to_vec(), profile: self.profile.clone(), tenant: self.tenant.clone() };
            match cli_session.call(&batch) {
                Ok(report) => {
                    for text in &report.warnings {
                        cli_session.output.print_warning(text, None);
                    }
                }
                Err(error) if number == 0 => return Err(error),
                Err(error) => {
                    let count = number * DOMAINS_PER_CHANGE_MAX;
                    let message = format!(
                        "{}\nadded before the error: the first {}",
                        error.message,
                        plural(count, "domain")
                    );
                    return Err(CliError { message, ..error });
                }
            }
        }
        cli_session
            .output
            .print(&Done::OK?, |_| self.format_output(&DomainCreationReport { warnings: Vec::new() }))
    }
}

/// List the domains
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ListDomains {
    /// The last domain of the previous page. The first page begins with the hosts from the configuration file
    #[arg(skip)]
    pub after: Option<String>,
}

/// A domain in a list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DomainEntry {
    /// The domain's name.
    pub domain: String,
    /// `adding`, `open`, `closed` or `removing`.
    pub state: String,
    /// The kind of data that the removal is erasing: `accounts`, `rooms`, `nodes` or `services`.
    pub step: Option<String>,
    /// The name of the domain's profile. `null` for a host of the configuration.
    pub profile: Option<String>,
    /// The name of the domain's tenant. `null` if the domain is its own tenant.
    pub tenant: Option<String>,
}

impl Operation for ListDomains {
    const METADATA: OperationMetadata =
        OperationMetadata::new("domain.list", AdminRole::Read, OperationEffect::Reads);
    type Output = ResultPage<DomainEntry>;

    fn target(&self) -> OperationTarget {
        OperationTarget::filtered(None)
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<Self::Output> {
        let hosts = context.hosts();
        let after = self.after.as_deref();
        if let Some(own) = &caller.domain {
            let served = if after.is_none() { hosts.domains.host(own) } else { None };
            let entries = served.map(|served| entry(served.host));
            return Ok(ResultPage::new(entries.into_iter().collect(), false));
        }
        let mut entries = Vec::new();
        if after.is_none() {
            entries.extend(hosts.domains.configured().map(|served| entry(served.host)));
        }
        let mut stored = hosts.domains.stored_after(after.unwrap_or_default());
        entries.extend(stored.by_ref().take(CONTROL_PAGE_ENTRIES_MAX).map(|host| entry(host)));
        Ok(ResultPage::new(entries, stored.next().is_some()))
    }

    fn format_output(&self, page: &Self::Output) -> Vec<String> {
        let row = |entry: &DomainEntry| {
            let state = entry
                .step
                .as_ref()
                .map_or_else(|| entry.state.clone(), |step| format!("{} {step}", entry.state));
            let or = |name: &Option<String>, other: &str| name.as_deref().unwrap_or(other).to_owned();
            vec![entry.domain.clone(), state, or(&entry.profile, "[[host]]"), or(&entry.tenant, "-")]
        };
        table(&["DOMAIN", "STATE", "PROFILE", "TENANT"], &page.entries.iter().map(row).collect::<Vec<_>>())
    }

    fn run_cli(self, cli_session: &mut CliSession) -> Result<(), CliError> {
        cli_session.print_all_pages(self, advance)
    }
}

fn advance(list: &mut ListDomains, last: &DomainEntry) {
    list.after = Some(last.domain.clone());
}

/// All domains of the server.
pub(crate) fn all(cli_session: &mut CliSession) -> Result<Vec<DomainEntry>, CliError> {
    cli_session.fetch_all_pages(&mut ListDomains { after: None }, advance)
}

/// Close a domain: disconnect its users, and refuse logins and messages to it. Its data is kept
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CloseDomain {
    /// The domain
    pub domain: DomainInput,
    /// Proceed even if the domain has the last administrator of the server
    #[arg(long)]
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub force: bool,
}

impl Operation for CloseDomain {
    const METADATA: OperationMetadata =
        OperationMetadata::new("domain.close", AdminRole::Administer, OperationEffect::Changes)
            .long_running()
            .global();
    type Output = Done;

    fn target(&self) -> OperationTarget {
        domain_target(&self.domain)
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult {
        let _guard = context
            .protect_last_administrator(caller, AffectedAccounts::Domain(&self.domain), self.force)
            .await?;
        context.catalog_sync.close(&self.domain).await.and(Done::OK)
    }

    fn format_output(&self, _: &Done) -> Vec<String> {
        vec!["the domain is closed".to_owned()]
    }
}

/// Open a closed domain again
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ReopenDomain {
    /// The domain
    pub domain: DomainInput,
}

impl Operation for ReopenDomain {
    const METADATA: OperationMetadata =
        OperationMetadata::new("domain.open", AdminRole::Administer, OperationEffect::Changes)
            .long_running()
            .global();
    type Output = Done;

    fn target(&self) -> OperationTarget {
        domain_target(&self.domain)
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult {
        context.catalog_sync.open(&self.domain).await.and(Done::OK)
    }

    fn format_output(&self, _: &Done) -> Vec<String> {
        vec!["the domain is open".to_owned()]
    }
}

/// Close a domain, and erase all its accounts, rooms, nodes and files. This cannot be undone
///
/// Messages that the domain's users have sent are delivered first. Senders of undelivered offline messages
/// get an error. The removal runs in the background, and continues after a restart.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RemoveDomain {
    /// The domain
    pub domain: DomainInput,
    /// Wait until the data is erased
    #[arg(long)]
    #[serde(default)]
    pub wait: bool,
    /// Proceed even if the domain has the last administrator of the server
    #[arg(long)]
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub force: bool,
}

impl Operation for RemoveDomain {
    const METADATA: OperationMetadata =
        OperationMetadata::new("domain.remove", AdminRole::Administer, OperationEffect::Destroys)
            .long_running()
            .global();
    type Output = Done;

    fn target(&self) -> OperationTarget {
        domain_target(&self.domain)
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult {
        let guard = context
            .protect_last_administrator(caller, AffectedAccounts::Domain(&self.domain), self.force)
            .await?;
        context.catalog_sync.remove(&self.domain).await?;
        drop(guard);
        let state = || Some(context.hosts().domains.stored_host(&self.domain)?.state);
        while self.wait && matches!(state(), Some(DomainState::Removing(_))) {
            sleep(DOMAIN_RETRY_DELAY).await;
        }
        Done::OK
    }

    fn format_output(&self, _: &Done) -> Vec<String> {
        let closed = "the domain is closed; `stentor domain list` shows it until its data is erased";
        vec![if self.wait { "the domain is removed" } else { closed }.to_owned()]
    }
}

/// The target of a change to one domain. It needs rights for the whole server, and is in the domain's audit log if
/// the domain exists.
fn domain_target(domain: &DomainInput) -> OperationTarget {
    OperationTarget::server()
        .with_audited_domain(AuditedDomain::HostOf(domain.0.clone()))
        .detail(domain.0.clone())
}

fn entry(host: &VirtualHost) -> DomainEntry {
    let step = match host.state {
        DomainState::Removing(RemovalStep::Accounts) => Some("accounts"),
        DomainState::Removing(RemovalStep::Rooms) => Some("rooms"),
        DomainState::Removing(RemovalStep::Nodes) => Some("nodes"),
        DomainState::Removing(RemovalStep::Services) => Some("services"),
        _ => None,
    };
    DomainEntry {
        domain: host.domain.to_string(),
        state: state_name(host.state).to_owned(),
        step: step.map(str::to_owned),
        profile: host.profile_name().map(str::to_owned),
        tenant: host.tenant.as_deref().map(str::to_owned),
    }
}
