//! XEP-0355 Namespace Delegation, version 0.5, in admin mode: a component answers the requests of a namespace, in place
//! of its host and the accounts there. The administrator chooses the namespaces. `xep_0355_discovery.rs` has the
//! features of such components. Not here: client mode, and delegation that depends on an attribute of the request.

use super::xep_0355_discovery::PendingDiscovery;
use crate::hosts::privileged::DELEGATED_ID_PREFIX;
use crate::limit;
use crate::user::{
    AccountFact, AccountListener, FilterStage, FilterStep, HandlerResponse, HandlerResult, IqRequest,
    IqTarget, ProtocolFeature,
};
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{IqType, Jid, Stanza, StanzaCondition, StanzaKind, ns};

const FEATURE: ProtocolFeature = ProtocolFeature {
    server_features: &[ns::DELEGATION],
    ..ProtocolFeature::named("XEP-0355", "Namespace Delegation", "0.5")
};

/// Stands for requests about the nodes of an account (7.2.4).
const NODE_INFO: &str = "urn:xmpp:delegation:2:bare:disco#info:*";
/// Stands for requests for the list of an account's nodes, and of their items (7.2.5).
const NODE_ITEMS: &str = "urn:xmpp:delegation:2:bare:disco#items:*";
/// Open questions for the account's own clients. Further requests get `resource-constraint`.
const OWN_REQUESTS_MAX: usize = 64;
/// The same for everybody else. When somebody enters a room, all occupants ask for his picture at the same time.
const OTHER_REQUESTS_MAX: usize = 1_024;
/// Milliseconds after which a request without an answer gets `service-unavailable`.
const RESPONSE_TIMEOUT: u64 = 60_000;

/// Questions to components that have no answer yet.
#[derive(Debug, Default)]
pub(crate) struct DelegationListener {
    last: u64,
    pending: Vec<PendingDelegation>,
    /// When the timer runs out, on the monotonic clock.
    deadline: Option<u64>,
}

/// An open question to a component.
#[derive(Debug)]
struct PendingDelegation {
    /// The question without its payload.
    request: Stanza,
    context: DelegationContext,
}

/// The reason for a question.
#[derive(Debug)]
pub(super) struct DelegationContext {
    /// The request that led to it, without its payload.
    pub(crate) request: Stanza,
    /// When the wait for an answer ends, on the monotonic clock.
    pub(crate) deadline: u64,
    /// Set if the component is asked for its features. Otherwise, it answers the request itself.
    pub(super) discovery: Option<PendingDiscovery>,
}

impl AccountListener for DelegationListener {
    const FEATURES: &[ProtocolFeature] = &[FEATURE];
    const OUTLIVES_ACCOUNT: bool = true;

    #[inline]
    fn on_fact(account: &mut DelegationView<'_>, fact: AccountFact<'_>) {
        if matches!(fact, AccountFact::Retiring) && !account.pending.is_empty() {
            account.abort_delegated();
        }
    }

    #[inline]
    fn filter_incoming(
        account: &mut DelegationView<'_>,
        filter_stage: FilterStage,
        stanza: &Stanza,
    ) -> FilterStep {
        // A user who blocks the component still gets its answers in the server's name.
        if filter_stage == FilterStage::First {
            account.handle_delegated_response(stanza)
        } else {
            FilterStep::Continue
        }
    }

    fn handle_iq(
        account: &mut DelegationView<'_>,
        iq_target: IqTarget,
        request: &IqRequest<'_>,
    ) -> Option<HandlerResult> {
        if account.hosts().delegations.is_empty()
            || matches!(iq_target, IqTarget::Uploads | IqTarget::Proxy | IqTarget::Operator)
        {
            return None;
        }
        match account.delegate_for(iq_target, request) {
            Some(component) => Some(account.forward_to_component(request, component)),
            None => account.query_components(iq_target, request),
        }
    }

    fn on_timer(account: &mut DelegationView<'_>, _: u64) {
        account.expire_delegated();
    }

    fn is_idle(&self) -> bool {
        self.pending.is_empty()
    }
}

/// An account with its open questions to components.
pub(super) type DelegationView<'a> = crate::user::AccountView<'a, DelegationListener>;

impl DelegationView<'_> {
    /// The component that answers a request in place of the account or the server. `None` for requests that this
    /// component has sent itself (4.3.1).
    pub(crate) fn delegate_for(&self, iq_target: IqTarget, request: &IqRequest<'_>) -> Option<Jid> {
        let is_to_account = iq_target != IqTarget::Server;
        let namespace = match request.payload.namespace() {
            ns::DISCO_INFO if is_to_account && request.payload.attribute("node").is_some() => NODE_INFO,
            ns::DISCO_ITEMS if is_to_account => NODE_ITEMS,
            namespace => namespace,
        };
        let mut delegations = self.hosts().delegations_of(request.to_domain);
        let delegation = delegations.find(|it| *it.namespace == *namespace)?;
        let sender = self.hosts().requester_domain(request.stanza)?;
        let is_its_own = delegation.domains.iter().any(|domain| **domain == *sender);
        Jid::parse(&delegation.component).ok().filter(|_| !is_its_own)
    }

    /// 4.3: forwards a request to the component that answers it.
    pub(crate) fn forward_to_component(&mut self, request: &IqRequest<'_>, component: Jid) -> HandlerResult {
        if !self.status().exists && self.jid().local().is_some() {
            return Err(StanzaCondition::ServiceUnavailable.into());
        }
        let text = String::from_utf8_lossy(&request.stanza.to_bytes()).into_owned();
        let inner = Element::parse(&text, ns::CLIENT).map_err(|_| StanzaCondition::BadRequest)?;
        let delegation = ElementBuilder::new("delegation", ns::DELEGATION);
        let delegation = delegation.open("forwarded", ns::FORWARD).child(inner.root()).build();
        let context = DelegationContext::new(request, RESPONSE_TIMEOUT, None);
        self.send_request(IqType::Set, component, &delegation, context)
    }

    /// Sends a question to a component, from the host that somebody has asked.
    pub(super) fn send_request(
        &mut self,
        kind: IqType,
        component: Jid,
        payload: &Element,
        context: DelegationContext,
    ) -> HandlerResult {
        let is_own = |request: &Stanza| request.from().is_some_and(|from| from.bare() == self.jid().as_str());
        let asks = is_own(&context.request);
        let pending = self.pending.iter().filter(|pending| is_own(&pending.context.request) == asks).count();
        let most = if asks { OWN_REQUESTS_MAX } else { OTHER_REQUESTS_MAX };
        if pending >= most {
            return Err(limit::full("requests that wait for a component", most));
        }
        self.last += 1;
        let id = format!("{DELEGATED_ID_PREFIX}{}-{}-{}", self.now.unix, self.last, self.jid());
        let mut send_request = Stanza::iq(kind, &id);
        let asked = context.request.to().or(context.request.from());
        send_request.set_from(asked.map(|asked| asked.to_bare().to_domain().to_jid()));
        send_request.set_to(Some(component));
        self.pending.push(PendingDelegation { request: send_request.clone(), context });
        send_request.push(payload);
        if let Some(target) = send_request.to().and_then(|to| self.hosts().entity_of(to)) {
            self.out.relay(target, send_request);
        }
        self.schedule_timeout();
        Ok(HandlerResponse::Deferred)
    }

    /// Takes a component's answer to such a question. An answer to no open question is ignored.
    pub(crate) fn handle_delegated_response(&mut self, answer: &Stanza) -> FilterStep {
        let is_answer =
            answer.kind() == StanzaKind::Iq && !matches!(answer.iq_type(), IqType::Get | IqType::Set);
        if !is_answer
            || self.hosts().delegation_requester(answer).is_none_or(|account| account.jid() != self.jid())
        {
            return FilterStep::Continue;
        }
        let is_it = |PendingDelegation { request, .. }: &PendingDelegation| {
            answer.id() == request.id() && answer.from() == request.to() && answer.to() == request.from()
        };
        if let Some(at) = self.pending.iter().position(is_it) {
            let delegation = self.pending.swap_remove(at);
            self.complete_request(delegation.context, Some(answer));
        }
        FilterStep::CONSUMED
    }

    /// Ends the questions to which no answer has come in time.
    fn expire_delegated(&mut self) {
        self.deadline = None;
        let time = self.now.monotonic;
        let late = self.pending.extract_if(.., |pending| pending.context.deadline <= time);
        for pending in late.collect::<Vec<_>>() {
            self.complete_request(pending.context, None);
        }
        self.schedule_timeout();
    }

    /// Ends all questions, since the account is about to move to another member. That one would not know them.
    pub(crate) fn abort_delegated(&mut self) {
        for mut pending in std::mem::take(&mut self.pending) {
            pending.context.deadline = self.now.monotonic;
            self.complete_request(pending.context, None);
        }
    }

    fn schedule_timeout(&mut self) {
        let Some(next) = self.pending.iter().map(|pending| pending.context.deadline).min() else {
            return;
        };
        if self.deadline.is_none_or(|deadline| deadline > next) {
            self.deadline = Some(next);
            self.out.set_timer(next.saturating_sub(self.now.monotonic), 0);
        }
    }

    /// Answers a request after the component has answered, or has not.
    fn complete_request(&mut self, mut context: DelegationContext, answer: Option<&Stanza>) {
        if let Some(discovery) = context.discovery.take() {
            return self.on_disco_response(context, discovery, answer);
        }
        let reply = answer.and_then(|answer| validate_response(answer, &context.request));
        self.respond_later(&context.request, reply.ok_or(StanzaCondition::ServiceUnavailable.into()));
    }
}

impl DelegationContext {
    /// The reason for a question, which is this request.
    pub(crate) fn new(request: &IqRequest<'_>, timeout: u64, discovery: Option<PendingDiscovery>) -> Self {
        let mut asked = request.stanza.clone();
        asked.remove(|_| true);
        Self { request: asked, deadline: request.now.monotonic + timeout, discovery }
    }
}

/// 4.3: the reply that a component has sent for this request. `None` if it is an error, or if its id or an address is
/// wrong.
fn validate_response(answer: &Stanza, request: &Stanza) -> Option<HandlerResponse> {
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
        (None, _) => Some(HandlerResponse::Empty),
        (Some(payload), None) => Some(HandlerResponse::Payload(payload.to_element())),
        // RFC 6120 8.2.3: a result has at most one payload.
        _ => None,
    }
}
