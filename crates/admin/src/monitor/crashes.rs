//! Remembers the cluster members that ended without leaving the cluster.
//!
//! Each member has a record in the registry while it runs, and deletes it when it is told to stop. A record whose
//! member is not in the routing table therefore belongs to one that crashed, even if no other member saw that happen.
//! The record stays until a member with that name joins, or an administrator dismisses it.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use stentor_engine::RoutingTable;
use stentor_entity_core::registry::RegistryRequest;
use stentor_jobs::health::{AlertSubject, HealthAlert, HealthCheck, HealthScope};
use stentor_runtime::cluster::ClusterHandle;
use tokio::time::{sleep, timeout};

use crate::limits::{
    DISMISSED_MEMBER_TTL, MEMBER_RECORDS_PAGE_SIZE, MEMBER_RECORDS_POLL_INTERVAL, MEMBER_RECORDS_TIMEOUT,
};
use crate::{AdminContext, ControlError, OperationResult, registry};

const RECORD_PREFIX: &str = "cluster-member";
const DISMISS_COMMAND: &str = "stentor cluster dismiss";

/// Reports the members that have crashed.
pub(super) const HEALTH: HealthCheck<AdminContext> =
    HealthCheck { scope: HealthScope::Store, run: |context| Box::pin(alerts(context)) };

/// One start of a cluster member.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct ClusterMemberRecord {
    v: u8,
    pub name: String,
    /// The member's id, which changes at each start.
    id: u64,
    pub state: RecordedState,
}

/// The state of a member in its record. Times are in milliseconds since 1970 UTC.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum RecordedState {
    Running,
    /// Another member found it missing at this time.
    Crashed(u64),
    /// An administrator dismissed the crash at this time. The record hides the member while the charts still have it.
    Dismissed(u64),
}

/// The name of a record, and its new value. `None` deletes it.
type RecordChange = (String, Option<String>);

impl ClusterMemberRecord {
    /// The record of the member with this name in the table.
    fn running(table: &RoutingTable, name: &str) -> Option<Self> {
        let (id, _) = table.members().iter().find(|(_, member)| *member.info.name == *name)?;
        Some(Self { v: registry::VERSION, name: name.to_owned(), id: id.0, state: RecordedState::Running })
    }

    fn key(&self) -> String {
        format!("{RECORD_PREFIX} {} {}", self.name, self.id)
    }

    fn write(&self, state: RecordedState) -> RecordChange {
        (self.key(), Some(serde_json::json!(Self { state, ..self.clone() }).to_string()))
    }

    fn delete(&self) -> RecordChange {
        (self.key(), None)
    }

    /// True if this start of the member is in the table.
    fn is_in(&self, table: &RoutingTable) -> bool {
        Self::running(table, &self.name).is_some_and(|running| running.id == self.id)
    }

    /// True if any start of the member is in the table.
    fn is_name_in(&self, table: &RoutingTable) -> bool {
        Self::running(table, &self.name).is_some()
    }
}

impl AdminContext {
    /// Keeps the records of the cluster's members up to date, until the future is dropped.
    pub async fn track_members(self) {
        let Some(cluster) = &self.cluster else { return };
        let mut recorded_members = Vec::new();
        let mut logged = BTreeSet::new();
        let mut tables = cluster.watch_table();
        loop {
            let members: Vec<_> = tables.borrow_and_update().members().keys().copied().collect();
            if members != recorded_members {
                match self.update_member_records(cluster).await {
                    Ok(()) => recorded_members.clone_from(&members),
                    // A store that fails has log lines and an alert of its own.
                    Err(error) => tracing::debug!(%error, "could not record the cluster's members; retrying"),
                }
                logged = self.log_crashes(&logged).await;
                self.monitor.invalidate_alerts();
            }
            if members != recorded_members {
                sleep(MEMBER_RECORDS_POLL_INTERVAL).await;
            } else if tables.changed().await.is_err() {
                return;
            }
        }
    }

    /// Records that this member stops on purpose. Retries until that is stored, so the caller must limit the time.
    pub async fn record_orderly_stop(&self) {
        let Some(cluster) = &self.cluster else { return };
        let Some(own) = ClusterMemberRecord::running(&cluster.table(), cluster.name()) else { return };
        while self.update_registry(RegistryRequest::Write(vec![own.delete()])).await.is_err() {
            sleep(MEMBER_RECORDS_POLL_INTERVAL).await;
        }
    }

    /// Ends the alert about a member that has crashed.
    pub(crate) async fn dismiss_crash(&self, name: &str) -> OperationResult<()> {
        let table = self.cluster()?.table();
        let mut changes = Vec::new();
        for record in self.read_member_records().await? {
            if record.name == name && !record.is_name_in(&table) {
                changes.push(record.write(RecordedState::Dismissed(Self::now())));
            }
        }
        if changes.is_empty() {
            let message = format!("no cluster member named {name:?} has crashed");
            return Err(ControlError::not_found(message).with_hint("`stentor overview` lists the members"));
        }
        self.update_registry(RegistryRequest::Write(changes)).await.map(drop)
    }

    /// The records whose name no member of the cluster has. While the store does not respond, those of the last
    /// reading apply.
    pub(crate) async fn absent_members(&self) -> Vec<ClusterMemberRecord> {
        let Some(cluster) = &self.cluster else { return Vec::new() };
        let table = cluster.table();
        if let Ok(Ok(records)) = timeout(MEMBER_RECORDS_TIMEOUT, self.read_member_records()).await {
            self.monitor.state.lock().member_records = records;
        }
        let mut records = self.monitor.state.lock().member_records.clone();
        records.retain(|record| !record.is_name_in(&table));
        records
    }

    async fn update_member_records(&self, cluster: &ClusterHandle) -> OperationResult<()> {
        // A member that is missing from the table before the reading, and still has its record, has not stopped in
        // order. The table after the reading tells it apart from one that has only just joined.
        let before = cluster.table();
        let records = self.read_member_records().await?;
        let mut changes = Vec::new();
        if let Some(own) = ClusterMemberRecord::running(&before, cluster.name())
            && !records.iter().any(|record| record.key() == own.key() && record.state == own.state)
        {
            changes.push(own.write(RecordedState::Running));
        }
        let missing: Vec<_> = records.iter().filter(|record| !record.is_in(&before)).collect();
        if !missing.is_empty() {
            let after = cluster.fresh_table().await.ok_or_else(ControlError::failed)?;
            changes.extend(missing.into_iter().filter_map(|record| change_of_missing(record, &after)));
        }
        if !changes.is_empty() {
            self.update_registry(RegistryRequest::Write(changes)).await?;
        }
        Ok(())
    }

    async fn read_member_records(&self) -> OperationResult<Vec<ClusterMemberRecord>> {
        let mut records = Vec::new();
        let mut after = String::new();
        loop {
            let page = self.registry_records(RECORD_PREFIX, &after, MEMBER_RECORDS_PAGE_SIZE).await?;
            records.extend(page.iter().filter_map(|record| registry::decode(&record.key, &record.value)));
            match page.get(MEMBER_RECORDS_PAGE_SIZE - 1).and_then(|last| last.key.split_once(' ')) {
                Some((_, last)) => after = last.to_owned(),
                None => return Ok(records),
            }
        }
    }

    /// Logs each crash whose record is not among `logged`. Returns the records of all crashes.
    async fn log_crashes(&self, logged: &BTreeSet<String>) -> BTreeSet<String> {
        let mut crashes = BTreeSet::new();
        for record in self.absent_members().await {
            let RecordedState::Crashed(_) = record.state else { continue };
            if !logged.contains(&record.key()) {
                tracing::warn!(
                    name = %record.name,
                    "a cluster member has crashed; read its log, and start it again"
                );
            }
            crashes.insert(record.key());
        }
        crashes
    }
}

/// The change for the record of a member that was missing from the table. `table` is newer than the record.
fn change_of_missing(record: &ClusterMemberRecord, table: &RoutingTable) -> Option<RecordChange> {
    if record.is_in(table) {
        return None;
    }
    if record.is_name_in(table) {
        return Some(record.delete());
    }
    let now = AdminContext::now();
    match record.state {
        RecordedState::Running => Some(record.write(RecordedState::Crashed(now))),
        RecordedState::Dismissed(at) if now.abs_diff(at) > DISMISSED_MEMBER_TTL.as_millis() as u64 => {
            Some(record.delete())
        }
        RecordedState::Crashed(_) | RecordedState::Dismissed(_) => None,
    }
}

/// True for the alert about a member that has crashed.
pub fn is_crash_alert(alert: &HealthAlert) -> bool {
    alert.text.contains(DISMISS_COMMAND)
}

async fn alerts(context: &AdminContext) -> OperationResult<Vec<HealthAlert>> {
    let mut alerts = Vec::new();
    for ClusterMemberRecord { name, state, .. } in context.absent_members().await {
        if let RecordedState::Crashed(at) = state {
            alerts.push(AlertSubject::Member.warning(format!(
                "The cluster member {name} has crashed, or was cut off from the database, and is missing since {}. \
                 Start it again. If it will not return, run `{DISMISS_COMMAND} {name}`.",
                AdminContext::timestamp(at)
            )));
        }
    }
    Ok(alerts)
}
