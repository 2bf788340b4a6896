//! Avoids routers that do not reach the shards. A router on a machine that is cut off from the others still responds to
//! the driver's heartbeats, so the driver would keep sending it a share of all calls.

use crate::cluster::{KEY, REGISTER};
use crate::connection::milliseconds;
use crate::limits::{LEASE_REQUEST_TIMEOUT, PROBE_INTERVAL};
use futures_util::future::join_all;
use mongodb::Database;
use mongodb::bson::doc;
use mongodb::options::{ReadPreference, SelectionCriteria, ServerAddress};
use parking_lot::Mutex;
use std::sync::Arc;
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

/// The hosts of the URL, and which of them get no calls.
pub(crate) struct MongosRouters {
    all: Vec<ServerAddress>,
    /// The routers that get no calls. This is never all of them.
    avoided: Mutex<Vec<ServerAddress>>,
    suspicion: Notify,
}

impl MongosRouters {
    pub(crate) fn new(all: Vec<ServerAddress>) -> Self {
        Self { all, avoided: Mutex::default(), suspicion: Notify::new() }
    }

    /// The servers to which a call may go now.
    pub(crate) fn selection_criteria(&self) -> SelectionCriteria {
        let avoided = self.avoided.lock().clone();
        if avoided.is_empty() {
            return ReadPreference::Primary.into();
        }
        SelectionCriteria::Predicate(Arc::new(move |server| !avoided.contains(server.address())))
    }

    /// Records that a call has failed. The driver does not report through which router.
    pub(crate) fn suspect(&self) {
        self.suspicion.notify_one();
    }

    /// After a failed call, probes all routers until each responds again. Must not run for the servers of a replica
    /// set, because a choice by address could lead to a secondary.
    pub(crate) async fn watch(self: Arc<Self>, database: Database) {
        while self.all.len() > 1 {
            self.suspicion.notified().await;
            loop {
                let results =
                    join_all(self.all.iter().map(|router| probe(database.clone(), router.clone()))).await;
                let failed = self.all.iter().zip(results).filter(|(_, has_responded)| !has_responded);
                let failed: Vec<_> = failed.map(|(router, _)| router.clone()).collect();
                let is_healthy = failed.is_empty();
                // If all fail, the fault is the shard's, and says nothing new about the routers.
                if failed.len() < self.all.len() {
                    self.avoid(failed);
                }
                sleep(PROBE_INTERVAL).await;
                if is_healthy {
                    break;
                }
            }
        }
    }

    fn avoid(&self, routers: Vec<ServerAddress>) {
        let mut avoided = self.avoided.lock();
        if *avoided != routers {
            let names: Vec<_> = routers.iter().map(ToString::to_string).collect();
            tracing::debug!(avoided = names.join(","), "changed the routers in use");
            *avoided = routers;
        }
    }
}

/// True if the router reaches the true primary of the register's shard. A replaced one cannot confirm the read.
async fn probe(database: Database, router: ServerAddress) -> bool {
    let find = doc! {
        "find": REGISTER,
        "filter": { "_id": KEY },
        "projection": { "_id": 1 },
        "singleBatch": true,
        "readConcern": { "level": "linearizable" },
        "maxTimeMS": milliseconds(LEASE_REQUEST_TIMEOUT),
    };
    let only = SelectionCriteria::Predicate(Arc::new(move |server| *server.address() == router));
    // The driver's future must not be dropped, so it runs on in a task.
    let call = tokio::spawn(async move { database.run_command(find).selection_criteria(only).await });
    matches!(timeout(LEASE_REQUEST_TIMEOUT, call).await, Ok(Ok(Ok(_))))
}
