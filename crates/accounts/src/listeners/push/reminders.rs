//! Wakes a client that is about to lose its rooms, or has lost them. Messages of rooms reach a sleeping client only
//! through its stream. A reminder is a notification without a text, on which the app connects.
//!
//! The registration stores whether its stream is in rooms. So the loss of that stream is noticed whatever the cause,
//! also by the next process after a crash, and by the next member after a takeover.

use super::PushView;
use super::publish::PendingPush;
use super::xep_0357_push::PushRegistration;
use crate::user::Resource;
use stentor_engine::EntityKey;

/// Milliseconds after which a client that did not come back is reminded again.
const REMINDER_INTERVAL: u64 = 30 * 60_000;
/// Milliseconds that a client has to return by itself, after its stream or its user was lost. An app that is open does
/// so. Up to the same time is added, to spread the users of a server that has just started.
const RECONNECT_GRACE: u64 = 10_000;

/// True if the resource is in a room, and stays there while its client sleeps.
fn is_in_rooms(resource: &Resource) -> bool {
    let mut directed = resource.directed.iter().flat_map(|directed| directed.iter());
    resource.management.as_ref().is_some_and(|management| management.is_id_sent)
        && directed.any(|to| !to.is_bare())
}

impl PushRegistration {
    /// True if the client is in rooms, has no pending notification, and was not reminded lately.
    fn needs_reminder(&self, at: u64) -> bool {
        let is_reminded = self.reminded.is_some_and(|reminded| reminded.abs_diff(at) < REMINDER_INTERVAL);
        self.is_in_rooms && self.is_usable(at) && self.pending.is_none() && !is_reminded
    }
}

impl PushView<'_> {
    /// Milliseconds that a client of this account has to return by itself.
    pub(super) fn reconnect_grace(&self) -> u64 {
        let spread = u64::from(EntityKey::User(self.jid().clone()).slot().number()) * 7 % RECONNECT_GRACE;
        RECONNECT_GRACE + spread
    }

    /// Reminds the client of this resource, whose stream will end soon unless it is resumed.
    pub(crate) fn remind(&mut self, at: u64, name: &str) {
        let is_due = |client: &&PushRegistration| {
            &*client.resource == name && client.needs_reminder(at) && !client.was_recently_woken(at)
        };
        let due: Vec<u8> = self.clients.iter().filter(is_due).map(|client| client.number).collect();
        for number in due {
            if let Some(client) = self.client(number) {
                client.reminded = Some(at);
            }
            self.publish_push(at, number, PendingPush::new(None));
        }
    }

    /// The client itself or an operator has ended this resource, so it is not reminded of its rooms.
    pub(crate) fn cancel_reminder(&mut self, name: &str) {
        let predicate = |client: &PushRegistration| &*client.resource == name && client.is_in_rooms;
        if self.clients.iter().any(predicate) {
            for client in self.clients.iter_mut().filter(|client| predicate(client)) {
                client.is_in_rooms = false;
            }
            self.store_registrations();
        }
    }

    /// Records which clients are in rooms, and schedules a reminder for those whose streams are lost.
    /// Resumes the notifications that the previous user entity left pending.
    pub(crate) fn update_reminders(&mut self, at: u64) {
        if self.clients.is_empty() || !self.status().exists {
            return;
        }
        let mut is_changed = false;
        let mut untimed = Vec::new();
        let (push, resources, _) = self.split();
        for client in &mut push.clients {
            let resource = resources.iter().find(|resource| resource.name() == &*client.resource);
            // A recent notification does not count here: the client has not connected, and is asked only once.
            if resource.is_none() && client.needs_reminder(at) {
                client.pending = Some(PendingPush::new(None));
            }
            let is_in_rooms = resource.is_some_and(is_in_rooms);
            is_changed |= std::mem::replace(&mut client.is_in_rooms, is_in_rooms) != is_in_rooms;
            if client.pending.is_some_and(|pending| !pending.is_scheduled) {
                untimed.push(client.number);
            }
        }
        for number in untimed {
            self.schedule_retry(number, self.reconnect_grace());
        }
        if is_changed {
            self.store_registrations();
        }
    }
}
