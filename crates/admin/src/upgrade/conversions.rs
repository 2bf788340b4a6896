//! The steps that walk the store to convert the data of earlier releases, and the job that runs and records them.
//!
//! A field that an old record lacks needs no step: its default stands beside the record.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use stentor_engine::FormatChange;
use stentor_entity_core::registry::RegistryRequest;
use stentor_jobs::Job;
use stentor_jobs::health::HealthAlert;

use crate::limits::{CONVERSION_POLL_INTERVAL, CONVERSION_RETRY_DELAY};
use crate::operations::shared::former_memberships::make_dormant;
use crate::walk::{EntityWalk, WalkTarget};
use crate::{AdminContext, ControlError, OperationResult};

/// The job's name and address, after its first step. `overview` shows the name, and members of the previous release must
/// agree on who is in charge.
const JOB: &str = "authors";

/// A step that walks the store. It runs while clients are served, and can be repeated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum StoreConversion {
    /// Gives the members of each group the state of their accounts, and tells those whether the group has everybody.
    GroupMembers,
    /// Finds the former users of an old server, and the unknown authors, in the data that earlier releases have imported.
    FormerUsers,
    /// Tells each account in which rooms and nodes it has written.
    Authors,
}

impl StoreConversion {
    /// All steps, in the order in which they run.
    const ALL: [Self; 3] = [Self::GroupMembers, Self::FormerUsers, Self::Authors];

    /// The name of its [`ConversionRecord`] in the registry.
    fn record_name(self) -> &'static str {
        match self {
            Self::GroupMembers => "group-members",
            Self::FormerUsers => "former-users",
            Self::Authors => "authors",
        }
    }

    /// The change that the format level has to allow before it runs.
    fn waits_for(self) -> Option<FormatChange> {
        match self {
            Self::GroupMembers => Some(FormatChange::AutomaticMemberships),
            Self::FormerUsers => Some(FormatChange::FormerUsers),
            Self::Authors => None,
        }
    }
}

/// The record of a step that has ended.
#[derive(Serialize, Deserialize)]
struct ConversionRecord {
    v: u8,
    /// The hosts in the configuration at that time. One that it had dropped may come back with old data.
    hosts: BTreeSet<String>,
    /// The domains that could not be changed, because they were not open. From format level 8.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    skipped: BTreeSet<String>,
}

impl ConversionRecord {
    /// True if no domain has returned or opened since the step.
    fn is_current(&self, context: &AdminContext) -> bool {
        configured_hosts(context).is_subset(&self.hosts)
            && !self.skipped.iter().any(|domain| is_open(context, domain))
    }

    /// True if the step has converted this domain, or the domain was added by a command since.
    fn covers(&self, domain: &str, configured: &BTreeSet<String>) -> bool {
        !self.skipped.contains(domain) && (self.hosts.contains(domain) || !configured.contains(domain))
    }
}

fn configured_hosts(context: &AdminContext) -> BTreeSet<String> {
    context.hosts().domains.configured().map(|served| served.host.domain.to_string()).collect()
}

fn is_open(context: &AdminContext, domain: &str) -> bool {
    context.require_served(domain).is_ok() && context.require_open(domain).is_ok()
}

impl AdminContext {
    /// Runs each conversion when it is due, until the future is dropped.
    pub async fn convert_old_data(self) {
        self.run_job(JOB, Some(JOB), ConversionJob { context: &self, ended: BTreeMap::new() }).await;
    }

    /// True if this step has ended for all domains that it can change.
    pub(crate) async fn is_converted(&self, conversion: StoreConversion) -> OperationResult<bool> {
        let record: Option<ConversionRecord> = self.registry_record(conversion.record_name()).await?;
        Ok(record.is_some_and(|record| record.is_current(self)))
    }

    /// Runs the steps that have waited for the newest level, so that `finish` returns with their results in force.
    pub(crate) async fn run_enabled_conversions(&self) -> OperationResult<()> {
        for conversion in StoreConversion::ALL {
            if conversion.waits_for().is_some() {
                self.convert(conversion).await?;
            }
        }
        Ok(())
    }

    /// Runs a step and records it, unless its record is current. Returns that record.
    async fn convert(&self, conversion: StoreConversion) -> OperationResult<ConversionRecord> {
        let _guard = match conversion.waits_for() {
            Some(_) => Some(self.conversion_lock.lock().await),
            None => None,
        };
        let name = conversion.record_name();
        let earlier = match self.registry_record::<ConversionRecord>(name).await? {
            Some(record) if record.is_current(self) => return Ok(record),
            earlier => earlier,
        };
        let mut record = ConversionRecord { v: 1, hosts: configured_hosts(self), skipped: BTreeSet::new() };
        match conversion {
            StoreConversion::GroupMembers => {
                let domains = self.due_domains(earlier.as_ref(), &mut record).await?;
                make_dormant(self, &domains).await?;
            }
            StoreConversion::FormerUsers => {
                for domain in self.due_domains(earlier.as_ref(), &mut record).await? {
                    self.search_former_users(&domain).await?;
                }
            }
            StoreConversion::Authors => self.search_authors().await?,
        }
        let value = serde_json::json!(record).to_string();
        self.update_registry(RegistryRequest::Write(vec![(name.to_owned(), Some(value))])).await?;
        Ok(record)
    }

    /// The open domains that the `earlier` run of a step has not converted. Adds the others that it lacks to `record`.
    async fn due_domains(
        &self,
        earlier: Option<&ConversionRecord>,
        record: &mut ConversionRecord,
    ) -> OperationResult<BTreeSet<String>> {
        let mut domains = Vec::new();
        let mut walk = EntityWalk::new(self, WalkTarget::Hosts, None);
        while let Some(hosts) = walk.next_page().await? {
            domains.extend(hosts.iter().map(|host| host.jid().domain().to_owned()));
        }
        if let Some(earlier) = earlier {
            domains.retain(|domain| !earlier.covers(domain, &record.hosts));
        }
        let (open, skipped) = domains.into_iter().partition(|domain| is_open(self, domain));
        record.skipped = skipped;
        Ok(open)
    }
}

struct ConversionJob<'a> {
    context: &'a AdminContext,
    /// The records that this member has read or written.
    ended: BTreeMap<StoreConversion, ConversionRecord>,
}

impl ConversionJob<'_> {
    fn is_due(&self, conversion: StoreConversion) -> bool {
        let level = self.context.administration.level();
        conversion.waits_for().is_none_or(|change| level.allows(change))
            && self.ended.get(&conversion).is_none_or(|record| !record.is_current(self.context))
    }
}

impl Job for ConversionJob<'_> {
    /// A step that fails does not hold up the later ones.
    async fn run_round(&mut self) -> OperationResult<Duration> {
        let mut result = Ok(CONVERSION_POLL_INTERVAL);
        for conversion in StoreConversion::ALL {
            if !self.is_due(conversion) {
                continue;
            }
            match self.context.convert(conversion).await {
                Ok(record) => {
                    self.ended.insert(conversion, record);
                }
                Err(error) => result = Err(error),
            }
        }
        result
    }

    async fn run_standby(&mut self) -> OperationResult<Duration> {
        Ok(CONVERSION_POLL_INTERVAL)
    }

    fn on_failure(&self, error: &ControlError, _: bool) -> Duration {
        tracing::info!(%error, "could not convert all data of earlier releases; retrying");
        CONVERSION_RETRY_DELAY
    }

    /// The server works with data that is not converted yet, and the job's status has the error.
    fn alert(_: &str, _: &ControlError) -> Option<HealthAlert> {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn step_is_repeated_only_for_a_domain_that_it_has_missed() {
        let stored = r#"{"v":1,"hosts":["done","closed"],"skipped":["closed","suspended"]}"#;
        let record: ConversionRecord = serde_json::from_str(stored).unwrap();
        let configured = ["done", "closed", "returned"].map(String::from).into();
        for (domain, is_covered) in
            [("done", true), ("added", true), ("closed", false), ("suspended", false), ("returned", false)]
        {
            assert_eq!(record.covers(domain, &configured), is_covered, "{domain}");
        }
    }

    #[test]
    fn record_of_authors_keeps_the_form_of_level_7() {
        let stored = r#"{"v":1,"hosts":["example.org"]}"#;
        let record: ConversionRecord = serde_json::from_str(stored).unwrap();
        assert_eq!(serde_json::to_string(&record).unwrap(), stored);
    }
}
