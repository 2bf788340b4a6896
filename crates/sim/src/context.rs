//! The common state of a run: the queue of events, the random numbers, the store, and the records.

use crate::SimOptions;
use crate::client::{account, node};
use crate::coverage::Coverage;
use crate::faults::{ActiveFaults, FaultEvent};
use crate::history::MessageHistory;
use crate::network::SimNetwork;
use crate::plan::SimPlan;
use crate::presence::PresenceChecker;
use crate::queue::{SimEndpoint, SimEventQueue};
use crate::random::SimRng;
use crate::remote_cluster::RemoteCluster;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use stentor_cluster::RegisterRequestKind;
use stentor_cluster::arbiter::arbiter_of;
use stentor_engine::{
    ClusterMemberId, EntityEvent, EntityKey, Epoch, LogId, Now, RegistryResponse, SessionAttachment, Slot,
    StreamEnd, StreamId,
};
use stentor_store::{OwnerList, PreloadReason, SimulatedDisk};
use stentor_xmpp::{BareJid, FullJid, Stanza, StanzaCounter};

pub(crate) use crate::member_event::{ClusterMemberEvent, SimSessionTimer};
pub(crate) use crate::shared_store::ToStore;

/// The Unix time at the beginning of a run, in milliseconds.
const START_TIME: u64 = 1_700_000_000_000;

/// An incarnation of a process: its number, and how many times it was started.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) struct ProcessId {
    pub index: usize,
    pub incarnation: u32,
}

/// An event of the simulation.
#[derive(Debug)]
pub(crate) enum SimEvent {
    /// An event for a process. It is dropped if that incarnation has ended.
    Process(ProcessId, ToProcess),
    /// A request of a process to the store.
    Store(ProcessId, ToStore),
    /// A client's input on a connection.
    Client(usize, u64, FromServer),
    /// A client notices that a connection is lost.
    Lost(usize, u64),
    /// A client acts.
    Wake(usize),
    /// An operator sends a member a request about a user.
    OperatorRequest,
    /// A fault, its end, or another planned event for a process.
    Fault(FaultEvent),
    /// The accounts are created.
    SetUp,
    /// The faults begin.
    StartFaults(Box<SimPlan>),
    /// Faults and load stop.
    Heal,
}

/// An event for a process.
#[derive(Debug)]
pub(crate) enum ToProcess {
    /// An event for the member in it.
    Member(ClusterMemberEvent),
    /// A response from the registry.
    Reply(RegisterRequestKind, RegistryResponse),
    /// A deadline may have passed.
    Tick,
    /// A requested connection to a member is open, or could not be opened.
    Connected(ClusterMemberId, Option<u64>),
    /// Bytes from a connection between members.
    Bytes(u64, Bytes),
    /// A connection between members was closed.
    Closed(u64),
    /// A message on a connection with the other cluster. It is dropped if the connection has ended.
    Peer(u64, ClusterMemberEvent),
    /// A datagram, with the process that sent it.
    Datagram(usize, Vec<u8>),
    /// The process must hand over its slots.
    Drain,
    /// The process must leave.
    Leave,
}

/// A client's output.
#[derive(Debug)]
pub(crate) enum FromClient {
    /// Connects, and authenticates as this account. `slow` is the longest time until the client reads its input.
    /// `is_unmanaged` tells whether it accepts messages on a stream without management.
    Open {
        client: usize,
        slow: u64,
        is_unmanaged: bool,
        user: EntityKey,
    },
    Bind(Option<Box<str>>),
    Resume(StreamId, StanzaCounter),
    Enable(bool),
    Stanza(Stanza),
    Request,
    Acknowledge(StanzaCounter),
    Close,
}

/// A session's output.
#[derive(Debug)]
pub(crate) enum FromServer {
    Bound(FullJid),
    BindRefused,
    Resumed(StanzaCounter),
    Failed(Option<StanzaCounter>),
    Enabled(Option<StreamId>),
    /// A stanza with its number since the attachment. The number is zero if the stanza belongs to an earlier one.
    Stanza(Bytes, u64),
    Request,
    Acknowledge(StanzaCounter),
    /// The stream was closed, or ended with an error.
    Closed,
}

/// The clocks of a process.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ProcessClock {
    /// When the process was started.
    pub boot: u64,
    /// The speed of its clock, in thousandths.
    pub rate: u64,
    /// The time of its wall clock at the beginning of the run.
    pub unix: u64,
}

/// The common state of a run.
#[derive(Debug)]
pub(crate) struct SimContext {
    pub queue: SimEventQueue<SimEvent>,
    pub random: SimRng,
    pub plan: SimPlan,
    pub disk: SimulatedDisk,
    pub network: SimNetwork,
    pub history: MessageHistory,
    pub presence: PresenceChecker,
    pub coverage: Coverage,
    pub faults: ActiveFaults,
    /// The state for the remote cluster. `None` if there is none.
    pub remote: Option<RemoteCluster>,
    /// The process that handles the current event. `clock` has its clocks.
    pub current_process: ProcessId,
    pub clock: ProcessClock,
    /// True if the current process may release effects.
    pub may_release: bool,
    /// The events that a session has just sent, with their receivers.
    pub session_events: Vec<(EntityKey, EntityEvent)>,
    /// The session that has just ended: its user, its attachment, and the reason.
    pub ended: Option<(EntityKey, SessionAttachment, StreamEnd)>,
    /// Set if clients use carbons and a node.
    pub devices: Option<crate::devices::DeviceChecker>,
    /// Set if accounts have a webhook, push and groups.
    pub listeners: Option<crate::listeners::ListenerCheckers>,
    /// Set if accounts and the room have scripts.
    pub scripts: Option<crate::scripts::ScriptWorkers>,
    /// Set if the store begins at a lower format level.
    pub upgrade: Option<crate::upgrade::RollingUpgrade>,
    /// Set if clients abandon logins. It has the resources of those logins to which no message was sent yet.
    pub abandoned_resources: Option<Vec<FullJid>>,
    /// Processes that serve clients.
    pub serving: Vec<ProcessId>,
    /// The process of every member that has ever joined.
    pub members: BTreeMap<ClusterMemberId, ProcessId>,
    /// The process that is draining for a planned shutdown, if there is one.
    pub draining: Option<ProcessId>,
    /// True if faults and load have ended.
    pub is_ending: bool,
    /// True if only clients and their connections have faults.
    pub is_fault_free: bool,
    pub connections: u64,
    traces: bool,
}

impl SimContext {
    pub(crate) fn new(mut sim_rng: SimRng, options: SimOptions) -> Self {
        let plan = SimPlan::new(&mut sim_rng, options);
        Self::with_plan(sim_rng, plan, options.traces)
    }

    /// Creates a context with the given plan.
    pub(crate) fn with_plan(sim_rng: SimRng, plan: SimPlan, traces: bool) -> Self {
        Self {
            queue: SimEventQueue::new(),
            history: MessageHistory::new(plan.stores_messages, plan.offline_messages_max),
            presence: PresenceChecker::default(),
            random: sim_rng,
            plan,
            disk: SimulatedDisk::new(),
            network: SimNetwork::default(),
            coverage: Coverage::default(),
            faults: ActiveFaults::default(),
            remote: None,
            devices: None,
            listeners: None,
            scripts: None,
            upgrade: None,
            abandoned_resources: None,
            current_process: ProcessId { index: 0, incarnation: 0 },
            clock: ProcessClock { boot: 0, rate: 1_000, unix: START_TIME },
            may_release: true,
            session_events: Vec::new(),
            ended: None,
            serving: Vec::new(),
            members: BTreeMap::new(),
            draining: None,
            is_ending: false,
            is_fault_free: false,
            connections: 0,
            traces,
        }
    }

    /// The clocks for a process that starts.
    pub(crate) fn boot(&mut self) -> ProcessClock {
        let unix = if self.plan.has_clock_skew {
            START_TIME + self.random.below(100_000) - 50_000
        } else {
            START_TIME
        };
        let rate = if self.plan.members == 1 { 1_000 } else { self.random.between(985, 1_015) };
        ProcessClock { boot: self.queue.now(), rate, unix }
    }

    /// The current time on the clocks of the current process.
    pub(crate) fn time(&self) -> Now {
        let now = self.queue.now();
        // A wrong clock may stand still for a while.
        let passed = if self.plan.has_clock_skew { now - now % 30_000 } else { now };
        let ProcessClock { boot, rate, unix } = self.clock;
        Now { monotonic: (now - boot) * rate / 1_000, unix: unix + passed }
    }

    /// True if the store is shared by several members.
    pub(crate) fn is_shared(&self) -> bool {
        self.plan.members > 1
    }

    pub(crate) fn arbiter_of(&self, key: &EntityKey) -> u16 {
        arbiter_of(key.slot(), self.plan.arbiters)
    }

    /// The node of the devices, and those of its relays that the store lists as having something to send. Nothing
    /// else loads a relay with a backlog before the next publication.
    pub(crate) fn nodes_to_preload(&self) -> Vec<EntityKey> {
        if self.devices.is_none() {
            return Vec::new();
        }
        let list = OwnerList::InSlots(PreloadReason::Sending, Slot::all().collect());
        let senders = self.disk.durable().index_entries(&list, None, usize::MAX).into_iter();
        let relays = senders
            .filter_map(|entry| EntityKey::from_parts(entry.owner.kind, &entry.owner.address))
            .filter(|key| matches!(key, EntityKey::Node(_)) && *key != node());
        [node()].into_iter().chain(relays).collect()
    }

    /// Sends a message within the process. Messages from one source to one target keep their order.
    pub(crate) fn send(&mut self, from: SimEndpoint, to: SimEndpoint, event: ClusterMemberEvent) {
        let is_held_up = self.random.chance(self.plan.delay_rate);
        let most = if is_held_up { self.plan.delay_max } else { 1 };
        let delay = self.random.below(most + 1);
        let event = SimEvent::Process(self.current_process, ToProcess::Member(event));
        self.queue.send(self.current_process.index, from, to, delay, event);
    }

    /// Schedules an event for the member, after a delay on the process's clock. It is not ordered with other events.
    pub(crate) fn after(&mut self, delay: u64, event: ClusterMemberEvent) {
        self.schedule(delay, ToProcess::Member(event));
    }

    /// Schedules an event for the current process, after a delay on the process's clock.
    pub(crate) fn schedule(&mut self, delay: u64, event: ToProcess) {
        let delay = (delay * 1_000).div_ceil(self.clock.rate);
        self.queue.after(delay, SimEvent::Process(self.current_process, event));
    }

    /// Sends a client's output to its session.
    pub(crate) fn send_from_client(&mut self, to: ProcessId, connection: u64, event: FromClient) {
        let delay = self.random.below(self.plan.client_delay_max + 1);
        let event = SimEvent::Process(to, ToProcess::Member(ClusterMemberEvent::Wire(connection, event)));
        self.queue.send(
            to.index,
            SimEndpoint::Client(connection),
            SimEndpoint::Session(connection),
            delay,
            event,
        );
    }

    /// Sends an event about a connection to a process. It does not come from the client.
    pub(crate) fn send_connection_event(&mut self, to: ProcessId, delay: u64, event: ClusterMemberEvent) {
        self.queue.after(delay, SimEvent::Process(to, ToProcess::Member(event)));
    }

    /// Checks an effect that an entity has released. Only the owner of its slot may release one.
    pub(crate) fn check_release(&mut self, owner: &EntityKey, member: ClusterMemberId, epoch: Epoch) {
        if self.is_shared() {
            let owns = self.disk.applied().table().owner(owner.slot());
            if (owns.member, owns.epoch) != (Some(member), epoch) {
                let violation =
                    format!("{member:?} serves {} in {epoch:?}, and it is of {owns:?}", owner.jid());
                self.history.violate(violation);
            }
        }
    }

    /// The owner of these slots stops waiting for members whose sessions may still exist.
    pub(crate) fn on_partition(&mut self, slots: &[Slot]) {
        let slots: BTreeSet<Slot> = slots.iter().copied().collect();
        let is_concerned = |user: BareJid| slots.contains(&EntityKey::User(user).slot());
        self.presence.on_partition(|number| is_concerned(account(number)));
        self.history.on_partition(|user| is_concerned(user.clone()));
    }

    /// A user entity was loaded in place of a lost one, and counts streams as lost that may still be resumed. Only
    /// the lost entity knew of them, or their sessions could not be reached.
    pub(crate) fn on_streams_presumed_lost(&mut self, user: &EntityKey) {
        self.presence.on_partition(|number| account(number) == *user.jid());
    }

    /// Records that a client's resource was still bound at this time or later, and checks that against reports.
    pub(crate) fn check_still_bound(&mut self, client: usize, at: u64) {
        if let Some(violation) = self.presence.check_still_bound(client, at) {
            self.history.violate(violation);
        }
    }

    /// Prints an event, if tracing is on.
    pub(crate) fn trace(&self, describe: impl FnOnce() -> String) {
        if self.traces {
            let cluster = self.remote.as_ref().map_or("", |remote| remote.name);
            eprintln!("{:>9} {cluster}{}: {}", self.queue.now(), self.current_process.index, describe());
        }
    }
}

/// The id of a message: the client that sent it, and that client's sequence number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) struct SimMessageId {
    pub client: usize,
    pub n: u64,
}

impl fmt::Display for SimMessageId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "m:{}:{}:", self.client, self.n)
    }
}

impl SimMessageId {
    /// Finds the id in the body of a message.
    pub(crate) fn find(bytes: &[u8]) -> Option<Self> {
        // An error has the id of its message in the attribute `id`.
        Self::after("<body>m:", bytes).or_else(|| Self::after(" id='m:", bytes))
    }

    /// Finds the id of a message from the other cluster, whose clients have the same numbers.
    pub(crate) fn find_remote(bytes: &[u8]) -> Option<Self> {
        Self::after("<body>f:", bytes)
    }

    /// Finds the id of a message from the remote cluster, in the error that bounces it.
    pub(crate) fn find_bounced(bytes: &[u8]) -> Option<Self> {
        Self::after(" id='f:", bytes)
    }

    /// Finds the id after the first `prefix`.
    pub(crate) fn after(prefix: &str, bytes: &[u8]) -> Option<Self> {
        let (_, body) = std::str::from_utf8(bytes).ok()?.split_once(prefix)?;
        let mut parts = body.split(':');
        let client = parts.next()?.parse().ok()?;
        Some(Self { client, n: parts.next()?.parse().ok()? })
    }
}

/// An entry in an entity's log.
pub(crate) type EntryPosition = (EntityKey, LogId);
