//! Sends the events that wait in the queues of webhooks. `docs/decisions/0038-webhooks.md` gives the reasons.
//!
//! - `endpoint.rs` signs a batch and posts it.
//! - `worker.rs` empties one queue, on the member that owns the queue's slot.
//! - `scripts.rs` executes the actions of scripts, which wait in such queues too, and calls their web services.
//! - `script_health.rs` reports the scripts that fail.
//! - `metrics.rs` collects the metrics of this member's workers.

mod absent_members;
mod endpoint;
mod limits;
mod metrics;
mod script_health;
mod scripts;
mod worker;

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use stentor_entity_core::webhooks::QUEUE_COUNT;
use stentor_runtime::RuntimeHandle;
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::JobContext;
pub use endpoint::{WebhookEndpoint, WebhookEndpoints};
use metrics::WebhookMetrics;
pub use metrics::WebhookStats;
pub(crate) use script_health::SCRIPT_HEALTH;
pub use scripts::{ActionExecutor, DueScriptAction};
use worker::WebhookWorker;

/// The webhooks of this process.
pub struct WebhookDispatcher {
    administration: RuntimeHandle,
    endpoints: watch::Sender<WebhookEndpoints>,
    metrics: WebhookMetrics,
    action_executor: OnceLock<ActionExecutor>,
}

impl WebhookDispatcher {
    /// Nothing is sent before [`JobContext::run_jobs`].
    pub fn new(runtime_handle: RuntimeHandle, endpoints: WebhookEndpoints) -> Arc<Self> {
        Arc::new(Self {
            administration: runtime_handle,
            endpoints: watch::Sender::new(endpoints),
            metrics: WebhookMetrics::default(),
            action_executor: OnceLock::new(),
        })
    }

    /// Activates reloaded settings. Queues that wait after a failure retry at once.
    pub fn reconfigure(&self, endpoints: WebhookEndpoints) {
        self.endpoints.send_replace(endpoints);
    }

    /// The current settings and secrets of the webhook with this name.
    pub fn endpoint(&self, name: &str) -> Option<Arc<WebhookEndpoint>> {
        self.endpoints.borrow().webhooks.get(name).cloned()
    }

    /// The name of each webhook, with its statistics at this member.
    pub fn stats(&self) -> Vec<(String, WebhookStats)> {
        self.endpoints.borrow().webhooks.keys().map(|name| (name.clone(), self.metrics.stats(name))).collect()
    }
}

impl JobContext {
    /// Keeps a worker running for each queue, until the future is dropped.
    pub(crate) async fn send_webhooks(&self) {
        let mut endpoints = self.webhooks.endpoints.subscribe();
        let mut workers: BTreeMap<String, JoinSet<()>> = BTreeMap::new();
        loop {
            let names: Vec<String> = endpoints.borrow_and_update().queues();
            workers.retain(|name, _| names.contains(name));
            self.webhooks.metrics.retain(&names);
            for name in names {
                workers.entry(name.clone()).or_insert_with(|| {
                    (0..QUEUE_COUNT)
                        .map(|number| WebhookWorker::run(self.clone(), name.clone(), number))
                        .collect()
                });
            }
            if endpoints.changed().await.is_err() {
                return;
            }
        }
    }
}
