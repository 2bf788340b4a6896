//! The messages of a mesh that have not reached all their devices yet.

use std::collections::HashMap;
use std::time::{Duration, Instant};

/// A set of the devices of a mesh. Bit `n` stands for the device with index `n`.
pub(super) type DeviceSet = u32;

/// A message that some devices still lack.
#[derive(Debug)]
pub(super) struct PendingMessage {
    /// The encrypted text, in Base64.
    pub(super) payload: String,
    pub(super) sent_at: Instant,
    pub(super) missing: DeviceSet,
    /// The devices that were connected when it was sent. Only they measure a latency.
    pub(super) connected: DeviceSet,
    /// The devices of which the first to get the message sends a receipt.
    pub(super) receipt_from: DeviceSet,
    /// The bare JID of the sender.
    pub(super) sender: String,
}

/// The first arrival of a message at a device.
#[derive(Debug)]
pub(super) struct FirstArrival {
    pub(super) is_intact: bool,
    pub(super) latency: Option<Duration>,
    /// The address to which the device must send a receipt.
    pub(super) receipt_to: Option<String>,
}

/// The pending messages, by their origin IDs.
#[derive(Debug, Default)]
pub(super) struct MessageLedger(HashMap<String, PendingMessage>);

impl MessageLedger {
    pub(super) fn insert(&mut self, id: String, message: PendingMessage) {
        self.0.insert(id, message);
    }

    pub(super) fn contains(&self, id: &str) -> bool {
        self.0.contains_key(id)
    }

    /// Records an arrival. `None` if the device does not lack this message. That is no fault: a message may come both
    /// from the archive and from the offline queue, and clients drop the second copy.
    pub(super) fn record_arrival(&mut self, id: &str, device: usize, payload: &str) -> Option<FirstArrival> {
        let bit: DeviceSet = 1 << device;
        let message = self.0.get_mut(id)?;
        if message.missing & bit == 0 {
            return None;
        }
        message.missing &= !bit;
        let mut receipt_to = None;
        if message.receipt_from & bit != 0 {
            message.receipt_from = 0;
            receipt_to = Some(message.sender.clone());
        }
        let latency = (message.connected & bit != 0).then(|| message.sent_at.elapsed());
        let arrival = FirstArrival { is_intact: message.payload == payload, latency, receipt_to };
        if message.missing == 0 {
            self.0.remove(id);
        }
        Some(arrival)
    }

    /// The number of deliveries that these devices still lack.
    pub(super) fn missing_at(&self, devices: DeviceSet) -> u64 {
        self.0.values().map(|message| u64::from((message.missing & devices).count_ones())).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn message_is_pending_until_each_device_has_it() {
        let mut ledger = MessageLedger::default();
        let message = PendingMessage {
            payload: "text".to_owned(),
            sent_at: Instant::now(),
            missing: 0b1110,
            connected: 0b0111,
            receipt_from: 0b1100,
            sender: "a@example.org".to_owned(),
        };
        ledger.insert("id".to_owned(), message);
        assert_eq!(ledger.missing_at(0b0111), 2);

        let carbon = ledger.record_arrival("id", 1, "text").unwrap();
        assert!(carbon.is_intact && carbon.latency.is_some() && carbon.receipt_to.is_none());
        let first = ledger.record_arrival("id", 2, "text").unwrap();
        assert_eq!(first.receipt_to.as_deref(), Some("a@example.org"));
        assert!(ledger.record_arrival("id", 2, "text").is_none());
        assert_eq!(ledger.missing_at(DeviceSet::MAX), 1);

        let late = ledger.record_arrival("id", 3, "changed").unwrap();
        assert!(!late.is_intact && late.latency.is_none() && late.receipt_to.is_none());
        assert!(!ledger.contains("id"));
    }
}
