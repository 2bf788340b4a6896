//! Limits how often a person publishes at a node.

use std::collections::HashMap;
use stentor_engine::Now;
use stentor_entity_core::node_model::PubSubError;
use stentor_xmpp::BareJid;

/// Milliseconds over which items are counted.
const MINUTE: u64 = 60_000;
/// Publishers that are counted. Publishers from an earlier minute make room for others.
const PUBLISHERS_MAX: usize = 10_000;

/// The number of items of each publisher in this minute.
#[derive(Debug, Default)]
pub(super) struct PublishRateLimiter {
    minute: u64,
    counts: HashMap<BareJid, u32>,
}

impl PublishRateLimiter {
    /// Counts an item of this publisher, if one more is allowed.
    pub(super) fn try_acquire(&mut self, now: Now, who: &BareJid, max: u32) -> Result<(), PubSubError> {
        let minute = now.monotonic / MINUTE;
        if self.minute != minute {
            self.minute = minute;
            self.counts.clear();
        }
        let seconds = (MINUTE - now.monotonic % MINUTE).div_ceil(1_000);
        if self.counts.len() >= PUBLISHERS_MAX && !self.counts.contains_key(who) {
            return Err(PubSubError::RateLimited(PUBLISHERS_MAX as u64, "publishers", seconds));
        }
        let count = self.counts.entry(who.clone()).or_default();
        if *count >= max {
            return Err(PubSubError::RateLimited(max.into(), "items per publisher", seconds));
        }
        *count += 1;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn publisher_waits_for_the_next_minute() {
        let mut limiter = PublishRateLimiter::default();
        let who = BareJid::parse("sensor@a.example").unwrap();
        let mut take = |monotonic| limiter.try_acquire(Now { monotonic, unix: 0 }, &who, 2);
        assert_eq!((take(60_000), take(70_000)), (Ok(()), Ok(())));
        assert_eq!(take(75_500), Err(PubSubError::RateLimited(2, "items per publisher", 45)));
        assert_eq!(take(120_000), Ok(()));
    }
}
