//! Reading nodes: their items (XEP-0060 6.5), and their service discovery (5.2 to 5.5).

use super::{Nodes, name_of, query_all, read_all, with_node};
use crate::pubsub::model::item::{self, Item};
use crate::pubsub::model::page::{self, Wanted};
use crate::pubsub::model::{Home, Node, options};
use crate::user::{Answer, Reply, Request, ask, only_get};
use stentor_engine::Rows;
use stentor_xml::{Element, ElementBuilder, Node as Xml};
use stentor_xmpp::Condition;
use stentor_xmpp::ns::{DISCO_INFO, DISCO_ITEMS, PUBSUB, RESULT_SETS};

/// Items with their ids, the oldest first.
type Items = Vec<(Box<str>, Item)>;

/// `<items/>` by anybody (6.5).
pub(crate) fn items(verb: Xml<'_>) -> Answer {
    let name: Box<str> = name_of(verb)?.into();
    let ids = page::named(verb)?;
    ids.iter().try_for_each(|id| item::check_id(id))?;
    let newest = verb.attribute("max_items").and_then(|max| max.parse().ok());
    with_node(&name.clone(), move |account, request, node| {
        account.admits(&node, request.from)?;
        account.remind_of_right(&node, &request.from.to_bare());
        let queries = match ids.as_slice() {
            [] if node.count == 0 || newest == Some(0) => Vec::new(),
            // Most nodes have one item.
            [] => vec![item::query_all(&name, node.count)],
            ids => ids.iter().map(|id| item::query(&name, id)).collect(),
        };
        let is_empty = queries.is_empty();
        let next = move |account: &mut Nodes<'_>, request: &Request<'_>, rows: Vec<Rows>| {
            let (found, set) = if ids.is_empty() {
                let all = item::read_all(&name, rows.into_iter().next());
                select(request, &node, all, newest, |_, item| item.xml.len())?
            } else {
                let found =
                    ids.into_iter().zip(&rows).filter_map(|(id, rows)| Some((id, item::read(Some(rows))?)));
                (found.filter(|(_, item)| !node.config.has_expired(item, request.now.unix)).collect(), None)
            };
            let list = ElementBuilder::new("pubsub", PUBSUB).open("items", PUBSUB).attr("node", &*name);
            let list = found.iter().fold(list, |list, (id, item)| {
                item.write(id, node.config.publisher_of(item, account.jid().as_str()), PUBSUB, list)
            });
            Ok(Reply::With(set.iter().map(Element::root).fold(list.close(), ElementBuilder::child).build()))
        };
        if is_empty { next(account, request, Vec::new()) } else { ask(queries, next) }
    })
}

/// The items that a request asks for, and the description of their page. `size` says how many bytes of an item are in the
/// answer. Clients expect all their bookmarks at once, so only bytes limit a page.
fn select(
    request: &Request<'_>,
    node: &Node,
    mut all: Items,
    newest: Option<usize>,
    size: fn(&str, &Item) -> usize,
) -> Result<(Items, Option<Element>), Condition> {
    all.retain(|(_, item)| !node.config.has_expired(item, request.now.unix));
    let wanted =
        Wanted { newest, set: request.payload.child("set", RESULT_SETS), max: options::ITEMS_MAX as usize };
    let place = |id: &str| all.iter().position(|(other, _)| **other == *id);
    let sizes = all.iter().enumerate().map(|(place, (id, item))| (place as u64, &**id, size(id, item)));
    let (ids, set) = page::select(wanted, sizes, |id| place(id).map(|place| place as u64))?;
    let first = ids.first().and_then(|id| place(id)).unwrap_or(0);
    Ok((all.into_iter().skip(first).take(ids.len()).collect(), set))
}

impl Nodes<'_> {
    /// The nodes that the sender may read (XEP-0163 6.2), or the items of one of them (5.5).
    pub(crate) fn disco_items(&self, request: &Request<'_>) -> Answer {
        only_get(request)?;
        if let Some(name) = request.payload.attribute("node") {
            let name: Box<str> = name.into();
            return with_node(&name.clone(), move |account, request, node| {
                account.admits(&node, request.from)?;
                let all = if node.count == 0 { Vec::new() } else { vec![item::query_all(&name, node.count)] };
                let next = move |account: &mut Nodes<'_>, request: &Request<'_>, rows: Vec<Rows>| {
                    let all = item::read_all(&name, rows.into_iter().next());
                    let (items, set) = select(request, &node, all, None, |id, _| id.len())?;
                    let list = ElementBuilder::new("query", DISCO_ITEMS).attr("node", &*name);
                    let list = items.iter().fold(list, |list, (id, _)| {
                        let item = list.open("item", DISCO_ITEMS).attr("jid", account.jid().as_str());
                        item.attr("name", &**id).close()
                    });
                    Ok(Reply::With(set.iter().map(Element::root).fold(list, ElementBuilder::child).build()))
                };
                ask(all, next)
            });
        }
        if self.usage.nodes == 0 {
            return Ok(Reply::With(ElementBuilder::new("query", DISCO_ITEMS).build()));
        }
        let next = |account: &mut Nodes<'_>, request: &Request<'_>, rows: Vec<Rows>| {
            let nodes = read_all(rows.into_iter().next());
            let readable = nodes.iter().filter(|(_, node)| account.admits(node, request.from).is_ok());
            let list = readable.fold(ElementBuilder::new("query", DISCO_ITEMS), |list, (name, _)| {
                let item = list.open("item", DISCO_ITEMS).attr("jid", account.jid().as_str());
                item.attr("node", &**name).close()
            });
            Ok(Reply::With(list.build()))
        };
        ask(vec![query_all(self.usage)], next)
    }

    /// The identity, features and metadata of a node (5.3, 5.4).
    pub(crate) fn node_info(&self, request: &Request<'_>, name: &str) -> Answer {
        only_get(request)?;
        let name: Box<str> = name.into();
        with_node(&name.clone(), move |account, request, node| {
            account.admits(&node, request.from)?;
            let info = ElementBuilder::new("query", DISCO_INFO).attr("node", &*name);
            let info =
                info.open("identity", DISCO_INFO).attr("category", "pubsub").attr("type", "leaf").close();
            let info = info.open("feature", DISCO_INFO).attr("var", PUBSUB).close();
            let owner = ("owner", "jid-multi", vec![account.jid().as_str()]);
            let form = node.config.to_meta_data(Home::Account, &[owner]);
            Ok(Reply::With(info.child(form.root()).build()))
        })
    }
}
