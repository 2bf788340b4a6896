//! Protection against replayed datagrams: a window over the numbers of each sender.

use std::collections::BTreeMap;

use stentor_engine::ClusterMemberId;

use super::GossipError;
use crate::limits::GOSSIP_SENDERS_MAX;

/// The width of the window: how far a number may be below the highest one, as in RFC 4303 3.4.3.
const WINDOW_SIZE: u64 = 128;

/// The accepted numbers of each sender.
#[derive(Debug, Default)]
pub(super) struct ReplayFilter {
    senders: BTreeMap<ClusterMemberId, ReplayWindow>,
}

#[derive(Debug)]
struct ReplayWindow {
    highest: u64,
    /// Bit n is set if `highest - n` was accepted.
    accepted: u128,
}

impl ReplayFilter {
    /// Accepts a number, once.
    ///
    /// # Errors
    /// The number was accepted before, or is so old that this is unknown. Or there are more senders than any cluster
    /// has.
    pub(super) fn accept(&mut self, sender: ClusterMemberId, number: u64) -> Result<(), GossipError> {
        let count = self.senders.len();
        let Some(window) = self.senders.get_mut(&sender) else {
            if count >= GOSSIP_SENDERS_MAX {
                return Err(GossipError::UnknownSender);
            }
            self.senders.insert(sender, ReplayWindow { highest: number, accepted: 1 });
            return Ok(());
        };
        if let Some(ahead) = number.checked_sub(window.highest).filter(|ahead| *ahead > 0) {
            window.accepted = if ahead < WINDOW_SIZE { window.accepted << ahead | 1 } else { 1 };
            window.highest = number;
            return Ok(());
        }
        let behind = window.highest - number;
        if behind >= WINDOW_SIZE || window.accepted >> behind & 1 == 1 {
            return Err(GossipError::Replayed);
        }
        window.accepted |= 1 << behind;
        Ok(())
    }

    /// Forgets all senders except those for which `keep` returns true.
    pub(super) fn retain(&mut self, keep: impl Fn(ClusterMemberId) -> bool) {
        self.senders.retain(|sender, _| keep(*sender));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_number_is_accepted_once() {
        let mut replay = ReplayFilter::default();
        let a = ClusterMemberId(1);
        for number in [10, 12, 11, 200, 73, 199] {
            assert_eq!(replay.accept(a, number), Ok(()), "{number}");
            assert_eq!(replay.accept(a, number), Err(GossipError::Replayed), "{number}");
        }
        // 10 is below the window, where it is unknown which numbers were accepted.
        for number in [0, 10, 13, 72, 73, 200] {
            assert_eq!(replay.accept(a, number), Err(GossipError::Replayed), "{number}");
        }
        assert_eq!(replay.accept(a, u64::MAX), Ok(()));
        assert_eq!(replay.accept(a, u64::MAX), Err(GossipError::Replayed));
        assert_eq!(replay.accept(a, u64::MAX - 127), Ok(()));
        assert_eq!(replay.accept(a, u64::MAX - 128), Err(GossipError::Replayed));
        assert_eq!(replay.accept(ClusterMemberId(2), 10), Ok(()), "each sender has its own");
    }

    #[test]
    fn number_of_senders_is_limited() {
        let mut replay = ReplayFilter::default();
        for sender in 0..GOSSIP_SENDERS_MAX as u64 {
            assert_eq!(replay.accept(ClusterMemberId(sender), 1), Ok(()));
        }
        assert_eq!(replay.accept(ClusterMemberId(u64::MAX), 1), Err(GossipError::UnknownSender));
        replay.retain(|sender| sender.0 != 0);
        assert_eq!(replay.accept(ClusterMemberId(u64::MAX), 1), Ok(()));
    }
}
