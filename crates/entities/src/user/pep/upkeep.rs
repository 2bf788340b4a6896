//! Work on all nodes of an account that no client asks for. It ends the rights of removed accounts ([`super::rights`]),
//! and deletes expired items (XEP-0060 8.2, `pubsub#item_expire`).
//!
//! Records say what is due. So if the user is lost, the work is done with the next request to a node. It takes its turn
//! among the requests that change nodes.

use super::rights::holders;
use super::{Usage, query_all, read_all};
use crate::protocol::{Internal, nodes::Upkeep};
use crate::pubsub::model::Node;
use crate::pubsub::model::item::{self, ITEMS};
use crate::user::User;
use crate::user::feature::Asked;
use crate::user::iq::{Answer, Origin, Reply, Request};
use crate::user::timer::Timer;
use std::collections::BTreeSet;
use stentor_engine::{Effects, Now, Rows};

/// The longest timer for expired items, in milliseconds: 30 days. Items that live longer go with the next request.
const TIMER_MAX: u64 = 30 * 24 * 3_600 * 1_000;
/// Milliseconds by which the timer is late, so that it is not early.
const TIMER_LATE: u64 = 1_000;

impl User {
    /// Starts the work, if some is due.
    pub(super) fn tend_nodes(&mut self, now: Now, effects: &mut Effects) {
        if self.is_upkeep_due(now) {
            self.ask(now, Origin::Server, Asked::OwnAccount, &Upkeep {}.to_order(&self.jid), effects);
        }
    }

    fn is_upkeep_due(&self, now: Now) -> bool {
        let Usage { nodes, is_announced, expires, .. } = self.pep.usage;
        self.pep.rights.as_ref().is_some_and(|rights| rights.has_revoked())
            || nodes > 0 && (!is_announced || expires.is_some_and(|expires| expires <= now.unix))
    }

    /// An item expires at this time, in milliseconds since 1970 UTC.
    pub(super) fn expire_at(&mut self, now: Now, at: u64, effects: &mut Effects) {
        if self.pep.usage.expires.is_none_or(|first| at < first) {
            self.use_nodes(Usage { expires: Some(at), ..self.pep.usage }, effects);
            Timer::ItemExpiry.set(at.saturating_sub(now.unix).min(TIMER_MAX) + TIMER_LATE, effects);
        }
    }

    /// Brings the rights at all nodes up to date.
    fn review_rights(&mut self, now: Now, nodes: &mut [(Box<str>, Node)], effects: &mut Effects) {
        let revoked = self.pep.rights.as_mut().map(|rights| rights.take_revoked(effects)).unwrap_or_default();
        for (name, node) in &mut *nodes {
            if revoked.iter().filter(|who| node.forget(who)).count() > 0 {
                self.put_node(name, Some(node.bytes), node, effects);
            }
        }
        if !self.pep.usage.is_announced {
            let people: BTreeSet<_> = nodes.iter().flat_map(|(_, node)| holders(node)).collect();
            self.announce_rights(now, &people, effects);
            self.use_nodes(Usage { is_announced: true, ..self.pep.usage }, effects);
        }
    }

    /// Deletes the expired items of these nodes. `rows` has the items of each. Subscribers are not notified.
    fn delete_expired(
        &mut self,
        now: Now,
        nodes: Vec<(Box<str>, Node)>,
        rows: Vec<Rows>,
        effects: &mut Effects,
    ) {
        let mut next = Vec::new();
        for ((name, mut node), rows) in nodes.into_iter().zip(rows) {
            let (before, items) = (node.bytes, item::read_all(&name, Some(rows)));
            let (expired, kept): (Vec<_>, Vec<_>) =
                items.iter().partition(|(_, item)| node.config.has_expired(item, now.unix));
            next.extend(
                kept.iter().filter_map(|(_, item)| Some(item.at.saturating_add(node.config.expiry()?))).min(),
            );
            for (id, item) in &expired {
                node.removed(id, item.xml.len() as u64);
                effects.delete(ITEMS, item::key(&name, id));
            }
            if !expired.is_empty() {
                self.put_node(&name, Some(before), &node, effects);
            }
            if kept.is_empty() {
                self.item_changed(&name, None, effects);
            }
        }
        self.use_nodes(Usage { expires: None, ..self.pep.usage }, effects);
        if let Some(next) = next.into_iter().min() {
            self.expire_at(now, next, effects);
        }
    }
}

/// Does the work. The request must have its turn.
pub(super) fn upkeep(user: &mut User, request: &Request<'_>, _: &mut Effects) -> Answer {
    if !user.is_upkeep_due(request.now) {
        return Ok(Reply::Itself);
    }
    let next = |user: &mut User, request: &Request<'_>, rows: Vec<Rows>, effects: &mut Effects| {
        let mut nodes = read_all(rows.into_iter().next());
        user.review_rights(request.now, &mut nodes, effects);
        if user.pep.usage.expires.is_none_or(|expires| expires > request.now.unix) {
            return Ok(Reply::Itself);
        }
        nodes.retain(|(_, node)| node.count > 0 && node.config.expiry().is_some());
        let queries = nodes.iter().map(|(name, node)| item::query_all(name, node.count)).collect();
        let next = |user: &mut User, request: &Request<'_>, rows: Vec<Rows>, effects: &mut Effects| {
            user.delete_expired(request.now, nodes, rows, effects);
            Ok(Reply::Itself)
        };
        Ok(Reply::Ask(queries, Box::new(next)))
    };
    Ok(Reply::Ask(vec![query_all(user.pep.usage)], Box::new(next)))
}
