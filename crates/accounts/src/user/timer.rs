//! The timers of a user.

use super::{FEATURES, User};
use stentor_engine::{Effects, Now};
use stentor_entity_core::delivery::RETRY_TIMER;

/// The numbers of attachments have at most this many bits.
pub(crate) const ATTACHMENT_BITS: u32 = 61;
/// The bits of a token that say what the attachment in its other bits waits for.
const READ_RETRY: u64 = 1 << ATTACHMENT_BITS;
const RESUMPTION: u64 = 1 << 62;
const SILENCE: u64 = READ_RETRY | RESUMPTION;
const INITIAL_PRESENCE: u64 = 1 << 63;

/// The reason for a timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum UserTimer {
    /// Forwards unconfirmed messages again.
    Retry,
    /// Lets sessions continue that were held back.
    Pace,
    /// Ends the wait for stanzas that got no response.
    Order,
    /// Ends the wait of a client's parked input.
    ParkedInput,
    /// Ends the wait of a room's stanzas behind a parked private message.
    ParkedRoomStanzas,
    /// Removes settled entries of received messages from the log.
    SettleReceived,
    /// Removes settled entries of sent messages from the log.
    SettleSent,
    /// Ends the wait for sessions that are expected to attach.
    Reattach,
    /// Removes the records of ended resources, some time after contacts were notified.
    OnlineCleanup,
    /// Exchanges presence with all contacts, since some may have been lost with the previous owner.
    ResyncAll,
    /// Exchanges presence with contacts that may have missed some.
    Resync,
    /// Continues to remove old entries from the archive.
    Retention,
    /// Pings rooms of other servers to check whether clients are still there.
    SelfPing,
    /// Retries sync requests to rooms that have no response.
    RoomCatchUp,
    /// Looks for messages that no client has acknowledged.
    Absence,
    /// Makes the account look for expired notifications whose outcomes a webhook gets.
    NotificationExpiry,
    /// Deletes the records of senders that a removed account has left.
    SenderHistory,
    /// Retries the query for a page of the log that could not be read for this attachment.
    ReadRetry(u64),
    /// Ends the time in which the lost stream of this attachment can be resumed.
    Resumption(u64),
    /// Ends the wait for the first element that the client of this attachment sends.
    Silence(u64),
    /// Ends the wait for the first presence of this attachment.
    InitialPresence(u64),
}

impl UserTimer {
    /// See [`Effects::set_timer`].
    pub(crate) fn set(self, after: u64, effects: &mut Effects) {
        effects.set_timer(after, self.token());
    }

    /// See [`Effects::ensure_timer`].
    pub(crate) fn ensure(self, after: u64, effects: &mut Effects) {
        effects.ensure_timer(after, self.token());
    }

    /// See [`Effects::cancel_timer`].
    pub(crate) fn cancel(self, effects: &mut Effects) {
        effects.cancel_timer(self.token());
    }

    /// See [`Effects::is_timer_set`].
    pub(crate) fn is_set(self, effects: &Effects) -> bool {
        effects.is_timer_set(self.token())
    }

    /// The number by which the shell knows the timer.
    pub(crate) const fn token(self) -> u64 {
        match self {
            Self::Retry => RETRY_TIMER,
            Self::Pace => 20,
            Self::Order => 27,
            Self::ParkedRoomStanzas => 28,
            Self::ParkedInput => 29,
            Self::SettleReceived => 1,
            Self::Reattach => 2,
            Self::OnlineCleanup => 3,
            Self::ResyncAll => 4,
            Self::SettleSent => 5,
            Self::Resync => 6,
            Self::Retention => 7,
            Self::SelfPing => 8,
            Self::RoomCatchUp => 10,
            Self::Absence => 38,
            Self::NotificationExpiry => 47,
            Self::SenderHistory => 62,
            Self::ReadRetry(attachment) => READ_RETRY | attachment,
            Self::Resumption(attachment) => RESUMPTION | attachment,
            Self::Silence(attachment) => SILENCE | attachment,
            Self::InitialPresence(attachment) => INITIAL_PRESENCE | attachment,
        }
    }

    fn from_token(token: u64) -> Option<Self> {
        Some(match token {
            RETRY_TIMER => Self::Retry,
            20 => Self::Pace,
            27 => Self::Order,
            28 => Self::ParkedRoomStanzas,
            29 => Self::ParkedInput,
            1 => Self::SettleReceived,
            2 => Self::Reattach,
            3 => Self::OnlineCleanup,
            4 => Self::ResyncAll,
            5 => Self::SettleSent,
            6 => Self::Resync,
            7 => Self::Retention,
            8 => Self::SelfPing,
            10 => Self::RoomCatchUp,
            38 => Self::Absence,
            47 => Self::NotificationExpiry,
            62 => Self::SenderHistory,
            INITIAL_PRESENCE.. => Self::InitialPresence(token - INITIAL_PRESENCE),
            SILENCE.. => Self::Silence(token - SILENCE),
            RESUMPTION.. => Self::Resumption(token - RESUMPTION),
            READ_RETRY.. => Self::ReadRetry(token - READ_RETRY),
            _ => return None,
        })
    }
}

impl User {
    /// Dispatches a timer that has fired.
    pub(super) fn on_timer(&mut self, now: Now, token: u64, effects: &mut Effects) {
        let Some(timer) = UserTimer::from_token(token) else {
            return self.on_listener_timer(now, token, effects);
        };
        match timer {
            UserTimer::Retry => self.delivery.on_retry_timer(now, effects),
            UserTimer::Pace => self.release_backpressure(now, effects),
            UserTimer::Order => self.on_order_timer(now, effects),
            UserTimer::ParkedInput => self.expire_input(now, effects),
            // Parked stanzas and expired notifications are checked at each event.
            UserTimer::ParkedRoomStanzas | UserTimer::NotificationExpiry => {}
            UserTimer::SettleReceived => self.settle_received(now, effects),
            UserTimer::SettleSent => self.write_settled_sent(now, effects),
            UserTimer::Reattach => self.on_reattach_timeout(now, effects),
            UserTimer::OnlineCleanup => self.clean_up_online(now, effects),
            UserTimer::ResyncAll => self.resync_if_due(now, effects),
            UserTimer::Absence => self.on_absence_timer(),
            UserTimer::SenderHistory => self.on_history_timer(effects),
            UserTimer::Resync => self.resync_next(effects),
            UserTimer::ReadRetry(attachment) => self.on_page(attachment, None, effects),
            UserTimer::Resumption(attachment) => self.on_resumption_timer(now, attachment, effects),
            UserTimer::Silence(attachment) => self.on_silence_timeout(attachment, effects),
            UserTimer::InitialPresence(attachment) => {
                if let Some(index) = self.index_of(attachment) {
                    self.start_delivery(index, effects);
                }
            }
            _ => {
                for feature in FEATURES.iter() {
                    (feature.on_timer)(self, now, timer, effects);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timer_tokens_round_trip() {
        let last = (1 << ATTACHMENT_BITS) - 1;
        let attachments = [READ_RETRY, RESUMPTION, SILENCE, INITIAL_PRESENCE]
            .into_iter()
            .flat_map(|kind| [kind, kind | last]);
        for token in (0..100).chain(attachments) {
            assert!(UserTimer::from_token(token).is_none_or(|timer| timer.token() == token), "{token}");
        }
        assert_eq!(
            UserTimer::from_token(UserTimer::InitialPresence(last).token()),
            Some(UserTimer::InitialPresence(last))
        );
    }
}
