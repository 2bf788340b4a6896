//! Stream management (XEP-0198 1.6): the counters, and the queue of unacknowledged stanzas. Other crates have the
//! elements and the life of a stream.

use std::collections::VecDeque;
use std::fmt;
use std::num::ParseIntError;
use std::str::FromStr;

/// A count of handled or sent stanzas, modulo 2^32 (XEP-0198 4). After 2^32 - 1 comes 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Default)]
pub struct StanzaCounter(pub u32);

impl StanzaCounter {
    /// The count plus one.
    #[must_use]
    pub fn next(self) -> Self {
        self.plus(1)
    }

    /// The count plus `n`.
    #[must_use]
    pub fn plus(self, n: u32) -> Self {
        Self(self.0.wrapping_add(n))
    }

    /// How far `self` is ahead of `earlier`, modulo 2^32.
    pub fn since(self, earlier: Self) -> u32 {
        self.0.wrapping_sub(earlier.0)
    }
}

impl fmt::Display for StanzaCounter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.0, f)
    }
}

/// Reads an `h` attribute (XML Schema `unsignedInt`).
impl FromStr for StanzaCounter {
    type Err = ParseIntError;

    fn from_str(text: &str) -> Result<Self, ParseIntError> {
        text.trim().parse().map(Self)
    }
}

/// The other side acknowledged more stanzas than were sent (XEP-0198 6, `handled-count-too-high`). This ends the
/// stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("acknowledged {h}, but only {sent} were sent")]
pub struct StreamManagementError {
    /// The acknowledged count.
    pub h: u32,
    /// The number of stanzas that were sent.
    pub sent: u32,
}

/// Unacknowledged items, the oldest first. They are numbered from 1. The owner must limit their number and size, see
/// [`len`](Self::len) and [`bytes`](Self::bytes).
#[derive(Debug, Clone)]
pub struct UnackedQueue<T> {
    items: VecDeque<(T, usize)>,
    bytes: usize,
    acknowledged: StanzaCounter,
}

impl<T> Default for UnackedQueue<T> {
    fn default() -> Self {
        Self::new()
    }
}

impl<T> UnackedQueue<T> {
    /// An empty queue for a stream that begins.
    pub fn new() -> Self {
        Self::starting_at(StanzaCounter::default())
    }

    /// An empty queue for a resumed stream, on which all items up to `acknowledged` were acknowledged before.
    pub fn starting_at(acknowledged: StanzaCounter) -> Self {
        Self { items: VecDeque::new(), bytes: 0, acknowledged }
    }

    /// Adds an item that is being sent, with its size in bytes. Returns its number.
    pub fn push(&mut self, item: T, bytes: usize) -> StanzaCounter {
        self.items.push_back((item, bytes));
        self.bytes = self.bytes.saturating_add(bytes);
        self.sent()
    }

    /// Removes all items up to `h`, and passes each to `settled`, the oldest first. The last `h` may be repeated.
    ///
    /// # Errors
    /// `h` is higher than the number of sent items. The queue is unchanged. An `h` below the last one is refused as
    /// well, because it looks like one that is 2^32 higher.
    pub fn acknowledge(
        &mut self,
        h: StanzaCounter,
        mut settled: impl FnMut(T),
    ) -> Result<(), StreamManagementError> {
        let sent = self.sent();
        let count = h.since(self.acknowledged);
        if count > sent.since(self.acknowledged) {
            return Err(StreamManagementError { h: h.0, sent: sent.0 });
        }
        self.acknowledged = h;
        for _ in 0..count {
            let Some((item, bytes)) = self.items.pop_front() else { break };
            self.bytes = self.bytes.saturating_sub(bytes);
            settled(item);
        }
        Ok(())
    }

    /// The number of unacknowledged items.
    pub fn len(&self) -> usize {
        self.items.len()
    }

    /// True if everything is acknowledged.
    pub fn is_empty(&self) -> bool {
        self.items.is_empty()
    }

    /// The size of the unacknowledged items in bytes.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// The number of the last item pushed.
    pub fn sent(&self) -> StanzaCounter {
        // All counts are modulo 2^32. The memory cannot hold that many items.
        self.acknowledged.plus(self.items.len() as u32)
    }

    /// The last acknowledged count.
    pub fn acknowledged(&self) -> StanzaCounter {
        self.acknowledged
    }

    /// The unacknowledged items, the oldest first. They are sent again after a resumption.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = &T> {
        self.items.iter().map(|(item, _)| item)
    }

    /// The unacknowledged items, to be changed in place. Each still counts with the size with which it was pushed.
    pub fn iter_mut(&mut self) -> impl Iterator<Item = &mut T> {
        self.items.iter_mut().map(|(item, _)| item)
    }
}

impl<T> IntoIterator for UnackedQueue<T> {
    type Item = T;
    type IntoIter = std::iter::Map<std::collections::vec_deque::IntoIter<(T, usize)>, fn((T, usize)) -> T>;

    fn into_iter(self) -> Self::IntoIter {
        self.items.into_iter().map(|(item, _)| item)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Sends `pushed` items on a stream where `start` were acknowledged before. Then acknowledges each of `hs`.
    /// `expected` has the number of removed items or the error after each.
    fn check(start: u32, pushed: u32, hs: &[u32], expected: &[Result<u32, (u32, u32)>]) {
        let mut queue = UnackedQueue::starting_at(StanzaCounter(start));
        for n in 1..=pushed {
            assert_eq!(queue.push(n, 10), StanzaCounter(start).plus(n), "start {start}");
        }
        let mut next = 1;
        for (h, expected) in hs.iter().zip(expected) {
            let mut settled = 0;
            let outcome = queue.acknowledge(StanzaCounter(*h), |item| {
                assert_eq!(item, next, "oldest first: start {start}, h {h}");
                next += 1;
                settled += 1;
            });
            let outcome = outcome.map(|()| settled).map_err(|e| (e.h, e.sent));
            assert_eq!(outcome, *expected, "XEP-0198 4, 7: start {start}, h {h}");
            assert_eq!(queue.bytes(), queue.len() * 10);
            assert_eq!(queue.sent(), StanzaCounter(start).plus(pushed), "what was sent does not change");
        }
        assert_eq!(queue.iter().copied().collect::<Vec<_>>(), (next..=pushed).collect::<Vec<_>>());
        assert_eq!(queue.into_iter().count() as u32, pushed + 1 - next);
    }

    #[test]
    fn acknowledgements() {
        const MAX: u32 = u32::MAX;
        check(0, 5, &[0, 3, 3, 5], &[Ok(0), Ok(3), Ok(0), Ok(2)]);
        // XEP-0198 6: more than were sent. The numbers are those of its example.
        check(0, 8, &[10, 8], &[Err((10, 8)), Ok(8)]);
        check(0, 0, &[1, 0], &[Err((1, 0)), Ok(0)]);
        // A lower count than before.
        check(0, 5, &[4, 3, 5], &[Ok(4), Err((3, 5)), Ok(1)]);
        check(7, 2, &[6, 0, 9], &[Err((6, 9)), Err((0, 9)), Ok(2)]);
        // XEP-0198 4: from 2^32 - 1 back to 0.
        check(MAX - 1, 4, &[MAX, 0, 1, 2], &[Ok(1), Ok(1), Ok(1), Ok(1)]);
        check(MAX - 1, 4, &[1, MAX, 3, 2], &[Ok(3), Err((MAX, 2)), Err((3, 2)), Ok(1)]);
        check(MAX, 1, &[1, 0], &[Err((1, 0)), Ok(1)]);
    }

    #[test]
    fn counters() {
        assert_eq!(StanzaCounter(u32::MAX).next(), StanzaCounter(0));
        assert_eq!(StanzaCounter(3).since(StanzaCounter(u32::MAX)), 4);
        for (text, expected) in
            [("0", Some(0)), ("4294967295", Some(u32::MAX)), ("4294967296", None), ("-1", None), ("", None)]
        {
            assert_eq!(text.parse::<StanzaCounter>().ok(), expected.map(StanzaCounter), "{text}");
        }
    }
}
