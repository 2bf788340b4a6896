//! Reading nodes: their items (XEP-0060 6.5), and their service discovery (5.2 to 5.5).

use super::{name_of, query_all, read_all, with_node};
use crate::pubsub::model::item::{self, Item, is_name};
use crate::pubsub::model::{Home, Refusal, options};
use crate::user::User;
use crate::user::iq::{Answer, Reply, Request, only_get};
use stentor_engine::{Effects, Rows};
use stentor_xml::{ElementBuilder, Node as Xml};
use stentor_xmpp::ns::{DISCO_INFO, DISCO_ITEMS, PUBSUB};

/// Bytes of payloads in one answer. If there are more, it has the last items (6.5.4). This is limited because a
/// client with too many unacknowledged bytes loses its stream.
const ANSWER_BYTES_MAX: usize = 512 * 1024;

/// `<items/>` by anybody (6.5).
pub(crate) fn items(verb: Xml<'_>) -> Answer {
    let name = name_of(verb)?;
    let ids: Vec<Box<str>> =
        verb.children().filter_map(|item| item.attribute("id")).map(Into::into).collect();
    if ids.iter().any(|id| !is_name(id)) {
        return Err(Refusal::TooBig.into());
    }
    let max = verb.attribute("max_items").and_then(|max| max.parse().ok()).unwrap_or(options::ITEMS_MAX);
    let name: Box<str> = name.into();
    with_node(&name.clone(), move |user, request, node, _| {
        user.admits(&node, request.from)?;
        let queries = match ids.as_slice() {
            [] if node.count == 0 || max == 0 => return Ok(answer(&name, Vec::new())),
            // Most nodes have one item.
            [] => vec![item::query_all(&name, node.count)],
            ids => ids.iter().map(|id| item::query(&name, id)).collect(),
        };
        let next = move |_: &mut User, _: &Request<'_>, rows: Vec<Rows>, _: &mut Effects| {
            let found = match ids.as_slice() {
                [] => newest(item::read_all(&name, rows.into_iter().next()), max),
                _ => ids
                    .into_iter()
                    .zip(&rows)
                    .filter_map(|(id, rows)| Some((id, item::read(Some(rows))?)))
                    .collect(),
            };
            Ok(answer(&name, found))
        };
        Ok(Reply::Ask(queries, Box::new(next)))
    })
}

/// The last `max` items, oldest first.
fn newest(mut items: Vec<(Box<str>, Item)>, max: u32) -> Vec<(Box<str>, Item)> {
    let mut bytes = 0;
    let fits = |(_, item): &&(Box<str>, Item)| {
        bytes += item.xml.len();
        bytes <= ANSWER_BYTES_MAX
    };
    let count = items.iter().rev().take(max as usize).take_while(fits).count().max(1).min(items.len());
    items.split_off(items.len() - count)
}

fn answer(name: &str, items: Vec<(Box<str>, Item)>) -> Reply {
    let list = ElementBuilder::new("pubsub", PUBSUB).open("items", PUBSUB).attr("node", name);
    Reply::With(items.iter().fold(list, |list, (id, item)| item.write(id, PUBSUB, list)).build())
}

impl User {
    /// The nodes that the sender may read (XEP-0163 6.2), or the items of one of them (5.5).
    pub(crate) fn disco_items(&self, request: &Request<'_>) -> Answer {
        only_get(request)?;
        if let Some(name) = request.payload.attribute("node") {
            let name: Box<str> = name.into();
            return with_node(&name.clone(), move |user, request, node, _| {
                user.admits(&node, request.from)?;
                let all = if node.count == 0 { Vec::new() } else { vec![item::query_all(&name, node.count)] };
                let next = move |user: &mut Self, _: &Request<'_>, rows: Vec<Rows>, _: &mut Effects| {
                    let items = item::read_all(&name, rows.into_iter().next());
                    let list = ElementBuilder::new("query", DISCO_ITEMS).attr("node", &*name);
                    let list = items.iter().fold(list, |list, (id, _)| {
                        list.open("item", DISCO_ITEMS)
                            .attr("jid", user.jid.as_str())
                            .attr("name", &**id)
                            .close()
                    });
                    Ok(Reply::With(list.build()))
                };
                Ok(Reply::Ask(all, Box::new(next)))
            });
        }
        if self.pep.usage.nodes == 0 {
            return Ok(Reply::With(ElementBuilder::new("query", DISCO_ITEMS).build()));
        }
        let next = |user: &mut Self, request: &Request<'_>, rows: Vec<Rows>, _: &mut Effects| {
            let nodes = read_all(rows.into_iter().next());
            let readable = nodes.iter().filter(|(_, node)| user.admits(node, request.from).is_ok());
            let list = readable.fold(ElementBuilder::new("query", DISCO_ITEMS), |list, (name, _)| {
                list.open("item", DISCO_ITEMS).attr("jid", user.jid.as_str()).attr("node", &**name).close()
            });
            Ok(Reply::With(list.build()))
        };
        Ok(Reply::Ask(vec![query_all(self.pep.usage)], Box::new(next)))
    }

    /// The identity, features and metadata of a node (5.3, 5.4).
    pub(crate) fn node_info(&self, request: &Request<'_>, name: &str) -> Answer {
        only_get(request)?;
        let name: Box<str> = name.into();
        with_node(&name.clone(), move |user, request, node, _| {
            user.admits(&node, request.from)?;
            let info = ElementBuilder::new("query", DISCO_INFO).attr("node", &*name);
            let info =
                info.open("identity", DISCO_INFO).attr("category", "pubsub").attr("type", "leaf").close();
            let info = info.open("feature", DISCO_INFO).attr("var", PUBSUB).close();
            let form = node.config.to_meta_data(Home::Account, &[("owner", vec![user.jid.as_str()])]);
            Ok(Reply::With(info.child(form.root()).build()))
        })
    }
}
