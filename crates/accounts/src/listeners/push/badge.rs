//! Lowers the badge of a sleeping app, after its owner has read messages on another device.
//!
//! Such a notification shows nothing, and is not retried: the next one has the right count anyway.

use super::PushView;
use super::xep_0357_push::PushRegistration;
use crate::user::AccountFact;
use std::sync::Arc;
use stentor_entity_core::protocol::push::{PushApp, PushNotification};

/// The ticket with which the number of unread messages is requested.
pub(super) const BADGE_TICKET: &str = "badge";
/// Milliseconds from reading a chat to the check of the badges. One check covers all chats that are read meanwhile.
const CHECK_DELAY: u64 = 3_000;

impl PushRegistration {
    /// True if the app gets notifications that only change its badge. iOS applies them by itself. Elsewhere the app has
    /// to know them, and browsers punish a notification that shows nothing.
    pub(super) fn wants_badge(&self, app: &PushApp) -> bool {
        self.device.as_ref().is_some_and(|device| {
            let is_default = app.service == "apns" && !device.is_set("silent");
            let is_wanted = if device.get("badge").is_some() { device.is_set("badge") } else { is_default };
            is_wanted && !device.is_voip()
        })
    }
}

impl PushView<'_> {
    /// Schedules a check, since messages may have been read.
    pub(super) fn schedule_badge_check(&mut self) {
        if self.clients.iter().any(|client| client.badge > 0) {
            self.out.ensure_timer(CHECK_DELAY, super::BADGE_TIMER);
            self.out.stay_loaded_for(super::BADGE_TIMER);
        }
    }

    pub(super) fn on_badge_timer(&mut self) {
        self.emit(AccountFact::UnreadRequested(BADGE_TICKET));
    }

    /// Sends the number of unread messages to the apps that show a higher one.
    pub(super) fn lower_badges(&mut self, count: u64) {
        if self.status().check_active().is_err() {
            return;
        }
        let at = self.now.unix;
        let hosts = Arc::clone(self.hosts());
        let own = self.jid().clone();
        let mut is_changed = false;
        let mut is_postponed = false;
        let (push, resources, out) = self.split();
        for client in push.clients.iter_mut().filter(|client| client.badge > count) {
            // The request in flight has the old count. A retry gets the new one by itself.
            let is_busy = at < client.busy_until();
            is_postponed |= is_busy;
            if is_busy || client.pending.is_some() || at < client.paused_until {
                continue;
            }
            client.badge = count;
            is_changed = true;
            let is_connected = resources
                .iter()
                .any(|resource| resource.name() == &*client.resource && resource.session.is_some());
            if is_connected && client.woken.is_none() {
                // An app that is open sets its own badge.
                continue;
            }
            if let Some(app) = client.app(&hosts, &own) {
                let notification = PushNotification {
                    kind: PushNotification::BADGE.to_owned(),
                    account: own.to_string(),
                    message_count: Some(count),
                    ..PushNotification::default()
                };
                out.call(client.app_request(app, 0, notification).with_from(&own));
            }
        }
        if is_postponed {
            self.schedule_badge_check();
        }
        if is_changed {
            self.store_registrations();
        }
    }
}
