//! XEP-0355 Namespace Delegation, version 0.5, in admin mode: a component handles the requests of a namespace, in place
//! of its host and the accounts there. The administrator chooses the namespaces. `xep_0355_discovery.rs` has the
//! features of such components. Not here: client mode, and delegation that depends on an attribute of the request.

use super::xep_0355_discovery::PendingDiscovery;
use crate::user::{
    AccountFact, AccountListener, FilterStage, FilterStep, HandlerResponse, HandlerResult, IqRequest,
    IqTarget, ProtocolFeature,
};
use stentor_entity_core::hosts::privileged::DELEGATED_ID_PREFIX;
use stentor_entity_core::stanza::limit;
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
/// Pending delegated requests of the account's own clients. Further requests get `resource-constraint`.
const OWN_REQUESTS_MAX: usize = 64;
/// Pending delegated requests of all other senders. When a user enters a room, all occupants request that user's
/// picture at the same time.
const OTHER_REQUESTS_MAX: usize = 1_024;
/// Milliseconds after which a request without a response gets `service-unavailable`.
const RESPONSE_TIMEOUT: u64 = 60_000;

/// Tracks the requests to components that have no response yet.
#[derive(Debug, Default)]
pub(crate) struct DelegationListener {
    last: u64,
    pending: Vec<PendingDelegation>,
}

/// A pending request to a component.
#[derive(Debug)]
struct PendingDelegation {
    /// The request without its payload.
    request: Stanza,
    context: DelegationContext,
}

/// The origin and the deadline of a request to a component.
#[derive(Debug)]
pub(super) struct DelegationContext {
    /// The request that led to it, without its payload.
    pub(crate) request: Stanza,
    /// When the wait for a response ends, on the monotonic clock.
    pub(crate) deadline: u64,
    /// Set if the component is queried for its features. Otherwise, it handles the request itself.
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
        // A user who blocks the component still gets its responses in the server's name.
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

/// An account with its pending requests to components.
pub(super) type DelegationView<'a> = crate::user::AccountView<'a, DelegationListener>;

impl DelegationView<'_> {
    /// The component that handles a request in place of the account or the server. `None` for requests that this
    /// component has sent itself (4.3.1).
    pub(crate) fn delegate_for(&self, iq_target: IqTarget, request: &IqRequest<'_>) -> Option<Jid> {
        let is_to_account = iq_target != IqTarget::Server;
        let namespace = match request.payload.namespace() {
            ns::DISCO_INFO if is_to_account && request.payload.attribute("node").is_some() => NODE_INFO,
            ns::DISCO_ITEMS if is_to_account => NODE_ITEMS,
            namespace => namespace,
        };
        let mut delegations = self.hosts().delegations_of(request.to_domain);
        let delegation = delegations.find(|delegation| *delegation.namespace == *namespace)?;
        let sender = self.hosts().requester_domain(request.stanza)?;
        let is_from_component = delegation.domains.iter().any(|domain| **domain == *sender);
        if is_from_component { None } else { Jid::parse(&delegation.component).ok() }
    }

    /// 4.3: forwards a request to the component that handles it.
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

    /// Sends a request to a component, from the host to which the original request was addressed.
    pub(super) fn send_request(
        &mut self,
        kind: IqType,
        component: Jid,
        payload: &Element,
        context: DelegationContext,
    ) -> HandlerResult {
        let is_own = |request: &Stanza| request.from().is_some_and(|from| from.bare() == self.jid().as_str());
        let is_own_request = is_own(&context.request);
        let pending =
            self.pending.iter().filter(|pending| is_own(&pending.context.request) == is_own_request).count();
        let pending_max = if is_own_request { OWN_REQUESTS_MAX } else { OTHER_REQUESTS_MAX };
        if pending >= pending_max {
            return Err(limit::full("pending requests to a component", pending_max));
        }
        self.last += 1;
        let id = format!("{DELEGATED_ID_PREFIX}{}-{}-{}", self.now.unix, self.last, self.jid());
        let mut request = Stanza::iq(kind, &id);
        let addressee = context.request.to().or(context.request.from());
        request.set_from(addressee.map(|addressee| addressee.to_bare().to_domain().to_jid()));
        request.set_to(Some(component));
        // The component gets requests in their order. If it hangs, the client's messages must not wait for it.
        self.stop_waiting_for(&context.request);
        self.pending.push(PendingDelegation { request: request.clone(), context });
        request.push(payload);
        if let Some(target) = request.to().and_then(|to| self.hosts().entity_of(to)) {
            self.out.relay(target, request);
        }
        self.schedule_timeout();
        Ok(HandlerResponse::Deferred)
    }

    /// Handles a component's response to a delegated request. A response that matches no pending request is ignored.
    pub(crate) fn handle_delegated_response(&mut self, response: &Stanza) -> FilterStep {
        let is_response =
            response.kind() == StanzaKind::Iq && !matches!(response.iq_type(), IqType::Get | IqType::Set);
        if !is_response
            || self.hosts().delegation_requester(response).is_none_or(|account| account.jid() != self.jid())
        {
            return FilterStep::Continue;
        }
        let is_match = |PendingDelegation { request, .. }: &PendingDelegation| {
            response.id() == request.id()
                && response.from() == request.to()
                && response.to() == request.from()
        };
        if let Some(at) = self.pending.iter().position(is_match) {
            let delegation = self.pending.swap_remove(at);
            self.complete_request(delegation.context, Some(response));
        }
        FilterStep::CONSUMED
    }

    /// Ends the requests that have timed out.
    fn expire_delegated(&mut self) {
        let time = self.now.monotonic;
        let late = self.pending.extract_if(.., |pending| pending.context.deadline <= time);
        for pending in late.collect::<Vec<_>>() {
            self.complete_request(pending.context, None);
        }
        self.schedule_timeout();
    }

    /// Ends all pending requests, since the account is about to move to another member, which would not know them.
    pub(crate) fn abort_delegated(&mut self) {
        for mut pending in std::mem::take(&mut self.pending) {
            pending.context.deadline = self.now.monotonic;
            self.complete_request(pending.context, None);
        }
    }

    fn schedule_timeout(&mut self) {
        if let Some(next) = self.pending.iter().map(|pending| pending.context.deadline).min() {
            self.out.ensure_timer(next.saturating_sub(self.now.monotonic), 0);
        }
    }

    /// Responds to the original request after the component has responded or timed out.
    fn complete_request(&mut self, mut context: DelegationContext, response: Option<&Stanza>) {
        if let Some(discovery) = context.discovery.take() {
            self.on_disco_response(context, discovery, response);
            return;
        }
        let reply = response.and_then(|response| validate_response(response, &context.request));
        self.respond_later(&context.request, reply.ok_or(StanzaCondition::ServiceUnavailable.into()));
    }
}

impl DelegationContext {
    /// The context for delegating this request.
    pub(crate) fn new(request: &IqRequest<'_>, timeout: u64, discovery: Option<PendingDiscovery>) -> Self {
        let mut header = request.stanza.clone();
        header.remove(|_| true);
        Self { request: header, deadline: request.now.monotonic + timeout, discovery }
    }
}

/// 4.3: the reply that a component has sent for this request. `None` if it is an error, or if its id or an address is
/// wrong.
fn validate_response(response: &Stanza, request: &Stanza) -> Option<HandlerResponse> {
    if response.iq_type() != IqType::Result {
        return None;
    }
    let delegation = response.child("delegation", ns::DELEGATION)?;
    let inner = delegation.child("forwarded", ns::FORWARD)?.child("iq", ns::CLIENT)?;
    let address = |name| inner.attribute(name).map(|address| Jid::parse(address).ok());
    // A request without `to` is for the account. In the specification's examples, replies have no `from`.
    let addressee = request.to().cloned().or_else(|| request.from().map(|from| from.to_bare().to_jid()));
    let is_right = inner.attribute("type") == Some(IqType::Result.name())
        && inner.attribute("id") == request.id()
        && address("to").is_some_and(|to| to.as_ref() == request.from())
        && address("from").is_none_or(|from| from == addressee);
    let mut payload = inner.children();
    match (payload.next(), payload.next()) {
        _ if !is_right => None,
        (None, _) => Some(HandlerResponse::Empty),
        (Some(payload), None) => Some(HandlerResponse::Payload(payload.to_element())),
        // RFC 6120 8.2.3: a result has at most one payload.
        _ => None,
    }
}
