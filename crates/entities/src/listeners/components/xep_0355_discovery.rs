//! XEP-0355 Namespace Delegation, version 0.5, section 7.2: service discovery shows the features of a component for its
//! delegated namespaces, and not the server's own. The server asks the component each time. So every member of a
//! cluster gives the same answer, also after the component has changed.

use super::xep_0355_delegation::{Delegating, Why};
use crate::user::{Answer, Asked, Reply, Request};
use stentor_xml::{Element, ElementBuilder, Node};
use stentor_xmpp::{IqType, Jid, Stanza, ns};

/// Milliseconds for all components together. Then the features of the others are missing. Clients wait for this answer
/// when they log in.
const ANSWER_WITHIN: u64 = 5_000;

/// A request for features, while components are asked for theirs.
#[derive(Debug)]
pub(crate) struct Discovery {
    /// The answer so far.
    info: Element,
    /// The components that are still to be asked, each with the node that has its features.
    left: Vec<(Jid, String)>,
}

impl Delegating<'_> {
    /// Adds the features of components to the answer about the server or an account.
    pub(super) fn ask_components(&mut self, asked: Asked, request: &Request<'_>) -> Option<Answer> {
        if request.payload.namespace() != ns::DISCO_INFO || request.payload.attribute("node").is_some() {
            return None;
        }
        let separator = if asked == Asked::Server { "::" } else { ":bare:" };
        let delegations = self.hosts().delegations_of(request.to_domain);
        // The names of this specification stand for requests, and have no features.
        let delegations = delegations.filter(|it| !it.namespace.starts_with(ns::DELEGATION));
        let left = delegations.filter_map(|delegation| {
            let node = format!("{}{separator}{}", ns::DELEGATION, delegation.namespace);
            Some((Jid::parse(&delegation.component).ok()?, node))
        });
        let left: Vec<_> = left.collect();
        Some(match self.pass(asked, request) {
            Ok(Reply::With(info)) => {
                self.ask_next(Why::new(request, ANSWER_WITHIN, None), Discovery { info, left })
            }
            other => other,
        })
    }

    /// Asks the next component, or returns the whole answer.
    fn ask_next(&mut self, mut why: Why, mut discovery: Discovery) -> Answer {
        let next = discovery.left.pop().filter(|_| why.until > self.now.monotonic);
        let Some((component, node)) = next else { return Ok(Reply::With(discovery.info)) };
        let query = ElementBuilder::new("query", ns::DISCO_INFO).attr("node", node).build();
        why.discovery = Some(discovery);
        self.question(IqType::Get, component, &query, why)
    }

    /// Continues after a component has answered, or has not.
    pub(super) fn discovered(&mut self, why: Why, mut discovery: Discovery, answer: Option<&Stanza>) {
        let answer = answer.filter(|answer| answer.iq_type() == IqType::Result);
        if let Some(theirs) = answer.and_then(|answer| answer.child("query", ns::DISCO_INFO)) {
            discovery.info = nested(&discovery.info, &theirs);
        }
        let request = why.request.clone();
        match self.ask_next(why, discovery) {
            Ok(Reply::Itself) => {}
            answer => self.answer_later(&request, answer),
        }
    }
}

/// The information with the identities, features and forms (7.2.3) of a component that are not yet in it.
fn nested(info: &Element, theirs: &Element) -> Element {
    let names =
        |node: Node<'_>| ["category", "type", "var"].map(|name| node.attribute(name).map(str::to_owned));
    let is_known = |new: &Node<'_>| {
        info.children().any(|old| old.is(new.name(), ns::DISCO_INFO) && names(old) == names(*new))
    };
    let is_nested = |child: &Node<'_>| {
        let is_info = child.is("identity", ns::DISCO_INFO) || child.is("feature", ns::DISCO_INFO);
        child.is("x", ns::DATA_FORMS) || is_info && !is_known(child)
    };
    let all = info.children().chain(theirs.children().filter(is_nested));
    all.fold(ElementBuilder::new("query", ns::DISCO_INFO), ElementBuilder::child).build()
}
