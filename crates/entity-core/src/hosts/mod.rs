//! The data that all entities of a process share: the table of domains, the limits, and facts about the program.

mod arrival;
mod by_host;
mod caps_cache;
mod component;
mod ice_servers;
mod jid_interner;
pub mod privileged;
mod routing;

use crate::NodeCreators;
pub use arrival::InboundRoute;
pub use by_host::{HostService, ServicesByHost};
pub use component::{
    ComponentConfig, ComponentPrivileges, DelegationTable, IqAccess, NamespaceDelegation, PresenceAccess,
};
pub use ice_servers::{IceServer, IceServers};
use jid_interner::JidInterner;
pub use routing::RouteTarget;

pub use caps_cache::NotifyInterests;

use crate::protocol::push::{PushApp, PushDeviceCheck};
use crate::scripts::Script;
use crate::webhooks::Webhook;
use crate::{DomainRole, DomainTable, EntityKinds, HostProfile, ServedDomain, VirtualHost};
use caps_cache::CapsCache;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use stentor_engine::{FormatLevel, InjectedBugs};
use stentor_upload::UploadSigningKey;
use stentor_xml::Element;
use stentor_xmpp::BareJid;

/// The prefix of a proxy's domain, before that of its host.
const PROXY_PREFIX: &str = "proxy.";

/// The limits of one account.
#[derive(Clone, Debug)]
pub struct UserLimits {
    /// Resources of one account.
    pub resources_max: usize,
    /// Roster items of one account.
    pub roster_items_max: usize,
    /// Offline messages of one account.
    pub offline_messages_max: usize,
    /// The total size in bytes of an account's offline messages.
    pub offline_bytes_max: usize,
    /// Messages in flight to connected clients. If the limit for offline messages is higher, it applies instead.
    pub online_messages_max: usize,
    /// The total size in bytes of the messages in flight to connected clients. If the limit for offline messages is
    /// higher, it applies instead.
    pub online_bytes_max: usize,
    /// Errors for messages of one account that no client has acknowledged. The log has room for them in addition to
    /// offline and in-flight messages. If there is no room for the error of a refused message, that message stays in
    /// flight.
    pub errors_max: usize,
    /// Messages of one account that their recipients have not confirmed.
    pub outbox_max: usize,
    /// The total size in bytes of an account's unconfirmed messages.
    pub outbox_bytes_max: usize,
    /// Seconds for which a stream can be resumed after its connection was lost (XEP-0198).
    pub resume_seconds: u32,
    /// Seconds for which the stream of a client that can be woken (XEP-0357) can be resumed, if this is more than
    /// `resume_seconds`.
    pub push_resume_seconds: u32,
    /// Stanzas that a client has not acknowledged. With more, its stream cannot be resumed.
    pub unacknowledged_stanzas_max: usize,
    /// The total size in bytes of the stanzas that a client has not acknowledged.
    pub unacknowledged_bytes_max: usize,
    /// Subscriptions, and memberships in rooms, that are loaded with the account. Further ones are read when they are
    /// needed, so that the cost of a login does not grow with them.
    pub preloaded_rooms_max: usize,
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
            preloaded_rooms_max: 32,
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
pub struct FederationConfig {
    /// How long a message waits for a server that cannot be reached. Then its sender gets an error.
    pub wait_milliseconds_max: u64,
    /// True if users get messages from people on other servers who are not on their rosters.
    pub accepts_non_contacts: bool,
}

/// The public HTTP port, which has uploaded files and the pages of invitations.
#[derive(Clone, Debug)]
pub struct PublicHttpConfig {
    /// The base URL, in which [`PublicHttpConfig::DOMAIN`] stands for a host's domain.
    pub url: Box<str>,
    /// The key that signs upload slots.
    pub key: UploadSigningKey,
}

impl PublicHttpConfig {
    /// The placeholder in [`PublicHttpConfig::url`].
    pub const DOMAIN: &str = "{domain}";

    /// The base URL for the users of a host: `https://example.org:5443`.
    pub fn url_of(&self, host: &str) -> String {
        self.url.replace(Self::DOMAIN, host)
    }
}

/// The data that all entities of a process share.
#[derive(Clone, Debug)]
pub struct Hosts {
    /// The kinds of entity.
    pub kinds: &'static EntityKinds,
    /// The domains that are served.
    pub domains: DomainTable,
    /// The limits of each account.
    pub limits: UserLimits,
    /// The limits of publishers.
    pub nodes: NodeLimits,
    /// The accounts that may publish at any rate.
    pub unlimited_publishers: Vec<BareJid>,
    /// The program's version (XEP-0092).
    pub version: Box<str>,
    /// When the process started, milliseconds since 1970 UTC (XEP-0012).
    pub started: u64,
    /// `None` without a public HTTP port.
    pub web: Option<PublicHttpConfig>,
    /// The space for uploaded files, of all services together.
    pub upload_space: Arc<stentor_upload::UploadSpace>,
    /// The components that may connect, by their domains.
    pub components: ServicesByHost<ComponentConfig>,
    /// The namespaces that are delegated to components (XEP-0355).
    pub delegations: DelegationTable,
    /// The servers for calls (XEP-0215).
    pub calls: IceServers,
    /// The receivers of events.
    pub webhooks: Arc<[Webhook]>,
    /// The apps that this server sends push notifications to.
    pub push_apps: Arc<[PushApp]>,
    /// The check of new registrations, by the name of the app. It needs cryptography that an entity lacks.
    pub push_device_checks: Arc<BTreeMap<String, PushDeviceCheck>>,
    /// True if each host has a proxy for file transfers (XEP-0065).
    pub has_proxy: bool,
    /// The scripts of the operator, in the order in which they run.
    pub scripts: Arc<[Arc<Script>]>,
    /// True if this server is a member of a cluster. Then entities also store who is available, for a member that
    /// takes over.
    pub is_clustered: bool,
    /// True if an account that its own client deletes can be restored for some time.
    pub can_undo_deletion: bool,
    /// Receivers that get a stanza at once. More get it in batches.
    pub broadcast_batch_max: usize,
    /// Subscriptions of one relay of a node. A node that notifies as many itself gives further accounts to relays.
    pub relay_subscriptions_max: usize,
    /// The format level in force. Entities store and send nothing of a higher one.
    pub level: FormatLevel,
    /// The meaning of the capability hashes that clients send (XEP-0115), as far as a client has explained them.
    pub caps_cache: Arc<CapsCache>,
    /// The people who have subscribed to nodes.
    pub subscribers: Arc<JidInterner>,
    /// The number of sessions that ad-hoc commands have begun.
    command_sessions: Arc<AtomicU64>,
    /// The limit of [`Self::expiry_time`].
    expiry_limit: Arc<AtomicU64>,
    /// Random bytes of this process. Entities make the secrets that they store from them.
    pub seed: [u8; 32],
    /// Settings for communication with other servers. `None` if there is none.
    pub federation: Option<FederationConfig>,
    /// The other servers that the settings block. Commands block further ones ([`Self::is_server_blocked`]).
    pub blocked_servers: Arc<BTreeSet<String>>,
    /// True if users get messages from non-contacts of other tenants while there is no federation. With federation,
    /// [`FederationConfig::accepts_non_contacts`] decides for tenants and other servers alike.
    pub accepts_other_tenants: bool,
    /// Bugs that are switched on, to test the simulator's checkers.
    pub injected_bugs: InjectedBugs,
}

impl Hosts {
    /// Serves these hosts.
    pub fn new(
        kinds: &'static EntityKinds,
        hosts: Vec<VirtualHost>,
        limits: UserLimits,
        version: &str,
        started: u64,
    ) -> Self {
        Self {
            kinds,
            domains: DomainTable::new(hosts),
            limits,
            nodes: NodeLimits::default(),
            unlimited_publishers: Vec::new(),
            version: version.into(),
            started,
            web: None,
            upload_space: Arc::default(),
            components: ServicesByHost::default(),
            delegations: DelegationTable::default(),
            calls: IceServers::default(),
            webhooks: Arc::default(),
            push_apps: Arc::default(),
            push_device_checks: Arc::default(),
            has_proxy: false,
            scripts: Arc::default(),
            is_clustered: false,
            can_undo_deletion: false,
            broadcast_batch_max: 32,
            relay_subscriptions_max: 1_000,
            level: FormatLevel::NEWEST,
            caps_cache: Arc::default(),
            subscribers: Arc::default(),
            command_sessions: Arc::default(),
            expiry_limit: Arc::new(AtomicU64::new(u64::MAX)),
            seed: [0; 32],
            federation: None,
            blocked_servers: Arc::default(),
            accepts_other_tenants: true,
            injected_bugs: InjectedBugs::default(),
        }
    }

    /// These settings, with the data of `before` that belongs to the process: its stored domains, its format level, its
    /// start time, its secrets, the known capabilities of clients, the addresses of subscribers, the space for uploads,
    /// the limit of expiry, and the statistics of scripts.
    pub fn inherit_from(self, before: &Self) -> Self {
        Self {
            scripts: self.scripts_reloaded_from(before),
            domains: self.domains.reloaded_from(&before.domains),
            level: before.level,
            started: before.started,
            seed: before.seed,
            command_sessions: Arc::clone(&before.command_sessions),
            expiry_limit: Arc::clone(&before.expiry_limit),
            caps_cache: Arc::clone(&before.caps_cache),
            subscribers: Arc::clone(&before.subscribers),
            upload_space: Arc::clone(&before.upload_space),
            ..self
        }
    }

    /// The time by which stored data expires, when the wall clock shows `unix`. Both are in milliseconds since 1970 UTC.
    /// It stays behind after the clock has leapt forward (`docs/decisions/0054-clocks.md`). So all code that erases
    /// something for its age asks here. A credential's validity follows the wall clock, which ends it no later.
    pub fn expiry_time(&self, unix: u64) -> u64 {
        unix.min(self.expiry_limit.load(Ordering::Relaxed))
    }

    /// Sets the greatest value of [`Self::expiry_time`], for the whole process.
    pub fn limit_expiry_time(&self, limit: u64) {
        self.expiry_limit.store(limit, Ordering::Relaxed);
    }

    /// The `sessionid` for the response to a command: that of the request, or one that was never used (XEP-0050 3.3).
    pub fn command_session_id(&self, command: Option<&Element>) -> String {
        let given = command.and_then(|command| command.attribute("sessionid")).filter(|id| !id.is_empty());
        let fresh =
            || format!("{:x}-{:x}", self.started, self.command_sessions.fetch_add(1, Ordering::Relaxed));
        given.map_or_else(fresh, Into::into)
    }

    /// True if a room service has this domain.
    pub fn is_room_service(&self, domain: &str) -> bool {
        self.domains.with_role(domain, DomainRole::Rooms).is_some()
    }

    /// True if a publish-subscribe service has this domain.
    pub fn is_pubsub_service(&self, domain: &str) -> bool {
        self.domains.with_role(domain, DomainRole::Nodes).is_some()
    }

    /// The domains of all publish-subscribe services of a host.
    pub fn pubsub_domains(&self, host: &str) -> Vec<Arc<str>> {
        let served = self.domains.host(host).filter(|served| served.profile.has_nodes);
        served.map_or_else(Vec::new, |served| self.domains.node_domains(served.host))
    }

    /// The domain of a host's first publish-subscribe service, if it has one.
    pub fn pubsub_domain(&self, host: &str) -> Option<&str> {
        self.domains.service(host, DomainRole::Nodes)
    }

    /// True if this is the domain of a host, or of its rooms or nodes.
    pub fn serves(&self, domain: &str) -> bool {
        self.domains.find(domain).is_some()
    }

    /// The domain of a host's room service, if it has one.
    pub fn muc_domain(&self, host: &str) -> Option<&str> {
        self.domains.service(host, DomainRole::Rooms)
    }

    /// The settings of the host whose room service has this domain.
    pub fn room_service_host(&self, service: &str) -> Option<&Arc<HostProfile>> {
        Some(self.domains.with_role(service, DomainRole::Rooms)?.profile)
    }

    /// The people who may create a node at this publish-subscribe service.
    pub fn node_creators(&self, service: &str) -> NodeCreators {
        let served = self.domains.with_role(service, DomainRole::Nodes);
        served.map(|served| served.profile.node_creators).unwrap_or_default()
    }

    /// False for a host whose clients may address other people only in rooms.
    pub fn has_direct_chats(&self, domain: &str) -> bool {
        self.get(domain).is_none_or(|host| host.has_direct_chats)
    }

    /// The services of a host, for service discovery: domain and name.
    pub fn services(&self, host: &str) -> impl Iterator<Item = (String, &str)> {
        let rooms = self.muc_domain(host).map(|domain| (domain.to_owned(), "Rooms"));
        let nodes = self.pubsub_domains(host).into_iter().map(|domain| (domain.to_string(), "Nodes"));
        let uploads = self.web.as_ref().and_then(|_| self.domains.upload_domain(host));
        let uploads = uploads.map(|domain| (domain, "HTTP File Upload"));
        let components = self.components.for_host(host).map(|domain| (domain.to_owned(), domain));
        let proxy = Some(format!("{PROXY_PREFIX}{host}"))
            .filter(|domain| self.is_proxy(domain))
            .map(|domain| (domain, "File Transfer Proxy"));
        rooms.into_iter().chain(nodes).chain(uploads).chain(proxy).chain(components)
    }

    /// True if a proxy for file transfers has this domain. A host or a component of that name comes first.
    pub fn is_proxy(&self, domain: &str) -> bool {
        let is_of_host = || domain.strip_prefix(PROXY_PREFIX).is_some_and(|host| self.get(host).is_some());
        self.has_proxy && is_of_host() && !self.serves(domain) && !self.components.contains_key(domain)
    }

    /// The settings of the host with this domain, if it is served here.
    pub fn get(&self, domain: &str) -> Option<&Arc<HostProfile>> {
        Some(self.domains.host(domain)?.profile)
    }

    /// The host whose upload service has this domain, and the port with the files.
    pub fn uploads(&self, domain: &str) -> Option<(ServedDomain<'_>, &PublicHttpConfig)> {
        self.domains.host_by_upload_domain(domain).zip(self.web.as_ref())
    }

    /// True if an upload service has this domain.
    pub fn is_upload_service(&self, domain: &str) -> bool {
        self.uploads(domain).is_some()
    }
}
