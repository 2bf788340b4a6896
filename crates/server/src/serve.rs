//! `stentor serve`: the server from its start to its end.

use std::io;
use std::net::TcpListener;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use stentor_admin::backups::BackupScheduler;
use stentor_admin::monitor::HealthMonitor;
use stentor_admin::revocations::{RevocationJournal, RevocationRecorder};
use stentor_admin::socket::{ControlServer, ControlService};
use stentor_admin::{AdminContext, CallerQuotas, ProcessControl, ServerPhase};
use stentor_auth::ServerSecret;
use stentor_cluster::ClusterMembershipEnd;
use stentor_config::{Config, settings_digest};
use stentor_entity_core::Hosts;
use stentor_jobs::bytestreams::BytestreamProxy;
use stentor_jobs::certificates::Keystore;
use stentor_jobs::domains::{CatalogSync, LocalClusterMember};
use stentor_jobs::providers::{ProviderRegistry, ProviderTable};
use stentor_jobs::push::{PushAppTable, PushApps};
use stentor_jobs::webhooks::{WebhookDispatcher, WebhookEndpoints};
use stentor_jobs::{ExpiryTimeKeeper, StoreSharing};
use stentor_net::{AddressLimiter, PortListener, SessionServices, WebAcceptor};
use stentor_runtime::cluster::ClusterHandle;
use stentor_runtime::{ClusterMembership, Runtime, RuntimeCounter, StoreCredentials};
use stentor_store::{Store, StoreFailure};
use stentor_upload::UploadSigningKey;
use stentor_xmpp::BareJid;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::{oneshot, watch};
use tokio::task::JoinHandle;

use crate::cli::ConfigSource;
use crate::limits::{CERTIFICATE_CHECK_INTERVAL, LEAVE_TIMEOUT};
use crate::process::{self, LogControl, ShutdownHandles, SystemdState};
use crate::running::{ConnectionServices, RunningServer};
use crate::wiring::{
    self, BoundPort, OpsHttpServer, ReadyState, ServeError, StartupState, bind_component_ports,
    bind_peer_ports, bind_ports,
};

/// Runs the server until a signal or `stentor stop` ends it.
///
/// # Errors
/// The server could not start, or could not continue.
pub(crate) async fn serve(config: Config, source: ConfigSource, logs: LogControl) -> Result<(), ServeError> {
    process::prepare_descriptors(config.limits.streams_max);
    create_data_folder(&config.data)?;
    let mut handlers = SignalHandlers::new().map_err(ServeError::Signals)?;
    let socket = ControlServer::bind(&config.control.socket)?;
    let ports = bind_ports(&config)?;
    let peer_ports = bind_peer_ports(&config)?;
    let web_ports = wiring::bind_web_ports(&config)?;
    let component_ports = bind_component_ports(&config)?;
    let admin_ports = wiring::bind_http(wiring::ADMIN_SETTING, &config.admin.listen)?;
    let proxy_ports = wiring::bind_http(wiring::PROXY_SETTING, &config.bytestreams.listen)?;
    let challenge_ports = wiring::bind_challenge_ports(&config)?;
    let http = OpsHttpServer::start(&config)?;
    let (sender, mut phase) = watch::channel(ServerPhase::Running);
    let control_service = Arc::new(ControlService::new(&config, sender.clone()));
    process::notify(SystemdState::Starting(control_service.startup_task()));
    // The control socket responds until the server has ended, so that an operator can always query its state.
    let (close_control, control_closed) = oneshot::channel::<()>();
    let control = tokio::spawn(socket.run(Arc::clone(&control_service), async move {
        let _ = control_closed.await;
    }));
    let opening = async {
        let startup_state = wiring::startup_state(&config).await?;
        let level = wiring::read_level(&startup_state.store).await?;
        let keys = wiring::read_keystore(&config, &startup_state.store).await?;
        wiring::read_catalog(&startup_state.store).await.map(|catalog| (startup_state, level, catalog, keys))
    };
    let (startup_state, level, catalog, (keys, key_settings)) = tokio::select! {
        opened = opening => opened?,
        // Joining blocks as long as the store does not respond.
        () = wait_for_stop_request(&mut handlers, phase.clone()) => {
            sender.send_replace(ServerPhase::Ending);
            drop(close_control);
            // The command that stopped the server still gets its response.
            let _ = control.await;
            tracing::info!("stopped");
            return Ok(());
        }
    };
    let StartupState { store, membership, joined, secret } = startup_state;
    let slots = UploadSigningKey::derive(&secret.derive("uploads"));
    let member = joined.as_ref().map(LocalClusterMember::from_joined);
    let hosts = Arc::new(wiring::hosts_with(&config, &slots, level, &catalog, member.as_ref())?);
    let runtime = Arc::new(start_runtime(&config, hosts, store, membership).await?);
    let administration = runtime.handle();
    let endpoints = WebhookEndpoints::new(&config).map_err(ServeError::Webhook)?;
    let registry = ProviderTable::new(&config).map_err(ServeError::Provider)?;
    let jobs = stentor_jobs::JobContext {
        catalog_sync: CatalogSync::new(administration.clone(), member, catalog, settings_digest(&config)),
        keystore: Keystore::new(administration.clone(), keys, key_settings),
        webhooks: WebhookDispatcher::new(administration.clone(), endpoints),
        providers: ProviderRegistry::new(administration.clone(), registry),
        push_apps: PushApps::new(PushAppTable::new(&config).map_err(ServeError::PushApp)?),
        proxy: BytestreamProxy::new(
            &config.bytestreams,
            proxy_ports
                .iter()
                .flat_map(|listener| listener.local_addr())
                .map(|address| address.port())
                .next()
                .unwrap_or(0),
        ),
        block_lists: Arc::default(),
        expiry_time_keeper: Arc::new(ExpiryTimeKeeper::new(match &config.cluster {
            Some(_) => StoreSharing::Cluster,
            None if config.store.allow_sleep => StoreSharing::Sleeping,
            None => StoreSharing::SingleServer,
        })),
        comparison: Arc::default(),
        job_statuses: Arc::default(),
        cleanup_added: Arc::default(),
        administration,
    };
    jobs.block_lists.configure(&config.block_lists);
    jobs.comparison.configure(&config);
    wiring::warn_of_certificates(&config, &jobs.keystore);
    let monitor = HealthMonitor::new(jobs.clone());
    let request_handler = Arc::clone(&monitor);
    runtime.shared().set_member_request_handler(move |_, query| {
        Box::pin(Arc::clone(&request_handler).handle_member_request(query))
    });
    let cluster = joined.map(|joined| joined.run(runtime.shared()));
    tokio::spawn(stentor_admin::upgrade::follow_format_level(runtime.handle(), cluster.clone()));
    jobs.read_expiry_time().await;
    let services = services(&config, &runtime, &jobs, secret.clone())?;
    let federation = wiring::start_federation(&config, &runtime, &services.certificates, secret.dialback())?;
    let domains: Vec<_> = config.hosts.iter().map(|host| &*host.domain).collect();
    let serves = format!("serves {}", domains.join(", "));
    let probe_account = config.hosts.first().and_then(|host| BareJid::parse(&host.domain).ok());
    let page_context = Arc::default();
    let (web, files) =
        wiring::start_web(&web_ports, &config, slots, &runtime, &services, &page_context)?.unzip();
    let _challenges = wiring::serve_challenges(challenge_ports, &jobs.keystore)?;
    let uploads = if config.has_uploads() { files.clone() } else { None };
    let quotas = Arc::new(CallerQuotas::new(config.admin.requests_per_second_max));
    let backups = BackupScheduler::new(&secret.derive("backups"));
    let revocations = Arc::new(RevocationRecorder::new(RevocationJournal::new(secret.clone(), &config.data)));
    let connections = ConnectionServices {
        services: Arc::clone(&services),
        federation: federation.clone(),
        jobs: jobs.clone(),
        quotas: Arc::clone(&quotas),
        backups: Arc::clone(&backups),
    };
    let server =
        Arc::new(RunningServer::new(config, source, logs, connections, cluster.clone(), sender.clone()));
    let context = AdminContext {
        jobs,
        services,
        federation: federation.clone(),
        cluster: cluster.clone(),
        files,
        process: Arc::clone(&server) as _,
        monitor,
        backups,
        quotas,
        revocations,
        name_index: Arc::default(),
        audit_index_wakeup: Arc::default(),
        audited_calls: Arc::default(),
        census: Arc::default(),
        conversion_lock: Arc::default(),
        phase: sender,
        started: Instant::now(),
    };
    let mut accepting = vec![tokio::spawn(Arc::clone(&server).follow_catalog())];
    accepting.push(tokio::spawn(context.clone().track_members()));
    accepting.push(tokio::task::spawn_local(context.clone().finish_upgrade_when_due()));
    if let Some(cluster) = &cluster {
        accepting.push(tokio::spawn(Arc::clone(&context.comparison).run(runtime.handle(), cluster.clone())));
    }
    accepting.push(tokio::spawn(context.clone().maintain_name_index()));
    accepting.push(tokio::spawn(context.clone().maintain_audit_index()));
    accepting
        .push(tokio::task::spawn_local(process::release_memory_periodically(Arc::clone(&context.services))));
    runtime.shared().set_call_handler(context.call_handler());
    page_context.get_or_init(|| context.clone());
    // After a restore, no port may open before the later revocations hold again.
    let replayed = tokio::select! {
        copied = context.replay_revocations() => Some(copied),
        ended = run(&mut phase, &mut handlers, &server, &runtime, cluster.as_ref()) => ended.map(|()| None)?,
    };
    if let Some(copied) = replayed {
        tokio::spawn(context.clone().record_revocations(copied));
        let ports = PublicPorts {
            clients: ports,
            peers: peer_ports,
            web: web_ports,
            components: component_ports,
            proxy: proxy_ports,
        };
        accepting.extend(ports.accept(&context, &runtime, web.as_ref())?);
        accepting.push(tokio::task::spawn_local(context.jobs.clone().run_jobs(uploads)));
        accepting.push(tokio::task::spawn_local(context.clone().convert_old_data()));
        accepting.push(tokio::task::spawn_local(context.clone().run_cleanups()));
        accepting.push(tokio::spawn(HealthMonitor::run(context.clone())));
        accepting.push(tokio::spawn(BackupScheduler::run(context.clone())));
        wiring::accept_admin(admin_ports, &context)?;
        control_service.set_running(context.clone());
        if let (Some(http), Some(probe_account)) = (&http, probe_account) {
            http.set_running(ReadyState { context: context.clone(), probe_account });
        }
        tracing::info!("ready");
        process::notify(SystemdState::Ready(&serves));
        run(&mut phase, &mut handlers, &server, &runtime, cluster.as_ref()).await?;
    }
    tracing::info!("stopping");
    process::notify(SystemdState::Stopping);
    for task in &accepting {
        task.abort();
    }
    context.revocations.catch_up().await;
    let drain = match *phase.borrow() {
        ServerPhase::Ending => Duration::ZERO,
        ServerPhase::Draining | ServerPhase::Running => server.drain_timeout(),
    };
    let cluster = cluster.as_ref();
    let http = http.as_ref();
    let federation = federation.as_deref();
    let handles = ShutdownHandles {
        runtime: &runtime,
        context: &context,
        cluster,
        http,
        federation,
        phase,
        close_control,
        control,
    };
    tokio::select! {
        () = process::shut_down(handles, drain) => {}
        () = handlers.wait_for_stop() => {
            tracing::warn!("got a second signal; stopping at once (acknowledged messages are on disk)");
        }
    }
    tracing::info!("stopped");
    Ok(())
}

/// Resolves when a signal or a command stops a server that does not run yet.
async fn wait_for_stop_request(handlers: &mut SignalHandlers, mut phase: watch::Receiver<ServerPhase>) {
    tokio::select! {
        () = handlers.wait_for_stop() => {}
        // The sender exists as long as the server.
        _ = phase.wait_for(|phase| *phase != ServerPhase::Running) => {}
    }
}

/// Runs until the server has to stop.
///
/// # Errors
/// The server cannot continue.
async fn run(
    phase: &mut watch::Receiver<ServerPhase>,
    handlers: &mut SignalHandlers,
    server: &RunningServer,
    runtime: &Runtime,
    cluster: Option<&ClusterHandle>,
) -> Result<(), ServeError> {
    while *phase.borrow_and_update() == ServerPhase::Running {
        tokio::select! {
            change = phase.changed() => if change.is_err() { break },
            () = handlers.handle_next(server) => {}
            why = runtime.store_failed() => return Err(store_error(why, runtime, cluster).await),
            ending = wait_for_membership_end(cluster) => return Err(membership_error(ending, runtime)),
        }
    }
    Ok(())
}

/// Resolves when this server is no longer a member. Without a cluster, it never resolves.
async fn wait_for_membership_end(cluster: Option<&ClusterHandle>) -> ClusterMembershipEnd {
    match cluster {
        Some(cluster) => cluster.ended().await,
        None => std::future::pending().await,
    }
}

fn membership_error(membership_end: ClusterMembershipEnd, runtime: &Runtime) -> ServeError {
    match membership_end {
        ClusterMembershipEnd::Fenced => {
            let metric = |metric| runtime.handle().counter(metric);
            tracing::warn!(
                write_sets_refused = metric(RuntimeCounter::Fenced),
                effects_withheld =
                    metric(RuntimeCounter::Withheld).saturating_sub(metric(RuntimeCounter::Released)),
                "this member was removed from the cluster; its later writes were rejected"
            );
            ServeError::RestartRequired(ClusterMembershipEnd::Fenced.to_string())
        }
        ClusterMembershipEnd::WentBack => {
            ServeError::RestartRequired(ClusterMembershipEnd::WentBack.to_string())
        }
        other => ServeError::MemberRemoved(other),
    }
}

/// The error after a failure of the store. The store may have refused because others removed this member. The
/// cluster's thread finds that out by itself.
async fn store_error(why: StoreFailure, runtime: &Runtime, cluster: Option<&ClusterHandle>) -> ServeError {
    if let StoreFailure::WentBack(why) = why {
        if let Some(cluster) = cluster {
            wiring::leave_cluster(cluster).await;
        }
        return ServeError::RestartRequired(why);
    }
    let failed = ServeError::StoreFailed(why.to_string());
    let Some(cluster) = cluster else { return failed };
    tokio::time::timeout(LEAVE_TIMEOUT, cluster.ended())
        .await
        .map_or(failed, |ending| membership_error(ending, runtime))
}

async fn start_runtime(
    config: &Config,
    hosts: Arc<Hosts>,
    store: Store,
    membership: ClusterMembership,
) -> Result<Runtime, ServeError> {
    let arbiters = config.runtime.arbiters(std::thread::available_parallelism().map_or(1, usize::from));
    let runtime = Runtime::start(arbiters, membership, hosts, store, wiring::derive(config)).await?;
    runtime.handle().set_password_length_min(config.auth.password_length_min);
    Ok(runtime)
}

fn services(
    config: &Config,
    runtime: &Runtime,
    jobs: &stentor_jobs::JobContext,
    secret: ServerSecret,
) -> Result<Arc<SessionServices>, ServeError> {
    let table = wiring::LiveDomainTable(runtime.handle());
    Ok(Arc::new(SessionServices::new(
        wiring::stream_settings(config, &table, secret),
        wiring::load_certificates(config, &table, &jobs.keystore)?,
        Arc::new(StoreCredentials::new(runtime.shared())),
        Arc::clone(&jobs.providers) as _,
        AddressLimiter::new(wiring::address_limits(config)),
        wiring::session_limits(config),
        runtime.handle(),
    )))
}

/// The bound ports for clients, other servers and components.
struct PublicPorts {
    clients: Vec<BoundPort>,
    peers: Vec<BoundPort>,
    web: Vec<BoundPort>,
    components: Vec<BoundPort>,
    proxy: Vec<TcpListener>,
}

impl PublicPorts {
    /// Accepts connections, until the returned tasks are aborted.
    fn accept(
        self,
        context: &AdminContext,
        runtime: &Arc<Runtime>,
        web: Option<&Arc<WebAcceptor>>,
    ) -> Result<Vec<JoinHandle<()>>, ServeError> {
        let mut accepting = accept(self.clients, |listener| {
            let runtime = Arc::clone(runtime);
            let services = Arc::clone(&context.services);
            async move { listener.run(&runtime, &services).await }
        })?;
        if let Some(web) = web {
            accepting.extend(accept(self.web, |listener| {
                let web = Arc::clone(web);
                let runtime = Arc::clone(runtime);
                async move { web.run(&listener, &runtime).await }
            })?);
        }
        if let Some(federation) = &context.federation {
            accepting.extend(accept(self.peers, |listener| {
                let runtime = Arc::clone(runtime);
                let federation = Arc::clone(federation);
                async move { federation.accept(&listener, &runtime).await }
            })?);
        }
        accepting.extend(wiring::accept_components(
            self.components,
            &context.config(),
            runtime,
            &context.services,
        )?);
        accepting.extend(wiring::accept_transfers(self.proxy, &context.proxy));
        Ok(accepting)
    }
}

/// Runs `serve` for the listener of each port.
pub(crate) fn accept<F>(
    ports: Vec<BoundPort>,
    serve: impl Fn(PortListener) -> F,
) -> Result<Vec<JoinHandle<()>>, ServeError>
where
    F: Future<Output = ()> + 'static,
{
    let start = |BoundPort { setting, address, port }| {
        let listener = port.listen().map_err(|source| ServeError::Listen { setting, address, source })?;
        if let Ok(address) = listener.address() {
            tracing::info!(%address, setting, "listening");
        }
        Ok(tokio::task::spawn_local(serve(listener)))
    };
    ports.into_iter().map(start).collect()
}

/// Creates the data folder. Only the server may enter it, since it contains the accounts' credentials.
fn create_data_folder(path: &Path) -> Result<(), ServeError> {
    stentor_files::create_folder(path, 0o700)
        .map_err(|source| ServeError::Data { path: path.to_owned(), source })
}

/// The signals that the server handles.
struct SignalHandlers {
    terminate: Signal,
    interrupt: Signal,
    hang_up: Signal,
}

impl SignalHandlers {
    fn new() -> io::Result<Self> {
        Ok(Self {
            terminate: signal(SignalKind::terminate())?,
            interrupt: signal(SignalKind::interrupt())?,
            hang_up: signal(SignalKind::hangup())?,
        })
    }

    /// Waits for a signal that stops the server.
    async fn wait_for_stop(&mut self) {
        tokio::select! {
            _ = self.terminate.recv() => {}
            _ = self.interrupt.recv() => {}
        }
    }

    /// Waits for a signal, and handles it.
    async fn handle_next(&mut self, server: &RunningServer) {
        tokio::select! {
            _ = self.terminate.recv() => server.request_stop(ServerPhase::Draining),
            _ = self.interrupt.recv() => server.request_stop(ServerPhase::Draining),
            _ = self.hang_up.recv() => {
                // The log already says why it failed.
                let _ = server.reload().await;
            }
            () = tokio::time::sleep(CERTIFICATE_CHECK_INTERVAL) => server.check_certificates(),
        }
    }
}
