//! `stentor serve`: the server from its start to its end.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use stentor_admin::monitor::Monitor;
use stentor_admin::socket::{ControlServer, Desk};
use stentor_admin::{Context, Phase, Process, Shares};
use stentor_auth::ServerSecret;
use stentor_cluster::Ending;
use stentor_config::{Config, settings_digest};
use stentor_entities::Hosts;
use stentor_jobs::bytestreams::Proxy;
use stentor_jobs::certificates::Keystore;
use stentor_jobs::domains::{Keeper, Member};
use stentor_jobs::providers::{ProviderTable, Providers};
use stentor_jobs::push::{AppTable, PushApps};
use stentor_jobs::webhooks::{Endpoints, Webhooks};
use stentor_net::{Addresses, Listener, Services};
use stentor_runtime::cluster::ClusterHandle;
use stentor_runtime::{Figure, Membership, Runtime, StoreCredentials};
use stentor_store::{Failure, Store};
use stentor_upload::SlotKey;
use stentor_xmpp::BareJid;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::{oneshot, watch};
use tokio::task::JoinHandle;

use crate::cli::ConfigSource;
use crate::limits::{CERTIFICATES_CHECK, LEAVE_TIME};
use crate::process::{self, LogControl, Parts, State};
use crate::running::{Connections, Server};
use crate::wiring::{
    self, Bound, Ground, Http, Running, ServeError, bind_component_ports, bind_peer_ports, bind_ports,
};

/// Runs the server until a signal or `stentor stop` ends it.
///
/// # Errors
/// The server could not start, or could not continue.
pub(crate) async fn serve(config: Config, source: ConfigSource, logs: LogControl) -> Result<(), ServeError> {
    process::prepare_descriptors(config.limits.streams_max);
    create_data(&config.data)?;
    let mut signals = Signals::new().map_err(ServeError::Signals)?;
    let socket = ControlServer::bind(&config.control.socket)?;
    let (ports, peer_ports) = (bind_ports(&config)?, bind_peer_ports(&config)?);
    let (web_ports, component_ports) = (wiring::bind_web_ports(&config)?, bind_component_ports(&config)?);
    let admin_ports = wiring::bind_http(wiring::ADMIN_SETTING, &config.admin.listen)?;
    let proxy_ports = wiring::bind_http(wiring::PROXY_SETTING, &config.bytestreams.listen)?;
    let challenge_ports = wiring::bind_challenge_ports(&config)?;
    let http = Http::start(&config)?;
    let (sender, mut phase) = watch::channel(Phase::Running);
    let desk = Arc::new(Desk::new(&config, sender.clone()));
    process::notify(State::Starting(desk.waits()));
    // The control socket answers until the server has ended, so that an operator can always ask for its state.
    let (close_desk, desk_closed) = oneshot::channel::<()>();
    let control = tokio::spawn(socket.run(Arc::clone(&desk), async move {
        let _ = desk_closed.await;
    }));
    let opening = async {
        let ground = wiring::ground(&config).await?;
        let level = wiring::read_level(&ground.store).await?;
        let keys = wiring::read_keystore(&config, &ground.store).await?;
        wiring::read_catalog(&ground.store).await.map(|catalog| (ground, level, catalog, keys))
    };
    let (ground, level, catalog, (keys, key_settings)) = tokio::select! {
        opened = opening => opened?,
        // Joining takes as long as the store does not answer.
        () = told_to_end(&mut signals, phase.clone()) => {
            sender.send_replace(Phase::Ending);
            drop(close_desk);
            // The command that stopped the server still gets its answer.
            let _ = control.await;
            tracing::info!("stopped");
            return Ok(());
        }
    };
    let Ground { store, membership, joined, secret } = ground;
    let slots = SlotKey::derive(&secret.derive("uploads"));
    let member = joined.as_ref().map(Member::of);
    let hosts = Arc::new(wiring::hosts_with(&config, &slots, level, &catalog, member.as_ref())?);
    let runtime = Arc::new(start_runtime(&config, hosts, store, membership).await?);
    let administration = runtime.administration();
    let endpoints = Endpoints::new(&config).map_err(ServeError::Webhook)?;
    let providers = ProviderTable::new(&config).map_err(ServeError::Provider)?;
    let jobs = stentor_jobs::Context {
        keeper: Keeper::new(administration.clone(), member, catalog, settings_digest(&config)),
        keystore: Keystore::new(administration.clone(), keys, key_settings),
        webhooks: Webhooks::new(administration.clone(), endpoints),
        providers: Providers::new(administration.clone(), providers),
        push_apps: PushApps::new(AppTable::new(&config).map_err(ServeError::PushApp)?),
        proxy: Proxy::new(
            &config.bytestreams,
            proxy_ports.iter().flat_map(|it| it.local_addr()).map(|it| it.port()).next().unwrap_or(0),
        ),
        block_lists: Arc::default(),
        statuses: Arc::default(),
        administration,
    };
    jobs.block_lists.configure(&config.block_lists);
    wiring::warn_of_certificates(&config, &jobs.keystore);
    wiring::warn_of_level(&jobs.hosts());
    let monitor = Monitor::new(jobs.clone());
    let asked = Arc::clone(&monitor);
    runtime.shared().answer_by(move |_, question| Box::pin(Arc::clone(&asked).answer_member(question)));
    let cluster = joined.map(|joined| joined.run(runtime.shared()));
    tokio::spawn(stentor_admin::upgrade::follow(runtime.administration(), cluster.clone()));
    let services = services(&config, &runtime, &jobs, secret.clone())?;
    let federation = wiring::start_federation(&config, &runtime, &services.certificates, secret.dialback())?;
    let domains: Vec<_> = config.hosts.iter().map(|host| &*host.domain).collect();
    let serves = format!("serves {}", domains.join(", "));
    let somebody = config.hosts.first().and_then(|host| BareJid::parse(&host.domain).ok());
    let mut accepting = accept(ports, |listener| {
        let (runtime, services) = (Arc::clone(&runtime), Arc::clone(&services));
        async move { listener.run(&runtime, &services).await }
    })?;
    let for_pages = Arc::default();
    let (accepting_web, files) =
        wiring::accept_web(web_ports, &config, slots, &runtime, &services, &for_pages)?;
    accepting.extend(accepting_web);
    if let Some(federation) = &federation {
        accepting.extend(accept(peer_ports, |listener| {
            let (runtime, federation) = (Arc::clone(&runtime), Arc::clone(federation));
            async move { federation.accept(&listener, &runtime).await }
        })?);
    }
    accepting.extend(wiring::accept_components(component_ports, &config, &runtime, &services)?);
    accepting.extend(wiring::accept_transfers(proxy_ports, &jobs.proxy));
    let _challenges = wiring::answer_challenges(challenge_ports, &jobs.keystore)?;
    let uploads = files.clone().filter(|_| config.has_uploads());
    accepting.push(tokio::task::spawn_local(jobs.clone().run_jobs(uploads)));
    let shares = Arc::new(Shares::new(config.admin.requests_per_second_max));
    let connections = Connections {
        services: Arc::clone(&services),
        federation: federation.clone(),
        jobs: jobs.clone(),
        shares: Arc::clone(&shares),
    };
    let server = Arc::new(Server::new(config, source, logs, connections, cluster.clone(), sender.clone()));
    let context = Context {
        jobs,
        services,
        federation: federation.clone(),
        cluster: cluster.clone(),
        files,
        process: Arc::clone(&server) as _,
        monitor,
        shares,
        phase: sender,
        started: Instant::now(),
    };
    accepting.push(tokio::spawn(Arc::clone(&server).follow_catalog()));
    accepting.push(tokio::spawn(Monitor::run(context.clone())));
    runtime.shared().on_call(context.receiver());
    wiring::accept_admin(admin_ports, &context)?;
    for_pages.get_or_init(|| context.clone());
    desk.open(context.clone());
    if let (Some(http), Some(somebody)) = (&http, somebody) {
        http.tell(Running { context, somebody });
    }
    tracing::info!("ready");
    process::notify(State::Ready(&serves));
    run(&mut phase, &mut signals, &server, &runtime, cluster.as_ref()).await?;
    tracing::info!("stopping");
    process::notify(State::Stopping);
    accepting.iter().for_each(JoinHandle::abort);
    let drain = match *phase.borrow() {
        Phase::Ending => Duration::ZERO,
        Phase::Draining | Phase::Running => server.drain_time(),
    };
    let (cluster, http, federation) = (cluster.as_ref(), http.as_ref(), federation.as_deref());
    let parts = Parts { runtime: &runtime, cluster, http, federation, phase, close_desk, control };
    tokio::select! {
        () = process::shut_down(parts, drain) => {}
        () = signals.end() => {
            tracing::warn!("got a second signal; stopping at once (acknowledged messages are on disk)");
        }
    }
    tracing::info!("stopped");
    Ok(())
}

/// Resolves when a signal or a command stops a server that does not run yet.
async fn told_to_end(signals: &mut Signals, mut phase: watch::Receiver<Phase>) {
    tokio::select! {
        () = signals.end() => {}
        // The sender exists as long as the server.
        _ = phase.wait_for(|phase| *phase != Phase::Running) => {}
    }
}

/// Runs until the server has to stop.
///
/// # Errors
/// The server cannot continue.
async fn run(
    phase: &mut watch::Receiver<Phase>,
    signals: &mut Signals,
    server: &Server,
    runtime: &Runtime,
    cluster: Option<&ClusterHandle>,
) -> Result<(), ServeError> {
    while *phase.borrow_and_update() == Phase::Running {
        tokio::select! {
            change = phase.changed() => if change.is_err() { break },
            () = signals.wait(server) => {}
            why = runtime.store_failed() => return Err(store_failed(why, runtime, cluster).await),
            ending = ended_as_member(cluster) => return Err(no_member(ending, runtime)),
        }
    }
    Ok(())
}

/// Resolves when this server is no longer a member. Without a cluster, it never resolves.
async fn ended_as_member(cluster: Option<&ClusterHandle>) -> Ending {
    match cluster {
        Some(cluster) => cluster.ended().await,
        None => std::future::pending().await,
    }
}

fn no_member(ending: Ending, runtime: &Runtime) -> ServeError {
    match ending {
        Ending::Fenced => {
            let figure = |figure| runtime.administration().figure(figure);
            tracing::warn!(
                write_sets_refused = figure(Figure::Fenced),
                effects_withheld = figure(Figure::Withheld).saturating_sub(figure(Figure::Released)),
                "this member was removed from the cluster; its later writes were rejected"
            );
            ServeError::Anew(Ending::Fenced.to_string())
        }
        Ending::WentBack => ServeError::Anew(Ending::WentBack.to_string()),
        other => ServeError::NoMember(other),
    }
}

/// The error after a failure of the store. The store may have refused because others removed this member. The
/// cluster's thread finds that out by itself.
async fn store_failed(why: Failure, runtime: &Runtime, cluster: Option<&ClusterHandle>) -> ServeError {
    if let Failure::WentBack(why) = why {
        if let Some(cluster) = cluster {
            wiring::leave_cluster(cluster).await;
        }
        return ServeError::Anew(why);
    }
    let failed = ServeError::StoreFailed(why.to_string());
    let Some(cluster) = cluster else { return failed };
    tokio::time::timeout(LEAVE_TIME, cluster.ended())
        .await
        .map_or(failed, |ending| no_member(ending, runtime))
}

async fn start_runtime(
    config: &Config,
    hosts: Arc<Hosts>,
    store: Store,
    membership: Membership,
) -> Result<Runtime, ServeError> {
    let arbiters = config.runtime.arbiters(std::thread::available_parallelism().map_or(1, usize::from));
    let runtime = Runtime::start(arbiters, membership, hosts, store, wiring::derive(config)).await?;
    runtime.administration().set_password_length_min(config.auth.password_length_min);
    Ok(runtime)
}

fn services(
    config: &Config,
    runtime: &Runtime,
    jobs: &stentor_jobs::Context,
    secret: ServerSecret,
) -> Result<Arc<Services>, ServeError> {
    let table = wiring::Table(runtime.administration());
    Ok(Arc::new(Services::new(
        wiring::stream_settings(config, &table, secret),
        wiring::load_certificates(config, &table, &jobs.keystore)?,
        Arc::new(StoreCredentials::new(runtime.shared())),
        Arc::clone(&jobs.providers) as _,
        Addresses::new(wiring::address_limits(config)),
        wiring::session_limits(config),
        runtime.administration(),
    )))
}

/// Runs `serve` for the listener of each port.
pub(crate) fn accept<F>(
    ports: Vec<Bound>,
    serve: impl Fn(Listener) -> F,
) -> Result<Vec<JoinHandle<()>>, ServeError>
where
    F: Future<Output = ()> + 'static,
{
    let start = |Bound { setting, address, port }| {
        let listener = port.listen().map_err(|source| ServeError::Listen { setting, address, source })?;
        if let Ok(address) = listener.address() {
            tracing::info!(%address, setting, "listening");
        }
        Ok(tokio::task::spawn_local(serve(listener)))
    };
    ports.into_iter().map(start).collect()
}

/// Creates the data folder. Only the server may enter it, since it contains the accounts' credentials.
fn create_data(path: &Path) -> Result<(), ServeError> {
    stentor_files::create_folder(path, 0o700)
        .map_err(|source| ServeError::Data { path: path.to_owned(), source })
}

/// The signals that the server obeys.
struct Signals {
    terminate: Signal,
    interrupt: Signal,
    hang_up: Signal,
}

impl Signals {
    fn new() -> io::Result<Self> {
        Ok(Self {
            terminate: signal(SignalKind::terminate())?,
            interrupt: signal(SignalKind::interrupt())?,
            hang_up: signal(SignalKind::hangup())?,
        })
    }

    /// Waits for a signal that stops the server.
    async fn end(&mut self) {
        tokio::select! {
            _ = self.terminate.recv() => {}
            _ = self.interrupt.recv() => {}
        }
    }

    /// Waits for a signal, and handles it.
    async fn wait(&mut self, server: &Server) {
        tokio::select! {
            _ = self.terminate.recv() => server.end(Phase::Draining),
            _ = self.interrupt.recv() => server.end(Phase::Draining),
            _ = self.hang_up.recv() => {
                // The log already says why it failed.
                let _ = server.reload().await;
            }
            () = tokio::time::sleep(CERTIFICATES_CHECK) => server.check_certificates(),
        }
    }
}
