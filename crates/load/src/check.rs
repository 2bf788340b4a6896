//! Tags each stanza with an identity, and uses it to find stanzas that were lost, duplicated or out of order.

use std::collections::BTreeSet;
use std::fmt;

/// The identity of a stanza: the run, the sending client, the number of its stream, and the number of the stanza.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct StanzaTag {
    /// A random number for each run. So a stanza that an earlier run left in a queue is not counted in this run.
    pub(crate) run: u32,
    pub(crate) sender: u32,
    pub(crate) stream: u32,
    /// The number of the stanza, from 0, within the same run, sender and stream.
    pub(crate) n: u64,
}

impl fmt::Display for StanzaTag {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { run, sender, stream, n } = self;
        write!(out, "load-{run:08x}-{sender}-{stream}-{n}")
    }
}

impl StanzaTag {
    /// Parses the text that `Display` writes. `None` for any other text.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let mut fields = text.strip_prefix("load-")?.split('-');
        let identity = Self {
            run: u32::from_str_radix(fields.next()?, 16).ok()?,
            sender: fields.next()?.parse().ok()?,
            stream: fields.next()?.parse().ok()?,
            n: fields.next()?.parse().ok()?,
        };
        fields.next().is_none().then_some(identity)
    }
}

/// How an arrived stanza fits into its sender's sequence.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ArrivalOrder {
    /// It arrived for the first time, and none with a higher number had arrived. Numbers before it may be missing.
    InOrder,
    /// It arrived for the first time, but after one with a higher number.
    OutOfOrder,
    /// It had already arrived.
    Duplicate,
    /// It was never sent.
    NeverSent,
}

/// The stanzas of one sender's stream that arrived at one receiver. Only the missing numbers are stored.
#[derive(Debug, Default)]
pub(crate) struct SequenceTracker {
    next: u64,
    missing: BTreeSet<u64>,
    /// The number of stanzas that arrived. A duplicated one counts once.
    received: u64,
}

impl SequenceTracker {
    /// Records the arrival of stanza number `n`. `sent` is the number of stanzas sent so far.
    pub(crate) fn record(&mut self, n: u64, sent: u64) -> ArrivalOrder {
        let arrival = match n {
            n if n >= sent => return ArrivalOrder::NeverSent,
            n if n >= self.next => {
                self.missing.extend(self.next..n);
                self.next = n + 1;
                ArrivalOrder::InOrder
            }
            n if self.missing.remove(&n) => ArrivalOrder::OutOfOrder,
            _ => return ArrivalOrder::Duplicate,
        };
        self.received += 1;
        arrival
    }

    /// The sequence numbers below `sent` that did not arrive, in ascending order.
    pub(crate) fn missing(&self, sent: u64) -> impl Iterator<Item = u64> {
        self.missing.iter().copied().chain(self.next..sent)
    }

    /// The number of messages that did not arrive, though a later one did.
    pub(crate) fn gaps(&self) -> u64 {
        self.missing.len() as u64
    }

    /// Returns how many of the `sent` stanzas did not arrive.
    pub(crate) fn lost(&self, sent: u64) -> u64 {
        sent.saturating_sub(self.received)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks the counts after these arrivals: (lost, duplicates, out of order, never sent).
    fn check(arrivals: &[u64], sent: u64, expected: (u64, u64, u64, u64)) {
        let mut tracker = SequenceTracker::default();
        let mut duplicates = 0;
        let mut out_of_order = 0;
        let mut never_sent = 0;
        for n in arrivals {
            match tracker.record(*n, sent) {
                ArrivalOrder::InOrder => {}
                ArrivalOrder::OutOfOrder => out_of_order += 1,
                ArrivalOrder::Duplicate => duplicates += 1,
                ArrivalOrder::NeverSent => never_sent += 1,
            }
        }
        assert_eq!(
            (tracker.lost(sent), duplicates, out_of_order, never_sent),
            expected,
            "{arrivals:?} of {sent}"
        );
        assert_eq!(tracker.missing(sent).count() as u64, expected.0);
    }

    #[test]
    fn injected_faults_are_counted() {
        check(&[0, 1, 2, 3], 4, (0, 0, 0, 0));
        check(&[], 0, (0, 0, 0, 0));
        check(&[], 3, (3, 0, 0, 0));
        check(&[0, 2, 3], 4, (1, 0, 0, 0));
        check(&[0, 1], 4, (2, 0, 0, 0));
        check(&[1, 2, 3], 4, (1, 0, 0, 0));
        check(&[0, 1, 1, 2, 3], 4, (0, 1, 0, 0));
        check(&[0, 1, 2, 3, 0, 0], 4, (0, 2, 0, 0));
        check(&[0, 2, 1, 3], 4, (0, 0, 1, 0));
        check(&[3, 2, 1, 0], 4, (0, 0, 3, 0));
        check(&[0, 2, 1, 1, 2, 3], 5, (1, 2, 1, 0));
        check(&[0, 4, 1_000_000_000_000], 4, (3, 0, 0, 2));
    }

    #[test]
    fn stanza_tags_round_trip() {
        let stanza_tag = StanzaTag { run: 0xab, sender: 7, stream: 1, n: u64::MAX };
        assert_eq!(stanza_tag.to_string(), "load-000000ab-7-1-18446744073709551615");
        assert_eq!(StanzaTag::parse(&stanza_tag.to_string()), Some(stanza_tag));
        for text in
            ["", "load-", "load-0-1-2", "load-0-1-2-3-4", "load-g-1-2-3", "x-0-1-2-3", "load-0-1-2--3"]
        {
            assert_eq!(StanzaTag::parse(text), None, "{text}");
        }
    }
}
