//! Simulates remote servers, which all share one connection.

use super::{Scenario, bare};
use stentor_engine::{
    ClusterMemberId, CommandReply, EntityCommand, EntityEvent, EntityKey, FromSession, InboundDelivery,
    PeerCommand, PeerConnectionId, PeerDisconnect, PeerEvent, RequestId, SessionKey, ToSession,
};
use stentor_entity_core::{FederationConfig, Hosts, InboundDispatch, InboundQueue};
use stentor_xmpp::{BareJid, Stanza, StanzaCondition};

impl Scenario {
    /// Like [`Scenario::online`], with connections to other servers.
    pub fn federated(clients: &[&str]) -> Self {
        Self::federated_as(false, clients)
    }

    /// Like [`Scenario::online`], with connections to other servers, and optionally in a cluster.
    pub fn federated_as(is_clustered: bool, clients: &[&str]) -> Self {
        let mut scenario = Self::new();
        scenario.hosts_mut().is_clustered = is_clustered;
        let federation = FederationConfig { wait_milliseconds_max: 600_000, accepts_non_contacts: true };
        scenario.hosts_mut().federation = Some(federation);
        scenario.come_online(clients);
        scenario
    }

    /// The settings.
    pub fn hosts(&self) -> &Hosts {
        &self.hosts
    }

    /// The settings. They can be changed only before an entity is loaded.
    pub fn hosts_mut(&mut self) -> &mut Hosts {
        std::sync::Arc::make_mut(&mut self.hosts)
    }

    /// Completes the connection to this domain that an entity has asked for.
    pub fn reaches(&mut self, domain: &str) -> PeerConnectionId {
        self.opens(domain, true)
    }

    /// Completes the connection to this domain, if an entity has requested one.
    pub fn reaches_if_asked(&mut self, domain: &str) {
        if let [PeerCommand::Connect(..)] = *self.peer_commands {
            self.reaches(domain);
        }
    }

    /// Completes the requested connection to a server that has no stream management (XEP-0198).
    pub fn reaches_unmanaged(&mut self, domain: &str) -> PeerConnectionId {
        self.opens(domain, false)
    }

    fn opens(&mut self, domain: &str, is_managed: bool) -> PeerConnectionId {
        let link = match self.peer_commands.as_slice() {
            [PeerCommand::Connect(link, _)] => *link,
            peer_commands => panic!("{peer_commands:?}"),
        };
        self.peer_commands.clear();
        self.peer = Some((EntityKey::Domain(BareJid::parse(domain).unwrap()), link, 0));
        self.peer_event(domain, PeerEvent::Ready { link, is_managed, stanza_bytes_max: None });
        link
    }

    /// Lets the connection to this domain fail, if an entity has asked for one.
    pub fn fails_to_reach(&mut self, domain: &str) {
        if let [PeerCommand::Connect(link, _)] = *std::mem::take(&mut self.peer_commands) {
            self.peer_event(
                domain,
                PeerEvent::Disconnected(
                    link,
                    PeerDisconnect::Failed(StanzaCondition::RemoteServerTimeout.into()),
                ),
            );
        }
    }

    /// Reports an event of the connection to this domain.
    pub fn peer_event(&mut self, domain: &str, event: PeerEvent) {
        self.dispatch(EntityKey::Domain(BareJid::parse(domain).unwrap()), EntityEvent::Peer(event));
    }

    /// Delivers a stanza from a user of another server.
    pub fn arrives(&mut self, xml: &str) {
        let mut incoming = self.stream();
        self.brings(&mut incoming, xml);
        let all = incoming.dispatch(0, |_, _| true);
        assert!(!all.is_empty(), "nobody takes {xml}");
        for dispatch in all {
            assert_eq!(self.dispatches(dispatch), CommandReply::Done, "{xml}");
        }
    }

    /// True if the client's session would read another stanza.
    pub fn reads(&mut self, client: &str) -> bool {
        self.clients.get_mut(client).unwrap().attached().remaining_capacity() > 0
    }

    /// A new stream from another server.
    pub fn stream(&mut self) -> InboundQueue {
        self.serial += 1;
        InboundQueue::new(self.serial)
    }

    /// Queues a stanza on an inbound stream without dispatching it.
    pub fn brings(&self, inbound_queue: &mut InboundQueue, xml: &str) {
        inbound_queue.push(&self.hosts, Stanza::parse(xml).unwrap());
    }

    /// Dispatches a stanza of an inbound stream and returns the reply.
    pub fn dispatches(&mut self, dispatch: InboundDispatch) -> CommandReply {
        match dispatch {
            InboundDispatch::Deliver(key, delivery) => {
                // A request gets its reply with its response, which may be up to a component.
                let accepted = delivery.stanza.is_request().then_some(CommandReply::Done);
                self.dispatch(key, EntityEvent::Command(RequestId(1), EntityCommand::Deliver(delivery)));
                self.replies.pop().or(accepted).expect("a reply")
            }
            InboundDispatch::Relay(key, stanza) => {
                self.dispatch(key, EntityEvent::Relay(stanza));
                CommandReply::Done
            }
        }
    }

    /// Runs this while nothing reaches the client's session, because the link between the members is cut.
    pub fn while_cut_off(&mut self, client: &str, run: impl FnOnce(&mut Self)) {
        let cut_off = self.clients.remove(client).unwrap();
        run(self);
        self.to_components.clear();
        self.clients.insert(client.to_owned(), cut_off);
    }

    /// Runs this while the link to the client's session fails right after so many stanzas.
    pub fn while_failing_after(&mut self, client: &str, stanzas: usize, run: impl FnOnce(&mut Self)) {
        self.failing_link = Some((self.clients.get(client).unwrap().session, stanzas));
        run(self);
        self.failing_link = None;
    }

    /// Takes the replies to commands that have arrived later than their dispatch.
    pub fn take_replies(&mut self) -> Vec<CommandReply> {
        std::mem::take(&mut self.replies)
    }

    /// Delivers a stanza to an account as the first of a new stream.
    pub fn delivers(&mut self, account: &str, xml: &str) {
        self.serial += 1;
        let stream = self.serial;
        let stanza = Stanza::parse(xml).unwrap();
        self.command(
            account,
            EntityCommand::Deliver(InboundDelivery { stream, number: 1, previous: None, stanza }),
        );
    }

    /// The component with this domain connects.
    pub fn component_connects(&mut self, domain: &str) {
        let session = SessionKey { member: ClusterMemberId(9), arbiter: 0, serial: domain.len() as u64 };
        let bind = FromSession::Bind { resource: "component".into(), peer: None };
        self.dispatch(EntityKey::Domain(bare(domain)), EntityEvent::Session(session, bind));
    }

    /// The stanzas that were sent to components.
    pub fn sent_to_components(&mut self) -> Vec<String> {
        let sent = std::mem::take(&mut self.to_components).into_iter().filter_map(|message| match message {
            ToSession::Outbound { stanza, .. } => Some(String::from_utf8(stanza.to_vec()).unwrap()),
            _ => None,
        });
        sent.collect()
    }

    /// The only stanza that was sent to components.
    #[track_caller]
    pub fn take_component_stanza(&mut self) -> String {
        let sent = self.sent_to_components();
        assert_eq!(sent.len(), 1, "{sent:?}");
        sent.concat()
    }

    /// Takes and acknowledges the stanzas that were sent to other servers.
    pub fn sent_to_remote(&mut self) -> Vec<String> {
        let sent = self.sent_unacknowledged();
        if !sent.is_empty()
            && let Some((domain, link, count)) = self.peer.as_mut()
        {
            *count += sent.len() as u64;
            let handled = EntityEvent::Peer(PeerEvent::Handled(*link, *count));
            let domain = domain.clone();
            self.dispatch(domain, handled);
        }
        sent
    }

    /// Takes the stanzas that were sent to other servers, without acknowledging them.
    pub fn sent_unacknowledged(&mut self) -> Vec<String> {
        let sent = self.peer_commands.drain(..).filter_map(|command| match command {
            PeerCommand::Send(_, stanza) => {
                let mut bytes = Vec::new();
                stanza.write_to(&mut bytes);
                Some(String::from_utf8(bytes).unwrap())
            }
            _ => None,
        });
        sent.collect()
    }
}
