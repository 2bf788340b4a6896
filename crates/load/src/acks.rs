//! The counters of stream management (XEP-0198 4). They count modulo 2^32.

/// The numbers of stanzas since `<enabled/>`.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct AckCounters {
    sent: u32,
    acknowledged: u32,
    received: u32,
    /// Stanzas sent since the last `<r/>`.
    sent_since_request: u32,
}

impl AckCounters {
    pub(crate) fn record_sent(&mut self) {
        self.sent = self.sent.wrapping_add(1);
        self.sent_since_request += 1;
    }

    /// Returns whether the client must send an `<r/>`: once `stanzas` stanzas were sent since the last one. The
    /// caller then sends it.
    pub(crate) fn take_ack_due(&mut self, stanzas: u32) -> bool {
        let is_due = self.sent_since_request >= stanzas;
        if is_due {
            self.sent_since_request = 0;
        }
        is_due
    }

    /// Records the `h` of the server's `<a/>`.
    pub(crate) fn record_acknowledged(&mut self, h: u32) {
        self.acknowledged = h;
    }

    /// Returns whether `h` is possible: not less than the server acknowledged before, and not more than was sent.
    pub(crate) fn is_valid_h(&self, h: u32) -> bool {
        h.wrapping_sub(self.acknowledged) <= self.unacknowledged()
    }

    /// The number of stanzas that were sent and not acknowledged.
    pub(crate) fn unacknowledged(&self) -> u32 {
        self.sent.wrapping_sub(self.acknowledged)
    }

    /// The number of stanzas sent.
    pub(crate) fn sent(&self) -> u32 {
        self.sent
    }

    pub(crate) fn reset_received(&mut self) {
        self.received = 0;
    }

    pub(crate) fn record_received(&mut self) {
        self.received = self.received.wrapping_add(1);
    }

    /// The number of stanzas received: the `h` of the client's own `<a/>`.
    pub(crate) fn received(&self) -> u32 {
        self.received
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn acknowledgement_is_due_after_n_stanzas() {
        for (every, expected) in [(3, [false, false, true, false]), (1, [true; 4])] {
            let mut counters = AckCounters::default();
            let found = [(); 4].map(|()| {
                counters.record_sent();
                counters.take_ack_due(every)
            });
            assert_eq!(found, expected, "every {every}");
        }
    }

    #[test]
    fn counts_wrap() {
        let mut counters =
            AckCounters { sent: u32::MAX, acknowledged: u32::MAX, received: u32::MAX, sent_since_request: 0 };
        assert_eq!(counters.unacknowledged(), 0);
        counters.record_sent();
        counters.record_received();
        assert_eq!((counters.unacknowledged(), counters.received()), (1, 0));
        counters.record_acknowledged(0);
        assert_eq!(counters.unacknowledged(), 0);
    }
}
