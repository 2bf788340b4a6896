//! XEP-0355 Namespace Delegation, version 0.5, in admin mode: a component answers the requests of a namespace, in place
//! of its host and the accounts there. The administrator chooses the namespaces. `xep_0355_discovery.rs` has the
//! features of such components. Not here: client mode, and delegation that depends on an attribute of the request.

use super::xep_0355_discovery::Discovery;
use crate::hosts::privileged::DELEGATED;
use crate::limit;
use crate::user::{Answer, Asked, Fact, Feature, Gate, Listener, Reply, Request, Step};
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{Condition, IqType, Jid, Kind, Stanza, ns};

const FEATURE: Feature = Feature {
    server_features: &[ns::DELEGATION],
    ..Feature::named("XEP-0355", "Namespace Delegation", "0.5")
};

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
pub(crate) struct Delegations {
    last: u64,
    open: Vec<Open>,
    /// When the timer runs out, on the monotonic clock.
    due: Option<u64>,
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

impl Listener for Delegations {
    const FEATURES: &[Feature] = &[FEATURE];
    const OUTLIVES_ACCOUNT: bool = true;

    #[inline]
    fn hear(account: &mut Delegating<'_>, fact: Fact<'_>) {
        if matches!(fact, Fact::Retiring) && !account.open.is_empty() {
            account.give_up_delegated();
        }
    }

    #[inline]
    fn judge(account: &mut Delegating<'_>, gate: Gate, stanza: &Stanza) -> Step {
        // A user who blocks the component still gets its answers in the server's name.
        if gate == Gate::First { account.take_delegated_answer(stanza) } else { Step::Continue }
    }

    fn answer(account: &mut Delegating<'_>, asked: Asked, request: &Request<'_>) -> Option<Answer> {
        if account.hosts().delegations.is_empty()
            || matches!(asked, Asked::Uploads | Asked::Proxy | Asked::Operator)
        {
            return None;
        }
        match account.delegated(asked, request) {
            Some(component) => Some(account.forward_to_component(request, component)),
            None => account.ask_components(asked, request),
        }
    }

    fn go_on(account: &mut Delegating<'_>, _: u64) {
        account.end_delegated();
    }

    fn is_idle(&self) -> bool {
        self.open.is_empty()
    }
}

/// An account with its open questions to components.
pub(super) type Delegating<'a> = crate::user::Account<'a, Delegations>;

impl Delegating<'_> {
    /// The component that answers a request in place of the account or the server. `None` for requests that this
    /// component has sent itself (4.3.1).
    pub(crate) fn delegated(&self, asked: Asked, request: &Request<'_>) -> Option<Jid> {
        let is_to_account = asked != Asked::Server;
        let namespace = match request.payload.namespace() {
            ns::DISCO_INFO if is_to_account && request.payload.attribute("node").is_some() => NODE_INFO,
            ns::DISCO_ITEMS if is_to_account => NODE_ITEMS,
            namespace => namespace,
        };
        let mut delegations = self.hosts().delegations_of(request.to_domain);
        let delegation = delegations.find(|it| *it.namespace == *namespace)?;
        let sender = self.hosts().asking_domain(request.stanza)?;
        let is_its_own = delegation.domains.iter().any(|domain| **domain == *sender);
        Jid::parse(&delegation.component).ok().filter(|_| !is_its_own)
    }

    /// 4.3: forwards a request to the component that answers it.
    pub(crate) fn forward_to_component(&mut self, request: &Request<'_>, component: Jid) -> Answer {
        if !self.standing().exists && self.jid().local().is_some() {
            return Err(Condition::ServiceUnavailable.into());
        }
        let text = String::from_utf8_lossy(&request.stanza.to_bytes()).into_owned();
        let inner = Element::parse(&text, ns::CLIENT).map_err(|_| Condition::BadRequest)?;
        let delegation = ElementBuilder::new("delegation", ns::DELEGATION);
        let delegation = delegation.open("forwarded", ns::FORWARD).child(inner.root()).build();
        let why = Why::new(request, ANSWER_WITHIN, None);
        self.question(IqType::Set, component, &delegation, why)
    }

    /// Sends a question to a component, from the host that somebody has asked.
    pub(super) fn question(&mut self, kind: IqType, component: Jid, payload: &Element, why: Why) -> Answer {
        let is_own = |request: &Stanza| request.from().is_some_and(|from| from.bare() == self.jid().as_str());
        let asks = is_own(&why.request);
        let open = self.open.iter().filter(|open| is_own(&open.why.request) == asks).count();
        let most = if asks { OWN_MAX } else { OTHERS_MAX };
        if open >= most {
            return Err(limit::full("requests that wait for a component", most));
        }
        self.last += 1;
        let id = format!("{DELEGATED}{}-{}-{}", self.now.unix, self.last, self.jid());
        let mut question = Stanza::iq(kind, &id);
        let asked = why.request.to().or(why.request.from());
        question.set_from(asked.map(|asked| asked.to_bare().to_domain().to_jid()));
        question.set_to(Some(component));
        self.open.push(Open { question: question.clone(), why });
        question.push(payload);
        if let Some(target) = question.to().and_then(|to| self.hosts().entity_of(to)) {
            self.out.relay(target, question);
        }
        self.schedule_delegated();
        Ok(Reply::Itself)
    }

    /// Takes a component's answer to such a question. An answer to no open question is ignored.
    pub(crate) fn take_delegated_answer(&mut self, answer: &Stanza) -> Step {
        let is_answer = answer.kind() == Kind::Iq && !matches!(answer.iq_type(), IqType::Get | IqType::Set);
        if !is_answer || self.hosts().delegating(answer).is_none_or(|account| account.jid() != self.jid()) {
            return Step::Continue;
        }
        let is_it = |Open { question, .. }: &Open| {
            answer.id() == question.id() && answer.from() == question.to() && answer.to() == question.from()
        };
        if let Some(at) = self.open.iter().position(is_it) {
            let open = self.open.swap_remove(at);
            self.conclude(open.why, Some(answer));
        }
        Step::TAKEN
    }

    /// Ends the questions to which no answer has come in time.
    fn end_delegated(&mut self) {
        self.due = None;
        let time = self.now.monotonic;
        let late = self.open.extract_if(.., |open| open.why.until <= time);
        for open in late.collect::<Vec<_>>() {
            self.conclude(open.why, None);
        }
        self.schedule_delegated();
    }

    /// Ends all questions, since the account is about to move to another member. That one would not know them.
    pub(crate) fn give_up_delegated(&mut self) {
        for mut open in std::mem::take(&mut self.open) {
            open.why.until = self.now.monotonic;
            self.conclude(open.why, None);
        }
    }

    fn schedule_delegated(&mut self) {
        let Some(next) = self.open.iter().map(|open| open.why.until).min() else {
            return;
        };
        if self.due.is_none_or(|due| due > next) {
            self.due = Some(next);
            self.out.set_timer(next.saturating_sub(self.now.monotonic), 0);
        }
    }

    /// Answers a request after the component has answered, or has not.
    fn conclude(&mut self, mut why: Why, answer: Option<&Stanza>) {
        if let Some(discovery) = why.discovery.take() {
            return self.discovered(why, discovery, answer);
        }
        let reply = answer.and_then(|answer| checked(answer, &why.request));
        self.answer_later(&why.request, reply.ok_or(Condition::ServiceUnavailable.into()));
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
