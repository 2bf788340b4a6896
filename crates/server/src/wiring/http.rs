//! The server's state over HTTP: readiness and metrics.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use stentor_admin::{AdminContext, ServerPhase};
use stentor_config::Config;
use stentor_http::{LocalFuture, Metric, MetricKind, OpsSource, PlainHttpServer};
use stentor_net::{TrustedProxy, skip_proxy_header};
use stentor_runtime::cluster::ClusterStatus;
use stentor_xmpp::BareJid;
use tokio::net::TcpStream;

use super::error::ServeError;
use super::memory::MemoryHolders;
use super::metrics;
use super::ports::{bind_http, log_listening};
use crate::limits::READINESS_TIMEOUT;
use crate::process::ResidentMemory;

const SETTING: &str = "http.listen";

/// HTTP for operators. It runs as long as the process.
pub(crate) struct OpsHttpServer {
    server: PlainHttpServer,
    handler: Arc<OpsHttpHandler>,
}

impl OpsHttpServer {
    /// Listens on the configured addresses, if there are any. From then on, the server is reported as alive, but not
    /// as ready.
    ///
    /// # Errors
    /// An address or a thread is not available.
    pub(crate) fn start(config: &Config) -> Result<Option<Self>, ServeError> {
        if config.http.listen.is_empty() {
            return Ok(None);
        }
        let balancers = config.listen.load_balancers.clone();
        let handler =
            Arc::new(OpsHttpHandler { started: Instant::now(), balancers, running: OnceLock::new() });
        let listeners = bind_http(SETTING, &config.http.listen)?;
        log_listening(SETTING, &listeners);
        let server = PlainHttpServer::start(listeners, Arc::clone(&handler) as Arc<dyn OpsSource>);
        Ok(Some(Self { server: server.map_err(ServeError::Http)?, handler }))
    }

    /// Marks the server as serving clients.
    pub(crate) fn set_running(&self, ready_state: ReadyState) {
        // This is called once.
        let _ = self.handler.running.set(ready_state);
    }

    /// Stops the HTTP server.
    pub(crate) async fn stop(&self) {
        self.server.stop().await;
    }
}

/// The parts that exist once clients are served.
pub(crate) struct ReadyState {
    pub(crate) context: AdminContext,
    /// The account whose credentials the readiness check queries, as a login would. It need not exist.
    pub(crate) probe_account: BareJid,
}

impl ReadyState {
    /// Checks that a load balancer may send clients here. It must not if the server is stopping, or if this member
    /// serves no accounts or may not send anything.
    ///
    /// Unfinished writes do not count, on purpose. Their cause is usually shared, so no member would be left. And a
    /// member writes for its accounts wherever their clients connect, so sending clients elsewhere would help nobody.
    /// `docs/monitoring.md` has the cases.
    async fn check_ready(&self) -> Result<(), String> {
        let context = &self.context;
        if *context.phase.borrow() != ServerPhase::Running {
            return Err("the server is stopping".to_owned());
        }
        if let Some(cluster) = &context.cluster {
            let status = cluster.status().await.ok_or("this server is no longer a cluster member")?;
            check_serving(&status)?;
        }
        let query = tokio::time::timeout(
            READINESS_TIMEOUT,
            context.services.credentials.credential(&self.probe_account),
        );
        match query.await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(why)) => Err(format!("the store cannot be read: {why}")),
            Err(_) => {
                Err(format!("the store did not respond within {} seconds", READINESS_TIMEOUT.as_secs()))
            }
        }
    }

    async fn metrics(&self) -> Vec<Metric> {
        let context = &self.context;
        let administration = &self.context.administration;
        let (entities, _, sessions) = administration.count().await;
        let (sets, queries) = administration.store().waiting();
        let statements = administration.store().statements();
        let (rows_read, rows_written) = administration.store().row_counts();
        let counter = |name, help, count: u64| Metric {
            kind: MetricKind::Counter,
            ..gauge(name, help, count as usize)
        };
        let sent = "Statements that were sent to the database, for reads and commits";
        let connections = context.services.addresses.streams();
        let mut metrics = vec![
            gauge("stentor_connections", "Client connections, with or without a login", connections),
            gauge("stentor_sessions", "Logged-in clients with a resource", sessions),
            gauge("stentor_format_level", "The active format level", administration.level().number().into()),
            gauge("stentor_entities", "Users, rooms and nodes in memory", entities),
            gauge("stentor_store_write_sets_waiting", "Write batches queued for the store", sets),
            Metric::gauge(
                "stentor_store_oldest_write_seconds",
                "The age of the oldest write that is not committed yet",
                administration.store().oldest_write_age().as_secs_f64(),
            ),
            gauge("stentor_store_queries_waiting", "Reads queued for the store", queries),
            counter("stentor_store_statements_total", sent, statements),
            counter("stentor_store_rows_read_total", "Rows read from the store", rows_read),
            counter("stentor_store_rows_written_total", "Rows written to the store", rows_written),
        ];
        metrics.extend(metrics::metrics(administration, context.cluster.is_some()));
        metrics.extend(context.providers.metrics());
        metrics.extend(super::uploads::metrics(administration));
        metrics.extend(super::webhooks::metrics(&context.webhooks));
        metrics.extend(super::scripts::metrics(&administration.hosts()));
        metrics.extend(super::health::push_metric(context));
        metrics.extend(super::health::backup_metrics(context));
        metrics.push(super::health::alert_metric(context).await);
        metrics.push(super::federation::metric(context.federation.as_deref()));
        metrics.extend(super::certificates::metrics(context));
        let mut link_bytes = 0;
        if let Some(cluster) = &context.cluster
            && let Some(status) = cluster.status().await
        {
            metrics.extend(cluster_metrics(&status));
            link_bytes = unacknowledged_bytes(&status);
        }
        let store = administration.store().memory();
        let resident = ResidentMemory::read();
        metrics.push(MemoryHolders { connections, entities, store, link_bytes, resident }.metric());
        metrics
    }
}

/// The slots that this member owns.
fn slots(status: &ClusterStatus) -> usize {
    let me = status.members.iter().find(|member| Some(member.member) == status.member);
    me.map_or(0, |me| me.slots)
}

fn check_serving(status: &ClusterStatus) -> Result<(), &'static str> {
    match (status.lease_ms, slots(status)) {
        (0, _) => Err("this cluster member's lease has expired, so it has stopped sending"),
        (_, 0) => Err("this cluster member serves no accounts yet, or has handed them over"),
        _ => Ok(()),
    }
}

/// The bytes that wait on the links to other members.
fn unacknowledged_bytes(status: &ClusterStatus) -> usize {
    status.members.iter().map(|member| member.waiting_bytes).sum()
}

fn cluster_metrics(status: &ClusterStatus) -> Vec<Metric> {
    let waiting = unacknowledged_bytes(status);
    let unlinked = status.members.iter().filter(|member| !member.is_linked).count();
    let lease = status.lease_ms as f64 / 1_000.0;
    let refused =
        |name, help, counts: &BTreeMap<&str, u64>| Metric::counters(name, help, "why", counts.clone());
    vec![
        gauge("stentor_cluster_members", "Members of the cluster, including this one", status.members.len()),
        gauge("stentor_cluster_members_unlinked", "Members without a link to this one", unlinked),
        gauge("stentor_cluster_slots", "Slots of this cluster member", slots(status)),
        gauge(
            "stentor_cluster_slots_gathering",
            "Slots that this cluster member has just received, and does not fully serve yet",
            status.gathering,
        ),
        gauge("stentor_cluster_slots_quiescing", "Slots that are about to be handed over", status.quiescing),
        Metric::gauge(
            "stentor_cluster_lease_seconds",
            "Seconds until this cluster member's lease expires",
            lease,
        ),
        gauge(
            "stentor_cluster_links_waiting_bytes",
            "Bytes that other cluster members have not acknowledged",
            waiting,
        ),
        refused(
            "stentor_cluster_connections_refused_total",
            "Refused connections to the cluster's port",
            &status.refused_connections,
        ),
        refused("stentor_cluster_gossip_refused_total", "Ignored gossip messages", &status.refused_gossip),
    ]
}

fn gauge(name: &'static str, help: &'static str, value: usize) -> Metric {
    Metric::gauge(name, help, value as f64)
}

/// Responds to HTTP requests from the start of the process, with the data that exist so far.
struct OpsHttpHandler {
    started: Instant,
    balancers: Vec<TrustedProxy>,
    running: OnceLock<ReadyState>,
}

impl OpsSource for OpsHttpHandler {
    /// Some load balancers begin their health checks with a PROXY header too, and others do not.
    fn read_preamble<'a>(&'a self, socket: &'a mut TcpStream) -> LocalFuture<'a, bool> {
        Box::pin(skip_proxy_header(socket, &self.balancers))
    }

    fn ready(&self) -> LocalFuture<'_, Result<(), String>> {
        Box::pin(async {
            match self.running.get() {
                Some(running) => running.check_ready().await,
                None => Err("the server is starting".to_owned()),
            }
        })
    }

    fn metrics(&self) -> LocalFuture<'_, Vec<Metric>> {
        Box::pin(async {
            let version = (vec![("version", env!("CARGO_PKG_VERSION").to_owned())], 1.0);
            let ready = usize::from(self.ready().await.is_ok());
            let mut metrics = vec![
                Metric {
                    samples: vec![version],
                    ..Metric::gauge("stentor_build_info", "Build information", 1.0)
                },
                Metric::gauge(
                    "stentor_uptime_seconds",
                    "Seconds since the server started",
                    self.started.elapsed().as_secs_f64(),
                ),
                gauge(
                    "stentor_ready",
                    "Whether the server is ready for clients, as reported by /ready",
                    ready,
                ),
            ];
            metrics.extend(crate::process::metrics(self.started));
            if let Some(running) = self.running.get() {
                metrics.extend(running.metrics().await);
            }
            metrics
        })
    }
}
