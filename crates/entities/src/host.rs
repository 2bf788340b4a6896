//! The settings of the served hosts, which all entities can read.

use crate::pubsub::node::People;
use crate::user::KnownHashes;
use crate::{CallServers, Component, Delegation, Inviting, Uploads};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use stentor_engine::Planted;

/// Settings of one virtual host.
#[derive(Clone, Debug)]
pub struct Host {
    /// Its domain, prepared (RFC 7622 3.2).
    pub domain: Box<str>,
    /// True if a message is on disk before it is acknowledged. If not, messages are only in memory, as in other
    /// servers, and only those for people who are offline are stored.
    pub keep: bool,
    /// The archive setting: if clients can read old messages, and how long those are kept.
    pub archive: Archive,
    /// Contact addresses for abuse, support and so on (XEP-0157): each field with its addresses.
    pub contacts: Vec<(String, Vec<String>)>,
    /// True if accounts may be made in-band (XEP-0077).
    pub registration: bool,
}

/// The treatment of a message after all recipients have it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Archive {
    /// It is removed.
    #[default]
    Off,
    /// It stays for this many days.
    Days(u32),
    /// It stays.
    Forever,
}

/// The people who may create a room by entering it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RoomCreators {
    /// Nobody. The operator creates rooms.
    Operator,
    /// People with an account on this server.
    #[default]
    Accounts,
    /// Also people from other servers.
    Anybody,
}

impl Host {
    /// True if messages are archived. This needs `keep`.
    pub fn has_archive(&self) -> bool {
        self.keep && self.archive != Archive::Off
    }
}

/// The limits of one account.
#[derive(Clone, Debug)]
pub struct UserLimits {
    /// Resources of one account.
    pub resources_max: usize,
    /// Roster items of one account.
    pub roster_items_max: usize,
    /// Messages that wait until the user is online.
    pub offline_messages_max: usize,
    /// Their size in bytes.
    pub offline_bytes_max: usize,
    /// Messages on their way to connected clients. If more may wait for an offline user, that limit counts.
    pub online_messages_max: usize,
    /// The same for their size in bytes.
    pub online_bytes_max: usize,
    /// Errors for messages of one account that no client has acknowledged. The log has room for them in addition to
    /// messages that wait or are under way. If there is no room for the error of a refused message, that message
    /// stays under way.
    pub errors_max: usize,
    /// Messages of one account that their recipients have not confirmed.
    pub outbox_max: usize,
    /// Their size in bytes.
    pub outbox_bytes_max: usize,
    /// Seconds for which a stream can be resumed after its connection was lost (XEP-0198).
    pub resume_seconds: u32,
    /// The same for a client that can be woken (XEP-0357), if it is more.
    pub push_resume_seconds: u32,
    /// Stanzas that a client has not acknowledged. With more, its stream cannot be resumed.
    pub unacknowledged_stanzas_max: usize,
    /// Their size in bytes.
    pub unacknowledged_bytes_max: usize,
}

/// The limits without a configuration. The configuration takes its defaults from here.
impl Default for UserLimits {
    fn default() -> Self {
        Self {
            resources_max: 20,
            roster_items_max: 2_000,
            offline_messages_max: 1_000,
            offline_bytes_max: 5 * 1024 * 1024,
            online_messages_max: 1_000,
            online_bytes_max: 5 * 1024 * 1024,
            errors_max: 1_024,
            outbox_max: 1_000,
            outbox_bytes_max: 4 * 1024 * 1024,
            resume_seconds: 600,
            push_resume_seconds: 3 * 24 * 3_600,
            unacknowledged_stanzas_max: 1_000,
            unacknowledged_bytes_max: 256 * 1024,
        }
    }
}

/// The limits of one account at publish-subscribe services.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeLimits {
    /// Nodes that it may create.
    pub nodes_per_account_max: u32,
    /// Items that it may publish at one node in a minute.
    pub items_per_minute_max: u32,
}

/// The limits without a configuration.
impl Default for NodeLimits {
    fn default() -> Self {
        Self { nodes_per_account_max: 1_000, items_per_minute_max: 6_000 }
    }
}

/// Settings for communication with other servers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Federation {
    /// How long a message waits for a server that cannot be reached. Then its sender gets an error.
    pub wait_milliseconds_max: u64,
    /// True if users get messages from people on other servers who are not on their rosters.
    pub takes_strangers: bool,
}

/// The data that all entities of a process share: the hosts, the limits, and facts about the program.
#[derive(Clone, Debug)]
pub struct Hosts {
    hosts: BTreeMap<Box<str>, Arc<Host>>,
    /// The domains of room services, and the host of each.
    rooms: BTreeMap<Box<str>, Box<str>>,
    /// For each host's domain: the people who may create rooms. For a host that is not here, the default applies.
    pub creators: BTreeMap<Box<str>, RoomCreators>,
    /// The domains of publish-subscribe services, and the host of each.
    node_services: BTreeMap<Box<str>, Box<str>>,
    /// The limits of each account.
    pub limits: UserLimits,
    /// The limits of publishers.
    pub nodes: NodeLimits,
    /// The program's version (XEP-0092).
    pub version: Box<str>,
    /// When the process started, milliseconds since 1970 UTC (XEP-0012).
    pub started: u64,
    /// The upload services (XEP-0363), by their domains.
    pub uploads: BTreeMap<Box<str>, Uploads>,
    /// The space for uploaded files, of all services together.
    pub upload_space: Arc<stentor_upload::Space>,
    /// The components that may connect, by their domains.
    pub components: BTreeMap<Box<str>, Component>,
    /// The namespaces that are delegated to components (XEP-0355).
    pub delegations: Vec<Delegation>,
    /// The servers for calls (XEP-0215).
    pub calls: CallServers,
    /// For each host's domain: the rules for invitations by its users.
    pub invitations: BTreeMap<Box<str>, Inviting>,
    /// The hosts that accept guests, who have no account (XEP-0175).
    pub guests: BTreeSet<Box<str>>,
    /// True if this server is a member of a cluster. Then entities also store who is available, for a member that
    /// takes over.
    pub is_clustered: bool,
    /// The meaning of the capability hashes that clients send (XEP-0115), as far as a client has explained them.
    pub(crate) known_hashes: Arc<KnownHashes>,
    /// The people who have subscribed to nodes.
    pub(crate) subscribers: Arc<People>,
    /// Random bytes of this process. Entities make the secrets that they store from them.
    pub seed: [u8; 32],
    /// Settings for communication with other servers. `None` if there is none.
    pub federation: Option<Federation>,
    /// Bugs that are switched on, to test the simulator's checkers.
    pub planted: Planted,
}

impl Hosts {
    /// Serves these hosts. Each gets a room service at `rooms.` and a publish-subscribe service at `pubsub.`,
    /// followed by the host's domain.
    pub fn new(hosts: Vec<Host>, limits: UserLimits, version: &str, started: u64) -> Self {
        let services = |name| {
            let at = |host: &Host| (format!("{name}.{}", host.domain).into(), host.domain.clone());
            hosts.iter().map(at).collect()
        };
        let (rooms, node_services) = (services("rooms"), services("pubsub"));
        let hosts = hosts.into_iter().map(|host| (host.domain.clone(), Arc::new(host))).collect();
        Self {
            hosts,
            rooms,
            creators: BTreeMap::new(),
            node_services,
            limits,
            nodes: NodeLimits::default(),
            version: version.into(),
            started,
            uploads: BTreeMap::new(),
            upload_space: Arc::default(),
            components: BTreeMap::new(),
            delegations: Vec::new(),
            calls: CallServers::default(),
            invitations: BTreeMap::new(),
            guests: BTreeSet::new(),
            is_clustered: false,
            known_hashes: Arc::default(),
            subscribers: Arc::default(),
            seed: [0; 32],
            federation: None,
            planted: Planted::default(),
        }
    }

    /// These settings, with the data of `before` that belongs to the process: its start time, its secrets, the known
    /// capabilities of clients, the addresses of subscribers, and the space for uploads.
    pub fn instead_of(self, before: &Self) -> Self {
        Self {
            started: before.started,
            seed: before.seed,
            known_hashes: Arc::clone(&before.known_hashes),
            subscribers: Arc::clone(&before.subscribers),
            upload_space: Arc::clone(&before.upload_space),
            ..self
        }
    }

    /// Sets the domain of a host's room service. `None` for a host without rooms.
    pub fn set_rooms(&mut self, host: &str, service: Option<&str>) {
        self.rooms.retain(|_, of| **of != *host);
        self.rooms.extend(service.map(|service| (service.into(), host.into())));
    }

    /// True if a room service has this domain.
    pub fn has_rooms(&self, domain: &str) -> bool {
        self.rooms.contains_key(domain)
    }

    /// Sets the domain of a host's publish-subscribe service. `None` for a host without one.
    pub fn set_nodes(&mut self, host: &str, service: Option<&str>) {
        self.node_services.retain(|_, of| **of != *host);
        self.node_services.extend(service.map(|service| (service.into(), host.into())));
    }

    /// True if a publish-subscribe service has this domain.
    pub fn has_nodes(&self, domain: &str) -> bool {
        self.node_services.contains_key(domain)
    }

    /// The domains of all publish-subscribe services.
    pub(crate) fn node_services(&self) -> impl Iterator<Item = &str> {
        self.node_services.keys().map(AsRef::as_ref)
    }

    /// True if this server serves this domain.
    pub fn serves(&self, domain: &str) -> bool {
        self.hosts.contains_key(domain) || self.has_rooms(domain) || self.has_nodes(domain)
    }

    /// The domain of a host's room service, if it has one.
    pub fn rooms_of(&self, host: &str) -> Option<&str> {
        self.rooms.iter().find(|(_, of)| ***of == *host).map(|(service, _)| &**service)
    }

    /// The people who may create rooms at the room service with this domain.
    pub(crate) fn room_creators(&self, service: &str) -> RoomCreators {
        let host = self.rooms.get(service);
        host.and_then(|host| self.creators.get(host)).copied().unwrap_or_default()
    }

    /// The host whose room service has this domain.
    pub fn host_of_rooms(&self, service: &str) -> Option<&Arc<Host>> {
        self.get(self.rooms.get(service)?)
    }

    /// The services of a host, for service discovery: domain and name.
    pub(crate) fn services(&self, host: &str) -> impl Iterator<Item = (&str, &str)> {
        let components = self.components.iter().filter(move |(_, component)| *component.host == *host);
        let components = components.map(|(domain, _)| (&**domain, &**domain));
        let uploads = self.uploads.iter().filter(move |(_, uploads)| *uploads.host == *host);
        let rooms = self.rooms_of(host).map(|domain| (domain, "Rooms"));
        let nodes = self.node_services.iter().filter(move |(_, of)| ***of == *host);
        let nodes = nodes.map(|(domain, _)| (&**domain, "Nodes"));
        let uploads = uploads.map(|(domain, _)| (&**domain, "HTTP File Upload"));
        rooms.into_iter().chain(nodes).chain(uploads).chain(components)
    }

    /// The host of a domain, if it is served here.
    pub fn get(&self, domain: &str) -> Option<&Arc<Host>> {
        self.hosts.get(domain)
    }

    /// All of them, by domain.
    pub fn iter(&self) -> impl Iterator<Item = &Arc<Host>> {
        self.hosts.values()
    }
}
