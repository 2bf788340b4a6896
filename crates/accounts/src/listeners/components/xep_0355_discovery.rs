//! XEP-0355 Namespace Delegation, version 0.5, section 7.2: service discovery shows the features of a component for its
//! delegated namespaces, and not the server's own. The server queries the component each time. So every member of a
//! cluster gives the same response, even after the component has changed.

use super::xep_0355_delegation::{DelegationContext, DelegationView};
use crate::user::{HandlerResponse, HandlerResult, IqRequest, IqTarget};
use stentor_xml::{Element, ElementBuilder, ElementRef};
use stentor_xmpp::{IqType, Jid, Stanza, ns};

/// The timeout in milliseconds for all components together. After it, the features of the remaining ones are left out.
/// Clients wait for this response when they log in.
const RESPONSE_TIMEOUT: u64 = 5_000;

/// A request for features that is pending while components are queried for theirs.
#[derive(Debug)]
pub(crate) struct PendingDiscovery {
    /// The response so far.
    info: Element,
    /// The components that are still to be queried, each with the node that has its features.
    remaining: Vec<(Jid, String)>,
}

impl DelegationView<'_> {
    /// Adds the features of components to the response about the server or an account.
    pub(super) fn query_components(
        &mut self,
        iq_target: IqTarget,
        request: &IqRequest<'_>,
    ) -> Option<HandlerResult> {
        if request.payload.namespace() != ns::DISCO_INFO || request.payload.attribute("node").is_some() {
            return None;
        }
        let separator = if iq_target == IqTarget::Server { "::" } else { ":bare:" };
        let delegations = self.hosts().delegations_of(request.to_domain);
        // The names of this specification stand for requests, and have no features.
        let delegations = delegations.filter(|delegation| !delegation.namespace.starts_with(ns::DELEGATION));
        let remaining = delegations.filter_map(|delegation| {
            let node = format!("{}{separator}{}", ns::DELEGATION, delegation.namespace);
            Some((Jid::parse(&delegation.component).ok()?, node))
        });
        let remaining: Vec<_> = remaining.collect();
        Some(match self.call_next(iq_target, request) {
            Ok(HandlerResponse::Payload(info)) => self.query_next_component(
                DelegationContext::new(request, RESPONSE_TIMEOUT, None),
                PendingDiscovery { info, remaining },
            ),
            other => other,
        })
    }

    /// Queries the next component, or returns the complete response.
    fn query_next_component(
        &mut self,
        mut context: DelegationContext,
        mut discovery: PendingDiscovery,
    ) -> HandlerResult {
        let next = if context.deadline > self.now.monotonic { discovery.remaining.pop() } else { None };
        let Some((component, node)) = next else { return Ok(HandlerResponse::Payload(discovery.info)) };
        let query = ElementBuilder::new("query", ns::DISCO_INFO).attr("node", node).build();
        context.discovery = Some(discovery);
        self.send_request(IqType::Get, component, &query, context)
    }

    /// Continues after a component has responded or timed out.
    pub(super) fn on_disco_response(
        &mut self,
        context: DelegationContext,
        mut discovery: PendingDiscovery,
        response: Option<&Stanza>,
    ) {
        let response = response.filter(|response| response.iq_type() == IqType::Result);
        if let Some(theirs) = response.and_then(|response| response.child("query", ns::DISCO_INFO)) {
            discovery.info = merge_disco_info(&discovery.info, &theirs);
        }
        let request = context.request.clone();
        match self.query_next_component(context, discovery) {
            Ok(HandlerResponse::Deferred) => {}
            result => self.respond_later(&request, result),
        }
    }
}

/// The information with the identities, features and forms (7.2.3) of a component that are not yet in it.
fn merge_disco_info(info: &Element, theirs: &Element) -> Element {
    let names = |element_ref: ElementRef<'_>| {
        ["category", "type", "var"].map(|name| element_ref.attribute(name).map(str::to_owned))
    };
    let is_known = |new: &ElementRef<'_>| {
        info.children().any(|old| old.is(new.name(), ns::DISCO_INFO) && names(old) == names(*new))
    };
    let is_nested = |child: &ElementRef<'_>| {
        let is_info = child.is("identity", ns::DISCO_INFO) || child.is("feature", ns::DISCO_INFO);
        child.is("x", ns::DATA_FORMS) || is_info && !is_known(child)
    };
    let all = info.children().chain(theirs.children().filter(is_nested));
    all.fold(ElementBuilder::new("query", ns::DISCO_INFO), ElementBuilder::child).build()
}
