//! The domains in the sources of an import, and the settings that they need here.

use parking_lot::Mutex;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stentor_admin::ControlErrorKind;
use stentor_admin::cli::{CliError, CliSession};
use stentor_admin::inputs::DomainInput;
use stentor_admin::operations::data::transfer::{
    DescribeImportDomain, DomainImportSettings, RecordKeylessAccounts,
};
use stentor_entities::DryRun;
use stentor_entity_core::{ArchiveRetention, HostProfile, Hosts, UserLimits};
use stentor_transfer::{TransferCredentials, TransferOwner};

use super::server::call;

/// The hash functions of SCRAM, the strongest first.
const HASHES: [&str; 3] = ["SHA-512", "SHA-256", "SHA-1"];
const PLAIN: &str = "PLAIN";

/// A domain of accounts, rooms or nodes in a source.
pub(super) struct SourceDomain {
    pub facts: DomainImportSettings,
    /// True if the server has the domain, in the same role.
    pub is_served: bool,
    /// The host settings for dry runs.
    pub hosts: Arc<Hosts>,
    /// The hash functions for which some account has no keys.
    missing_hashes: Mutex<BTreeSet<&'static str>>,
}

impl SourceDomain {
    /// Records which hash functions an account has no keys for. A plaintext password gets keys for all of them.
    pub(super) fn record_credentials(&self, credentials: &TransferCredentials) {
        if credentials.password.is_none() && !credentials.keys.is_empty() {
            self.missing_hashes
                .lock()
                .extend(HASHES.into_iter().filter(|hash| !credentials.keys.contains_key(*hash)));
        }
    }

    /// Returns the `mechanisms` setting that the domain needs so that all clients can log in, if it lacks it.
    fn mechanisms(&self) -> Option<String> {
        let usable = usable_mechanisms(&self.facts.mechanisms, &self.missing_hashes.lock())?;
        // A domain only leaves mechanisms out. It never offers one that the operator has not allowed.
        let is_allowed = usable.iter().all(|name| self.facts.mechanisms.contains(name));
        if self.facts.adapts_mechanisms && is_allowed {
            return None;
        }
        Some(format!("mechanisms = {usable:?}"))
    }
}

/// Removes the SCRAM mechanisms whose keys are missing from the `offered` ones, and keeps the others, such as PLAIN.
/// `None` if there is nothing to remove.
fn usable_mechanisms(offered: &[String], missing_hashes: &BTreeSet<&str>) -> Option<Vec<String>> {
    let lacks_keys =
        |name: &String| name.strip_prefix("SCRAM-").is_some_and(|hash| missing_hashes.contains(hash));
    if !offered.iter().any(lacks_keys) {
        return None;
    }
    let mut usable: Vec<String> = offered.iter().filter(|name| !lacks_keys(name)).cloned().collect();
    if !usable.iter().any(|name| name.starts_with("SCRAM-")) {
        // Without any keys in common, only PLAIN works for all accounts.
        let common = HASHES.into_iter().find(|hash| !missing_hashes.contains(hash));
        let replacement = common.map_or(PLAIN.to_owned(), |hash| format!("SCRAM-{hash}"));
        if !usable.contains(&replacement) {
            usable.push(replacement);
        }
    }
    Some(usable)
}

/// The days for which a domain has the messages that link to files. For ever counts as the longest `keep_days`.
fn message_days(facts: &DomainImportSettings) -> u64 {
    match facts.archive_days {
        Some(0) | None => stentor_config::UploadConfig::default().keep_days,
        Some(days) => days.into(),
    }
}

fn domain_role(owner: &TransferOwner) -> &'static str {
    match owner {
        TransferOwner::Account(_) | TransferOwner::Host(_) | TransferOwner::Group(_) => "accounts",
        TransferOwner::Room(_) => "rooms",
        TransferOwner::Node { .. } => "nodes",
    }
}

/// Returns the name of the setting for the domain of a service of rooms or nodes.
fn service_key(role: &str) -> &'static str {
    if role == "rooms" { "rooms_domain" } else { "pubsub_domain" }
}

/// Describes a host that exists only to have this service.
fn further_host(role: &str, service: &str) -> String {
    let key = service_key(role);
    format!(
        "a further [[host]] with domain = \"host.{service}\" and {key} = \"{service}\", and a certificate for both"
    )
}

/// Describes the section that has the settings of a stored domain.
fn profile_section(profile: &str, host: &str) -> String {
    format!("the [[profile]] \"{profile}\" of {host}")
}

/// Describes the setting for a service at a subdomain of the stored domain `host`, which has no `[[host]]`.
fn stored_service_setting(role: &str, service: &str, host: &str, profile: &str) -> String {
    let section = profile_section(profile, host);
    let label = service.split_once('.').filter(|(_, parent)| *parent == host).map(|(label, _)| label);
    match (role, label) {
        ("rooms", Some("rooms")) => format!("rooms = true in {section}"),
        ("nodes", Some("pubsub")) => format!("pubsub = true in {section}"),
        ("nodes", Some(label)) => format!(
            "\"{label}.{{domain}}\" after \"pubsub.{{domain}}\" in the list pubsub_domain in {section}"
        ),
        _ => format!(
            "{}, since the stored domain {host} cannot have a service of this name",
            further_host(role, service)
        ),
    }
}

/// The domains, by their role and name.
#[derive(Default)]
pub(super) struct SourceDomains(BTreeMap<(&'static str, String), SourceDomain>);

impl SourceDomains {
    /// The domain of an owner, if it was added.
    pub(super) fn for_owner(&self, owner: &TransferOwner) -> Option<&SourceDomain> {
        self.0.get(&(domain_role(owner), owner.domain().to_owned()))
    }

    /// True for a room or a node whose service has the name of a domain of accounts. Prosody allows that.
    pub(super) fn is_at_account_domain(&self, owner: &TransferOwner) -> bool {
        domain_role(owner) != "accounts" && self.0.contains_key(&("accounts", owner.domain().to_owned()))
    }

    /// Adds the domain of an owner, whose address is valid.
    pub(super) fn add(&mut self, owner: &TransferOwner, cli_session: &CliSession) -> Result<(), CliError> {
        let role = domain_role(owner);
        let Entry::Vacant(vacant) = self.0.entry((role, owner.domain().to_owned())) else { return Ok(()) };
        let facts =
            call(cli_session, &DescribeImportDomain { domain: DomainInput(owner.domain().to_owned()) })?;
        let archive = facts.archive_days.map_or(ArchiveRetention::Off, |days| {
            if days == 0 { ArchiveRetention::Forever } else { ArchiveRetention::Days(days) }
        });
        let limits = UserLimits {
            roster_items_max: facts.contacts_max,
            offline_messages_max: facts.waiting_max,
            offline_bytes_max: facts.waiting_bytes_max,
            ..UserLimits::default()
        };
        let hosts = DryRun::hosts(owner, HostProfile { archive, ..HostProfile::default() }, limits);
        vacant.insert(SourceDomain {
            is_served: facts.role.as_deref() == Some(role),
            facts,
            hosts,
            missing_hashes: Mutex::default(),
        });
        Ok(())
    }

    /// Fails unless the server serves all domains. The error names the settings that it needs.
    pub(super) fn check_served(&self) -> Result<(), CliError> {
        let settings = self.unserved().join("\n  ");
        if settings.is_empty() {
            return Ok(());
        }
        let message =
            format!("nothing was imported. Exclude a domain with --skip, or configure:\n  {settings}");
        Err(CliError::new(ControlErrorKind::Refused, message))
    }

    /// Returns the settings that the server needs in order to serve all domains.
    fn unserved(&self) -> Vec<String> {
        // A host has one room service. A service that is already served takes precedence.
        let served = self.0.iter().filter(|(_, domain)| domain.is_served);
        let mut taken: BTreeSet<_> = served.map(|((role, name), _)| (*role, self.host_of(name))).collect();
        let mut settings = Vec::new();
        for ((role, name), _) in self.0.iter().filter(|(_, domain)| !domain.is_served) {
            let key = service_key(role);
            let host = self.host_of(name);
            let stored = host.and_then(|host| Some((host, self.profile_of(host)?)));
            settings.push(match (*role, stored) {
                ("accounts", _) => format!("a [[host]] with domain = \"{name}\""),
                (_, Some((host, profile))) => stored_service_setting(role, name, host, profile),
                _ if taken.insert((role, host)) => {
                    format!("{key} = \"{name}\" in the [[host]] of these {role}")
                }
                ("nodes", _) => {
                    format!("\"{name}\" as a further entry of the list {key} in the [[host]] of these nodes")
                }
                _ => format!("{}, since a host has one service of {role}", further_host(role, name)),
            });
        }
        settings
    }

    /// Returns the name of the profile of a domain of accounts, if it is a stored domain.
    fn profile_of(&self, host: &str) -> Option<&str> {
        let domain = self.0.get(&("accounts", host.to_owned()))?;
        if domain.is_served { domain.facts.profile.as_deref() } else { None }
    }

    /// Returns the nearest parent domain of a service that has accounts.
    fn host_of<'a>(&self, service: &'a str) -> Option<&'a str> {
        let mut parents = service.match_indices('.').filter_map(|(at, _)| service.get(at + 1..));
        parents.find(|parent| self.0.contains_key(&("accounts", (*parent).to_owned())))
    }

    /// Tells the server for which mechanisms the imported accounts have no keys.
    pub(super) fn record_keyless(&self, cli_session: &CliSession) -> Result<(), CliError> {
        for ((_, name), domain) in &self.0 {
            let mechanisms =
                Vec::from_iter(domain.missing_hashes.lock().iter().map(|hash| format!("SCRAM-{hash}")));
            if domain.facts.adapts_mechanisms && !mechanisms.is_empty() {
                call(cli_session, &RecordKeylessAccounts { domain: DomainInput(name.clone()), mechanisms })?;
            }
        }
        Ok(())
    }

    /// All settings that are missing.
    pub(super) fn missing_settings(&self) -> Vec<String> {
        let logins = self.0.iter().filter_map(|((_, name), domain)| {
            let mechanisms = domain.mechanisms()?;
            let section = match self.profile_of(name) {
                Some(profile) => profile_section(profile, name),
                None => format!("the [[host]] of {name}"),
            };
            Some(format!("{mechanisms} in {section}, since its accounts have no other keys in common"))
        });
        self.unserved().into_iter().chain(logins).collect()
    }

    /// Returns notes on settings that may differ from what users were promised.
    pub(super) fn notes(&self, has_files: bool) -> Vec<String> {
        let mut notes = Vec::new();
        for ((_, name), SourceDomain { facts, .. }) in
            self.0.iter().filter(|((role, _), _)| *role == "accounts")
        {
            if !facts.mechanisms.iter().any(|mechanism| mechanism == PLAIN) {
                notes.push(format!(
                    "{name} does not offer PLAIN. If the old server did, add it to mechanisms: some programs need it."
                ));
            }
            if facts.archive_days == Some(0) {
                notes.push(format!(
                    "{name} keeps archives forever. If the old server deleted them, set archive_days."
                ));
            }
            if has_files
                && let Some(days) = facts.file_days
                && days < message_days(facts)
            {
                notes.push(format!(
                    "{name} deletes files {days} days after the import, as set by upload.keep_days."
                ));
            }
        }
        notes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_mechanisms_without_keys_are_removed() {
        for (offered, missing, expected) in [
            (
                "EXTERNAL SCRAM-SHA-256 SCRAM-SHA-1 PLAIN",
                "SHA-512 SHA-256",
                Some("EXTERNAL SCRAM-SHA-1 PLAIN"),
            ),
            ("SCRAM-SHA-1 PLAIN", "SHA-512 SHA-256", None),
            ("SCRAM-SHA-256", "SHA-512 SHA-256", Some("SCRAM-SHA-1")),
            ("EXTERNAL SCRAM-SHA-1", "SHA-512 SHA-256 SHA-1", Some("EXTERNAL PLAIN")),
            ("SCRAM-SHA-1 PLAIN", "SHA-512 SHA-256 SHA-1", Some("PLAIN")),
        ] {
            let offered: Vec<String> = offered.split(' ').map(Into::into).collect();
            let usable = usable_mechanisms(&offered, &missing.split(' ').collect());
            assert_eq!(usable.map(|usable| usable.join(" ")).as_deref(), expected, "{offered:?} {missing}");
        }
    }
}
