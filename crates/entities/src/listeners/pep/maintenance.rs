//! Work on all nodes of an account that no client asks for. It ends the rights of removed accounts ([`super::rights`]),
//! and deletes expired items (XEP-0060 8.2, `pubsub#item_expire`).
//!
//! Records say what is due. So if the user is lost, the work is done with the next request to a node. It takes its turn
//! among the requests that change nodes.

use super::rights::grant_holders;
use super::{PepUsage, PepView, parse_nodes, query_all};
use crate::protocol::InternalElement;
use crate::protocol::nodes::PepMaintenance;
use crate::pubsub::model::NodeRecord;
use crate::pubsub::model::item::{self, ITEMS};
use crate::user::{HandlerResponse, HandlerResult, IqRequest, IqTarget, RequestOrigin, query_then};
use std::collections::BTreeSet;
use stentor_engine::{Now, QueryResult};

/// The longest timer for expired items, in milliseconds: 30 days. Items that live longer go with the next request.
const TIMER_MAX: u64 = 30 * 24 * 3_600 * 1_000;
/// Milliseconds by which the timer is late, so that it is not early.
const TIMER_SLACK: u64 = 1_000;

impl PepView<'_> {
    /// Starts the work, if some is due.
    pub(super) fn start_maintenance(&mut self) {
        if self.is_maintenance_due(self.now) {
            self.handle_iq(
                RequestOrigin::Server,
                IqTarget::OwnAccount,
                &PepMaintenance {}.to_command(self.jid()),
            );
        }
    }

    fn is_maintenance_due(&self, now: Now) -> bool {
        let PepUsage { nodes, is_announced, expires, .. } = self.usage;
        self.rights.as_ref().is_some_and(|rights| rights.has_revoked())
            || nodes > 0 && (!is_announced || expires.is_some_and(|expires| expires <= now.unix))
    }

    /// An item expires at this time, in milliseconds since 1970 UTC.
    pub(super) fn schedule_expiry(&mut self, at: u64) {
        if self.usage.expires.is_none_or(|first| at < first) {
            self.set_usage(PepUsage { expires: Some(at), ..self.usage });
            self.out.set_timer(
                at.saturating_sub(self.now.unix).min(TIMER_MAX) + TIMER_SLACK,
                super::ITEM_EXPIRY_TIMER,
            );
        }
    }

    /// Brings the rights at all nodes up to date.
    fn update_rights(&mut self, nodes: &mut [(Box<str>, NodeRecord)]) {
        let revoked = self.take_revoked();
        for (name, node) in &mut *nodes {
            if revoked.iter().filter(|who| node.remove_user(who)).count() > 0 {
                self.put_node(name, Some(node.bytes), node);
            }
        }
        if !self.usage.is_announced {
            let users: BTreeSet<_> = nodes.iter().flat_map(|(_, node)| grant_holders(node)).collect();
            self.announce_rights(&users);
            self.set_usage(PepUsage { is_announced: true, ..self.usage });
        }
    }

    /// Deletes the expired items of these nodes. `query_result` has the items of each. Subscribers are not notified.
    fn delete_expired(&mut self, nodes: Vec<(Box<str>, NodeRecord)>, query_result: Vec<QueryResult>) {
        let mut next = Vec::new();
        for ((name, mut node), query_result) in nodes.into_iter().zip(query_result) {
            let before = node.bytes;
            let items = item::parse_items(&name, Some(query_result));
            let (expired, kept): (Vec<_>, Vec<_>) =
                items.iter().partition(|(_, item)| node.config.has_expired(item, self.now.unix));
            next.extend(
                kept.iter().filter_map(|(_, item)| Some(item.at.saturating_add(node.config.expiry()?))).min(),
            );
            for (id, item) in &expired {
                node.on_item_removed(id, item.xml.len() as u64);
                self.out.delete(ITEMS, item::key(&name, id));
            }
            if !expired.is_empty() {
                self.put_node(&name, Some(before), &node);
            }
            if kept.is_empty() {
                self.on_item_changed(&name, None);
            }
        }
        self.set_usage(PepUsage { expires: None, ..self.usage });
        if let Some(next) = next.into_iter().min() {
            self.schedule_expiry(next);
        }
    }
}

/// Does the work. The request must have its turn.
pub(super) fn run_maintenance(account: &mut PepView<'_>, request: &IqRequest<'_>) -> HandlerResult {
    if !account.is_maintenance_due(request.now) {
        return Ok(HandlerResponse::Deferred);
    }
    let next = |account: &mut PepView<'_>, request: &IqRequest<'_>, query_result: Vec<QueryResult>| {
        let mut pep_view = parse_nodes(query_result.into_iter().next());
        account.update_rights(&mut pep_view);
        if account.usage.expires.is_none_or(|expires| expires > request.now.unix) {
            return Ok(HandlerResponse::Deferred);
        }
        pep_view.retain(|(_, node)| node.count > 0 && node.config.expiry().is_some());
        let queries = pep_view.iter().map(|(name, node)| item::query_all(name, node.count)).collect();
        let next = |account: &mut PepView<'_>, _: &IqRequest<'_>, query_result: Vec<QueryResult>| {
            account.delete_expired(pep_view, query_result);
            Ok(HandlerResponse::Deferred)
        };
        query_then(queries, next)
    };
    query_then(vec![query_all(account.usage)], next)
}
