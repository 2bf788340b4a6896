//! The traffic: people with a phone and a laptop, and a component. They write what they do and see into the history.
//! They know nothing of faults, and judge nothing.

mod archive;
mod client;
mod component;
mod connection;
mod inbox;
mod pacing;
mod plan;
mod receiver;
mod requests;
mod seat;
mod stanzas;

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use tokio::task::JoinSet;

use self::pacing::Pacing;
use self::plan::Role;
pub(crate) use self::plan::{Component, Kind, Plan, Server, Servers};
pub(crate) use self::receiver::Receiver;
use super::history::{Cast, Clock, History, Millis};

/// The steps of a run, in their order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Phase {
    /// Clients log in, and create rooms and nodes.
    Create,
    /// They enter the rooms, and subscribe to the nodes.
    Join,
    /// They write, come and go.
    Talk,
    /// They stay online, and wait for what is under way.
    Drain,
    /// They read all archives.
    Read,
    /// Some end their streams and return without entering their rooms. The others must see them go.
    Part,
    /// They delete the rooms and nodes, and log out.
    Leave,
}

/// How a client's connection fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cut {
    /// Both sides notice it.
    Break,
    /// The server notices nothing. Its side stays open, and nobody reads it.
    HalfOpen,
    /// The client also forgets its stream, which the server keeps until the next login.
    Crash,
}

/// What a device tells the run, and what it is told.
#[derive(Default)]
struct Status {
    /// The last phase for which the device has nothing more to do.
    done: Cell<Option<Phase>>,
    /// What it waits for otherwise.
    need: RefCell<String>,
    cut: Cell<Option<Cut>>,
    has_push: Cell<bool>,
}

/// The state that all clients share.
pub(crate) struct Traffic {
    pub(crate) history: RefCell<History>,
    pub(crate) clock: Clock,
    plan: Plan,
    cast: Cast,
    roles: Vec<Role>,
    phase: Cell<Phase>,
    statuses: Vec<Status>,
    pacing: RefCell<Pacing>,
}

impl Traffic {
    pub(crate) fn new(plan: Plan, clock: Clock) -> Rc<Self> {
        let (cast, roles) = plan.cast();
        Rc::new(Self {
            history: RefCell::new(History { cast: cast.clone(), ..History::default() }),
            clock,
            statuses: cast.devices.iter().map(|_| Status::default()).collect(),
            pacing: RefCell::new(Pacing::new(&cast)),
            phase: Cell::new(Phase::Create),
            plan,
            cast,
            roles,
        })
    }

    /// Starts all clients, and the receiver of the webhook if there is one. They run until the set is dropped.
    pub(crate) fn start(self: &Rc<Self>, receiver: Option<Receiver>) -> Result<JoinSet<()>, String> {
        let mut clients = JoinSet::new();
        if let Some(receiver) = receiver {
            self.history.borrow_mut().events = Some(Vec::new());
            clients.spawn_local(receiver.live(self.clone()));
        }
        for role in &self.roles {
            clients.spawn_local(client::Client::new(self.clone(), role.clone())?.live());
        }
        if let Some(component) = &self.plan.servers.component {
            clients.spawn_local(component::live(self.clone(), component.clone(), self.roles.len()));
        }
        Ok(clients)
    }

    pub(crate) fn phase(&self) -> Phase {
        self.phase.get()
    }

    pub(crate) fn enter(&self, phase: Phase) {
        self.phase.set(phase);
    }

    /// The devices that have not finished the phase, each with what it waits for.
    pub(crate) fn unfinished(&self) -> Vec<(usize, String)> {
        let busy =
            self.statuses.iter().enumerate().filter(|(_, status)| status.done.get() != Some(self.phase()));
        busy.map(|(device, status)| (device, status.need.borrow().clone())).collect()
    }

    /// Cuts the connections of one half of the clients. `half` chooses it.
    pub(crate) fn cut(&self, cut: Cut, half: usize) {
        let chosen = self
            .statuses
            .iter()
            .enumerate()
            .filter(|(device, _)| (device + device / 2 + half).is_multiple_of(2));
        chosen.for_each(|(_, status)| status.cut.set(Some(cut)));
    }

    fn now(&self) -> Millis {
        self.clock.now()
    }

    /// Notes what the device waits for in this phase. `None`: it has finished.
    fn report(&self, device: usize, phase: Phase, need: Option<String>) {
        if let Some(status) = self.statuses.get(device) {
            status.done.set(need.is_none().then_some(phase));
            status.need.replace(need.unwrap_or_default());
        }
    }
}
