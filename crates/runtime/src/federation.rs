//! The interface to other servers. Orders of remote domains go to the part that makes connections, and stanzas from
//! other servers come in.

use crate::requester::ResponseSender;
use crate::router::RouterMessage;
use crate::start::{RuntimeHandle, RuntimeShared};
use std::future::Future;
use std::sync::Arc;
use stentor_engine::{
    CommandReply, EntityCommand, EntityEvent, EntityKey, Epoch, PeerCommand, PeerDisconnect, PeerEvent,
    RequestId,
};
use stentor_entities::{InboundDispatch, InboundQueue, RouteTarget};
use stentor_xmpp::{BareJid, Stanza, StanzaCondition, StanzaError};
use tokio::sync::oneshot;

/// Makes connections to other servers. Its methods are called on arbiters, so they must not block.
pub trait PeerDialer: Send + Sync {
    /// Carries out an order. News goes back to `handle`.
    fn execute(&self, handle: RemoteDomainHandle, command: PeerCommand);
}

/// The entity that gave an order. It gets news of its connections as long as it runs and its slot stays here.
#[derive(Clone)]
pub struct RemoteDomainHandle {
    shared: Arc<RuntimeShared>,
    key: EntityKey,
    epoch: Epoch,
}

impl RemoteDomainHandle {
    /// The remote domain.
    pub fn domain(&self) -> &BareJid {
        self.key.jid()
    }

    /// Sends news to the entity.
    pub fn notify(&self, news: PeerEvent) {
        let event = EntityEvent::Peer(news);
        self.shared
            .post(self.shared.arbiter_of(&self.key), RouterMessage::Own(self.key.clone(), self.epoch, event));
    }
}

impl RuntimeShared {
    /// Sets the part that makes connections. Only the first call counts.
    pub fn set_dialer(&self, dialer: Arc<dyn PeerDialer>) {
        let _ = self.dialer.set(dialer);
    }

    /// Passes an order of a remote domain on. While the server starts, accounts with waiting messages can be faster than
    /// the part that makes connections. Then the domain tries again after a pause.
    pub(crate) fn send_peer_command(self: &Arc<Self>, owner: &EntityKey, epoch: Epoch, command: PeerCommand) {
        let handle = RemoteDomainHandle { shared: Arc::clone(self), key: owner.clone(), epoch };
        match (self.dialer.get(), command) {
            (Some(dialer), command) => dialer.execute(handle, command),
            (None, PeerCommand::Connect(link, _)) => {
                let why = StanzaError::from(StanzaCondition::RemoteServerTimeout)
                    .with_text("This server is starting.");
                handle.notify(PeerEvent::Disconnected(link, PeerDisconnect::Failed(why)));
            }
            // There is no such connection.
            (None, PeerCommand::Send(..) | PeerCommand::Close(_)) => {}
        }
    }
}

impl RuntimeHandle {
    /// Takes the next stanza of a stream from another server or a component.
    pub fn receive_remote_stanza(&self, inbound_queue: &mut InboundQueue, stanza: Stanza) {
        inbound_queue.push(&self.shared.hosts(), stanza);
    }

    /// Sends a stanza of such a stream to its recipient, behind earlier ones. The future, if there is one, returns the
    /// stanza's number and the answer for [`InboundQueue::on_reply`].
    pub fn dispatch(
        &self,
        dispatch: InboundDispatch,
    ) -> Option<impl Future<Output = (u64, Option<CommandReply>)> + Send + use<>> {
        let (key, delivery) = match dispatch {
            InboundDispatch::Relay(key, stanza) => {
                self.shared.dispatch(key, EntityEvent::Relay(stanza));
                return None;
            }
            InboundDispatch::Deliver(key, delivery) => (key, delivery),
        };
        let number = delivery.number;
        let (answer, answered) = oneshot::channel();
        if let Some(ask) = self.shared.requests.register(ResponseSender::Entity(answer)) {
            self.shared.dispatch(key, EntityEvent::Command(ask, EntityCommand::Deliver(delivery)));
        }
        Some(async move { (number, answered.await.ok()) })
    }

    /// True if an entity is responsible for the address in `to`.
    pub fn has_route(&self, stanza: &Stanza) -> bool {
        let hosts = self.shared.hosts();
        stanza.to().is_some_and(|to| hosts.resolve(to) != RouteTarget::Unroutable)
    }

    /// Sends a stanza of this server itself to another server: the answer to a malformed one.
    pub fn send_remote(&self, stanza: Stanza) {
        if let Some(key) = stanza.to().and_then(|to| self.shared.hosts().entity_of(to)) {
            self.shared.dispatch(key, EntityEvent::Relay(stanza));
        }
    }

    /// Another server has connected and proved its domain. Stanzas that wait for a connection to it need not wait any
    /// longer.
    pub fn on_peer_connected(&self, domain: BareJid) {
        self.shared.dispatch(
            EntityKey::Domain(domain),
            EntityEvent::Command(RequestId(0), EntityCommand::PeerConnected),
        );
    }
}
