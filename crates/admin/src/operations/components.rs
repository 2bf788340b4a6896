//! `stentor component list`: the components, and whether they are connected.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_entity_core::protocol::remote;

use super::s2s::links;
use crate::cli::table;
use crate::{
    AdminContext, AdminRole, Caller, Operation, OperationEffect, OperationMetadata, OperationResult,
    OperationTarget, ResultPage,
};

/// List the components, such as bridges, and whether they are connected
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct List {}

/// A component of the configuration.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ComponentEntry {
    /// The component's domain.
    pub domain: String,
    /// The component's additional domains.
    pub names: Vec<String>,
    /// True if it is connected to any cluster member.
    pub is_connected: bool,
    /// The number of stanzas queued for the component.
    pub waiting: u64,
}

impl Operation for List {
    const METADATA: OperationMetadata =
        OperationMetadata::new("component.list", AdminRole::Read, OperationEffect::Reads).global();
    type Output = ResultPage<ComponentEntry>;

    fn target(&self) -> OperationTarget {
        OperationTarget::server()
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<Self::Output> {
        let config = context.config();
        let mut entries = Vec::new();
        for domain in config.components.secrets.keys() {
            let links = links(context, domain, remote::ListRemoteLinks {}).await?;
            entries.push(ComponentEntry {
                domain: domain.clone(),
                names: config.components.names.get(domain).cloned().unwrap_or_default(),
                is_connected: links.iter().any(|link| link.state == "open"),
                waiting: links.iter().map(|link| link.waiting).sum(),
            });
        }
        Ok(ResultPage::new(entries, false))
    }

    fn format_output(&self, page: &Self::Output) -> Vec<String> {
        let row = |entry: &ComponentEntry| {
            let state = if entry.is_connected { "connected" } else { "away" };
            vec![entry.domain.clone(), state.to_owned(), entry.waiting.to_string()]
        };
        table(&["COMPONENT", "STATE", "WAITING"], &page.entries.iter().map(row).collect::<Vec<_>>())
    }
}
