//! A remote domain under the control of the test. Its effects are returned as text.

use std::sync::Arc;
use stentor_engine::{
    Effects, Entity, Epoch, Event, Forward, ForwardName, Key, LogId, Lost, Now, Outcome, PeerLink, PeerNews,
    PeerOrder, Retirement, Sent, ToSession,
};
use stentor_entities::{Component, Federation, Host, Hosts, Profile, RemoteDomain, Rights, UserLimits};
use stentor_xmpp::{BareJid, Condition, Kind, Stanza, StanzaError};

/// Milliseconds that messages wait for a connection in these tests.
pub(crate) const LIVES: u64 = 600_000;

pub(crate) struct Scene {
    entity: RemoteDomain,
    now: Now,
    /// The latest connection that the entity asked for.
    pub(crate) link: PeerLink,
}

impl Scene {
    /// A domain of another server.
    pub(crate) fn new() -> Self {
        Self::of("montague.example")
    }

    /// The domain of another server or of a component.
    pub(crate) fn of(domain: &str) -> Self {
        let host = |domain: &str| Host::new(domain, Profile::default());
        let hosts = vec![host("capulet.example"), host("verona.example")];
        let mut hosts = Hosts::new(hosts, UserLimits::default(), "0", 0);
        hosts.federation = Some(Federation { wait_milliseconds_max: LIVES, takes_strangers: true });
        hosts.is_clustered = true;
        let component = Component {
            host: "capulet.example".into(),
            is_federated: false,
            rights: Rights::default(),
            connections_max: 1,
        };
        hosts
            .components
            .insert("pool.capulet.example".into(), Component { connections_max: 3, ..component.clone() });
        hosts.components.insert("irc.capulet.example".into(), component);
        let key = Key::Domain(BareJid::parse(domain).expect("valid"));
        let (entity, queries) = RemoteDomain::new(key, Epoch(1), &Arc::new(hosts));
        assert!(queries.is_empty());
        let mut scene =
            Self { entity, now: Now { monotonic: 1_000, unix: 1_700_000_000_000 }, link: PeerLink(0) };
        scene.entity.loaded(scene.now, Vec::new(), &mut Effects::new());
        scene
    }

    /// Lets time pass, and runs the timer.
    pub(crate) fn after(&mut self, milliseconds: u64) -> Vec<String> {
        self.wait(milliseconds);
        self.handle(Event::Timer(0))
    }

    /// Lets time pass, without running the timer.
    pub(crate) fn wait(&mut self, milliseconds: u64) {
        self.now.monotonic += milliseconds;
        self.now.unix += milliseconds;
    }

    pub(crate) fn handle(&mut self, event: Event) -> Vec<String> {
        let effects = self.effects_of(event);
        self.said(&effects)
    }

    pub(crate) fn effects_of(&mut self, event: Event) -> Effects {
        let mut effects = Effects::new();
        self.entity.handle(self.now, event, &mut effects);
        effects
    }

    /// The domain's slot moves to another member by plan.
    pub(crate) fn retire(&mut self) -> Vec<String> {
        let mut effects = Effects::new();
        self.entity.retire(self.now, Retirement::Move, &mut effects);
        self.said(&effects)
    }

    fn said(&mut self, effects: &Effects) -> Vec<String> {
        let sent = effects.sent().iter().map(|sent| match sent {
            Sent::Peer(PeerOrder::Connect(link, from)) => {
                self.link = *link;
                format!("connect {from}")
            }
            Sent::Peer(PeerOrder::Send(_, stanza)) => format!("send {}", said(stanza)),
            Sent::Peer(PeerOrder::Close(_)) => "close".to_owned(),
            Sent::Event(to, Event::Confirm(confirm)) => {
                let outcome = match &confirm.outcome {
                    Outcome::Accepted => "accepted".to_owned(),
                    Outcome::Refused(error) => error.condition.name().to_owned(),
                    Outcome::Gap => "gap".to_owned(),
                    Outcome::Waiting => "waiting".to_owned(),
                };
                format!("{} {}: {outcome}", to.jid(), confirm.id.0)
            }
            Sent::Session(_, ToSession::Bound { attachment, .. }) => {
                self.link = PeerLink(*attachment);
                "bound".to_owned()
            }
            Sent::Session(_, ToSession::BindRefused(_)) => "refused".to_owned(),
            Sent::Session(_, ToSession::Reattach) => String::new(),
            Sent::Session(_, ToSession::End(error)) => format!("end {}", error.condition.name()),
            Sent::Session(_, ToSession::Outbound { stanza, .. }) => {
                let text = std::str::from_utf8(stanza).expect("text");
                format!("send {}", said(&Stanza::parse(text).expect("valid")))
            }
            Sent::Reply(..) => String::new(),
            Sent::Event(to, Event::Relay(stanza)) => format!("{}: {}", to.jid(), said(stanza)),
            Sent::LimitReached(text) => text.clone(),
            other => panic!("{other:?}"),
        });
        sent.filter(|said| !said.is_empty()).collect()
    }

    /// A message that Juliet keeps in her log. `id` is its number there, `previous` the number of her message before
    /// it.
    pub(crate) fn message(&mut self, id: u64, previous: Option<u64>) -> Vec<String> {
        let text = format!(
            "<message from='juliet@capulet.example/x' to='romeo@montague.example' id='{id}'><body>Hi</body></message>"
        );
        let sender = Key::User(BareJid::parse("juliet@capulet.example").expect("valid"));
        let name = ForwardName { sender, id: LogId(id) };
        let stanza = Stanza::parse(&text).expect("valid");
        self.handle(Event::Forward(Forward { name, previous: previous.map(LogId), stanza }))
    }

    pub(crate) fn relay(&mut self, xml: &str) -> Vec<String> {
        self.handle(Event::Relay(Stanza::parse(xml).expect("valid")))
    }

    pub(crate) fn ready(&mut self, is_managed: bool) -> Vec<String> {
        let link = self.link;
        self.handle(Event::Peer(PeerNews::Ready { link, is_managed, stanza_bytes_max: Some(10_000) }))
    }

    pub(crate) fn handled(&mut self, count: u64) -> Vec<String> {
        self.handle(Event::Peer(PeerNews::Handled(self.link, count)))
    }

    pub(crate) fn lost(&mut self, why: fn(StanzaError) -> Lost) -> Vec<String> {
        let lost = why(Condition::RemoteServerTimeout.into());
        self.handle(Event::Peer(PeerNews::Lost(self.link, lost)))
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.entity.is_idle()
    }
}

/// The condition of the stanza's error, or else its id, or else its type.
fn said(stanza: &Stanza) -> String {
    let error = stanza.child("error", stentor_xmpp::ns::CLIENT);
    let error = error.and_then(|error| StanzaError::parse(error.root()));
    match (error, stanza.id()) {
        (Some(error), _) => error.condition.name().to_owned(),
        (None, Some(id)) if id.starts_with("s2s-ping-") => "ping".to_owned(),
        (None, Some(id)) => id.to_owned(),
        (None, None) if stanza.kind() == Kind::Message => {
            stanza.children().next().map(|child| child.name.to_owned()).unwrap_or_default()
        }
        (None, None) => stanza.presence_type().name().unwrap_or("available").to_owned(),
    }
}
