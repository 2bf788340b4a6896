//! Work on all nodes of an account that no client asks for. It ends the rights of removed accounts ([`super::rights`]),
//! and deletes expired items (XEP-0060 8.2, `pubsub#item_expire`).
//!
//! Records say what is due. So if the user is lost, the work is done with the next request to a node. It takes its turn
//! among the requests that change nodes.

use super::rights::holders;
use super::{Nodes, Usage, query_all, read_all};
use crate::protocol::{Internal, nodes::Upkeep};
use crate::pubsub::model::Node;
use crate::pubsub::model::item::{self, ITEMS};
use crate::user::{Answer, Asked, Origin, Reply, Request, ask};
use std::collections::BTreeSet;
use stentor_engine::{Now, Rows};

/// The longest timer for expired items, in milliseconds: 30 days. Items that live longer go with the next request.
const TIMER_MAX: u64 = 30 * 24 * 3_600 * 1_000;
/// Milliseconds by which the timer is late, so that it is not early.
const TIMER_LATE: u64 = 1_000;

impl Nodes<'_> {
    /// Starts the work, if some is due.
    pub(super) fn tend_nodes(&mut self) {
        if self.is_upkeep_due(self.now) {
            self.serve(Origin::Server, Asked::OwnAccount, &Upkeep {}.to_order(self.jid()));
        }
    }

    fn is_upkeep_due(&self, now: Now) -> bool {
        let Usage { nodes, is_announced, expires, .. } = self.usage;
        self.rights.as_ref().is_some_and(|rights| rights.has_revoked())
            || nodes > 0 && (!is_announced || expires.is_some_and(|expires| expires <= now.unix))
    }

    /// An item expires at this time, in milliseconds since 1970 UTC.
    pub(super) fn expire_at(&mut self, at: u64) {
        if self.usage.expires.is_none_or(|first| at < first) {
            self.use_nodes(Usage { expires: Some(at), ..self.usage });
            self.out
                .set_timer(at.saturating_sub(self.now.unix).min(TIMER_MAX) + TIMER_LATE, super::ITEM_EXPIRY);
        }
    }

    /// Brings the rights at all nodes up to date.
    fn review_rights(&mut self, nodes: &mut [(Box<str>, Node)]) {
        let revoked = self.take_revoked();
        for (name, node) in &mut *nodes {
            if revoked.iter().filter(|who| node.forget(who)).count() > 0 {
                self.put_node(name, Some(node.bytes), node);
            }
        }
        if !self.usage.is_announced {
            let people: BTreeSet<_> = nodes.iter().flat_map(|(_, node)| holders(node)).collect();
            self.announce_rights(&people);
            self.use_nodes(Usage { is_announced: true, ..self.usage });
        }
    }

    /// Deletes the expired items of these nodes. `rows` has the items of each. Subscribers are not notified.
    fn delete_expired(&mut self, nodes: Vec<(Box<str>, Node)>, rows: Vec<Rows>) {
        let mut next = Vec::new();
        for ((name, mut node), rows) in nodes.into_iter().zip(rows) {
            let (before, items) = (node.bytes, item::read_all(&name, Some(rows)));
            let (expired, kept): (Vec<_>, Vec<_>) =
                items.iter().partition(|(_, item)| node.config.has_expired(item, self.now.unix));
            next.extend(
                kept.iter().filter_map(|(_, item)| Some(item.at.saturating_add(node.config.expiry()?))).min(),
            );
            for (id, item) in &expired {
                node.removed(id, item.xml.len() as u64);
                self.out.delete(ITEMS, item::key(&name, id));
            }
            if !expired.is_empty() {
                self.put_node(&name, Some(before), &node);
            }
            if kept.is_empty() {
                self.item_changed(&name, None);
            }
        }
        self.use_nodes(Usage { expires: None, ..self.usage });
        if let Some(next) = next.into_iter().min() {
            self.expire_at(next);
        }
    }
}

/// Does the work. The request must have its turn.
pub(super) fn upkeep(account: &mut Nodes<'_>, request: &Request<'_>) -> Answer {
    if !account.is_upkeep_due(request.now) {
        return Ok(Reply::Itself);
    }
    let next = |account: &mut Nodes<'_>, request: &Request<'_>, rows: Vec<Rows>| {
        let mut nodes = read_all(rows.into_iter().next());
        account.review_rights(&mut nodes);
        if account.usage.expires.is_none_or(|expires| expires > request.now.unix) {
            return Ok(Reply::Itself);
        }
        nodes.retain(|(_, node)| node.count > 0 && node.config.expiry().is_some());
        let queries = nodes.iter().map(|(name, node)| item::query_all(name, node.count)).collect();
        let next = |account: &mut Nodes<'_>, _: &Request<'_>, rows: Vec<Rows>| {
            account.delete_expired(nodes, rows);
            Ok(Reply::Itself)
        };
        ask(queries, next)
    };
    ask(vec![query_all(account.usage)], next)
}
