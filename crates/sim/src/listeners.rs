//! A run in which accounts have a webhook, push and groups. Each module checks the promise of one of them.

mod groups;
mod push;
mod webhooks;

use crate::stage::{Id, Stage};
use stentor_xmpp::Jid;

pub(crate) use groups::groups_key;
pub(crate) use push::SERVICE;
pub(crate) use webhooks::webhook;

/// The records of such a run.
#[derive(Debug, Default)]
pub(crate) struct Listeners {
    pub groups: groups::Groups,
    pub push: push::Push,
    webhooks: webhooks::Webhooks,
}

impl Stage {
    /// A client of this account sends a message for the first time.
    pub(crate) fn note_for_listeners(&mut self, id: Id, from: u64, to: &Jid) {
        let is_announced = self.upgrade.as_ref().is_none_or(|upgrade| upgrade.is_finished);
        let Some(listeners) = &mut self.listeners else { return };
        listeners.push.note_message(id, from, to);
        if is_announced {
            listeners.webhooks.note_message(id, from, to);
        }
    }

    /// Checks the three promises at the end of a run.
    pub(crate) fn check_listeners(&mut self) {
        let Some(Listeners { groups, push, webhooks }) = &self.listeners else { return };
        let checked = (webhooks.check(&self.history))
            .and_then(|()| push.check(&self.history, &mut self.coverage))
            .and_then(|()| groups.check(self.disk.durable(), &mut self.coverage));
        checked.unwrap_or_else(|what| self.history.violate(what));
    }
}
