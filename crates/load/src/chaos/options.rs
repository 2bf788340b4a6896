//! The command line of `chaos`.

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::builder::{PossibleValue, PossibleValuesParser};
use clap::{Args, ValueEnum, value_parser};

use super::faults::{self, FaultSchedule};
use super::history::Millis;
use super::testbed::{DiskImage, MemoryDisk, StoreKind};
use super::traffic::{self, ComponentEndpoint, ServerEndpoints, TargetServers};
use super::upgrade::RollingUpgrade;
use crate::shared_options::{SecondsArg, certificates, resolve};

/// The maximum number of messages in a run. The history keeps about a kilobyte for each.
const MESSAGES_MAX: f64 = 5_000_000.0;
/// The default number of messages that one client sends per second.
const RATE: f64 = 6.0;

#[derive(Debug, Args)]
pub(crate) struct ChaosArgs {
    /// Members of the cluster [default: 3, or 1 with fjall and sled]
    #[arg(long, value_parser = value_parser!(u8).range(1..=15), conflicts_with = "domain")]
    members: Option<u8>,
    /// The database. With several nodes, the default faults are those of its nodes
    #[arg(long, default_value = "postgres", conflicts_with = "domain")]
    pub(super) store: StoreKind,
    /// Put PgBouncer in front of PostgreSQL, in session mode and with a pool of this size
    #[arg(long, value_name = "CONNECTIONS", conflicts_with_all = ["domain", "store"])]
    pub(super) pool_size: Option<u16>,
    /// Duration of the traffic [default: 2, 4 with several nodes of the database, or until 5 seconds after the last fault of --schedule]
    #[arg(long, value_parser = positive)]
    minutes: Option<f64>,
    /// Random seed for the faults and the traffic [default: a new one]
    #[arg(long)]
    pub(super) seed: Option<u64>,
    /// The faults to choose from [default: all without extra requirements]
    #[arg(long, value_name = "A,B", value_delimiter = ',', value_parser = fault_names(), conflicts_with = "domain")]
    fault: Vec<String>,
    /// The faults at fixed times. Each line has the second, the fault, its seconds, and its member: 10 kill 5 2
    #[arg(long, value_name = "FILE", conflicts_with = "fault")]
    schedule: Option<PathBuf>,
    /// Number of clients. Each account has two: a phone and a laptop
    #[arg(long, default_value_t = 48, value_parser = value_parser!(u16).range(8..=2_000))]
    pub(super) clients: u16,
    /// Messages per second, across all clients together [default: 6 for each client]
    #[arg(long, value_parser = positive)]
    rate: Option<f64>,
    /// The kinds of traffic [default: all]
    #[arg(long, value_name = "A,B", value_delimiter = ',')]
    traffic: Vec<traffic::TrafficKind>,
    /// Fail if a client waits longer, from the start of a fault until it is served again [default: no limit]
    #[arg(long, value_name = "SECONDS")]
    pub(super) recover_within: Option<SecondsArg>,
    /// After the traffic: the time without progress after which missing messages count as lost
    #[arg(long, default_value = "90", value_name = "SECONDS")]
    pub(super) patience: SecondsArg,
    /// Write report.html, the schedule and the servers' logs into this folder
    #[arg(long, value_name = "DIR")]
    pub(super) report: Option<PathBuf>,
    /// Print the verdict as JSON
    #[arg(long)]
    pub(super) json: bool,
    /// The server to test [default: stentor, beside this program]
    #[arg(long, value_name = "FILE", env = "STENTOR_PROGRAM")]
    program: Option<PathBuf>,
    /// Begin with this older server. Go to the tested one, back and forth, and finish the upgrade. There are no other faults, unless you name them
    #[arg(long, value_name = "PROGRAM", conflicts_with = "domain")]
    upgrade_from: Option<PathBuf>,
    /// The command by which the user started the run.
    #[arg(long, hide = true, default_value = "stentor-load chaos")]
    called: String,
    /// The folder with the scripts of the databases. scripts/chaos sets it.
    #[arg(long, hide = true, env = "STENTOR_SCRIPTS")]
    scripts: Option<PathBuf>,
    #[command(flatten)]
    own: ExternalClusterArgs,
}

#[derive(Debug, Args)]
#[command(next_help_heading = "A cluster of your own", group(clap::ArgGroup::new("trust").args(["insecure", "ca"])))]
struct ExternalClusterArgs {
    /// Its XMPP domain. The accounts must exist, one for every two clients
    #[arg(long, requires_all = ["connect", "trust"])]
    domain: Option<String>,
    /// Where clients connect, for each member
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',', requires = "domain")]
    connect: Vec<String>,
    /// TLS from the first byte instead of STARTTLS
    #[arg(long, requires = "domain")]
    direct_tls: bool,
    /// Accept any certificate
    #[arg(long, requires = "domain")]
    insecure: bool,
    /// PEM file of certificates to trust
    #[arg(long, value_name = "FILE", requires = "domain")]
    ca: Option<PathBuf>,
    /// Localpart of the accounts; {} stands for the account's number, from 0 on
    #[arg(long, default_value = "load{}", requires = "domain")]
    user: String,
    /// Password of the accounts; {} stands for the account's number
    #[arg(long, default_value = "secret{}", env = "STENTOR_LOAD_PASSWORD", hide_env_values = true)]
    password: String,
    /// The domain of its rooms [default: rooms.DOMAIN]
    #[arg(long, value_name = "DOMAIN", requires = "domain")]
    rooms_domain: Option<String>,
    /// The domain of its PubSub service [default: pubsub.DOMAIN]
    #[arg(long, value_name = "DOMAIN", requires = "domain")]
    pubsub_domain: Option<String>,
    /// Address that serves /ws and /bosh, for each member
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',', requires = "domain")]
    web: Vec<String>,
    /// The domain of a component as which this program connects
    #[arg(long, value_name = "DOMAIN", requires_all = ["domain", "component_connect", "component_secret"])]
    component: Option<String>,
    /// Where components connect without TLS, for each member
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',', requires = "component")]
    component_connect: Vec<String>,
    /// File with the component's secret
    #[arg(long, value_name = "FILE", requires = "component")]
    component_secret: Option<PathBuf>,
    /// The domain of a second server. It has the same accounts, and its rooms at rooms.DOMAIN
    #[arg(long, value_name = "DOMAIN", requires_all = ["domain", "other_connect"])]
    other_domain: Option<String>,
    /// Where clients connect to the second server
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',', requires = "other_domain")]
    other_connect: Vec<String>,
}

fn positive(text: &str) -> Result<f64, &'static str> {
    text.parse()
        .ok()
        .filter(|number: &f64| number.is_finite() && *number > 0.0)
        .ok_or("must be a number above 0")
}

fn fault_names() -> PossibleValuesParser {
    let sets =
        [PossibleValue::new("all").help("All of these"), PossibleValue::new("none").help("Only traffic")];
    PossibleValuesParser::new(
        faults::FaultKind::value_variants().iter().filter_map(ValueEnum::to_possible_value).chain(sets),
    )
}

impl ChaosArgs {
    pub(super) fn accounts(&self) -> Result<usize, String> {
        let is_even = self.clients.is_multiple_of(2);
        is_even
            .then_some(usize::from(self.clients / 2))
            .ok_or_else(|| "--clients must be even: each account has two clients".to_owned())
    }

    pub(super) fn members(&self) -> usize {
        self.members.map_or(if self.store.is_embedded() { 1 } else { 3 }, usize::from)
    }

    pub(super) fn rate(&self) -> f64 {
        self.rate.unwrap_or(RATE * f64::from(self.clients))
    }

    pub(super) fn traffic(&self) -> Vec<traffic::TrafficKind> {
        if self.traffic.is_empty() {
            traffic::TrafficKind::value_variants().to_vec()
        } else {
            self.traffic.clone()
        }
    }

    /// The faults, and the duration of the traffic.
    pub(super) fn schedule(&self, seed: u64) -> Result<(FaultSchedule, Millis), String> {
        let members = self.members();
        if self.store.is_embedded() && (members > 1 || self.upgrade_from.is_some()) {
            return Err(format!(
                "--store {} is for one server; leave out --members and --upgrade-from",
                self.store.name()
            ));
        }
        let read = |file: &PathBuf| {
            let text = std::fs::read_to_string(file).map_err(|error| error.to_string());
            text.and_then(|text| FaultSchedule::parse(&text, members))
                .map_err(|error| format!("{}: {error}", file.display()))
        };
        let given = self.schedule.as_ref().map(read).transpose()?;
        let usual = if self.store.has_nodes() { 240_000 } else { 120_000 };
        let by_default = given.as_ref().map_or(usual, |schedule| schedule.end() + 5_000);
        let length = self.minutes.map_or(by_default, |minutes| (minutes * 60_000.0) as Millis);
        if self.rate().max(10.0) * length as f64 / 1000.0 > MESSAGES_MAX {
            return Err(format!("a run can have at most {MESSAGES_MAX} messages; lower --minutes or --rate"));
        }
        let schedule = match given {
            Some(schedule) => schedule,
            None => FaultSchedule::generate(seed, &self.fault_kinds()?, members, self.store, length),
        };
        if let Some(late) = schedule.entries().iter().find(|entry| entry.at >= length) {
            return Err(format!("{} would begin after the traffic has ended; raise --minutes", late.name()));
        }
        for entry in schedule.entries() {
            self.check_possible(entry.kind)?;
        }
        Ok((schedule, length))
    }

    fn fault_kinds(&self) -> Result<Vec<faults::FaultKind>, String> {
        let possible = faults::FaultKind::value_variants()
            .iter()
            .copied()
            .filter(|kind| self.check_possible(*kind).is_ok());
        let names: Vec<&str> = self.fault.iter().map(String::as_str).collect();
        if self.store.is_embedded() && matches!(names[..], [] | ["all"]) && !DiskImage::is_supported() {
            eprintln!("This run has no power cuts, because they need root and loop devices.");
        }
        if self.store == StoreKind::Postgres && names == ["all"] && !MemoryDisk::is_supported() {
            eprintln!(
                "This run leaves out the fault database-full, because it needs root and mount namespaces."
            );
        }
        match names.as_slice() {
            _ if self.own.domain.is_some() => Ok(Vec::new()),
            [] if self.upgrade_from.is_some() => Ok(Vec::new()),
            [] if self.store.has_nodes() => Ok(faults::FaultKind::database_faults(self.store).to_vec()),
            [] => Ok(possible
                .filter(|kind| !kind.needs_faketime() && !kind.needs_standby() && !kind.needs_memory_disk())
                .collect()),
            ["all"] => Ok(possible.collect()),
            ["none"] => Ok(Vec::new()),
            names => (names.iter())
                .map(|name| {
                    faults::FaultKind::from_str(name, false)
                        .map_err(|_| format!("--fault {name} cannot be combined with other faults"))
                })
                .collect(),
        }
    }

    fn check_possible(&self, kind: faults::FaultKind) -> Result<(), String> {
        let stores = kind.stores();
        if self.own.domain.is_some() && !kind.is_client_fault() {
            Err(format!(
                "with --domain, you cause the fault {} yourself; the tool can only disconnect its own clients",
                kind.name()
            ))
        } else if !stores.is_empty() && !stores.contains(&self.store) {
            let stores: Vec<String> = stores.into_iter().map(StoreKind::name).collect();
            Err(format!("the fault {} needs --store {}", kind.name(), stores.join(" or ")))
        } else if kind.needs_cluster() && self.store.is_embedded() {
            Err(format!(
                "the fault {} needs a cluster, and --store {} has none",
                kind.name(),
                self.store.name()
            ))
        } else if kind == faults::FaultKind::PowerCut && !DiskImage::is_supported() {
            Err("the fault power-cut needs root and loop devices".to_owned())
        } else if kind.needs_memory_disk() && !MemoryDisk::is_supported() {
            Err("the fault database-full needs root and mount namespaces".to_owned())
        } else if kind.needs_peers() && self.members() < 2 {
            Err(format!("the fault {} needs at least two members", kind.name()))
        } else if kind.needs_other_server() && !self.traffic().contains(&traffic::TrafficKind::Federation) {
            Err(format!("the fault {} needs the traffic federation", kind.name()))
        } else {
            Ok(())
        }
    }

    pub(super) fn program(&self) -> Result<PathBuf, String> {
        let beside = || std::env::current_exe().unwrap_or_default().with_file_name("stentor");
        let program = self.program.clone().unwrap_or_else(beside);
        program.canonicalize().map_err(|error| {
            format!("{}: {error}; specify the server's executable with --program", program.display())
        })
    }

    pub(super) fn upgrade(&self, seed: u64) -> Result<Option<RollingUpgrade>, String> {
        let Some(old) = &self.upgrade_from else { return Ok(None) };
        let old = old.canonicalize().map_err(|error| format!("--upgrade-from {}: {error}", old.display()))?;
        Ok(Some(RollingUpgrade { old, new: self.program()?, seed }))
    }

    /// The script that runs the database, if that has several nodes.
    pub(super) fn script(&self) -> Result<Option<PathBuf>, String> {
        let name = self.store.name();
        let script = self.scripts.as_ref().map(|folder| folder.join(format!("{name}.sh")));
        let missing = || format!("--store {name} needs the sources of Stentor; run ./scripts/chaos there");
        self.store.has_nodes().then(|| script.ok_or_else(missing)).transpose()
    }

    /// The user's own cluster, if the options name one.
    pub(super) fn external_cluster(&self) -> Result<Option<TargetServers>, String> {
        let own = &self.own;
        let kinds = self.traffic();
        let needs_receiver = self
            .traffic
            .iter()
            .find(|kind| matches!(kind, traffic::TrafficKind::Scripts | traffic::TrafficKind::Push));
        if let Some(kind) = needs_receiver
            && !self.traffic.contains(&traffic::TrafficKind::Webhooks)
        {
            return Err(format!("the traffic {} needs the traffic webhooks", name(kind)));
        }
        if own.domain.is_some() && self.traffic.contains(&traffic::TrafficKind::Webhooks) {
            return Err("the traffic webhooks needs a cluster that this tool starts".to_owned());
        }
        if self.traffic.contains(&traffic::TrafficKind::Relays) {
            let has_accounts = self.accounts()? >= traffic::RELAY_ACCOUNTS_MIN;
            if own.domain.is_some() || !has_accounts || !self.traffic.contains(&traffic::TrafficKind::Nodes) {
                let clients = 2 * traffic::RELAY_ACCOUNTS_MIN;
                return Err(format!(
                    "the traffic relays needs the traffic nodes, {clients} clients, and a cluster that this tool starts"
                ));
            }
        }
        let Some(domain) = &own.domain else { return Ok(None) };
        for (kind, flag, is_given) in [
            (traffic::TrafficKind::Web, "--web", !own.web.is_empty()),
            (traffic::TrafficKind::Component, "--component", own.component.is_some()),
            (traffic::TrafficKind::Federation, "--other-domain", own.other_domain.is_some()),
        ] {
            if self.traffic.contains(&kind) && !is_given {
                return Err(format!("the traffic {} needs {flag}", name(&kind)));
            }
        }
        if !own.user.contains("{}") {
            return Err("--user must contain {}, which stands for the account's number".to_owned());
        }
        let addresses =
            |names: &[String]| names.iter().map(|name| resolve(name)).collect::<Result<Vec<SocketAddr>, _>>();
        let server = |domain: &String, rooms: Option<String>, clients, web| {
            let rooms_domain = rooms.unwrap_or_else(|| format!("rooms.{domain}"));
            Ok::<_, String>(ServerEndpoints {
                domain: domain.clone(),
                rooms_domain,
                clients: addresses(clients)?,
                web: addresses(web)?,
            })
        };
        let component = |(domain, file): (&String, &PathBuf)| {
            let text =
                std::fs::read_to_string(file).map_err(|error| format!("{}: {error}", file.display()))?;
            let secret = text.trim_start_matches('\u{feff}').lines().next().unwrap_or_default().to_owned();
            Ok::<_, String>(ComponentEndpoint {
                domain: domain.clone(),
                addresses: addresses(&own.component_connect)?,
                secret,
            })
        };
        let other =
            if kinds.contains(&traffic::TrafficKind::Federation) { own.other_domain.as_ref() } else { None };
        let component_args = if kinds.contains(&traffic::TrafficKind::Component) {
            own.component.as_ref().zip(own.component_secret.as_ref())
        } else {
            None
        };
        Ok(Some(TargetServers {
            cluster: server(domain, own.rooms_domain.clone(), &own.connect, &own.web)?,
            pubsub_domain: own.pubsub_domain.clone().unwrap_or_else(|| format!("pubsub.{domain}")),
            other: other.map(|domain| server(domain, None, &own.other_connect, &[])).transpose()?,
            component: component_args.map(component).transpose()?,
            trusted: own.ca.as_deref().map(certificates).transpose()?,
            is_direct_tls: own.direct_tls,
            user: own.user.to_lowercase(),
            password: own.password.clone(),
        }))
    }

    /// The command that replays the schedule. `None` for the user's own cluster.
    pub(super) fn replay_command(&self, seed: u64) -> Option<String> {
        let list = |names: Vec<String>| Some(names.join(",")).filter(|names| !names.is_empty());
        let flags = [
            ("seed", Some(seed.to_string())),
            ("members", Some(self.members().to_string())),
            ("store", (self.store != StoreKind::Postgres).then(|| self.store.name())),
            ("pool-size", self.pool_size.map(|size| size.to_string())),
            ("clients", Some(self.clients.to_string())),
            ("minutes", self.minutes.map(|minutes| minutes.to_string())),
            ("rate", self.rate.map(|rate| rate.to_string())),
            ("traffic", list(self.traffic.iter().map(name).collect())),
            ("fault", list(self.fault.clone())),
            ("schedule", self.schedule.as_ref().map(|file| quoted(&file.to_string_lossy()))),
            ("upgrade-from", self.upgrade_from.as_ref().map(|file| quoted(&file.to_string_lossy()))),
            ("recover-within", self.recover_within.map(|time| time.0.as_secs_f64().to_string())),
        ];
        let flags: String =
            flags.into_iter().filter_map(|(flag, value)| Some(format!(" --{flag} {}", value?))).collect();
        self.own.domain.is_none().then(|| format!("{}{flags}", self.called))
    }
}

fn name(kind: &traffic::TrafficKind) -> String {
    kind.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
}

/// Quotes a word for a shell, if necessary.
fn quoted(word: &str) -> String {
    let is_plain = word.chars().all(|character| character.is_alphanumeric() || "./_-".contains(character));
    if is_plain { word.to_owned() } else { format!("'{}'", word.replace('\'', r"'\''")) }
}
