//! Notifications that must not be lost, from the publish-subscribe services of this server (XEP-0060 8.2,
//! `pubsub#notification_type`).
//!
//! Somebody can subscribe with the address of one device. RFC 6121 8.5.3.2.1 does not let other resources have a message
//! to a resource that does not exist. So the account keeps the notification until that resource is back. A device may
//! never come back. So its notifications leave room for messages to the person, and old ones make room for new ones.

use crate::mail::entry::{Entry, For, Way};
use crate::mail::time_of;
use crate::user::User;
use crate::user::messages::Delivery;
use crate::user::received::{Received, Step, refused};
use stentor_engine::{Effects, LogId, Now};
use stentor_xmpp::{Condition, Jid, MessageType, ns};

/// Milliseconds for which a notification waits for its device, if others need the room: 30 days.
const KEPT: u64 = 30 * 24 * 3_600 * 1_000;

impl User {
    /// Keeps a notification for the device in its address. One to the bare JID goes on like any other message, if there is
    /// room for it.
    pub(crate) fn keep_notification(&mut self, received: Received<'_>, effects: &mut Effects) -> Step {
        let Received { now, stanza, is_kept } = received;
        let is_service = |from: &Jid| from.local().is_none() && self.hosts.has_nodes(from.domain());
        let is_one = is_kept
            && stanza.message_type() == MessageType::Normal
            && stanza.from().is_some_and(is_service)
            && stanza.has_child("event", ns::PUBSUB_EVENT);
        let Some(to) = stanza.to().filter(|_| is_one) else { return Step::Continue };
        let is_here = match to.resource() {
            Some(name) => self.resources.iter().any(|resource| resource.name() == name),
            None => self.resources.iter().any(|resource| resource.takes_messages()),
        };
        let delivery = if is_here { Delivery::Named } else { Delivery::Offline };
        let has_place = is_here || to.is_bare() || self.make_room_for_devices(now);
        if !has_place || !self.has_room_for(delivery, stanza.size()) {
            // The type of this error is `wait`, so the subscription does not end.
            return Step::Done(refused(Condition::ResourceConstraint));
        }
        if to.is_bare() {
            return Step::Continue;
        }
        self.take_in(now, Entry::new(now, Way::In(For::Device), stanza.clone()), effects);
        Step::TAKEN
    }

    /// True if one more notification may wait for a device.
    fn make_room_for_devices(&mut self, now: Now) -> bool {
        let most = self.hosts.limits.offline_messages_max / 2;
        if self.inbox.of_devices().count() < most {
            return true;
        }
        let is_old = |id: &LogId| time_of(*id) + KEPT < now.unix;
        let old: Vec<LogId> = self.inbox.of_devices().filter(is_old).collect();
        old.into_iter().for_each(|id| self.note_taken(id));
        self.settle_taken();
        self.inbox.of_devices().count() < most
    }
}
