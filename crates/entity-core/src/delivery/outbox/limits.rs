//! The limits of an outbox. A sender is slowed down long before a message has to be refused.

use super::{OutboxEntry, ReliableDelivery};
use crate::UserLimits;
use stentor_engine::EntityKey;
use stentor_engine::limits::INBOUND_STANZAS_MAX;

/// Messages of one sender that may wait for one remote domain. So they leave room for messages to other domains.
const REMOTE_MAX: usize = 500;
/// Refused messages that wait for room for their errors. Their recipients remember each of them, in a record that
/// they write with every message.
const REJECTED_MAX: usize = 64;
/// Bounces: errors that an account or a room returns for messages of other servers. They have their own quota, so that
/// non-contacts cannot fill the account's outbox. One domain may take half of it.
const BOUNCES_MAX: usize = 4_096;
/// The size of one bounce in bytes. It only has addresses, an id and a condition.
const BOUNCE_BYTES_MAX: usize = 4 * 1024;

impl ReliableDelivery {
    /// True for an error that an account or a room returns for a message of another server.
    fn is_bounce(&self, entry: &OutboxEntry) -> bool {
        matches!((&self.key, &entry.target), (EntityKey::User(_) | EntityKey::Room(_), EntityKey::Domain(_)))
            && entry.message.stanza.is_error()
    }

    /// True if one more bounce of this size may be sent to this domain.
    pub(crate) fn has_capacity_for_bounce(&self, target: &EntityKey, bytes: usize) -> bool {
        let all = || self.outbox.unsettled.values().filter(|entry| self.is_bounce(entry));
        let has_room = || {
            all().count() < BOUNCES_MAX
                && all().filter(|entry| entry.target == *target).count() < BOUNCES_MAX / 2
        };
        bytes <= BOUNCE_BYTES_MAX && (self.outbox.remote < BOUNCES_MAX / 2 || has_room())
    }

    /// True if no further message may be sent to this entity at the moment.
    pub fn is_full(&self, limits: &UserLimits, target: &EntityKey) -> bool {
        self.reached_limit(limits, target).is_some()
    }

    /// The limit that keeps a message from being sent to this entity, in words for its sender. Messages that wait for
    /// another server do not block others.
    pub fn reached_limit(&self, limits: &UserLimits, target: &EntityKey) -> Option<String> {
        let outbox = &self.outbox;
        let own = || outbox.unsettled.values().filter(|entry| !self.is_bounce(entry));
        let remote = || own().filter(|entry| matches!(entry.target, EntityKey::Domain(_))).count();
        let same = || own().filter(|entry| entry.target == *target).count();
        let (limit, what) = match target {
            _ if outbox.rejected >= REJECTED_MAX => {
                (REJECTED_MAX, "errors are waiting for your client's acknowledgement")
            }
            EntityKey::Domain(_) if outbox.remote >= limits.outbox_max && remote() >= limits.outbox_max => {
                (limits.outbox_max, "of your messages are queued for other servers")
            }
            EntityKey::Domain(_) if outbox.remote >= REMOTE_MAX && same() >= REMOTE_MAX => {
                (REMOTE_MAX, "of your messages are queued for this domain")
            }
            EntityKey::Domain(_) => return None,
            _ if outbox.message_count() - outbox.remote >= limits.outbox_max => {
                (limits.outbox_max, "of your messages are still being delivered")
            }
            _ if outbox.bytes >= limits.outbox_bytes_max => {
                (limits.outbox_bytes_max, "bytes of your messages are still being delivered")
            }
            _ => return None,
        };
        Some(format!("The limit is reached: {limit} {what}. Try again later."))
    }

    /// True if so much is in flight that the sender should wait. There is still room for what several sessions have
    /// read. Messages for an unreachable server do not count, since waiting would not help.
    pub fn is_congested(&self, limits: &UserLimits) -> bool {
        let outbox = &self.outbox;
        let limit = (limits.outbox_max.min(REMOTE_MAX) / 4).max(INBOUND_STANZAS_MAX);
        let is_moving = |entry: &OutboxEntry| {
            !entry.is_deferred && entry.rejection.is_none() && !self.is_bounce(entry) && !entry.is_event()
        };
        let mut moving = outbox.unsettled.values().filter(|entry| is_moving(entry));
        outbox.message_count() >= limit && moving.nth(limit - 1).is_some()
            || outbox.rejected == 0 && outbox.bytes > limits.outbox_bytes_max / 2
    }
}
