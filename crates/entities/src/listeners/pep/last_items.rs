//! The last items of nodes, for a client that has come online (XEP-0163 4.3.4), or has new interests.
//!
//! The client's own [`User`](crate::user::User) knows which nodes the client is interested in. It sends one request to each contact, and
//! to the account itself, which clients do not see. Each of them responds with the notifications for the client.

use super::{PepView, parse_node, parse_nodes, query, query_all};
use crate::RouteTarget;
use crate::protocol::InternalElement;
use crate::protocol::nodes::LastItemsRequest;
use crate::pubsub::model::item::{self, ItemRecord};
use crate::pubsub::model::{NAME_MAX, NodeRecord, event};
use crate::stanza::xep_0203_delay;
use crate::user::{HandlerResponse, HandlerResult, IqRequest, IqTarget, RequestOrigin, query_then};
use stentor_engine::QueryResult;
use stentor_xmpp::{BareJid, IqType, Jid, MessageType, Stanza};

/// If an account has more nodes than this, only those that a client wants are read.
const READ_ALL_MAX: u32 = 32;

impl PepView<'_> {
    /// Requests the last items of these nodes from all contacts, and from the account itself. `had` names the accounts
    /// and nodes whose last items the client has already.
    pub(super) fn request_all_last_items(
        &mut self,
        index: usize,
        nodes: &[&str],
        had: &[(BareJid, Box<str>)],
    ) {
        let has_some = |contact: &BareJid| had.iter().any(|(other, _)| other == contact);
        let all = self.roster().subscriptions().chain([self.jid()]).cloned();
        let (partly, wholly): (Vec<_>, Vec<_>) = all.partition(has_some);
        self.request_last_items(index, wholly, nodes);
        for account in partly {
            let is_missing =
                |node: &&str| !had.iter().any(|(other, had)| *other == account && **had == **node);
            let missing: Vec<&str> = nodes.iter().copied().filter(is_missing).collect();
            self.request_last_items(index, vec![account], &missing);
        }
    }

    /// A contact has allowed the user to see its presence, and with it its nodes.
    pub(crate) fn on_subscribed_to_contact(&mut self, contact: &BareJid) {
        for index in 0..self.clients().len() {
            if self.clients().get(index).is_some_and(|resource| resource.presence.is_some())
                && let Some(interests) = self.interests(index)
            {
                let nodes: Vec<&str> = interests.iter().map(AsRef::as_ref).collect();
                self.request_last_items(index, vec![contact.clone()], &nodes);
            }
        }
    }

    /// Requests the last items of these nodes from these accounts.
    fn request_last_items(&mut self, index: usize, accounts: Vec<BareJid>, nodes: &[&str]) {
        if nodes.is_empty() {
            return;
        }
        let Some(resource) = self.clients().get(index) else { return };
        let request = last_items_request(resource.jid.clone().into(), nodes);
        for contact in accounts.iter().map(BareJid::to_jid) {
            if matches!(self.hosts().resolve(&contact), RouteTarget::Entity(_)) {
                self.send_copy(&request, contact);
            }
        }
    }
}

/// The request of a client for the last items of the nodes in which it is interested.
fn last_items_request(client: Jid, nodes: &[&str]) -> Stanza {
    let wanted = LastItemsRequest { nodes: nodes.iter().map(|&node| node.into()).collect() };
    Stanza::iq(IqType::Get, "last-items").with_from(client).with(&wanted.to_element())
}

/// Responds with the last items of these nodes, for a client that has come online.
pub(crate) fn handle_last_items(account: &mut PepView<'_>, request: &IqRequest<'_>) -> HandlerResult {
    if account.usage.nodes == 0 || !account.sees_presence(request.from) {
        return Ok(HandlerResponse::Deferred);
    }
    account.start_maintenance();
    let LastItemsRequest { nodes: mut wanted } = request.decode()?;
    wanted.retain(|name| name.len() <= NAME_MAX);
    let reads_all = account.usage.nodes <= READ_ALL_MAX;
    let each = wanted.iter().map(|name| query(name));
    let queries = if reads_all { vec![query_all(account.usage)] } else { each.collect() };
    let next = move |account: &mut PepView<'_>, request: &IqRequest<'_>, query_result: Vec<QueryResult>| {
        let mut nodes = match reads_all {
            true => parse_nodes(query_result.into_iter().next()),
            false => {
                let results = wanted.iter().zip(&query_result);
                results
                    .filter_map(|(name, query_result)| Some((name.clone(), parse_node(Some(query_result))?)))
                    .collect()
            }
        };
        nodes.retain(|(name, node)| {
            wanted.contains(name)
                && node.count > 0
                && node.config.sends_last_on_presence()
                && account.check_access(node, request.from).is_ok()
        });
        let last = |(name, node): &(Box<str>, NodeRecord)| match &node.last {
            Some(last) => item::query(name, last),
            None => item::query_all(name, node.count),
        };
        let queries = nodes.iter().map(last).collect();
        let next =
            move |account: &mut PepView<'_>, request: &IqRequest<'_>, query_result: Vec<QueryResult>| {
                for ((name, node), query_result) in nodes.into_iter().zip(query_result) {
                    let found = match node.last.clone() {
                        Some(last) => item::parse_item(Some(&query_result)).map(|item| (last, item)),
                        None => item::parse_items(&name, Some(query_result)).pop(),
                    };
                    if let Some((id, item)) =
                        found.filter(|(_, item)| !node.config.has_expired(item, request.now.unix))
                    {
                        let last = account.last_item_notification(&name, &node, &id, &item);
                        account.send_copy(&last, request.from.clone());
                    }
                }
                Ok(HandlerResponse::Deferred)
            };
        query_then(queries, next)
    };
    query_then(queries, next)
}

impl PepView<'_> {
    /// Sends the last items to a client of a contact on another server. That server cannot ask for them.
    pub(crate) fn send_last_items(&mut self, client: &Jid, nodes: &[&str]) {
        if !nodes.is_empty() {
            let request = last_items_request(client.clone(), nodes).with_to(self.jid());
            self.handle_iq(RequestOrigin::Server, IqTarget::Account, &request);
        }
    }

    /// The notification with the last item of a node, without `to`.
    pub(super) fn last_item_notification(
        &self,
        name: &str,
        node: &NodeRecord,
        id: &str,
        item: &ItemRecord,
    ) -> Stanza {
        let mut stanza = Stanza::message(MessageType::Headline).with_from(self.jid());
        stanza.set_id(Some(&format!("{:x}-{:x}", item.at, item.position)));
        stanza.push(&event::published(name, id, item, &node.config, self.jid().as_str()));
        xep_0203_delay::stamp(&mut stanza, self.jid().as_str(), item.at);
        stanza
    }
}
