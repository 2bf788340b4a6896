//! `stentor component list`: the components, and whether they are connected.

use clap::Args;
use futures_util::future::join_all;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_entity_core::protocol::remote;
use stentor_jobs::health::{AlertSubject, HealthAlert, HealthCheck, HealthScope};

use crate::cli::table;
use crate::operations::domains::s2s::links;
use crate::{
    AdminContext, AdminRole, Caller, Operation, OperationEffect, OperationMetadata, OperationResult,
    OperationTarget, ResultPage,
};

/// List the components, such as bridges, and whether they are connected
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ListComponents {}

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

impl Operation for ListComponents {
    const METADATA: OperationMetadata =
        OperationMetadata::new("component.list", AdminRole::Read, OperationEffect::Reads).global();
    type Output = ResultPage<ComponentEntry>;

    fn target(&self) -> OperationTarget {
        OperationTarget::server()
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<Self::Output> {
        let mut entries = Vec::new();
        for domain in context.config().components.secrets.keys() {
            entries.push(entry(context, domain).await?);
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

async fn entry(context: &AdminContext, domain: &str) -> OperationResult<ComponentEntry> {
    let links = links(context, domain, remote::ListRemoteLinks {}).await?;
    Ok(ComponentEntry {
        domain: domain.to_owned(),
        names: context.config().components.names.get(domain).cloned().unwrap_or_default(),
        is_connected: links.iter().any(|link| link.state == "open"),
        waiting: links.iter().map(|link| link.waiting).sum(),
    })
}

/// Reports the components that are not connected. That is urgent once somebody has written to one.
pub(crate) const HEALTH: HealthCheck<AdminContext> =
    HealthCheck { scope: HealthScope::Store, run: |context| Box::pin(alerts(context)) };

async fn alerts(context: &AdminContext) -> OperationResult<Vec<HealthAlert>> {
    let config = context.config();
    let entries = join_all(config.components.secrets.keys().map(|domain| entry(context, domain))).await;
    let mut alerts = Vec::new();
    for ComponentEntry { domain, is_connected, waiting, .. } in entries.into_iter().flatten() {
        if is_connected {
            continue;
        }
        let is_urgent = waiting > 0;
        let effect = if is_urgent { ", and messages are waiting for it" } else { "" };
        let text =
            format!("The component {domain} is not connected{effect}. Start its program, or read its log.");
        alerts.push(HealthAlert { is_urgent, ..AlertSubject::Component.warning(text) });
    }
    Ok(alerts)
}
