//! The common state of a run: the queue of events, the random numbers, the store, and the records.

use crate::abroad::Abroad;
use crate::client::account;
use crate::coverage::Coverage;
use crate::faults::{Fate, Faults};
use crate::history::History;
use crate::network::Network;
use crate::plan::Plan;
use crate::presence::Presence;
use crate::queue::{End, Queue};
use crate::random::Random;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use stentor_cluster::arbiter::arbiter_of;
use stentor_cluster::{EndReason, Question};
use stentor_engine::{Attachment, Epoch, Event, Key, LogId, MemberId, Now, RegisterReply, Slot, StreamId};
use stentor_store::Unsynced;
use stentor_xmpp::{BareJid, Counter, FullJid, Stanza};

pub(crate) use crate::mail::{InMember, SessionTimer};
pub(crate) use crate::shared_store::ToStore;

/// The Unix time at the beginning of a run, in milliseconds.
const BEGIN: u64 = 1_700_000_000_000;

/// An incarnation of a process: its number, and how many times it was started.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) struct Place {
    pub at: usize,
    pub incarnation: u32,
}

/// An event of the simulation.
#[derive(Debug)]
pub(crate) enum Happening {
    /// An event for a process. It is dropped if that incarnation has ended.
    Process(Place, ToProcess),
    /// A request of a process to the store.
    Store(Place, ToStore),
    /// A client's input on a connection.
    Client(usize, u64, FromServer),
    /// A client notices that a connection is lost.
    Lost(usize, u64),
    /// A client acts.
    Wake(usize),
    /// An operator asks a member about a user.
    Question,
    /// A fault, its end, or another planned event for a process.
    Fate(Fate),
    /// The accounts are created.
    SetUp,
    /// The faults begin.
    Trouble(Box<Plan>),
    /// Faults and load stop.
    Heal,
}

/// An event for a process.
#[derive(Debug)]
pub(crate) enum ToProcess {
    /// An event for the member in it.
    Member(InMember),
    /// An answer of the register.
    Answered(Question, RegisterReply),
    /// A deadline may have passed.
    Tick,
    /// A requested connection to a member is open, or could not be opened.
    Connected(MemberId, Option<u64>),
    /// Bytes from a connection between members.
    Bytes(u64, Bytes),
    /// A connection between members was closed.
    Closed(u64),
    /// A message on a connection with the other cluster. It is dropped if the connection has ended.
    Peer(u64, InMember),
    /// A datagram, with the process that sent it.
    Datagram(usize, Vec<u8>),
    /// The process must give its slots away.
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
        user: Key,
    },
    Bind(Option<Box<str>>),
    Resume(StreamId, Counter),
    Enable(bool),
    Stanza(Stanza),
    Request,
    Acknowledge(Counter),
    Close,
}

/// A session's output.
#[derive(Debug)]
pub(crate) enum FromServer {
    Bound(FullJid),
    BindRefused,
    Resumed(Counter),
    Failed(Option<Counter>),
    Enabled(Option<StreamId>),
    /// A stanza with its number since the attachment. The number is zero if the stanza belongs to an earlier one.
    Stanza(Bytes, u64),
    Request,
    Acknowledge(Counter),
    /// The stream was closed, or ended with an error.
    Closed,
}

/// The clocks of a process.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Clock {
    /// When the process was started.
    pub boot: u64,
    /// The speed of its clock, in thousandths.
    pub rate: u64,
    /// The time of its wall clock at the beginning of the run.
    pub unix: u64,
}

/// The common state of a run.
#[derive(Debug)]
pub(crate) struct Stage {
    pub queue: Queue<Happening>,
    pub random: Random,
    pub plan: Plan,
    pub disk: Unsynced,
    pub network: Network,
    pub history: History,
    pub presence: Presence,
    pub coverage: Coverage,
    pub faults: Faults,
    /// The part that knows the other cluster. `None` if there is none.
    pub abroad: Option<Abroad>,
    /// The process that handles the current event. `clock` has its clocks.
    pub here: Place,
    pub clock: Clock,
    /// True if effects may leave that process.
    pub may_release: bool,
    /// The events that a session has just sent, with their receivers.
    pub said: Vec<(Key, Event)>,
    /// The session that has just ended: its user, its attachment, and the reason.
    pub ended: Option<(Key, Attachment, EndReason)>,
    /// Set if clients use carbons and a node.
    pub devices: Option<crate::devices::Devices>,
    /// Set if accounts have a webhook, push and groups.
    pub listeners: Option<crate::listeners::Listeners>,
    /// True if accounts and the room have scripts.
    pub has_scripts: bool,
    /// Set if the store begins at a lower format level.
    pub upgrade: Option<crate::upgrade::Upgrade>,
    /// Processes that serve clients.
    pub serving: Vec<Place>,
    /// The process of every member that has ever joined.
    pub members: BTreeMap<MemberId, Place>,
    /// The process that leaves by plan, if there is one.
    pub draining: Option<Place>,
    /// True if faults and load have ended.
    pub is_ending: bool,
    /// True if only clients and their connections have faults.
    pub is_calm: bool,
    pub connections: u64,
    traces: bool,
}

impl Stage {
    pub(crate) fn new(mut random: Random, members: usize, traces: bool) -> Self {
        let plan = Plan::new(&mut random, members);
        Self::planned(random, plan, traces)
    }

    /// With a plan from the caller.
    pub(crate) fn planned(random: Random, plan: Plan, traces: bool) -> Self {
        Self {
            queue: Queue::new(),
            history: History::new(plan.keeps),
            presence: Presence::default(),
            random,
            plan,
            disk: Unsynced::new(),
            network: Network::default(),
            coverage: Coverage::default(),
            faults: Faults::default(),
            abroad: None,
            devices: None,
            listeners: None,
            has_scripts: false,
            upgrade: None,
            here: Place { at: 0, incarnation: 0 },
            clock: Clock { boot: 0, rate: 1_000, unix: BEGIN },
            may_release: true,
            said: Vec::new(),
            ended: None,
            serving: Vec::new(),
            members: BTreeMap::new(),
            draining: None,
            is_ending: false,
            is_calm: false,
            connections: 0,
            traces,
        }
    }

    /// The clocks for a process that starts.
    pub(crate) fn boot(&mut self) -> Clock {
        let unix = if self.plan.clock_is_wrong { BEGIN + self.random.below(100_000) - 50_000 } else { BEGIN };
        let rate = if self.plan.members == 1 { 1_000 } else { self.random.between(985, 1_015) };
        Clock { boot: self.queue.now(), rate, unix }
    }

    /// The current time on the clocks of the current process.
    pub(crate) fn time(&self) -> Now {
        let now = self.queue.now();
        // A wrong clock may stand still for a while.
        let passed = if self.plan.clock_is_wrong { now - now % 30_000 } else { now };
        let Clock { boot, rate, unix } = self.clock;
        Now { monotonic: (now - boot) * rate / 1_000, unix: unix + passed }
    }

    /// True if the store is shared by several members.
    pub(crate) fn is_shared(&self) -> bool {
        self.plan.members > 1
    }

    pub(crate) fn arbiter_of(&self, key: &Key) -> u16 {
        arbiter_of(key.slot(), self.plan.arbiters)
    }

    /// Sends a message within the process. Messages from one source to one target keep their order.
    pub(crate) fn send(&mut self, from: End, to: End, what: InMember) {
        let is_held_up = self.random.chance(self.plan.held_up);
        let most = if is_held_up { self.plan.held_up_most } else { 1 };
        let delay = self.random.below(most + 1);
        let what = Happening::Process(self.here, ToProcess::Member(what));
        self.queue.send(self.here.at, from, to, delay, what);
    }

    /// Adds an event for the member, after a delay on the process's clock. It keeps no order with others.
    pub(crate) fn after(&mut self, delay: u64, what: InMember) {
        self.later(delay, ToProcess::Member(what));
    }

    /// The same for an event of the process itself.
    pub(crate) fn later(&mut self, delay: u64, what: ToProcess) {
        let delay = (delay * 1_000).div_ceil(self.clock.rate);
        self.queue.after(delay, Happening::Process(self.here, what));
    }

    /// Sends a client's output to its session.
    pub(crate) fn wire(&mut self, to: Place, connection: u64, what: FromClient) {
        let delay = self.random.below(self.plan.network_most + 1);
        let what = Happening::Process(to, ToProcess::Member(InMember::Wire(connection, what)));
        self.queue.send(to.at, End::Client(connection), End::Session(connection), delay, what);
    }

    /// Sends an event about a connection to a process. It does not come from the client.
    pub(crate) fn about(&mut self, to: Place, delay: u64, what: InMember) {
        self.queue.after(delay, Happening::Process(to, ToProcess::Member(what)));
    }

    /// An entity has released an effect. Only the owner of its slot may do that.
    pub(crate) fn released(&mut self, owner: &Key, member: MemberId, epoch: Epoch) {
        if self.is_shared() {
            let owns = self.disk.applied().table().owner(owner.slot());
            if (owns.member, owns.epoch) != (Some(member), epoch) {
                let what = format!("{member:?} serves {} in {epoch:?}, and it is of {owns:?}", owner.jid());
                self.history.violate(what);
            }
        }
    }

    /// The owner of these slots stops waiting for members whose sessions may still exist.
    pub(crate) fn parted(&mut self, slots: &[Slot]) {
        let slots: BTreeSet<Slot> = slots.iter().copied().collect();
        let is_concerned = |user: BareJid| slots.contains(&Key::User(user).slot());
        self.presence.parted(|number| is_concerned(account(number)));
        self.history.parted(|user| is_concerned(user.clone()));
    }

    /// A user entity was loaded in place of a lost one, and counts streams as lost that may still be resumed. Only
    /// the lost entity knew of them, or their sessions could not be reached.
    pub(crate) fn taken_for_gone(&mut self, user: &Key) {
        self.presence.parted(|number| account(number) == *user.jid());
    }

    /// A client's user still had its resource at this time or later.
    pub(crate) fn holds(&mut self, client: usize, at: u64) {
        if let Some(wrong) = self.presence.holds(client, at) {
            self.history.violate(wrong);
        }
    }

    /// Prints an event, if tracing is on.
    pub(crate) fn trace(&self, what: impl FnOnce() -> String) {
        if self.traces {
            let cluster = self.abroad.as_ref().map_or("", |abroad| abroad.name);
            eprintln!("{:>9} {cluster}{}: {}", self.queue.now(), self.here.at, what());
        }
    }
}

/// The name of a message: the client that sent it, and its number there.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) struct Id {
    pub client: usize,
    pub n: u64,
}

impl fmt::Display for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "m:{}:{}:", self.client, self.n)
    }
}

impl Id {
    /// Finds the id in the body of a message.
    pub(crate) fn find(bytes: &[u8]) -> Option<Self> {
        // An error has the id of its message in the attribute `id`.
        Self::after("<body>m:", bytes).or_else(|| Self::after(" id='m:", bytes))
    }

    /// Finds the id of a message from the other cluster, whose clients have the same numbers.
    pub(crate) fn find_foreign(bytes: &[u8]) -> Option<Self> {
        Self::after("<body>f:", bytes)
    }

    /// Finds the id of a message from the other cluster, in an error that answers it.
    pub(crate) fn find_answered(bytes: &[u8]) -> Option<Self> {
        Self::after(" id='f:", bytes)
    }

    /// Finds the id behind the first `mark`.
    pub(crate) fn after(mark: &str, bytes: &[u8]) -> Option<Self> {
        let (_, body) = std::str::from_utf8(bytes).ok()?.split_once(mark)?;
        let mut parts = body.split(':');
        let client = parts.next()?.parse().ok()?;
        Some(Self { client, n: parts.next()?.parse().ok()? })
    }
}

/// An entry in an entity's log.
pub(crate) type Position = (Key, LogId);
