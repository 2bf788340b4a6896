//! Members in one process, with one store in memory and real sockets between them.

use super::ca::ClusterTestCa;
use bytes::Bytes;
use std::net::{Ipv4Addr, SocketAddr};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use stentor_cluster::GossipKeys;
use stentor_engine::{
    ClusterMemberId, CommandReply, EntityCommand, EntityKey, RegistryRequest, RegistryResponse, RoutingTable,
    Slot,
};
use stentor_entities::KINDS;
use stentor_entity_core::{HostProfile, Hosts, UserLimits, VirtualHost};
use stentor_runtime::cluster::{
    ClusterConfig, ClusterEndpoint, ClusterHandle, ClusterJoinError, ClusterJoiner, ClusterStatus,
};
use stentor_runtime::{Runtime, RuntimeHandle};
use stentor_store::{ClusterRegister, LaneId, MemoryBackend, SharedStore, Store};
use stentor_xmpp::BareJid;
use zeroize::Zeroizing;

/// The timeout that keeps a failing test from hanging.
const TEST_TIMEOUT: Duration = Duration::from_secs(90);

/// Waits until the condition holds.
pub(crate) async fn until<F: Future<Output = bool>>(what: &str, mut holds: impl FnMut() -> F) {
    let mut pace = tokio::time::interval(Duration::from_millis(20));
    let all = async {
        while !holds().await {
            pace.tick().await;
        }
    };
    tokio::time::timeout(TEST_TIMEOUT, all).await.unwrap_or_else(|_| panic!("it never came to this: {what}"));
}

/// A store that can be made unavailable.
#[derive(Clone)]
pub(crate) struct FlakyRegister {
    pub(crate) is_unavailable: Arc<AtomicBool>,
    /// True if the store refuses to return the table.
    pub(crate) hides_table: Arc<AtomicBool>,
    /// The number of requests that have failed.
    pub(crate) failed: Arc<AtomicU64>,
    backend: MemoryBackend,
}

impl ClusterRegister for FlakyRegister {
    fn request(&mut self, request: &RegistryRequest) -> RegistryResponse {
        let is_hidden = self.hides_table.load(Ordering::SeqCst)
            && matches!(request, RegistryRequest::Table | RegistryRequest::Difference(_));
        if is_hidden || self.is_unavailable.load(Ordering::SeqCst) {
            self.failed.fetch_add(1, Ordering::SeqCst);
            return RegistryResponse::Failed("it is away".to_owned());
        }
        self.backend.request(request)
    }
}

pub(crate) struct InProcessCluster {
    pub(crate) ca: Arc<ClusterTestCa>,
    pub(crate) store: FlakyRegister,
}

pub(crate) struct InProcessClusterMember {
    pub(crate) id: ClusterMemberId,
    pub(crate) handle: ClusterHandle,
    pub(crate) runtime: Runtime,
}

fn keys() -> GossipKeys {
    GossipKeys::new(&[Zeroizing::new([7; 32])]).expect("a key")
}

impl InProcessCluster {
    pub(crate) fn new() -> Self {
        let is_unavailable = Arc::default();
        let hides_table = Arc::default();
        let failed = Arc::default();
        let store = FlakyRegister { is_unavailable, hides_table, failed, backend: MemoryBackend::new() };
        Self { ca: Arc::new(ClusterTestCa::new()), store }
    }

    /// A second access to the same store, with its own faults.
    pub(crate) fn with_separate_faults(&self) -> Self {
        let store = FlakyRegister {
            is_unavailable: Arc::default(),
            hides_table: Arc::default(),
            ..self.store.clone()
        };
        Self { ca: Arc::clone(&self.ca), store }
    }

    pub(crate) fn config(&self, name: &str) -> ClusterConfig {
        let anywhere = ClusterEndpoint::at(SocketAddr::from((Ipv4Addr::LOCALHOST, 0)));
        ClusterConfig {
            name: name.into(),
            cluster: "c1".into(),
            link: anywhere,
            gossip: anywhere,
            weight: 1,
            settings: 0,
            tls: self.ca.issue(name),
            keys: keys(),
            wire: ClusterConfig::WIRE,
        }
    }

    pub(crate) async fn start(&self, name: &str) -> Result<InProcessClusterMember, ClusterJoinError> {
        self.start_with(self.config(name)).await
    }

    pub(crate) async fn start_with(
        &self,
        config: ClusterConfig,
    ) -> Result<InProcessClusterMember, ClusterJoinError> {
        let joined = ClusterJoiner::join(config, Box::new(self.store.clone())).await?;
        let id = joined.member();
        let backend = self.store.backend.backend(LaneId { member: id, lane: 0 }).expect("a lane");
        let store = Store::from_backend(backend).expect("the threads start");
        let host = VirtualHost::new("a.example", HostProfile::default());
        let hosts = Arc::new(Hosts::new(&KINDS, vec![host], UserLimits::default(), "0", 0));
        let runtime = Runtime::start(3, joined.membership(), hosts, store, Arc::new(|_| None)).await;
        let runtime = runtime.expect("it starts");
        runtime.shared().set_member_request_handler(handle_member_request);
        let handle = joined.run(runtime.shared());
        Ok(InProcessClusterMember { id, handle, runtime })
    }

    /// Starts members with these names, and waits until they have shared the slots.
    pub(crate) async fn start_members(&self, names: &[&str]) -> Vec<InProcessClusterMember> {
        let mut members = Vec::new();
        for name in names {
            members.push(self.start(name).await.expect("it joins"));
        }
        settled(&members.iter().collect::<Vec<_>>()).await;
        members
    }
}

fn is_fair(table: &RoutingTable, members: &[&InProcessClusterMember]) -> bool {
    let share = usize::from(Slot::COUNT) / members.len();
    let is_fair =
        |member: &&InProcessClusterMember| table.slots_of(member.id).count().abs_diff(share) * 5 <= share;
    table.members().len() == members.len() && members.iter().all(is_fair)
}

fn is_stable(status: &ClusterStatus) -> bool {
    let is_linked = status.members.iter().all(|member| member.is_linked);
    status.gathering == 0 && status.quiescing == 0 && status.lease_ms > 0 && is_linked
}

/// Waits until exactly these members exist, each has its share of the slots, and no slot is moving.
pub(crate) async fn settled(members: &[&InProcessClusterMember]) {
    until("each has its share", || async {
        let mut is_settled = true;
        for member in members {
            let table = member.handle.table();
            let status = member.handle.status().await;
            let is_same = table.version()
                == members.iter().map(|member| member.handle.table().version()).max().unwrap_or(0);
            is_settled &=
                is_same && is_fair(&table, members) && status.is_some_and(|status| is_stable(&status));
        }
        is_settled
    })
    .await;
}

/// Responds to a request from another member with the users that are loaded here. An empty request gets no response.
fn handle_member_request(
    runtime_handle: RuntimeHandle,
    request: Bytes,
) -> Pin<Box<dyn Future<Output = Bytes> + Send>> {
    Box::pin(async move {
        if request.is_empty() {
            return std::future::pending().await;
        }
        let users = runtime_handle.loaded_users(None, usize::MAX).await;
        users.iter().map(BareJid::as_str).collect::<Vec<_>>().join(" ").into()
    })
}

impl InProcessClusterMember {
    pub(crate) async fn request(&self, user: &EntityKey, command: EntityCommand) -> Option<CommandReply> {
        self.runtime.handle().request(user.clone(), command).await
    }

    pub(crate) async fn status(&self) -> ClusterStatus {
        self.handle.status().await.expect("it is a member")
    }

    pub(crate) fn owns(&self, user: &EntityKey) -> bool {
        self.handle.table().owner(user.slot()).member == Some(self.id)
    }
}

/// Users that are spread over all members.
pub(crate) fn users() -> Vec<EntityKey> {
    let user = |number| BareJid::parse(&format!("user{number}@a.example")).expect("a JID");
    (0..24).map(user).map(EntityKey::User).collect()
}

pub(crate) fn create() -> EntityCommand {
    EntityCommand::CreateAccount(Bytes::from_static(b"{\"v\":1}"))
}

pub(crate) const EMPTY: CommandReply = CommandReply::Account { contacts: 0, waiting: 0 };
