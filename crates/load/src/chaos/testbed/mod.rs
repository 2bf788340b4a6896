//! The testbed: a cluster on this machine, with its database, a second server, and the network between them. All of
//! it ends when the value is dropped, and also if this program is killed.

mod config;
mod database;
mod disk;
mod memory_disk;
mod network;
mod nodes;
mod partitions;
mod postgres;
mod process;
mod server;
mod sockets;

use std::cell::RefCell;
use std::fs::{DirBuilder, File};
use std::io::{self, Write};
use std::net::SocketAddr;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use self::config::{COMPONENT, DOMAIN, OTHER_DOMAIN, ServerAddresses};
pub(crate) use self::database::{StoreKind, TestbedDatabase};
pub(crate) use self::disk::DiskImage;
pub(crate) use self::memory_disk::MemoryDisk;
use self::network::{ConnectionInitiator, ProxyNetwork, ProxyRoute, fixed};
pub(crate) use self::network::{NetworkEndpoint, NetworkImpairment, NetworkRule};
use self::nodes::DatabaseCluster;
pub(crate) use self::nodes::{NodeFault, ReplicaRole};
pub(crate) use self::partitions::PartitionProxyArgs;
use self::postgres::{PostgresInstallation, TestbedPostgres};
use self::process::CleanupGuard;
use self::server::ServerBinary;
pub(crate) use self::server::{StopMethod, TestbedServer};
use self::sockets::PortAllocator;
use super::history::{HostingSite, RunClock, pause};
use super::traffic::{self, ComponentEndpoint, TargetServers};
use crate::random::system_random;

/// The time after which a process that does not start or stop has failed.
const PROCESS_TIMEOUT: Duration = Duration::from_secs(180);

/// The parameters of a testbed.
pub(crate) struct TestbedSpec {
    pub(crate) program: PathBuf,
    pub(crate) store: StoreKind,
    /// The script of a database of several nodes.
    pub(crate) script: Option<PathBuf>,
    /// The pool size of a PgBouncer in front of the single PostgreSQL.
    pub(crate) pool_size: Option<u16>,
    pub(crate) members: usize,
    pub(crate) accounts: usize,
    pub(crate) has_other_server: bool,
    pub(crate) has_component: bool,
    /// The address and the secret of a webhook.
    pub(crate) webhook: Option<(SocketAddr, String)>,
    /// True if the cluster has a script, which also sends requests to the webhook's receiver.
    pub(crate) has_script: bool,
    /// True if the cluster sends push notifications to the webhook's receiver.
    pub(crate) has_push_app: bool,
    pub(crate) has_standby: bool,
    pub(crate) fills_disk: bool,
    pub(crate) shifts_clocks: bool,
    pub(crate) cuts_power: bool,
}

pub(crate) struct ChaosTestbed {
    folder: PathBuf,
    members: Vec<TestbedServer>,
    /// A member that only runs on demand.
    pub(crate) spare: TestbedServer,
    other: Option<TestbedServer>,
    pub(crate) database: TestbedDatabase,
    pub(crate) network: ProxyNetwork,
    /// Unplanned events. They are not violations by themselves.
    remarks: RefCell<Vec<String>>,
}

/// All addresses of a testbed.
struct AddressLayout {
    /// The spare member is the last.
    members: Vec<ServerAddresses>,
    other: ServerAddresses,
    database: [SocketAddr; 2],
    /// The proxies between the two servers.
    to_cluster: SocketAddr,
    to_other: SocketAddr,
}

impl ChaosTestbed {
    /// Starts everything, and creates the accounts. It checks that nothing is missing on this machine before it starts
    /// a server.
    pub(crate) async fn start(spec: &TestbedSpec, clock: RunClock) -> Result<(Self, TargetServers), String> {
        let no_faketime =
            "clock faults need libfaketime; install it, for example with apt-get install libfaketime";
        let faketime = spec.shifts_clocks.then(|| server::find_faketime().ok_or(no_faketime)).transpose()?;
        let folder = std::env::temp_dir().join(format!("stentor-chaos-{:08x}", system_random()? as u32));
        let guard = CleanupGuard::new(folder.clone(), spec.script.as_deref())?;
        let server_binary =
            Rc::new(ServerBinary { path: spec.program.clone(), guard: guard.clone(), faketime });
        let layout = AddressLayout::new(spec.members, system_random()?)
            .map_err(|error| format!("no free ports: {error}"))?;
        let servers = layout.servers(spec)?;
        let database = match &spec.script {
            Some(script) => TestbedDatabase::MultiNode(DatabaseCluster::start(script.clone(), guard).await?),
            None if spec.store.is_embedded() => TestbedDatabase::Embedded,
            None => {
                let installation = PostgresInstallation::find()?;
                if spec.has_standby
                    && let Some(program) = installation.missing_for_standby()
                {
                    return Err(format!(
                        "the faults database-failover and standby-loss need {program} of PostgreSQL"
                    ));
                }
                let postgres = TestbedPostgres::start(installation, guard, layout.database, spec);
                TestbedDatabase::Single(Box::new(postgres.await?))
            }
        };
        let mut members = configure(&server_binary, &layout, &servers, (spec, &database)).await?;
        let other = members.pop();
        let spare = members.pop();
        let (other, spare) = other.zip(spare).ok_or("there are no members")?;
        let pid_files = members.iter().chain([&spare]).map(|member| member.file("pid")).collect();
        let network = layout
            .start_proxies(clock, &database, pid_files)
            .map_err(|error| format!("cannot start the proxies: {error}"))?;
        let other = spec.has_other_server.then_some(other);
        let testbed = Self { folder, members, spare, other, database, network, remarks: RefCell::default() };
        let running = || testbed.members.iter().chain(&testbed.other);
        for server in running() {
            server.start()?;
        }
        for server in running() {
            server.wait_first_ready().await?;
        }
        for account in 0..spec.accounts {
            let server = if servers.site(account) == HostingSite::Cluster {
                testbed.member(1)?
            } else {
                testbed.other()?
            };
            let config = format!("{}.toml", server.name);
            let jid = servers.jid(account);
            server_binary
                .run(&["--config", &config, "user", "create", &jid, "--password", &servers.password])
                .await?;
        }
        Ok((testbed, servers))
    }

    /// The temporary folder of the run.
    pub(crate) fn folder(&self) -> &Path {
        &self.folder
    }

    /// The members that run from the start.
    pub(crate) fn members(&self) -> &[TestbedServer] {
        &self.members
    }

    /// The member with this number, from 1 on.
    pub(crate) fn member(&self, number: usize) -> Result<&TestbedServer, String> {
        self.members.get(number.wrapping_sub(1)).ok_or_else(|| format!("there is no member {number}"))
    }

    /// The hosts of the database, as network endpoints.
    pub(crate) fn database_hosts(&self) -> impl Iterator<Item = NetworkEndpoint> {
        (0..self.database.hosts().len()).map(NetworkEndpoint::Database)
    }

    pub(crate) fn other(&self) -> Result<&TestbedServer, String> {
        self.other.as_ref().ok_or_else(|| "there is no second server".to_owned())
    }

    fn servers(&self) -> impl Iterator<Item = &TestbedServer> {
        self.members.iter().chain([&self.spare]).chain(&self.other)
    }

    /// Restarts servers that exit by themselves. It returns only with an error.
    pub(crate) async fn supervise(&self) -> String {
        /// A server that exits more often will not recover.
        const EXITS_MAX: usize = 50;
        let mut exits = 0;
        loop {
            pause(1_000).await;
            for server in self.servers() {
                match server.restart_if_exited() {
                    Ok(None) => {}
                    Ok(Some(ended)) if exits == EXITS_MAX => return ended,
                    Ok(Some(ended)) => {
                        exits += 1;
                        self.add_remark(ended);
                    }
                    Err(error) => return error,
                }
            }
        }
    }

    pub(crate) fn add_remark(&self, remark: String) {
        self.remarks.borrow_mut().push(remark);
    }

    /// The remarks, servers that ended by themselves, and panics in their logs.
    pub(crate) fn remarks(&self) -> Vec<String> {
        let panics = self.servers().filter_map(|server| {
            let log = std::fs::read_to_string(server.file("log")).ok()?;
            Some(format!(
                "{} logged a panic: {}",
                server.name,
                log.lines().find(|line| line.contains("panicked"))?
            ))
        });
        self.remarks.borrow().iter().cloned().chain(panics).collect()
    }

    /// Copies the logs of all processes into the folder.
    pub(crate) fn save_logs(&self, folder: &Path) -> Result<(), String> {
        for log in self.servers().map(|server| server.file("log")).chain(self.database.logs()) {
            if let Some(name) = log.file_name()
                && log.exists()
            {
                std::fs::copy(&log, folder.join(name))
                    .map_err(|error| format!("{}: {error}", folder.display()))?;
            }
        }
        Ok(())
    }
}

impl AddressLayout {
    fn new(members: usize, random: u64) -> io::Result<Self> {
        let mut port_allocator = PortAllocator::new(random);
        Ok(Self {
            members: (0..=members)
                .map(|_| ServerAddresses::new(&mut port_allocator))
                .collect::<io::Result<_>>()?,
            other: ServerAddresses::new(&mut port_allocator)?,
            database: [port_allocator.allocate()?, port_allocator.allocate()?],
            to_cluster: port_allocator.allocate()?,
            to_other: port_allocator.allocate()?,
        })
    }

    fn member_addresses(&self, address: fn(&ServerAddresses) -> SocketAddr) -> Vec<SocketAddr> {
        self.members.iter().map(address).collect()
    }

    /// The testbed as clients see it.
    fn servers(&self, spec: &TestbedSpec) -> Result<TargetServers, String> {
        let server = |domain: &str, clients, web| traffic::ServerEndpoints {
            domain: domain.to_owned(),
            rooms_domain: format!("rooms.{domain}"),
            clients,
            web,
        };
        let addresses = self.member_addresses(|at| at.components);
        let component = ComponentEndpoint { domain: COMPONENT.to_owned(), addresses, secret: secret()? };
        Ok(TargetServers {
            cluster: server(
                DOMAIN,
                self.member_addresses(|at| at.clients),
                self.member_addresses(|at| at.web),
            ),
            pubsub_domain: format!("pubsub.{DOMAIN}"),
            other: spec.has_other_server.then(|| server(OTHER_DOMAIN, vec![self.other.clients], Vec::new())),
            component: spec.has_component.then_some(component),
            trusted: None,
            is_direct_tls: true,
            user: "user{}".to_owned(),
            password: secret()?,
        })
    }

    /// Starts all proxies.
    fn start_proxies(
        &self,
        clock: RunClock,
        database: &TestbedDatabase,
        pid_files: Vec<PathBuf>,
    ) -> io::Result<ProxyNetwork> {
        let network = ProxyNetwork::start(clock)?;
        let members = ConnectionInitiator::Member(Arc::new(pid_files));
        let route =
            |from, to, addresses| ProxyRoute { from: ConnectionInitiator::Known(from), to, addresses };
        for (number, at) in (1..).zip(&self.members) {
            let member = NetworkEndpoint::Member(number);
            network.relay(
                at.advertised,
                ProxyRoute { from: members.clone(), to: member, addresses: fixed(vec![at.link]) },
            )?;
            network.relay_gossip(at.advertised, number, self.member_addresses(|at| at.gossip))?;
            for (host, (proxy, addresses)) in at.database.into_iter().zip(database.hosts()).enumerate() {
                network.relay(proxy, route(member, NetworkEndpoint::Database(host), addresses))?;
            }
        }
        network.relay(
            self.to_other,
            route(NetworkEndpoint::Cluster, NetworkEndpoint::OtherServer, fixed(vec![self.other.federation])),
        )?;
        network.relay(
            self.to_cluster,
            route(
                NetworkEndpoint::OtherServer,
                NetworkEndpoint::Cluster,
                fixed(self.member_addresses(|at| at.federation)),
            ),
        )?;
        Ok(network)
    }
}

/// Writes the certificates and settings of all servers. The second server is the last.
async fn configure(
    server_binary: &Rc<ServerBinary>,
    layout: &AddressLayout,
    servers: &TargetServers,
    (spec, database): (&TestbedSpec, &TestbedDatabase),
) -> Result<Vec<TestbedServer>, String> {
    let folder = &server_binary.guard.folder;
    let names: Vec<String> = (1..=layout.members.len()).map(|number| format!("member{number}")).collect();
    server_binary.run(&["init", "--folder", ".", DOMAIN, OTHER_DOMAIN]).await?;
    let flags: Vec<String> = names.iter().map(|name| format!("--member={name}")).collect();
    server_binary
        .run(
            &["cluster", "init", "keys"]
                .into_iter()
                .chain(flags.iter().map(String::as_str))
                .collect::<Vec<_>>(),
        )
        .await?;
    let secret = servers.component.as_ref().map_or_else(secret, |component| Ok(component.secret.clone()))?;
    write(&folder.join(config::COMPONENT_SECRET_FILE), &secret)?;
    let mut webhook = String::new();
    if let Some((receiver, secret)) = &spec.webhook {
        write(&folder.join(config::WEBHOOK_SECRET_FILE), secret)?;
        webhook = config::webhook(*receiver);
        if spec.has_script {
            write(&folder.join("chaos.luau"), super::verdict::SCRIPT)?;
            webhook += &config::script(*receiver);
        }
        if spec.has_push_app {
            write(&folder.join("push.key"), &config::push_key()?)?;
            webhook += config::PUSH_APP;
        }
    }

    let single = config::server("other", OTHER_DOMAIN, &layout.other, (DOMAIN, layout.to_cluster));
    write(&folder.join("probe.toml"), &format!("{single}{}", config::THREADS))?;
    let probe = server_binary.run(&["--config", "probe.toml", "check"]).await;
    let threads = if probe.is_err_and(|error| error.contains("runtime")) { "" } else { config::THREADS };

    let members = names.into_iter().zip(&layout.members).map(|(name, at)| {
        let settings = config::server(&name, DOMAIN, at, (OTHER_DOMAIN, layout.to_other))
            + &config::member(&name, at, spec.store.engine(), database.url(&at.database));
        (name, at, settings + &webhook + threads)
    });
    let mut all = Vec::new();
    for (name, at, settings) in members.chain([("other".to_owned(), &layout.other, single)]) {
        private_folder(&folder.join(&name))?;
        let has_disk = spec.cuts_power && all.is_empty();
        let disk = if has_disk {
            Some(DiskImage::format(&server_binary.guard, folder.join(&name)).await?)
        } else {
            None
        };
        let server = TestbedServer::new(name, server_binary.clone(), at.http, disk);
        write(&server.file("toml"), &settings)?;
        all.push(server);
    }
    Ok(all)
}

fn secret() -> Result<String, String> {
    Ok(format!("{:016x}{:016x}", system_random()?, system_random()?))
}

/// Writes a file that only its owner may read.
fn write(file: &Path, text: &str) -> Result<(), String> {
    let opened = File::options().create(true).write(true).truncate(true).mode(0o600).open(file);
    opened
        .and_then(|mut file| file.write_all(text.as_bytes()))
        .map_err(|error| format!("{}: {error}", file.display()))
}

fn private_folder(folder: &Path) -> Result<(), String> {
    DirBuilder::new().mode(0o700).create(folder).map_err(|error| format!("{}: {error}", folder.display()))
}
