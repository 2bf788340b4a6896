//! Sends the events that wait in the queues of webhooks. `docs/decisions/0038-webhooks.md` gives the reasons.
//!
//! - `endpoint.rs` signs a batch and posts it.
//! - `courier.rs` empties one queue, on the member that owns the queue's slot.
//! - `scripts.rs` carries out the actions of scripts, which wait in such queues too, and asks their services.
//! - `figures.rs` has what the couriers of this member have seen, for the metrics.

mod absent;
mod courier;
mod endpoint;
mod figures;
mod limits;
mod scripts;

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use stentor_engine::FormatLevel;
use stentor_entities::webhooks::QUEUES;
use stentor_runtime::Administration;
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::Context;
use courier::Courier;
pub use endpoint::{Endpoint, Endpoints};
pub use figures::Counts;
use figures::Figures;
pub use scripts::{Due, Performer};

/// The webhooks of this process.
pub struct Webhooks {
    administration: Administration,
    endpoints: watch::Sender<Endpoints>,
    figures: Figures,
    performer: OnceLock<Performer>,
}

impl Webhooks {
    /// Nothing is sent before [`Context::run_jobs`].
    pub fn new(administration: Administration, endpoints: Endpoints) -> Arc<Self> {
        Arc::new(Self {
            administration,
            endpoints: watch::Sender::new(endpoints),
            figures: Figures::default(),
            performer: OnceLock::new(),
        })
    }

    /// Puts reloaded settings in force. Queues that wait after a failure try again at once.
    pub fn reconfigure(&self, endpoints: Endpoints) {
        self.endpoints.send_replace(endpoints);
    }

    /// The settings and secrets in force of the webhook with this name.
    pub fn endpoint(&self, name: &str) -> Option<Arc<Endpoint>> {
        self.endpoints.borrow().webhooks.get(name).cloned()
    }

    /// The name of each webhook, with its figures at this member.
    pub fn counts(&self) -> Vec<(String, Counts)> {
        self.endpoints
            .borrow()
            .webhooks
            .keys()
            .map(|name| (name.clone(), self.figures.counts(name)))
            .collect()
    }
}

impl Context {
    /// Keeps a courier running for each queue, until the future is dropped.
    pub(crate) async fn send_webhooks(&self) {
        let mut endpoints = self.webhooks.endpoints.subscribe();
        let mut couriers: BTreeMap<String, JoinSet<()>> = BTreeMap::new();
        loop {
            let names: Vec<String> = endpoints.borrow_and_update().queues();
            let level = self.administration.level().require(FormatLevel::V2, "sending webhooks");
            if let Some(error) = level.err().filter(|_| !names.is_empty()) {
                tracing::warn!(%error, "webhooks get no events yet");
            }
            couriers.retain(|name, _| names.contains(name));
            self.webhooks.figures.retain(&names);
            for name in names {
                couriers.entry(name.clone()).or_insert_with(|| {
                    (0..QUEUES).map(|number| Courier::run(self.clone(), name.clone(), number)).collect()
                });
            }
            if endpoints.changed().await.is_err() {
                return;
            }
        }
    }
}
