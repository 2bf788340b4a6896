//! The last items of nodes, for a client that has come online (XEP-0163 4.3.4), or has new interests.
//!
//! The client's own [`User`](crate::user::User) knows which nodes the client is interested in. It sends one request to each contact, and
//! to the account itself, which clients do not see. Each of them responds with the notifications for the client.
//!
//! A client that comes online also gets the last items of the nodes to which it has subscribed (XEP-0060 8.2,
//! `on_sub_and_presence`). The same request asks for them, so that the client gets no item twice.

use super::{PepView, parse_node, parse_nodes, query, query_all, xep_0402_bookmarks};
use crate::user::{HandlerResponse, HandlerResult, IqRequest, IqTarget, RequestOrigin, and_then, query_then};
use std::collections::BTreeSet;
use stentor_engine::{QueryResult, StoreQuery};
use stentor_entity_core::RouteTarget;
use stentor_entity_core::node_model::item::{self, ItemRecord};
use stentor_entity_core::node_model::{NAME_MAX, NodeRecord, event};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::nodes::LastItemsRequest;
use stentor_entity_core::stanza::xep_0203_delay;
use stentor_xmpp::{BareJid, IqType, Jid, MessageType, Stanza, ns};

/// If an account has more nodes than this, only those that a client wants are read.
const READ_ALL_MAX: u32 = 32;
/// The id of each request. An error with this id is not for the client, which has not sent the request.
pub(super) const REQUEST_ID: &str = LastItemsRequest::NAMESPACE;

impl PepView<'_> {
    /// Requests the last items of these nodes from all contacts, and from the account itself. `had` names the accounts
    /// and nodes whose last items the client has already. `is_initial` is true if the client has just come online.
    pub(super) fn request_all_last_items(
        &mut self,
        client: &Jid,
        nodes: &[&str],
        had: &[(BareJid, Box<str>)],
        is_initial: bool,
    ) {
        let followed = if is_initial { self.followed_accounts() } else { BTreeSet::new() };
        let has_some = |contact: &BareJid| had.iter().any(|(other, _)| other == contact);
        let contacts = self.roster().subscriptions().chain([self.jid()]);
        let others = contacts.filter(|contact| !followed.contains(*contact)).cloned();
        let (partly, wholly): (Vec<_>, Vec<_>) = others.partition(has_some);
        self.request_last_items(client, &wholly, nodes, false);
        for account in partly.iter().chain(&followed) {
            let is_missing =
                |node: &&str| !had.iter().any(|(other, had)| other == account && **had == **node);
            let missing: Vec<&str> = nodes.iter().copied().filter(is_missing).collect();
            self.request_last_items(
                client,
                std::slice::from_ref(account),
                &missing,
                followed.contains(account),
            );
        }
    }

    /// Requests the last items of subscribed nodes for a client without capabilities. For another client, they are
    /// requested once its interests are known.
    pub(super) fn on_initial_presence(&mut self, presence: &Stanza) {
        let followed: Vec<BareJid> = self.followed_accounts().into_iter().collect();
        if !followed.is_empty()
            && !presence.has_child("c", ns::CAPS)
            && let Some(client) = presence.from()
        {
            self.request_last_items(client, &followed, &[], true);
        }
    }

    /// A contact has allowed the user to see its presence, and with it its nodes.
    pub(crate) fn on_subscribed_to_contact(&mut self, contact: &BareJid) {
        for index in 0..self.clients().len() {
            let available = self.clients().get(index).filter(|resource| resource.presence.is_some());
            if let Some(client) = available.map(|resource| resource.jid.to_jid())
                && let Some(interests) = self.interests(index)
            {
                let nodes: Vec<&str> = interests.iter().map(AsRef::as_ref).collect();
                self.request_last_items(&client, std::slice::from_ref(contact), &nodes, false);
            }
        }
    }

    /// Requests the last items of these nodes from these accounts.
    fn request_last_items(
        &mut self,
        client: &Jid,
        accounts: &[BareJid],
        nodes: &[&str],
        includes_subscribed: bool,
    ) {
        if nodes.is_empty() && !includes_subscribed {
            return;
        }
        let request = last_items_request(client.clone(), nodes, includes_subscribed);
        for contact in accounts.iter().map(BareJid::to_jid) {
            if matches!(self.hosts().resolve(&contact), RouteTarget::Entity(_)) {
                self.send_copy(&request, contact);
            }
        }
    }
}

/// The request of a client for the last items of the nodes in which it is interested.
fn last_items_request(client: Jid, nodes: &[&str], includes_subscribed: bool) -> Stanza {
    let wanted =
        LastItemsRequest { includes_subscribed, nodes: nodes.iter().map(|&node| node.into()).collect() };
    Stanza::iq(IqType::Get, REQUEST_ID).with_from(client).with(&wanted.to_element())
}

/// The store query for the newest item of a node that has items. If the last published item was removed, it reads all.
pub(super) fn query_last(name: &str, node: &NodeRecord) -> StoreQuery {
    match &node.last {
        Some(last) => item::query(name, last),
        None => item::query_all(name, node.count),
    }
}

/// Parses the result of [`query_last`]. `None` if the item has expired at the time `unix`.
pub(super) fn parse_last(
    name: &str,
    node: &NodeRecord,
    query_result: Option<QueryResult>,
    unix: u64,
) -> Option<(Box<str>, ItemRecord)> {
    let found = match node.last.clone() {
        Some(last) => item::parse_item(query_result.as_ref()).map(|item| (last, item)),
        None => item::parse_items(name, query_result).pop(),
    };
    found.filter(|(_, item)| !node.config.has_expired(item, unix))
}

/// Responds with the last items of these nodes, for a client that has come online.
pub(crate) fn handle_last_items(account: &mut PepView<'_>, request: &IqRequest<'_>) -> HandlerResult {
    if account.usage.nodes == 0 {
        return Ok(HandlerResponse::Deferred);
    }
    let LastItemsRequest { includes_subscribed, nodes: mut wanted } = request.decode()?;
    if !account.sees_presence(request.from) {
        wanted.clear();
    }
    wanted.retain(|name| name.len() <= NAME_MAX);
    if wanted.is_empty() && !includes_subscribed {
        return Ok(HandlerResponse::Deferred);
    }
    account.start_maintenance();
    let wants_legacy_bookmarks = request.from.bare() == account.jid().as_str()
        && wanted.iter().any(|name| &**name == ns::OLD_BOOKMARKS);
    let reads_all = includes_subscribed || account.usage.nodes <= READ_ALL_MAX;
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
        let is_requester =
            |subscriber: &str| subscriber == request.from.as_str() || subscriber == request.from.bare();
        nodes.retain(|(name, node)| {
            (wanted.contains(name) || includes_subscribed && node.subscribers().any(is_requester))
                && node.count > 0
                && node.config.sends_last_on_presence()
                && account.check_access(node, request.from).is_ok()
        });
        let queries = nodes.iter().map(|(name, node)| query_last(name, node)).collect();
        let next =
            move |account: &mut PepView<'_>, request: &IqRequest<'_>, query_result: Vec<QueryResult>| {
                for ((name, node), query_result) in nodes.into_iter().zip(query_result) {
                    if let Some((id, item)) = parse_last(&name, &node, Some(query_result), request.now.unix) {
                        let last = account.last_item_notification(&name, &node, &id, &item);
                        account.send_copy(&last, request.from.clone());
                    }
                }
                Ok(HandlerResponse::Deferred)
            };
        query_then(queries, next)
    };
    let last_items = query_then(queries, next);
    if !wants_legacy_bookmarks {
        return last_items;
    }
    // The only error of the first part is that the account has no bookmarks.
    and_then(account, request, xep_0402_bookmarks::send_as_last_item(), move |_, _, _| last_items)
}

impl PepView<'_> {
    /// Sends the last items to a client of a contact on another server. That server cannot ask for them.
    pub(crate) fn send_last_items(&mut self, client: &Jid, nodes: &[&str]) {
        if !nodes.is_empty() {
            let request = last_items_request(client.clone(), nodes, false).with_to(self.jid());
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
