//! XEP-0355 Namespace Delegation, version 0.5, in admin mode: a component answers the requests of a namespace, in place
//! of its host and the accounts there. The administrator chooses the namespaces. `xep_0355_discovery.rs` has the
//! features of such components. Not here: client mode, and delegation that depends on an attribute of the request.

use super::xep_0355_discovery::Discovery;
use crate::limit;
use crate::seldom::Empty;
use crate::user::User;
use crate::user::feature::{Asked, Feature};
use crate::user::iq::{Answer, Reply, Request};
use crate::user::received::{Received, Step};
use crate::user::timer::Timer;
use crate::{Delegation, Hosts};
use stentor_engine::{Effects, Key, Now};
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{BareJid, Condition, IqType, Jid, Kind, MessageType, Stanza, ns};

/// See the module.
pub(crate) const FEATURE: Feature = Feature {
    server_features: &[ns::DELEGATION],
    on_timer: |user, now, timer, effects| {
        if timer == Timer::Delegation {
            user.end_delegated(now, effects);
        }
    },
    is_idle: |user| user.components.delegated.open.is_empty(),
    ..Feature::named("XEP-0355", "Namespace Delegation", "0.5")
};

/// The prefix of the ids of questions to components. The time, a number and the account's address follow.
const ID: &str = "delegated-";
/// Stands for requests about the nodes of an account (7.2.4).
const NODE_INFO: &str = "urn:xmpp:delegation:2:bare:disco#info:*";
/// Stands for requests for the list of an account's nodes, and of their items (7.2.5).
const NODE_ITEMS: &str = "urn:xmpp:delegation:2:bare:disco#items:*";
/// Open questions for the account's own clients. Further requests get `resource-constraint`.
const OWN_MAX: usize = 64;
/// The same for everybody else. When somebody enters a room, all occupants ask for his picture at the same time.
const OTHERS_MAX: usize = 1_024;
/// Milliseconds after which a request without an answer gets `service-unavailable`.
const ANSWER_WITHIN: u64 = 60_000;

/// Questions to components that have no answer yet.
#[derive(Debug, Default)]
pub(super) struct Delegated {
    last: u64,
    open: Vec<Open>,
    /// When the timer runs out, on the monotonic clock.
    due: Option<u64>,
}

impl Empty for Delegated {
    const EMPTY: &'static Self = &Self { last: 0, open: Vec::new(), due: None };
}

/// An open question to a component.
#[derive(Debug)]
struct Open {
    /// The question without its payload.
    question: Stanza,
    why: Why,
}

/// The reason for a question.
#[derive(Debug)]
pub(super) struct Why {
    /// The request that led to it, without its payload.
    pub(crate) request: Stanza,
    /// When the wait for an answer ends, on the monotonic clock.
    pub(crate) until: u64,
    /// Set if the component is asked for its features. Otherwise, it answers the request itself.
    pub(super) discovery: Option<Discovery>,
}

/// 4.2: the stanza that shows a component its namespaces, without addresses. `None` if it has none.
pub(crate) fn announced_delegations(hosts: &Hosts, component: &str) -> Option<Stanza> {
    let mut delegations = hosts.delegations.iter().filter(|it| *it.component == *component).peekable();
    delegations.peek()?;
    let all = delegations.fold(ElementBuilder::new("delegation", ns::DELEGATION), |all, it| {
        all.open("delegated", ns::DELEGATION).attr("namespace", &it.namespace).close()
    });
    let mut message = Stanza::message(MessageType::Normal);
    message.push(&all.build());
    Some(message)
}

impl Hosts {
    /// The account that waits for this answer of a component. The answer is addressed to a host, which sent the
    /// question.
    pub(crate) fn delegating(&self, answer: &Stanza) -> Option<Key> {
        let id = answer.id().filter(|_| answer.kind() == Kind::Iq)?.strip_prefix(ID)?;
        answer.from().filter(|from| self.components.contains_key(from.domain()))?;
        // A client can choose such an id for a request of its own.
        answer.to().filter(|to| to.local().is_none())?;
        let account = BareJid::parse(id.splitn(3, '-').nth(2)?).ok()?;
        self.get(account.domain()).map(|_| Key::User(account))
    }

    /// The delegated namespaces of a host.
    pub(crate) fn delegations_of(&self, host: &str) -> impl Iterator<Item = &Delegation> {
        self.delegations.iter().filter(move |it| *it.host == *host)
    }
}

impl User {
    /// The component that answers a request in place of the account or the server. `None` for requests that this
    /// component has sent itself (4.3.1).
    pub(crate) fn delegated(&self, asked: Asked, request: &Request<'_>) -> Option<Jid> {
        if self.hosts.delegations.is_empty() || matches!(asked, Asked::Uploads | Asked::Operator) {
            return None;
        }
        let is_to_account = asked != Asked::Server;
        let namespace = match request.payload.namespace() {
            ns::DISCO_INFO if is_to_account && request.payload.attribute("node").is_some() => NODE_INFO,
            ns::DISCO_ITEMS if is_to_account => NODE_ITEMS,
            namespace => namespace,
        };
        let mut delegations = self.hosts.delegations_of(request.to_domain);
        let delegation = delegations.find(|it| *it.namespace == *namespace)?;
        let sender = self.hosts.asking_domain(request.stanza)?;
        let is_its_own = delegation.domains.iter().any(|domain| **domain == *sender);
        Jid::parse(&delegation.component).ok().filter(|_| !is_its_own)
    }

    /// 4.3: forwards a request to the component that answers it.
    pub(crate) fn forward_to_component(
        &mut self,
        request: &Request<'_>,
        component: Jid,
        effects: &mut Effects,
    ) -> Answer {
        if self.is_removed() {
            return Err(Condition::ServiceUnavailable.into());
        }
        if request.payload.namespace() == ns::ROSTER && request.kind == IqType::Get {
            // The component may change the roster later.
            self.asks_for_roster(request, effects);
        }
        let text = String::from_utf8_lossy(&request.stanza.to_bytes()).into_owned();
        let inner = Element::parse(&text, ns::CLIENT).map_err(|_| Condition::BadRequest)?;
        let delegation = ElementBuilder::new("delegation", ns::DELEGATION);
        let delegation = delegation.open("forwarded", ns::FORWARD).child(inner.root()).build();
        let why = Why::new(request, ANSWER_WITHIN, None);
        self.question(request.now, (IqType::Set, component, &delegation), why, effects)
    }

    /// Sends a question to a component, from the host that somebody has asked.
    pub(super) fn question(
        &mut self,
        now: Now,
        (kind, component, payload): (IqType, Jid, &Element),
        why: Why,
        effects: &mut Effects,
    ) -> Answer {
        let is_own = |request: &Stanza| request.from().is_some_and(|from| from.bare() == self.jid.as_str());
        let asks = is_own(&why.request);
        let open =
            self.components.delegated.open.iter().filter(|open| is_own(&open.why.request) == asks).count();
        let most = if asks { OWN_MAX } else { OTHERS_MAX };
        if open >= most {
            return Err(limit::reached(
                Condition::ResourceConstraint,
                "requests that wait for a component",
                most,
            ));
        }
        self.components.delegated.last += 1;
        let id = format!("{ID}{}-{}-{}", now.unix, self.components.delegated.last, self.jid);
        let mut question = Stanza::iq(kind, &id);
        let asked = why.request.to().or(why.request.from());
        question.set_from(asked.map(|asked| asked.to_bare().to_domain().to_jid()));
        question.set_to(Some(component));
        self.components.delegated.open.push(Open { question: question.clone(), why });
        question.push(payload);
        self.hosts.send(question, effects);
        self.schedule_delegated(now, effects);
        Ok(Reply::Itself)
    }

    /// Takes a component's answer to such a question. An answer to no open question is ignored.
    pub(crate) fn take_delegated_answer(&mut self, received: Received<'_>, effects: &mut Effects) -> Step {
        let Received { now, stanza: answer, .. } = received;
        let is_answer = !matches!(answer.iq_type(), IqType::Get | IqType::Set);
        if !is_answer || self.hosts.delegating(answer).is_none_or(|account| account != self.key) {
            return Step::Continue;
        }
        let is_it = |Open { question, .. }: &Open| {
            answer.id() == question.id() && answer.from() == question.to() && answer.to() == question.from()
        };
        if let Some(at) = self.components.delegated.open.iter().position(is_it) {
            let open = self.components.delegated.open.swap_remove(at);
            self.conclude(now, open.why, Some(answer), effects);
        }
        Step::TAKEN
    }

    /// Ends the questions to which no answer has come in time.
    fn end_delegated(&mut self, now: Now, effects: &mut Effects) {
        self.components.delegated.due = None;
        let late = self.components.delegated.open.extract_if(.., |open| open.why.until <= now.monotonic);
        for open in late.collect::<Vec<_>>() {
            self.conclude(now, open.why, None, effects);
        }
        self.schedule_delegated(now, effects);
    }

    /// Ends all questions, since the account is about to move to another member. That one would not know them.
    pub(crate) fn give_up_delegated(&mut self, now: Now, effects: &mut Effects) {
        for mut open in std::mem::take(&mut self.components.delegated.open) {
            open.why.until = now.monotonic;
            self.conclude(now, open.why, None, effects);
        }
    }

    fn schedule_delegated(&mut self, now: Now, effects: &mut Effects) {
        let Some(next) = self.components.delegated.open.iter().map(|open| open.why.until).min() else {
            return;
        };
        if self.components.delegated.due.is_none_or(|due| due > next) {
            self.components.delegated.due = Some(next);
            Timer::Delegation.set(next.saturating_sub(now.monotonic), effects);
        }
    }

    /// Answers a request after the component has answered, or has not.
    fn conclude(&mut self, now: Now, mut why: Why, answer: Option<&Stanza>, effects: &mut Effects) {
        if let Some(discovery) = why.discovery.take() {
            return self.discovered(now, why, discovery, answer, effects);
        }
        let reply = answer.and_then(|answer| checked(answer, &why.request));
        self.answer_later(&why.request, reply.ok_or(Condition::ServiceUnavailable.into()), effects);
    }
}

impl Why {
    /// The reason for a question, which is this request.
    pub(crate) fn new(request: &Request<'_>, within: u64, discovery: Option<Discovery>) -> Self {
        let mut asked = request.stanza.clone();
        asked.remove(|_| true);
        Self { request: asked, until: request.now.monotonic + within, discovery }
    }
}

/// 4.3: the reply that a component has sent for this request. `None` if it is an error, or if its id or an address is
/// wrong.
fn checked(answer: &Stanza, request: &Stanza) -> Option<Reply> {
    if answer.iq_type() != IqType::Result {
        return None;
    }
    let delegation = answer.child("delegation", ns::DELEGATION)?;
    let inner = delegation.child("forwarded", ns::FORWARD)?.child("iq", ns::CLIENT)?;
    let address = |name| inner.attribute(name).map(|address| Jid::parse(address).ok());
    // A request without `to` is for the account. In the specification's examples, replies have no `from`.
    let asked = request.to().cloned().or_else(|| request.from().map(|from| from.to_bare().to_jid()));
    let is_right = inner.attribute("type") == Some(IqType::Result.name())
        && inner.attribute("id") == request.id()
        && address("to").is_some_and(|to| to.as_ref() == request.from())
        && address("from").is_none_or(|from| from == asked);
    let mut payload = inner.children();
    match (payload.next(), payload.next()) {
        _ if !is_right => None,
        (None, _) => Some(Reply::Done),
        (Some(payload), None) => Some(Reply::With(payload.to_element())),
        // RFC 6120 8.2.3: a result has at most one payload.
        _ => None,
    }
}
