//! A remote domain under the control of the test. Its effects are returned as text.

use std::sync::Arc;
use stentor_engine::{
    Effects, Entity, EntityEvent, EntityKey, Epoch, ForwardOutcome, ForwardedStanza, LogId, Now,
    OutboxEntryId, OutgoingEffect, PeerCommand, PeerConnectionId, PeerDisconnect, PeerEvent, RetireReason,
    ToSession,
};
use stentor_entities::KINDS;
use stentor_entity_core::{
    ComponentConfig, ComponentPrivileges, FederationConfig, HostProfile, Hosts, UserLimits, VirtualHost,
};
use stentor_remote::RemoteDomain;
use stentor_xmpp::{BareJid, Stanza, StanzaCondition, StanzaError, StanzaKind};

/// Milliseconds that messages wait for a connection in these tests.
pub(crate) const QUEUE_TIMEOUT: u64 = 600_000;

pub(crate) struct RemoteScenario {
    entity: RemoteDomain,
    now: Now,
    /// The latest connection that the entity requested.
    pub(crate) link: PeerConnectionId,
}

impl RemoteScenario {
    /// A domain of another server.
    pub(crate) fn new() -> Self {
        Self::for_domain("montague.example")
    }

    /// The domain of another server or of a component.
    pub(crate) fn for_domain(domain: &str) -> Self {
        let host = |domain: &str| VirtualHost::new(domain, HostProfile::default());
        let hosts = vec![host("capulet.example"), host("verona.example")];
        let mut hosts = Hosts::new(&KINDS, hosts, UserLimits::default(), "0", 0);
        hosts.federation =
            Some(FederationConfig { wait_milliseconds_max: QUEUE_TIMEOUT, accepts_non_contacts: true });
        hosts.is_clustered = true;
        let component = ComponentConfig {
            host: "capulet.example".into(),
            is_federated: false,
            privileges: ComponentPrivileges::default(),
            connections_max: 1,
        };
        hosts.components.insert(
            "pool.capulet.example".into(),
            ComponentConfig { connections_max: 3, ..component.clone() },
        );
        hosts.components.insert("irc.capulet.example".into(), component);
        let key = EntityKey::Domain(BareJid::parse(domain).expect("valid"));
        let (entity, queries) = RemoteDomain::new(key, Epoch(1), &Arc::new(hosts));
        assert!(queries.is_empty());
        let mut scenario = Self {
            entity,
            now: Now { monotonic: 1_000, unix: 1_700_000_000_000 },
            link: PeerConnectionId(0),
        };
        scenario.entity.on_loaded(scenario.now, Vec::new(), &mut Effects::new());
        scenario
    }

    /// Lets time pass, and runs the timer.
    pub(crate) fn after(&mut self, milliseconds: u64) -> Vec<String> {
        self.wait(milliseconds);
        self.handle(EntityEvent::Timer(0))
    }

    /// Lets time pass, without running the timer.
    pub(crate) fn wait(&mut self, milliseconds: u64) {
        self.now.monotonic += milliseconds;
        self.now.unix += milliseconds;
    }

    pub(crate) fn handle(&mut self, event: EntityEvent) -> Vec<String> {
        let effects = self.effects_of(event);
        self.describe_effects(&effects)
    }

    pub(crate) fn effects_of(&mut self, event: EntityEvent) -> Effects {
        let mut effects = Effects::new();
        self.entity.handle(self.now, event, &mut effects);
        effects
    }

    /// Retires the entity for a planned move of its slot to another member.
    pub(crate) fn retire(&mut self) -> Vec<String> {
        let mut effects = Effects::new();
        self.entity.retire(self.now, RetireReason::Move, &mut effects);
        self.describe_effects(&effects)
    }

    fn describe_effects(&mut self, effects: &Effects) -> Vec<String> {
        let descriptions = effects.outgoing().iter().map(|effect| match effect {
            OutgoingEffect::Peer(PeerCommand::Connect(link, from)) => {
                self.link = *link;
                format!("connect {from}")
            }
            OutgoingEffect::Peer(PeerCommand::Send(_, stanza)) => format!("send {}", describe_stanza(stanza)),
            OutgoingEffect::Peer(PeerCommand::Close(_)) => "close".to_owned(),
            OutgoingEffect::Event(to, EntityEvent::Confirm(confirm)) => {
                let outcome = match &confirm.outcome {
                    ForwardOutcome::Accepted => "accepted".to_owned(),
                    ForwardOutcome::Rejected(error) => error.condition.name().to_owned(),
                    ForwardOutcome::Gap => "gap".to_owned(),
                    ForwardOutcome::Deferred => "waiting".to_owned(),
                };
                format!("{} {}: {outcome}", to.jid(), confirm.id.0)
            }
            OutgoingEffect::Session(_, ToSession::Bound { attachment, .. }) => {
                self.link = PeerConnectionId(*attachment);
                "bound".to_owned()
            }
            OutgoingEffect::Session(_, ToSession::BindRejected(_)) => "refused".to_owned(),
            OutgoingEffect::Session(_, ToSession::Reattach) => String::new(),
            OutgoingEffect::Session(_, ToSession::End(error)) => format!("end {}", error.condition.name()),
            OutgoingEffect::Session(_, ToSession::Outbound { stanza, .. }) => {
                let text = std::str::from_utf8(stanza).expect("text");
                format!("send {}", describe_stanza(&Stanza::parse(text).expect("valid")))
            }
            OutgoingEffect::Reply(..) => String::new(),
            OutgoingEffect::Event(to, EntityEvent::Relay(stanza)) => {
                format!("{}: {}", to.jid(), describe_stanza(stanza))
            }
            OutgoingEffect::LimitReached(text) => text.clone(),
            other => panic!("{other:?}"),
        });
        descriptions.filter(|description| !description.is_empty()).collect()
    }

    /// A message that Juliet keeps in her log. `id` is its number there, `previous` the number of her message before
    /// it.
    pub(crate) fn message(&mut self, id: u64, previous: Option<u64>) -> Vec<String> {
        let text = format!(
            "<message from='juliet@capulet.example/x' to='romeo@montague.example' id='{id}'><body>Hi</body></message>"
        );
        let sender = EntityKey::User(BareJid::parse("juliet@capulet.example").expect("valid"));
        let name = OutboxEntryId { sender, id: LogId(id) };
        let stanza = Stanza::parse(&text).expect("valid");
        self.handle(EntityEvent::Forward(ForwardedStanza { name, previous: previous.map(LogId), stanza }))
    }

    pub(crate) fn relay(&mut self, xml: &str) -> Vec<String> {
        self.handle(EntityEvent::Relay(Stanza::parse(xml).expect("valid")))
    }

    pub(crate) fn ready(&mut self, is_managed: bool) -> Vec<String> {
        let link = self.link;
        self.handle(EntityEvent::Peer(PeerEvent::Ready { link, is_managed, stanza_bytes_max: Some(10_000) }))
    }

    pub(crate) fn handled(&mut self, count: u64) -> Vec<String> {
        self.handle(EntityEvent::Peer(PeerEvent::Handled(self.link, count)))
    }

    pub(crate) fn lost(&mut self, why: fn(StanzaError) -> PeerDisconnect) -> Vec<String> {
        let disconnect = why(StanzaCondition::RemoteServerTimeout.into());
        self.handle(EntityEvent::Peer(PeerEvent::Disconnected(self.link, disconnect)))
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.entity.is_idle()
    }
}

/// The condition of the stanza's error, or else its id, or else its type.
fn describe_stanza(stanza: &Stanza) -> String {
    let error = stanza.child("error", stentor_xmpp::ns::CLIENT);
    let error = error.and_then(|error| StanzaError::parse(error.root()));
    match (error, stanza.id()) {
        (Some(error), _) => error.condition.name().to_owned(),
        (None, Some(id)) if id.starts_with("s2s-ping-") => "ping".to_owned(),
        (None, Some(id)) => id.to_owned(),
        (None, None) if stanza.kind() == StanzaKind::Message => {
            stanza.children().next().map(|child| child.name.to_owned()).unwrap_or_default()
        }
        (None, None) => stanza.presence_type().name().unwrap_or("available").to_owned(),
    }
}
