//! The interface to other servers. Commands of remote domains go to the dialer, and stanzas from other servers are
//! dispatched to their recipients.

use crate::requester::ResponseSender;
use crate::router::RouterMessage;
use crate::start::{RuntimeHandle, RuntimeShared};
use std::future::Future;
use std::sync::Arc;
use stentor_engine::{
    CommandReply, EntityCommand, EntityEvent, EntityKey, Epoch, PeerCommand, PeerDisconnect, PeerEvent,
    RequestId,
};
use stentor_entity_core::{InboundDispatch, InboundQueue, RouteTarget};
use stentor_xmpp::{BareJid, Stanza, StanzaCondition, StanzaError};
use tokio::sync::oneshot;

/// Makes connections to other servers. Its methods are called on arbiters, so they must not block.
pub trait PeerDialer: Send + Sync {
    /// Executes a command. Events of the connection are reported to `handle`.
    fn execute(&self, handle: RemoteDomainHandle, command: PeerCommand);
}

/// The entity that issued a command. It gets the events of its connections as long as it runs and its slot stays here.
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

    /// Sends a connection event to the entity.
    pub fn notify(&self, peer_event: PeerEvent) {
        let event = EntityEvent::Peer(peer_event);
        self.shared
            .post(self.shared.arbiter_of(&self.key), RouterMessage::Own(self.key.clone(), self.epoch, event));
    }
}

impl RuntimeShared {
    /// Sets the dialer. Only the first call counts.
    pub fn set_dialer(&self, dialer: Arc<dyn PeerDialer>) {
        let _ = self.dialer.set(dialer);
    }

    /// Passes a command of a remote domain to the dialer. While the server starts, accounts with pending messages can
    /// send before the dialer is set. Then the domain retries after a pause.
    pub(crate) fn send_peer_command(self: &Arc<Self>, owner: &EntityKey, epoch: Epoch, command: PeerCommand) {
        let handle = RemoteDomainHandle { shared: Arc::clone(self), key: owner.clone(), epoch };
        match (self.dialer.get(), command) {
            (Some(dialer), command) => dialer.execute(handle, command),
            (None, PeerCommand::Connect(link, _)) => {
                let why = StanzaError::from(StanzaCondition::RemoteServerTimeout)
                    .with_text("This server is starting. Try again shortly.");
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

    /// Sends a stanza from another server or a component to its recipient, after earlier ones. The future, if there is
    /// one, returns the stanza's number and the reply for [`InboundQueue::on_reply`].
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
        let (sender, receiver) = oneshot::channel();
        if let Some(request_id) = self.shared.requests.register(ResponseSender::Entity(sender)) {
            self.shared.dispatch(key, EntityEvent::Command(request_id, EntityCommand::Deliver(delivery)));
        }
        Some(async move { (number, receiver.await.ok()) })
    }

    /// True if an entity is responsible for the address in `to`.
    pub fn has_route(&self, stanza: &Stanza) -> bool {
        let hosts = self.shared.hosts();
        stanza.to().is_some_and(|to| hosts.resolve(to) != RouteTarget::Unroutable)
    }

    /// Sends a stanza of this server itself to another server: the error for a malformed one.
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
