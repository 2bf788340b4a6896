//! The timers of a user.

use super::{FEATURES, User};
use crate::mail::REPEAT;
use stentor_engine::{Effects, Now};

/// The numbers of attachments have at most this many bits.
pub(crate) const ATTACHMENT_BITS: u32 = 61;
/// The bits of a token that say what the attachment in its other bits waits for.
const READ_AGAIN: u64 = 1 << ATTACHMENT_BITS;
const RESUMPTION: u64 = 1 << 62;
const SILENCE: u64 = READ_AGAIN | RESUMPTION;
const ARRIVAL: u64 = 1 << 63;

/// The reason for a timer. A timer cannot be cancelled, so its handler checks whether there is still something to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Timer {
    /// Forwards unconfirmed messages again.
    Repeat,
    /// Lets sessions go on that were held back.
    Pace,
    /// Removes settled entries of received messages from the log.
    SettleReceived,
    /// Removes settled entries of sent messages from the log.
    SettleSent,
    /// Ends the wait for sessions that are expected to attach.
    Gathered,
    /// Removes the records of ended resources, some time after contacts were notified.
    Online,
    /// Exchanges presence with all contacts, since some may have been lost with the previous owner.
    ResyncAll,
    /// Exchanges presence with contacts that may have missed some.
    Resync,
    /// Continues to remove old entries from the archive.
    Retention,
    /// Asks rooms of other servers whether clients are still there.
    SelfPing,
    /// Repeats questions to rooms that have no answer.
    RoomCatchUp,
    /// Looks for messages that no client has acknowledged.
    Absence,
    /// Asks again for a page of the log that could not be read for this attachment.
    ReadAgain(u64),
    /// Ends the time in which the lost stream of this attachment can be resumed.
    Resumption(u64),
    /// Ends the wait for the first element that the client of this attachment sends.
    Silence(u64),
    /// Ends the wait for the first presence of this attachment.
    Arrival(u64),
}

impl Timer {
    /// Starts the timer. It runs out after so many milliseconds.
    pub(crate) fn set(self, after: u64, effects: &mut Effects) {
        effects.timer(after, self.token());
    }

    /// The number by which the shell knows the timer.
    pub(crate) const fn token(self) -> u64 {
        match self {
            Self::Repeat => REPEAT,
            Self::Pace => 20,
            Self::SettleReceived => 1,
            Self::Gathered => 2,
            Self::Online => 3,
            Self::ResyncAll => 4,
            Self::SettleSent => 5,
            Self::Resync => 6,
            Self::Retention => 7,
            Self::SelfPing => 8,
            Self::RoomCatchUp => 10,
            Self::Absence => 38,
            Self::ReadAgain(attachment) => READ_AGAIN | attachment,
            Self::Resumption(attachment) => RESUMPTION | attachment,
            Self::Silence(attachment) => SILENCE | attachment,
            Self::Arrival(attachment) => ARRIVAL | attachment,
        }
    }

    fn of(token: u64) -> Option<Self> {
        Some(match token {
            REPEAT => Self::Repeat,
            20 => Self::Pace,
            1 => Self::SettleReceived,
            2 => Self::Gathered,
            3 => Self::Online,
            4 => Self::ResyncAll,
            5 => Self::SettleSent,
            6 => Self::Resync,
            7 => Self::Retention,
            8 => Self::SelfPing,
            10 => Self::RoomCatchUp,
            38 => Self::Absence,
            ARRIVAL.. => Self::Arrival(token - ARRIVAL),
            SILENCE.. => Self::Silence(token - SILENCE),
            RESUMPTION.. => Self::Resumption(token - RESUMPTION),
            READ_AGAIN.. => Self::ReadAgain(token - READ_AGAIN),
            _ => return None,
        })
    }
}

impl User {
    /// A timer has run out.
    pub(super) fn timer(&mut self, now: Now, token: u64, effects: &mut Effects) {
        let Some(timer) = Timer::of(token) else { return self.wake_listener(now, token, effects) };
        match timer {
            Timer::Repeat => self.mail.repeat_due(now, effects),
            Timer::Pace => self.pause_ends(now, effects),
            Timer::SettleReceived => self.settle_received(now, effects),
            Timer::SettleSent => self.settle_sent(now, effects),
            Timer::Gathered => self.stop_expecting(now, effects),
            Timer::Online => self.remove_online(now, effects),
            Timer::ResyncAll => self.exchange_if_due(now, effects),
            Timer::Absence => self.look_at_absence(),
            Timer::Resync => self.resend_next(effects),
            Timer::ReadAgain(attachment) => self.page(attachment, None, effects),
            Timer::Resumption(attachment) => self.expired(now, attachment, effects),
            Timer::Silence(attachment) => self.only_listens(attachment, effects),
            Timer::Arrival(attachment) => {
                self.index_of(attachment).into_iter().for_each(|index| self.arrived(index, effects));
            }
            _ => FEATURES.iter().for_each(|feature| (feature.on_timer)(self, now, timer, effects)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_token_names_its_timer() {
        let last = (1 << ATTACHMENT_BITS) - 1;
        let attachments =
            [READ_AGAIN, RESUMPTION, SILENCE, ARRIVAL].into_iter().flat_map(|kind| [kind, kind | last]);
        for token in (0..100).chain(attachments) {
            assert!(Timer::of(token).is_none_or(|timer| timer.token() == token), "{token}");
        }
        assert_eq!(Timer::of(Timer::Arrival(last).token()), Some(Timer::Arrival(last)));
    }
}
