//! `stentor script list`: the scripts and their statistics.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_entity_core::Hosts;
use stentor_entity_core::scripts::{Script, ScriptMetricDetails};

use crate::cli::table;
use crate::operations::server::overview;
use crate::{
    AdminContext, AdminRole, Caller, Operation, OperationEffect, OperationMetadata, OperationResult,
    OperationTarget,
};

/// List the scripts, with their calls, refusals and failures on all cluster members since they started
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ListScripts {}

/// The scripts of the configuration.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ScriptList {
    /// One entry for each script. If cluster members run different versions of a script, each version has an
    /// entry.
    pub scripts: Vec<ScriptEntry>,
}

/// A script, and what it has done.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ScriptEntry {
    /// The script's name.
    pub name: String,
    /// A digest of its code and its settings.
    pub digest: String,
    /// The hooks that it defines.
    pub hooks: Vec<String>,
    /// Calls of its hooks.
    pub calls: u64,
    /// Hook calls that refused the action.
    pub refusals: u64,
    /// Calls and actions that have failed.
    pub failures: u64,
    /// The reason for the last failure on a cluster member.
    pub failure: Option<String>,
    /// The script's own counters.
    pub counters: BTreeMap<String, u64>,
}

impl ScriptEntry {
    /// The scripts of this process.
    pub fn all(hosts: &Hosts) -> Vec<Self> {
        hosts.scripts.iter().map(|script| Self::from_script(script)).collect()
    }

    fn from_script(script: &Script) -> Self {
        let stats = &script.metrics;
        let read = |count: &AtomicU64| count.load(Ordering::Relaxed);
        let ScriptMetricDetails { failure, counters } = stats.details();
        Self {
            name: script.name.clone(),
            digest: script.digest.clone(),
            hooks: script.manifest.hooks.iter().map(|hook| hook.name().to_owned()).collect(),
            calls: read(&stats.calls),
            refusals: read(&stats.rejections),
            failures: read(&stats.failures),
            failure,
            counters,
        }
    }

    fn merge(&mut self, other: Self) {
        self.calls += other.calls;
        self.refusals += other.refusals;
        self.failures += other.failures;
        self.failure = self.failure.take().or(other.failure);
        for (name, count) in other.counters {
            *self.counters.entry(name).or_default() += count;
        }
    }
}

impl Operation for ListScripts {
    const METADATA: OperationMetadata =
        OperationMetadata::new("script.list", AdminRole::Read, OperationEffect::Reads).global();
    type Output = ScriptList;

    fn target(&self) -> OperationTarget {
        OperationTarget::server()
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<ScriptList> {
        let mut scripts: Vec<ScriptEntry> = Vec::new();
        for entry in (overview::ShowOverview {})
            .run(context, caller)
            .await?
            .members
            .into_iter()
            .flat_map(|member| member.scripts)
        {
            match scripts
                .iter_mut()
                .find(|known| (&known.name, &known.digest) == (&entry.name, &entry.digest))
            {
                Some(known) => known.merge(entry),
                None => scripts.push(entry),
            }
        }
        Ok(ScriptList { scripts })
    }

    fn format_output(&self, list: &ScriptList) -> Vec<String> {
        if list.scripts.is_empty() {
            return vec!["the configuration has no [[script]]".to_owned()];
        }
        let row = |script: &ScriptEntry| {
            let counts = [script.calls, script.refusals, script.failures].map(|count| count.to_string());
            [script.name.clone(), script.digest.clone(), script.hooks.join(", ")]
                .into_iter()
                .chain(counts)
                .collect()
        };
        let rows: Vec<_> = list.scripts.iter().map(row).collect();
        let mut lines = table(&["NAME", "DIGEST", "HOOKS", "CALLS", "REFUSALS", "FAILURES"], &rows);
        lines.extend(list.scripts.iter().filter_map(|script| {
            Some(format!("last failure of {}: {}", script.name, script.failure.as_ref()?))
        }));
        lines
    }
}
