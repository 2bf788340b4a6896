//! The kinds of entity, and how each is created. The runtime and the simulator hold entities as [`Resident`]s,
//! without knowing their kinds.

use crate::administration::ledger::Ledger;
use crate::catalog::{self, Catalog};
use crate::groups::{self, Groups};
use crate::keystore::{self, Keystore};
use crate::pubsub::{model::address, node::Relay};
use crate::registry::{self, Registry};
use crate::webhooks::{Queue, webhook_of};
use crate::{Hosts, NodeService, RemoteDomain, Room, RoomService, ServiceNode, User, stored};
use std::fmt;
use std::sync::Arc;
use stentor_engine::{Attach, Effects, Entity, Epoch, Event, Key};
use stentor_engine::{Now, Planted, Query, Retirement, Rows, SessionKey};

/// An entity of any kind.
pub struct Resident(Box<dyn Kind>);

/// Creates the entity of a key. Each kind has one line.
fn make(key: Key, epoch: Epoch, hosts: &Arc<Hosts>) -> (Resident, Vec<Query>) {
    match key {
        Key::User(_) => of::<User>(key, epoch, hosts),
        Key::Room(_) => of::<Room>(key, epoch, hosts),
        Key::Service(ref it) if it.local() == Some(groups::LOCALPART) => of::<Groups>(key, epoch, hosts),
        Key::Node(ref it) if address::node_of_relay(it).is_some() => of::<Relay>(key, epoch, hosts),
        Key::Node(_) => of::<ServiceNode>(key, epoch, hosts),
        Key::Service(ref it) if it.as_str() == catalog::ADDRESS => of::<Ledger<Catalog>>(key, epoch, hosts),
        Key::Service(ref it) if it.as_str() == registry::ADDRESS => of::<Registry>(key, epoch, hosts),
        Key::Service(ref it) if it.as_str() == keystore::ADDRESS => of::<Ledger<Keystore>>(key, epoch, hosts),
        Key::Service(ref it) if webhook_of(it).is_some() => of::<Queue>(key, epoch, hosts),
        Key::Service(ref domain) if hosts.has_nodes(domain.domain()) => of::<NodeService>(key, epoch, hosts),
        Key::Service(_) => of::<RoomService>(key, epoch, hosts),
        Key::Domain(_) => of::<RemoteDomain>(key, epoch, hosts),
    }
}

fn of<E: Kind + 'static>(key: Key, epoch: Epoch, hosts: &Arc<Hosts>) -> (Resident, Vec<Query>) {
    let (entity, queries) = E::new(key, epoch, hosts);
    (Resident(Box::new(entity)), queries)
}

impl Entity for Resident {
    type Context = Arc<Hosts>;

    fn new(key: Key, epoch: Epoch, hosts: &Arc<Hosts>) -> (Self, Vec<Query>) {
        make(key, epoch, hosts)
    }

    fn loaded(&mut self, now: Now, mut rows: Vec<Rows>, effects: &mut Effects) {
        stored::screen(&mut rows, effects);
        self.0.loaded(now, rows, effects);
    }

    fn handle(&mut self, now: Now, mut event: Event, effects: &mut Effects) {
        if let Event::Rows(_, rows) = &mut event {
            stored::screen(rows, effects);
        }
        self.0.handle(now, event, effects);
    }

    fn reconfigure(&mut self, hosts: &Arc<Hosts>) {
        self.0.reconfigure(hosts);
    }

    fn abandon(self, effects: &mut Effects) {
        self.0.abandon_boxed(effects);
    }

    fn hand_over(self, effects: &mut Effects) -> Vec<Event> {
        self.0.hand_over_boxed(effects)
    }

    fn retire(&mut self, now: Now, why: Retirement, effects: &mut Effects) {
        self.0.retire(now, why, effects);
    }

    fn is_draining(&self) -> bool {
        self.0.is_draining()
    }

    fn is_idle(&self) -> bool {
        self.0.is_idle()
    }

    fn is_vacant(&self) -> bool {
        self.0.is_vacant()
    }

    fn streams(&self) -> Vec<(Option<SessionKey>, Attach)> {
        self.0.streams()
    }

    fn planted(&self) -> Planted {
        self.0.planted()
    }
}

impl fmt::Debug for Resident {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// An [`Entity`] whose type is not known. It ends in its box.
trait Kind: Entity<Context = Arc<Hosts>> + Send + fmt::Debug {
    fn abandon_boxed(self: Box<Self>, effects: &mut Effects);
    fn hand_over_boxed(self: Box<Self>, effects: &mut Effects) -> Vec<Event>;
}

impl<E: Entity<Context = Arc<Hosts>> + Send + fmt::Debug> Kind for E {
    fn abandon_boxed(self: Box<Self>, effects: &mut Effects) {
        self.abandon(effects);
    }

    fn hand_over_boxed(self: Box<Self>, effects: &mut Effects) -> Vec<Event> {
        self.hand_over(effects)
    }
}
