//! Publishing and retracting items (XEP-0060 7).

use super::{PepView, default_config, node_name, parse_node, query, with_node, xep_0402_bookmarks};
use crate::user::{AccountFact, HandlerResponse, HandlerResult, IqRequest, query_then};
use stentor_engine::{QueryResult, StoreQuery};
use stentor_entity_core::node_model::item::{self, ITEMS, ItemRecord, check_id, serialize_payload};
use stentor_entity_core::node_model::{NodeHost, NodeRecord, PubSubError, event, page, publish_options};
use stentor_entity_core::stanza::xep_0004_forms::{self as forms, SubmittedForm};
use stentor_xml::{ElementBuilder, ElementRef as Xml};
use stentor_xmpp::ns::PUBSUB;

/// An item to be published.
#[derive(Debug)]
pub(crate) struct PublishRequest {
    pub node: Box<str>,
    /// `None` if the server has to choose one.
    pub id: Option<Box<str>>,
    /// The payload with all its namespaces.
    pub xml: Box<str>,
    /// The configuration that the node must have.
    pub options: Option<SubmittedForm>,
}

/// Called after an item was published, with the item's id.
pub(crate) type PublishCallback =
    Box<dyn FnOnce(&mut PepView<'_>, &IqRequest<'_>, &str) -> HandlerResult + Send>;

/// `<publish/>` by the owner (7.1).
pub(crate) fn publish(request: &IqRequest<'_>, verb: Xml<'_>) -> HandlerResult {
    let publication = parse_publish_request(request, verb)?;
    let then = |account: &mut PepView<'_>, request: &IqRequest<'_>, id: &str| {
        let node = request.payload.child("publish", PUBSUB).and_then(|verb| verb.attribute("node"));
        let result = ElementBuilder::new("pubsub", PUBSUB).open("publish", PUBSUB);
        let result = result.attr("node", node.unwrap_or_default()).open("item", PUBSUB).attr("id", id);
        let result = result.build();
        xep_0402_bookmarks::notify_legacy_clients(
            account,
            request,
            node.unwrap_or_default(),
            HandlerResponse::Payload(result),
        )
    };
    publish_item(publication, Box::new(then))
}

fn parse_publish_request(request: &IqRequest<'_>, verb: Xml<'_>) -> Result<PublishRequest, PubSubError> {
    let node = node_name(verb)?.into();
    let mut items = verb.children();
    let item = items.next().ok_or(PubSubError::ItemRequired)?;
    if items.next().is_some() {
        return Err(PubSubError::SeveralItems);
    }
    let mut payloads = item.children();
    let payload = payloads.next().ok_or(PubSubError::PayloadRequired)?;
    if payloads.next().is_some() {
        return Err(PubSubError::InvalidPayload);
    }
    let id = item.attribute("id").filter(|id| !id.is_empty());
    id.map_or(Ok(()), check_id)?;
    let options = publish_options(&request.payload)?;
    Ok(PublishRequest { node, id: id.map(Into::into), xml: serialize_payload(payload), options })
}

/// Publishes an item for any feature. The request must have exclusive access.
pub(crate) fn publish_item(publication: PublishRequest, callback: PublishCallback) -> HandlerResult {
    let item = publication.id.as_deref().map(|id| item::query(&publication.node, id));
    let queries = [query(&publication.node)].into_iter().chain(item).collect();
    let next = move |account: &mut PepView<'_>, request: &IqRequest<'_>, query_result: Vec<QueryResult>| {
        account.accept_item(request, publication, &query_result, callback)
    };
    query_then(queries, next)
}

/// An item to be added, and the changes that make room for it.
struct ItemInsertion {
    name: Box<str>,
    /// The earlier size of the node in bytes. `None` if the node does not exist yet.
    before: Option<u64>,
    node: NodeRecord,
    id: Box<str>,
    item: ItemRecord,
    then: PublishCallback,
}

impl PepView<'_> {
    fn accept_item(
        &mut self,
        request: &IqRequest<'_>,
        publication: PublishRequest,
        query_result: &[QueryResult],
        callback: PublishCallback,
    ) -> HandlerResult {
        let PublishRequest { node: name, id, xml, options } = publication;
        let stored = parse_node(query_result.first());
        let replaced = item::parse_item(query_result.get(1)).map(|item| item.xml.len() as u64);
        let before = stored.as_ref().map(|node| node.bytes);
        let mut node = match (stored, &options) {
            // 7.1.5, 1 and 2.
            (Some(node), Some(options))
                if node.config.with_publish_options(NodeHost::Account, options).as_ref()
                    != Ok(&node.config) =>
            {
                return Err(PubSubError::PreconditionNotMet.into());
            }
            (Some(node), _) => node,
            // 7.1.5, 3: the node is created with these options.
            (None, Some(options)) => NodeRecord::new(
                default_config(&name)
                    .with_publish_options(NodeHost::Account, options)
                    .map_err(PubSubError::from)?,
            ),
            (None, None) => NodeRecord::new(default_config(&name)),
        };
        if before.is_none() {
            self.usage.check_nodes()?;
        }
        if &*name == stentor_xmpp::ns::DISPLAYED && node.count >= node.config.items_max() {
            // XEP-0490: clients never remove a read marker, so the marker of the least recently read chat is evicted.
            node.config.discard_oldest_by_default();
        }
        self.usage.check_bytes(replaced.unwrap_or(0), xml.len() as u64)?;
        if let Some(max) = node.config.payload_max(NodeHost::Account).filter(|max| xml.len() > *max) {
            return Err(PubSubError::TooBig("An item of this node", max).into());
        }
        let count = node.count;
        let bytes = node.bytes;
        let last = node.last.clone();
        let id = id.unwrap_or_else(|| node.next_id(request.now.unix));
        let placement = node.publish(&id, xml.len(), replaced)?;
        let item = ItemRecord::new(placement.position, request.now.unix, xml);
        let item_insertion = ItemInsertion { name, before, node, id, item, then: callback };
        match (placement.evictions, last) {
            (0, _) => self.put_item(request, item_insertion, &[]),
            // It is the only item of the node.
            (1, Some(last)) if count == 1 => self.put_item(request, item_insertion, &[(last, bytes)]),
            (evictions, _) => {
                let all = item::query_all(&item_insertion.name, count);
                let next = move |account: &mut PepView<'_>,
                                 request: &IqRequest<'_>,
                                 query_result: Vec<QueryResult>| {
                    let items = item::parse_items(&item_insertion.name, query_result.into_iter().next());
                    let others = items.into_iter().filter(|(id, _)| *id != item_insertion.id);
                    let oldest =
                        others.take(evictions as usize).map(|(id, item)| (id, item.xml.len() as u64));
                    let oldest: Vec<_> = oldest.collect();
                    account.put_item(request, item_insertion, &oldest)
                };
                query_then(vec![all], next)
            }
        }
    }

    fn put_item(
        &mut self,
        request: &IqRequest<'_>,
        item_insertion: ItemInsertion,
        removed: &[(Box<str>, u64)],
    ) -> HandlerResult {
        let ItemInsertion { name, before, mut node, id, item, then } = item_insertion;
        for (old, size) in removed {
            node.on_item_removed(old, *size);
            self.out.delete(ITEMS, item::key(&name, old));
        }
        self.out.put(ITEMS, item::key(&name, &id), item.to_json());
        self.put_node(&name, before, &node);
        self.emit(AccountFact::ItemPublished { node: &name, id: &id, xml: &item.xml });
        if node.config.notifies() {
            let event = event::published(&name, &id, &item, &node.config, self.jid().as_str());
            self.notify(&name, &node, &event);
        }
        if !removed.is_empty() && node.config.retracts_oldest() {
            let event = event::retracted(&name, removed.iter().map(|(id, _)| &**id));
            self.notify(&name, &node, &event);
        }
        if let Some(expiry) = node.config.expiry() {
            self.schedule_expiry(item.at + expiry);
        }
        self.on_item_changed(&name, Some(&item));
        self.report_profile_change(&name);
        then(self, request, &id)
    }
}

/// Items that change together: ids with their payloads, or with `None` to remove them.
pub(crate) type ItemChanges = Vec<(Box<str>, Option<Box<str>>)>;

impl PepView<'_> {
    /// Changes several items of a node at once. `items` are all that the node has. If the result exceeds its
    /// `max_items`, that option is raised. Otherwise the next publication would evict the excess.
    pub(crate) fn change_items(
        &mut self,
        request: &IqRequest<'_>,
        name: &str,
        node: Option<NodeRecord>,
        items: &[(Box<str>, ItemRecord)],
        changes: ItemChanges,
    ) -> Result<(), PubSubError> {
        if changes.is_empty() {
            return Ok(());
        }
        let before = node.as_ref().map(|node| node.bytes);
        let mut node = node.unwrap_or_else(|| NodeRecord::new(default_config(name)));
        let mut changed = Vec::new();
        for (id, xml) in changes {
            let old = items.iter().find(|(other, _)| *other == id).map(|(_, item)| item.xml.len() as u64);
            let item = match xml {
                Some(xml) => {
                    check_id(&id)?;
                    let placement = node.publish(&id, xml.len(), old)?;
                    Some(ItemRecord::new(placement.position, request.now.unix, xml))
                }
                None => {
                    node.on_item_removed(&id, old.unwrap_or(0));
                    None
                }
            };
            changed.push((id, item));
        }
        node.config.make_room_for(node.count);
        self.usage.check_bytes(before.unwrap_or(0), node.bytes)?;
        self.put_node(name, before, &node);
        for (id, item) in changed {
            let event = match &item {
                Some(item) => event::published(name, &id, item, &node.config, self.jid().as_str()),
                None => event::retracted(name, [&*id]),
            };
            match item {
                Some(item) => {
                    self.out.put(ITEMS, item::key(name, &id), item.to_json());
                    self.emit(AccountFact::ItemPublished { node: name, id: &id, xml: &item.xml });
                }
                None => self.out.delete(ITEMS, item::key(name, &id)),
            }
            self.notify(name, &node, &event);
        }
        Ok(())
    }
}

/// `<retract/>` by the owner (7.2).
pub(crate) fn retract(verb: Xml<'_>) -> HandlerResult {
    let name: Box<str> = node_name(verb)?.into();
    let ids = page::requested_ids(verb)?;
    ids.iter().try_for_each(|id| check_id(id))?;
    if ids.is_empty() {
        return Err(PubSubError::ItemRequired.into());
    }
    let must_notify = verb.attribute("notify").and_then(forms::parse_bool).unwrap_or(false);
    remove_items(name, ids, must_notify)
}

/// Removes items of a node. If one of them does not exist, none is removed (12.15).
pub(crate) fn remove_items(name: Box<str>, ids: Vec<Box<str>>, must_notify: bool) -> HandlerResult {
    let queries: Vec<StoreQuery> = ids.iter().map(|id| item::query(&name, id)).collect();
    with_node(&name.clone(), move |_, _, mut node| {
        let next =
            move |account: &mut PepView<'_>, request: &IqRequest<'_>, query_result: Vec<QueryResult>| {
                let before = node.bytes;
                for (id, query_result) in ids.iter().zip(&query_result) {
                    let item = item::parse_item(Some(query_result)).ok_or(PubSubError::NodeNotFound)?;
                    node.on_item_removed(id, item.xml.len() as u64);
                }
                for id in ids.iter() {
                    account.out.delete(ITEMS, item::key(&name, id));
                }
                account.put_node(&name, Some(before), &node);
                if must_notify || node.config.notifies_retract() {
                    let event = event::retracted(&name, ids.iter().map(AsRef::as_ref));
                    account.notify(&name, &node, &event);
                }
                if node.last.is_none() {
                    account.on_item_changed(&name, None);
                }
                account.report_profile_change(&name);
                xep_0402_bookmarks::notify_legacy_clients(account, request, &name, HandlerResponse::Empty)
            };
        query_then(queries, next)
    })
}
