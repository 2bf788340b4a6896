//! The interface to other servers. Orders of remote domains go to the part that makes connections, and stanzas from
//! other servers come in.

use crate::asks::Asker;
use crate::router::Parcel;
use crate::start::{Administration, Shared};
use std::future::Future;
use std::sync::Arc;
use stentor_engine::{Ask, Command, Epoch, Event, Key, Lost, PeerNews, PeerOrder, Reply};
use stentor_entities::{Dispatch, Incoming, Responsible};
use stentor_xmpp::{BareJid, Condition, Stanza, StanzaError};
use tokio::sync::oneshot;

/// Makes connections to other servers. Its methods are called on arbiters, so they must not block.
pub trait Dialler: Send + Sync {
    /// Carries out an order. News goes back to `home`.
    fn order(&self, home: Home, order: PeerOrder);
}

/// The entity that gave an order. It gets news of its connections as long as it runs and its slot stays here.
#[derive(Clone)]
pub struct Home {
    shared: Arc<Shared>,
    key: Key,
    epoch: Epoch,
}

impl Home {
    /// The remote domain.
    pub fn domain(&self) -> &BareJid {
        self.key.jid()
    }

    /// Sends news to the entity.
    pub fn tell(&self, news: PeerNews) {
        let event = Event::Peer(news);
        self.shared.post(self.shared.arbiter_of(&self.key), Parcel::Own(self.key.clone(), self.epoch, event));
    }
}

impl Shared {
    /// Sets the part that makes connections. Only the first call counts.
    pub fn dial_by(&self, dialler: Arc<dyn Dialler>) {
        let _ = self.dialler.set(dialler);
    }

    /// Passes an order of a remote domain on. While the server starts, accounts with waiting messages can be faster than
    /// the part that makes connections. Then the domain tries again after a pause.
    pub(crate) fn order(self: &Arc<Self>, owner: &Key, epoch: Epoch, order: PeerOrder) {
        let home = Home { shared: Arc::clone(self), key: owner.clone(), epoch };
        match (self.dialler.get(), order) {
            (Some(dialler), order) => dialler.order(home, order),
            (None, PeerOrder::Connect(link, _)) => {
                let why =
                    StanzaError::from(Condition::RemoteServerTimeout).with_text("This server is starting.");
                home.tell(PeerNews::Lost(link, Lost::Failed(why)));
            }
            // There is no such connection.
            (None, PeerOrder::Send(..) | PeerOrder::Close(_)) => {}
        }
    }
}

impl Administration {
    /// Takes the next stanza of a stream from another server or a component.
    pub fn arrived(&self, incoming: &mut Incoming, stanza: Stanza) {
        incoming.take(&self.shared.hosts(), stanza);
    }

    /// Sends a stanza of such a stream to its recipient, behind earlier ones. The future, if there is one, returns the
    /// stanza's number and the answer for [`Incoming::answered`].
    pub fn dispatch(
        &self,
        dispatch: Dispatch,
    ) -> Option<impl Future<Output = (u64, Option<Reply>)> + Send + use<>> {
        let (key, delivery) = match dispatch {
            Dispatch::Relay(key, stanza) => {
                self.shared.dispatch(key, Event::Relay(stanza));
                return None;
            }
            Dispatch::Deliver(key, delivery) => (key, delivery),
        };
        let (number, (answer, answered)) = (delivery.number, oneshot::channel());
        if let Some(ask) = self.shared.asks.enter(Asker::Entity(answer)) {
            self.shared.dispatch(key, Event::Command(ask, Command::Deliver(delivery)));
        }
        Some(async move { (number, answered.await.ok()) })
    }

    /// True if an entity is responsible for the address in `to`.
    pub fn has_way(&self, stanza: &Stanza) -> bool {
        let hosts = self.shared.hosts();
        stanza.to().is_some_and(|to| hosts.responsible(to) != Responsible::Nobody)
    }

    /// Sends a stanza of this server itself to another server: the answer to a malformed one.
    pub fn send_foreign(&self, stanza: Stanza) {
        if let Some(key) = stanza.to().and_then(|to| self.shared.hosts().entity_of(to)) {
            self.shared.dispatch(key, Event::Relay(stanza));
        }
    }

    /// Another server has connected and proved its domain. Stanzas that wait for a connection to it need not wait any
    /// longer.
    pub fn called(&self, domain: BareJid) {
        self.shared.dispatch(Key::Domain(domain), Event::Command(Ask(0), Command::Called));
    }
}
