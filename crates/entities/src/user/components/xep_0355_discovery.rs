//! XEP-0355 Namespace Delegation, version 0.5, section 7.2: service discovery shows the features of a component for its
//! delegated namespaces, and not the server's own. The server asks the component each time. So every member of a
//! cluster gives the same answer, also after the component has changed.

use super::xep_0355_delegation::Why;
use crate::Hosts;
use crate::user::User;
use crate::user::feature::Feature;
use crate::user::iq::{Answer, Reply, Request};
use stentor_engine::{Effects, Now};
use stentor_xml::{Element, ElementBuilder, Node};
use stentor_xmpp::{IqType, Jid, Stanza, ns};

/// Specifications that only work with the server's own personal nodes.
const WITH_NODES: [&str; 3] = ["XEP-0398", "XEP-0402", "XEP-0490"];
/// Milliseconds for all components together. Then the features of the others are missing. Clients wait for this answer
/// when they log in.
const ANSWER_WITHIN: u64 = 5_000;

/// The entity whose features somebody asks for.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Place {
    Server,
    Account,
}

/// A request for features, while components are asked for theirs.
#[derive(Debug)]
pub(crate) struct Discovery {
    /// The answer so far.
    info: Element,
    /// The components that are still to be asked, each with the node that has its features.
    left: Vec<(Jid, String)>,
}

impl Hosts {
    /// True if a component answers requests of this specification, so that the server's features of it do not count.
    pub(crate) fn has_delegated(&self, host: &str, feature: &Feature) -> bool {
        let needs_nodes = WITH_NODES.contains(&feature.specification.0);
        self.delegations_of(host).any(|delegation| {
            let namespace = &*delegation.namespace;
            let mut requests = feature.requests.iter();
            requests.any(|(_, of, _)| *of == namespace) || needs_nodes && namespace == ns::PUBSUB
        })
    }
}

impl User {
    /// Adds the features of components to the answer about the server or an account.
    pub(crate) fn ask_components(
        &mut self,
        request: &Request<'_>,
        place: Place,
        info: Reply,
        effects: &mut Effects,
    ) -> Answer {
        let separator = match place {
            Place::Server => "::",
            Place::Account => ":bare:",
        };
        let delegations = self.hosts.delegations_of(request.to_domain);
        // The names of this specification stand for requests, and have no features.
        let delegations = delegations.filter(|it| !it.namespace.starts_with(ns::DELEGATION));
        let left = delegations.filter_map(|delegation| {
            let node = format!("{}{separator}{}", ns::DELEGATION, delegation.namespace);
            Some((Jid::parse(&delegation.component).ok()?, node))
        });
        let left: Vec<_> = left.collect();
        match info {
            Reply::With(info) if !left.is_empty() && request.payload.attribute("node").is_none() => {
                let why = Why::new(request, ANSWER_WITHIN, None);
                self.ask_next(request.now, why, Discovery { info, left }, effects)
            }
            info => Ok(info),
        }
    }

    /// Asks the next component, or returns the whole answer.
    fn ask_next(
        &mut self,
        now: Now,
        mut why: Why,
        mut discovery: Discovery,
        effects: &mut Effects,
    ) -> Answer {
        let next = discovery.left.pop().filter(|_| why.until > now.monotonic);
        let Some((component, node)) = next else { return Ok(Reply::With(discovery.info)) };
        let query = ElementBuilder::new("query", ns::DISCO_INFO).attr("node", node).build();
        why.discovery = Some(discovery);
        self.question(now, (IqType::Get, component, &query), why, effects)
    }

    /// Continues after a component has answered, or has not.
    pub(super) fn discovered(
        &mut self,
        now: Now,
        why: Why,
        mut discovery: Discovery,
        answer: Option<&Stanza>,
        effects: &mut Effects,
    ) {
        let answer = answer.filter(|answer| answer.iq_type() == IqType::Result);
        if let Some(theirs) = answer.and_then(|answer| answer.child("query", ns::DISCO_INFO)) {
            discovery.info = nested(&discovery.info, &theirs);
        }
        let request = why.request.clone();
        match self.ask_next(now, why, discovery, effects) {
            Ok(Reply::Itself) => {}
            answer => self.answer_later(&request, answer, effects),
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
