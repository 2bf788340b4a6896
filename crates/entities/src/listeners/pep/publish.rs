//! Publishing and retracting items (XEP-0060 7).

use super::{Nodes, defaults, name_of, query, read, with_node, xep_0402_bookmarks};
use crate::pubsub::model::item::{self, ITEMS, Item, check_id, text_of};
use crate::pubsub::model::{Home, Node, Refusal, event, page};
use crate::stanza::xep_0004_forms::{self as forms, Submitted};
use crate::user::{Answer, Fact, Reply, Request, ask};
use stentor_engine::{Query, Rows};
use stentor_xml::{ElementBuilder, Node as Xml};
use stentor_xmpp::ns::PUBSUB;

const PUBLISH_OPTIONS: &str = "http://jabber.org/protocol/pubsub#publish-options";

/// An item to be published.
#[derive(Debug)]
pub(crate) struct Publication {
    pub node: Box<str>,
    /// `None` if the server has to choose one.
    pub id: Option<Box<str>>,
    /// The payload with all its namespaces.
    pub xml: Box<str>,
    /// The configuration that the node must have.
    pub options: Option<Submitted>,
}

/// Called after an item was published, with the item's id.
pub(crate) type Then = Box<dyn FnOnce(&mut Nodes<'_>, &Request<'_>, &str) -> Answer + Send>;

/// `<publish/>` by the owner (7.1).
pub(crate) fn publish(request: &Request<'_>, verb: Xml<'_>) -> Answer {
    let publication = read_publication(request, verb)?;
    let then = |account: &mut Nodes<'_>, request: &Request<'_>, id: &str| {
        let node = request.payload.child("publish", PUBSUB).and_then(|verb| verb.attribute("node"));
        let result = ElementBuilder::new("pubsub", PUBSUB).open("publish", PUBSUB);
        let result = result.attr("node", node.unwrap_or_default()).open("item", PUBSUB).attr("id", id);
        let result = result.build();
        xep_0402_bookmarks::tell_old_clients(account, request, node.unwrap_or_default(), Reply::With(result))
    };
    put(publication, Box::new(then))
}

fn read_publication(request: &Request<'_>, verb: Xml<'_>) -> Result<Publication, Refusal> {
    let node = name_of(verb)?.into();
    let mut items = verb.children();
    let item = items.next().ok_or(Refusal::ItemRequired)?;
    if items.next().is_some() {
        return Err(Refusal::SeveralItems);
    }
    let mut payloads = item.children();
    let payload = payloads.next().ok_or(Refusal::PayloadRequired)?;
    if payloads.next().is_some() {
        return Err(Refusal::InvalidPayload);
    }
    let id = item.attribute("id").filter(|id| !id.is_empty());
    id.map_or(Ok(()), check_id)?;
    let options = request.payload.child("publish-options", PUBSUB).and_then(Submitted::within);
    if options.as_ref().is_some_and(|options| options.form_type() != Some(PUBLISH_OPTIONS)) {
        return Err(Refusal::BadForm);
    }
    Ok(Publication { node, id: id.map(Into::into), xml: text_of(payload), options })
}

/// Publishes an item for any feature. The request must have its turn.
pub(crate) fn put(publication: Publication, then: Then) -> Answer {
    let item = publication.id.as_deref().map(|id| item::query(&publication.node, id));
    let queries = [query(&publication.node)].into_iter().chain(item).collect();
    let next = move |account: &mut Nodes<'_>, request: &Request<'_>, rows: Vec<Rows>| {
        account.take_item(request, publication, &rows, then)
    };
    ask(queries, next)
}

/// An item to be added, and the changes that make room for it.
struct Change {
    name: Box<str>,
    /// The earlier size of the node in bytes. `None` if the node does not exist yet.
    before: Option<u64>,
    node: Node,
    id: Box<str>,
    item: Item,
    then: Then,
}

impl Nodes<'_> {
    fn take_item(
        &mut self,
        request: &Request<'_>,
        publication: Publication,
        rows: &[Rows],
        then: Then,
    ) -> Answer {
        let Publication { node: name, id, xml, options } = publication;
        let stored = read(rows.first());
        let replaced = item::read(rows.get(1)).map(|item| item.xml.len() as u64);
        let before = stored.as_ref().map(|node| node.bytes);
        let mut node = match (stored, &options) {
            // 7.1.5, 1 and 2.
            (Some(node), Some(options))
                if node.config.changed_by(Home::Account, options).as_ref() != Ok(&node.config) =>
            {
                return Err(Refusal::PreconditionNotMet.into());
            }
            (Some(node), _) => node,
            // 7.1.5, 3: the node is created with these options.
            (None, Some(options)) => {
                Node::new(defaults(&name).changed_by(Home::Account, options).map_err(Refusal::from)?)
            }
            (None, None) => Node::new(defaults(&name)),
        };
        if before.is_none() {
            self.usage.check_nodes()?;
        }
        if &*name == stentor_xmpp::ns::DISPLAYED && node.count >= node.config.items_max() {
            // XEP-0490: clients never remove a read marker. So that of the chat that was read longest ago makes room.
            node.config.discard_oldest_by_default();
        }
        self.usage.check_bytes(replaced.unwrap_or(0), xml.len() as u64)?;
        if let Some(max) = node.config.payload_max(Home::Account).filter(|max| xml.len() > *max) {
            return Err(Refusal::TooBig("An item of this node", max).into());
        }
        let (count, bytes, last) = (node.count, node.bytes, node.last.clone());
        let id = id.unwrap_or_else(|| node.next_id(request.now.unix));
        let place = node.publish(&id, xml.len(), replaced)?;
        let item = Item::new(place.position, request.now.unix, xml);
        let change = Change { name, before, node, id, item, then };
        match (place.removes, last) {
            (0, _) => self.put_item(request, change, &[]),
            // It is the only item of the node.
            (1, Some(last)) if count == 1 => self.put_item(request, change, &[(last, bytes)]),
            (removes, _) => {
                let all = item::query_all(&change.name, count);
                let next = move |account: &mut Nodes<'_>, request: &Request<'_>, rows: Vec<Rows>| {
                    let items = item::read_all(&change.name, rows.into_iter().next());
                    let others = items.into_iter().filter(|(id, _)| *id != change.id);
                    let oldest = others.take(removes as usize).map(|(id, item)| (id, item.xml.len() as u64));
                    let oldest: Vec<_> = oldest.collect();
                    account.put_item(request, change, &oldest)
                };
                ask(vec![all], next)
            }
        }
    }

    fn put_item(&mut self, request: &Request<'_>, change: Change, removed: &[(Box<str>, u64)]) -> Answer {
        let Change { name, before, mut node, id, item, then } = change;
        for (old, size) in removed {
            node.removed(old, *size);
            self.out.delete(ITEMS, item::key(&name, old));
        }
        self.out.put(ITEMS, item::key(&name, &id), item.to_json());
        self.put_node(&name, before, &node);
        self.tell(Fact::ItemPublished { node: &name, id: &id, xml: &item.xml });
        if node.config.notifies() {
            let event = event::published(&name, &id, &item, &node.config, self.jid().as_str());
            self.notify(&name, &node, &event);
        }
        if !removed.is_empty() && node.config.retracts_oldest() {
            let event = event::retracted(&name, removed.iter().map(|(id, _)| &**id));
            self.notify(&name, &node, &event);
        }
        if let Some(expiry) = node.config.expiry() {
            self.expire_at(item.at + expiry);
        }
        self.item_changed(&name, Some(&item));
        then(self, request, &id)
    }
}

/// Items that change together: ids with their payloads, or with `None` to remove them.
pub(crate) type Changes = Vec<(Box<str>, Option<Box<str>>)>;

impl Nodes<'_> {
    /// Changes several items of a node at once. `items` are all that the node has.
    pub(crate) fn change_items(
        &mut self,
        request: &Request<'_>,
        name: &str,
        node: Option<Node>,
        items: &[(Box<str>, Item)],
        changes: Changes,
    ) -> Result<(), Refusal> {
        if changes.is_empty() {
            return Ok(());
        }
        let before = node.as_ref().map(|node| node.bytes);
        let mut node = node.unwrap_or_else(|| Node::new(defaults(name)));
        let mut changed = Vec::new();
        for (id, xml) in changes {
            let old = items.iter().find(|(other, _)| *other == id).map(|(_, item)| item.xml.len() as u64);
            let item = match xml {
                Some(xml) => {
                    check_id(&id)?;
                    let place = node.publish(&id, xml.len(), old)?;
                    Some(Item::new(place.position, request.now.unix, xml))
                }
                None => {
                    node.removed(&id, old.unwrap_or(0));
                    None
                }
            };
            changed.push((id, item));
        }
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
                    self.tell(Fact::ItemPublished { node: name, id: &id, xml: &item.xml });
                }
                None => self.out.delete(ITEMS, item::key(name, &id)),
            }
            self.notify(name, &node, &event);
        }
        Ok(())
    }
}

/// `<retract/>` by the owner (7.2).
pub(crate) fn retract(verb: Xml<'_>) -> Answer {
    let name: Box<str> = name_of(verb)?.into();
    let ids = page::named(verb)?;
    ids.iter().try_for_each(|id| check_id(id))?;
    if ids.is_empty() {
        return Err(Refusal::ItemRequired.into());
    }
    let must_notify = verb.attribute("notify").and_then(forms::boolean).unwrap_or(false);
    remove(name, ids, must_notify)
}

/// Removes items of a node. If one of them does not exist, none is removed (12.15).
pub(crate) fn remove(name: Box<str>, ids: Vec<Box<str>>, must_notify: bool) -> Answer {
    let queries: Vec<Query> = ids.iter().map(|id| item::query(&name, id)).collect();
    with_node(&name.clone(), move |_, _, mut node| {
        let next = move |account: &mut Nodes<'_>, request: &Request<'_>, rows: Vec<Rows>| {
            let before = node.bytes;
            for (id, rows) in ids.iter().zip(&rows) {
                let item = item::read(Some(rows)).ok_or(Refusal::NoNode)?;
                node.removed(id, item.xml.len() as u64);
            }
            ids.iter().for_each(|id| account.out.delete(ITEMS, item::key(&name, id)));
            account.put_node(&name, Some(before), &node);
            if must_notify || node.config.notifies_retract() {
                let event = event::retracted(&name, ids.iter().map(AsRef::as_ref));
                account.notify(&name, &node, &event);
            }
            if node.last.is_none() {
                account.item_changed(&name, None);
            }
            xep_0402_bookmarks::tell_old_clients(account, request, &name, Reply::Done)
        };
        ask(queries, next)
    })
}
