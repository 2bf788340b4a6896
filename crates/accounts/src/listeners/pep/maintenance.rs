//! Background maintenance of all nodes of an account. It revokes the rights of removed accounts ([`super::rights`]),
//! ends subscriptions after roster changes ([`super::lost_access`]), and deletes expired items
//! (XEP-0060 8.2, `pubsub#item_expire`).
//!
//! Pending work is stored in records. So if the user entity is lost, the work is done with the next request to a node.
//! It is serialized with the requests that change nodes.

use super::rights::grant_holders;
use super::{PepUsage, PepView, parse_nodes, query_all};
use crate::user::{HandlerResponse, HandlerResult, IqRequest, IqTarget, RequestOrigin, query_then};
use std::collections::BTreeSet;
use stentor_engine::{Now, QueryResult};
use stentor_entity_core::node_model::NodeRecord;
use stentor_entity_core::node_model::item::{self, ITEMS};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::nodes::PepMaintenance;

/// The longest expiry timer, in milliseconds: 30 days. Items that live longer are deleted with the next request.
const TIMER_MAX: u64 = 30 * 24 * 3_600 * 1_000;
/// Milliseconds added to the timer, so that it does not fire early.
const TIMER_SLACK: u64 = 1_000;

impl PepView<'_> {
    /// Starts maintenance if it is due.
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
        let is_due = |expires| expires <= self.hosts().expiry_time(now.unix);
        self.rights.as_ref().is_some_and(|rights| rights.needs_maintenance())
            || nodes > 0 && (!is_announced || expires.is_some_and(is_due))
    }

    /// Schedules maintenance for an item that expires at this time, in milliseconds since 1970 UTC.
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
        let is_recheck_due = self.set_recheck_due(false);
        for (name, node) in &mut *nodes {
            let mut is_changed = false;
            for user in &revoked {
                is_changed |= node.remove_user(user);
            }
            if is_recheck_due {
                is_changed |= self.end_unauthorized_subscriptions(name, node);
            }
            if is_changed {
                self.put_node(name, Some(node.bytes), node);
            }
        }
        if !self.usage.is_announced {
            let users: BTreeSet<_> = nodes.iter().flat_map(|(_, node)| grant_holders(node)).collect();
            let granted_at = if self.is_imported() { self.created() } else { self.now.unix };
            self.announce_rights_since(granted_at, &users);
            self.set_usage(PepUsage { is_announced: true, ..self.usage });
        }
    }

    /// Deletes the expired items of these nodes. `query_result` has the items of each. Subscribers are not notified.
    fn delete_expired(&mut self, nodes: Vec<(Box<str>, NodeRecord)>, query_result: Vec<QueryResult>) {
        let expiry_time = self.hosts().expiry_time(self.now.unix);
        let mut next = Vec::new();
        for ((name, mut node), query_result) in nodes.into_iter().zip(query_result) {
            let before = node.bytes;
            let items = item::parse_items(&name, Some(query_result));
            let (expired, kept): (Vec<_>, Vec<_>) =
                items.iter().partition(|(_, item)| node.config.has_expired(item, expiry_time));
            next.extend(
                kept.iter().filter_map(|(_, item)| Some(item.at.saturating_add(node.config.expiry()?))).min(),
            );
            for (id, item) in &expired {
                node.on_item_removed(id, item.xml.len() as u64);
                self.out.delete(ITEMS, item::key(&name, id));
            }
            if !expired.is_empty() {
                self.put_node(&name, Some(before), &node);
                self.report_profile_change(&name);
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

/// Runs maintenance. The request must have exclusive access.
pub(super) fn run_maintenance(account: &mut PepView<'_>, request: &IqRequest<'_>) -> HandlerResult {
    if !account.is_maintenance_due(request.now) {
        return Ok(HandlerResponse::Deferred);
    }
    let next = |account: &mut PepView<'_>, request: &IqRequest<'_>, query_result: Vec<QueryResult>| {
        let mut nodes = parse_nodes(query_result.into_iter().next());
        account.update_rights(&mut nodes);
        if account.usage.expires.is_none_or(|expires| expires > account.hosts().expiry_time(request.now.unix))
        {
            return Ok(HandlerResponse::Deferred);
        }
        nodes.retain(|(_, node)| node.count > 0 && node.config.expiry().is_some());
        let queries = nodes.iter().map(|(name, node)| item::query_all(name, node.count)).collect();
        let next = |account: &mut PepView<'_>, _: &IqRequest<'_>, query_result: Vec<QueryResult>| {
            account.delete_expired(nodes, query_result);
            Ok(HandlerResponse::Deferred)
        };
        query_then(queries, next)
    };
    query_then(vec![query_all(account.usage)], next)
}
