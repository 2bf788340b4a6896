//! Checks the store for damage.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_store::Store;

use crate::cli::plural;
use crate::{
    AdminContext, AdminRole, Caller, ControlError, Operation, OperationEffect, OperationMetadata,
    OperationResult, OperationTarget,
};

/// Read the whole store, quarantine damaged blocks, and report what is lost
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CheckStore {
    /// Check only the files of an embedded store, and read no rows
    #[arg(long)]
    #[serde(default)]
    pub files_only: bool,
}

/// The result of a check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct StoreCheckReport {
    /// The rows that were read.
    pub rows: u64,
    /// A description of each damaged part, including earlier damage that was not dismissed.
    pub damage: Vec<String>,
}

impl CheckStore {
    /// Checks an open store. This function blocks.
    pub fn run_on(&self, store: &Store) -> OperationResult<StoreCheckReport> {
        let mut damage = store.repair().map_err(ControlError::unexpected)?;
        let (rows, unreadable) = if self.files_only { (0, None) } else { store.read_all() };
        damage.extend(unreadable);
        Ok(StoreCheckReport { rows, damage })
    }
}

impl Operation for CheckStore {
    const METADATA: OperationMetadata =
        OperationMetadata::new("store.check", AdminRole::Administer, OperationEffect::Reads)
            .long_running()
            .local_only()
            .part_of("store check");
    type Output = StoreCheckReport;

    fn target(&self) -> OperationTarget {
        OperationTarget::server()
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<StoreCheckReport> {
        let store = context.administration.store().clone();
        tokio::task::spawn_blocking(move || self.run_on(&store)).await.map_err(ControlError::unexpected)?
    }

    fn format_output(&self, report: &StoreCheckReport) -> Vec<String> {
        report.damage.iter().cloned().chain([format!("{} can be read", plural(report.rows, "row"))]).collect()
    }
}
