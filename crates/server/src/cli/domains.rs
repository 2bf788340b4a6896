//! `stentor domain`: adds, lists, closes and removes domains while the server runs.

use clap::Subcommand;
use stentor_config::DEFAULT_PROFILE;

use super::accounts::{done, unexpected};
use super::arguments::domain;
use super::output::{Failure, Output, table};
use crate::control::{
    ControlClient, ControlRequest, ControlResponse, DomainAction, DomainEntry, DomainOrder,
};
use crate::limits::DOMAINS_AT_ONCE_MAX;

/// `stentor domain`
#[derive(Debug, Subcommand)]
pub enum DomainCommand {
    /// Serve further domains, at all members of a cluster
    ///
    /// The domains are stored with the accounts. Their settings and the names of their certificate files come from a
    /// profile in the configuration.
    Add {
        /// The domains, such as example.org
        #[arg(value_name = "DOMAIN", required = true, value_parser = domain)]
        domains: Vec<String>,
        /// The name of a profile in the configuration
        #[arg(long, value_name = "NAME", default_value = DEFAULT_PROFILE)]
        profile: String,
        /// Domains with the same tenant share their directories of rooms and nodes. The hosts of the configuration have
        /// the tenant "operator". Without this option, each domain is a tenant by itself
        #[arg(long, value_name = "NAME")]
        tenant: Option<String>,
    },
    /// List the domains
    List,
    /// Close a domain: end its sessions, and refuse logins and messages to it. Its data stays
    Close {
        /// The domain
        #[arg(value_parser = domain)]
        domain: String,
    },
    /// Open a closed domain again
    Open {
        /// The domain
        #[arg(value_parser = domain)]
        domain: String,
    },
    /// Close a domain, and erase all its accounts, rooms, nodes and files. This cannot be undone
    ///
    /// Messages that its users have sent are delivered first. Senders of messages that wait for its users get an error.
    /// The server does this in the background, and continues after a restart.
    Remove {
        /// The domain
        #[arg(value_parser = domain)]
        domain: String,
        /// Wait until the data is erased
        #[arg(long)]
        wait: bool,
    },
}

pub(super) fn run(
    command: DomainCommand,
    client: &mut ControlClient,
    output: &Output,
) -> Result<(), Failure> {
    let (domain, action, text) = match command {
        DomainCommand::Add { domains, profile, tenant } => {
            return add(client, DomainOrder { domains, profile, tenant }, output);
        }
        DomainCommand::List => return list(client, output),
        DomainCommand::Close { domain } => (domain, DomainAction::Close, "the domain is closed"),
        DomainCommand::Open { domain } => (domain, DomainAction::Open, "the domain is open"),
        DomainCommand::Remove { domain, wait: true } => {
            (domain, DomainAction::Remove { wait: true }, "the domain is removed")
        }
        DomainCommand::Remove { domain, wait: false } => {
            let text = "the domain is closed; `stentor domain list` shows it until its data is erased";
            (domain, DomainAction::Remove { wait: false }, text)
        }
    };
    done(client, &ControlRequest::Domain { domain, action }, text, output)
}

fn add(client: &mut ControlClient, order: DomainOrder, output: &Output) -> Result<(), Failure> {
    let DomainOrder { domains, profile, tenant } = order;
    for (number, portion) in domains.chunks(DOMAINS_AT_ONCE_MAX).enumerate() {
        let order =
            DomainOrder { domains: portion.to_vec(), profile: profile.clone(), tenant: tenant.clone() };
        match client.ask(&ControlRequest::DomainAdd(order)).map_err(Failure::from) {
            Ok(ControlResponse::DomainsAdded(warnings)) => {
                warnings.iter().for_each(|text| output.warning(text, None))
            }
            Ok(other) => return Err(unexpected(&other)),
            Err(failure) if number == 0 => return Err(failure),
            Err(failure) => {
                let message = format!(
                    "{}\nthe first {} domains were added",
                    failure.message,
                    number * DOMAINS_AT_ONCE_MAX
                );
                return Err(Failure { message, ..failure });
            }
        }
    }
    let text = match domains.len() {
        1 => "the domain is added".to_owned(),
        count => format!("{count} domains are added"),
    };
    output.print(&serde_json::json!({ "done": true }), |_| vec![text])
}

/// All domains of the server.
pub(super) fn all(client: &mut ControlClient) -> Result<Vec<DomainEntry>, Failure> {
    let mut domains: Vec<DomainEntry> = Vec::new();
    loop {
        let after = domains.last().map(|entry| entry.domain.clone());
        match client.ask(&ControlRequest::DomainList { after })? {
            ControlResponse::Domains(page) => {
                let is_last = !page.has_more || page.entries.is_empty();
                domains.extend(page.entries);
                if is_last {
                    return Ok(domains);
                }
            }
            other => return Err(unexpected(&other)),
        }
    }
}

fn list(client: &mut ControlClient, output: &Output) -> Result<(), Failure> {
    let row = |entry: &DomainEntry| {
        let state =
            entry.step.as_ref().map_or_else(|| entry.state.clone(), |step| format!("{} {step}", entry.state));
        let or = |name: &Option<String>, other: &str| name.as_deref().unwrap_or(other).to_owned();
        vec![entry.domain.clone(), state, or(&entry.profile, "[[host]]"), or(&entry.tenant, "-")]
    };
    output.print(&all(client)?, |domains| {
        table(&["DOMAIN", "STATE", "PROFILE", "TENANT"], &domains.iter().map(row).collect::<Vec<_>>())
    })
}
