//! A user's daily activity. `docs/benchmarks.md` says which of these numbers are published, and which are assumed.
//! `scripts/compare.d/history.py` fills stores by the same numbers.

/// The users of a mesh. All are contacts of each other, and are in one room.
pub(super) const MESH_USERS: u32 = 11;
/// The number of phones of a mesh that are connected at the same time.
pub(super) const AWAKE_PHONES: usize = 3;
/// How often a user's phone connects.
pub(super) const WAKE_UPS_PER_DAY: u32 = 20;
/// The length of a message's text before it is encrypted.
pub(super) const TEXT_BYTES: usize = 100;
pub(super) const AVATAR_BYTES: usize = 6_000;

pub(super) const CHAT_MESSAGES: Frequency = Frequency { times: 39, days: 1 };
pub(super) const GROUP_MESSAGES: Frequency = Frequency { times: 3, days: 1 };
/// A phone ends its stream, and must log in and catch up later. Otherwise it drops its connection, and resumes.
pub(super) const PHONE_LOGOUTS: Frequency = Frequency { times: 4, days: 1 };
/// A laptop logs in or out.
pub(super) const LAPTOP_CHANGES: Frequency = Frequency { times: 2, days: 1 };
pub(super) const PRESENCE_CHANGES: Frequency = Frequency { times: 4, days: 1 };
pub(super) const AVATAR_CHANGES: Frequency = Frequency { times: 1, days: 10 };

/// A user does something so many `times` in so many `days`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Frequency {
    times: u64,
    days: u64,
}

impl Frequency {
    /// How often it happens during the wake-up with this number. The events are spread evenly, so that a short run has
    /// the same proportions as a long one.
    pub(super) fn count_at(self, wake_up: u64) -> u64 {
        let period = self.days * u64::from(WAKE_UPS_PER_DAY);
        let phase = wake_up % period;
        (phase + 1) * self.times / period - phase * self.times / period
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_ten_days_have_the_exact_proportions() {
        for (frequency, expected) in [(CHAT_MESSAGES, 390), (GROUP_MESSAGES, 30), (AVATAR_CHANGES, 1)] {
            for first in [0, 7, 1_234] {
                let total: u64 = (first..first + 200).map(|wake_up| frequency.count_at(wake_up)).sum();
                assert_eq!(total, expected, "{frequency:?} from {first}");
            }
        }
    }
}
