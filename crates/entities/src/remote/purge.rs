//! Takes the messages of a banned account out of the line for another server.

use super::RemoteDomain;
use super::link::Item;
use crate::chores::purge::Purged;
use crate::chores::{Order, answer};
use crate::protocol::Internal;
use stentor_engine::{Effects, Reply};
use stentor_xmpp::{Condition, Stanza};

impl RemoteDomain {
    /// Carries out an order to purge. `None` for other requests.
    pub(super) fn purge(&mut self, request: &Stanza, effects: &mut Effects) -> Option<Reply> {
        let Order::Purge(order) = Order::within(request)? else { return None };
        let is_meant = |item: &Item| {
            let is_of_client =
                item.stanza.from().is_some_and(|from| from.bare() == order.sender && !from.is_bare());
            !order.is_dry && is_of_client && item.name.as_ref().is_some_and(|name| name.id > order.start())
        };
        let taken: Vec<Item> = self.links.values_mut().flat_map(|link| link.take_waiting(is_meant)).collect();
        let purged = Purged { waiting: taken.len() as u64, ..Purged::default() };
        taken.into_iter().for_each(|item| self.refuse(item, Condition::Forbidden.into(), effects));
        Some(Reply::Answer(request.result_reply(Some(&answer(&purged)))))
    }
}
