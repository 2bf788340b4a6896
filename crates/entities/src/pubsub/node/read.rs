//! Reading items (XEP-0060 6.5) in pages (XEP-0059), and the last item for a person who subscribes (6.1.7). Payloads
//! are only in the store.

use super::ServiceNode;
use super::items::Head;
use super::requests::Request;
use crate::pubsub::model::item::{self, Item};
use crate::pubsub::model::page::{self, Wanted};
use crate::pubsub::model::{Refusal, event};
use crate::stanza::answer::{Answer, Answered};
use crate::stanza::xep_0203_delay;
use std::collections::{BTreeSet, HashMap};
use stentor_engine::{Effects, Now, Query, Rows};
use stentor_xml::{Element, ElementBuilder, Node as Xml};
use stentor_xmpp::{Condition, Jid, Stanza, ns};

/// Items in one answer.
const PAGE_MAX: usize = 1_000;
/// Requests for items that may wait for the store at one node.
const READS_MAX: usize = 1_000;

/// The purpose of a question to the store.
#[derive(Debug)]
pub(super) enum Read {
    /// These items, for the sender of this request.
    Items { request: Stanza, ids: Vec<Box<str>>, set: Option<Element> },
    /// The last item, for these subscribers.
    Last { id: Box<str>, to: BTreeSet<Jid> },
}

impl Read {
    /// The request that waits for it, if there is one.
    pub(super) fn into_request(self) -> Option<Stanza> {
        if let Self::Items { request, .. } = self { Some(request) } else { None }
    }
}

impl ServiceNode {
    /// `<items/>` (6.5).
    pub(super) fn retrieve(&mut self, request: &Request<'_>, effects: &mut Effects) -> Answered {
        let verb = request.verb()?;
        if !self.admit(request, effects)? {
            return Ok(Answer::Itself);
        }
        let mut named = page::named(verb)?;
        let (ids, set) = if named.is_empty() {
            let newest = verb.attribute("max_items").and_then(|max| max.parse().ok());
            self.page(newest, request.payload.child("set", ns::RESULT_SETS), |head| head.size)?
        } else {
            named.retain(|id| self.items.get(id).is_some());
            (named, None)
        };
        if ids.is_empty() {
            return Ok(Answer::With(self.written(&[], &HashMap::new(), set.as_ref())));
        }
        if self.reads.count(|_| true) >= READS_MAX {
            return Err(Refusal::Busy(READS_MAX).into());
        }
        let read = Read::Items { request: request.stanza.clone(), ids: ids.clone(), set };
        self.read(&ids, read, effects);
        Ok(Answer::Itself)
    }

    /// Selects the items of an answer. `size` says how many bytes of an item are in it.
    pub(super) fn page(
        &self,
        newest: Option<usize>,
        set: Option<Xml<'_>>,
        size: fn(&Head) -> usize,
    ) -> Result<(Vec<Box<str>>, Option<Element>), Condition> {
        let all = self.items.iter().map(|(place, head)| (place, &*head.id, size(head)));
        page::select(Wanted { newest, set, max: PAGE_MAX }, all, |id| self.items.place(id))
    }

    /// Asks the store for these items.
    fn read(&mut self, ids: &[Box<str>], read: Read, effects: &mut Effects) {
        let count = self.items.len();
        // If most of the items are needed, a single question for all of them is cheaper.
        let queries: Vec<Query> = if ids.len() > 1 && ids.len() * 4 > count as usize {
            vec![item::query_all(&self.name, count)]
        } else {
            ids.iter().map(|id| item::query(&self.name, id)).collect()
        };
        self.reads.ask(read, queries, effects);
    }

    /// Continues with the items that the store has read.
    pub(super) fn found(&mut self, now: Now, token: u64, rows: Vec<Rows>, effects: &mut Effects) {
        let Some(read) = self.reads.answered(token) else { return };
        let is_failed = rows.iter().any(|rows| matches!(rows, Rows::Failed(_)));
        match read {
            Read::Items { request, .. } if is_failed => {
                self.hosts.refuse(&request, Condition::InternalServerError, effects);
            }
            Read::Items { request, ids, set } => {
                let items = self.read_rows(&ids, rows);
                let answer = self.written(&ids, &items, set.as_ref());
                self.hosts.send(request.result_reply(Some(&answer)), effects);
            }
            Read::Last { id, to } => {
                // The item, or the node, may have been deleted meanwhile.
                let is_there = self.items.get(&id).is_some();
                let item = rows.first().and_then(|rows| item::read(Some(rows)));
                if let Some(item) = item.filter(|_| is_there) {
                    let event =
                        event::published(&self.name, &id, &item, &self.node.config, self.first_owner());
                    let mut stanza = self.notification(now, &event);
                    xep_0203_delay::stamp(&mut stanza, self.service.as_str(), item.at);
                    for to in to {
                        stanza.set_to(Some(to));
                        self.hosts.send(stanza.clone(), effects);
                    }
                }
            }
        }
    }

    fn read_rows(&self, ids: &[Box<str>], rows: Vec<Rows>) -> HashMap<Box<str>, Item> {
        match rows.first() {
            Some(Rows::Records(_)) => {
                item::read_all(&self.name, rows.into_iter().next()).into_iter().collect()
            }
            _ => {
                let read = ids.iter().zip(&rows);
                read.filter_map(|(id, rows)| Some((id.clone(), item::read(Some(rows))?))).collect()
            }
        }
    }

    fn written(&self, ids: &[Box<str>], items: &HashMap<Box<str>, Item>, set: Option<&Element>) -> Element {
        let list =
            ElementBuilder::new("pubsub", ns::PUBSUB).open("items", ns::PUBSUB).attr("node", &*self.name);
        let found = ids.iter().filter_map(|id| Some((id, items.get(id)?)));
        let (config, owner) = (&self.node.config, self.first_owner());
        let list = found.fold(list, |list, (id, item)| {
            item.write(id, config.publisher_of(item, owner), ns::PUBSUB, list)
        });
        set.into_iter().map(Element::root).fold(list.close(), ElementBuilder::child).build()
    }

    /// Sends the last item to a person who has subscribed, if the node is configured to do so.
    pub(super) fn send_last(&mut self, to: &Jid, effects: &mut Effects) {
        let last = self.items.newest().filter(|_| self.node.config.sends_last_on_subscription());
        let Some(id) = last.map(|head| head.id.clone()) else { return };
        // After an outage, all subscribers come at once. They share one question.
        let waiting = self.reads.iter_mut().find_map(|read| match read {
            Read::Last { id: read, to } if *read == id => Some(to),
            _ => None,
        });
        match waiting {
            Some(waiting) => waiting.extend([to.clone()]),
            None => {
                let read = Read::Last { id: id.clone(), to: BTreeSet::from([to.clone()]) };
                self.read(&[id], read, effects);
            }
        }
    }

    /// The subscriber that an element names. It must be the sender of the request (6.1.3.1, 6.3.4).
    pub(super) fn subscriber(request: &Request<'_>, stranger: Refusal) -> Result<Jid, Refusal> {
        let jid = request.verb().ok().and_then(|verb| verb.attribute("jid")).ok_or(Refusal::JidRequired)?;
        let jid = Jid::parse(jid).map_err(|_| Refusal::InvalidJid)?;
        if jid.bare() == request.who.as_str() { Ok(jid) } else { Err(stranger) }
    }
}
