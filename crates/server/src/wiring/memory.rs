//! The metric that shows what holds the memory. It is computed from counts that exist anyway, when it is requested.

use stentor_http::{Metric, MetricKind};
use stentor_store::StoreMemory;

use crate::process::ResidentMemory;

/// The memory of an idle client with TLS, as in `docs/benchmarks.md`, less that of its account.
const CONNECTION_BYTES: u64 = 13_000;
/// The measured memory of a loaded account with ten contacts.
const ENTITY_BYTES: u64 = 4_000;

/// The counts from which the memory of each holder is computed.
pub(super) struct MemoryHolders {
    pub(super) connections: usize,
    pub(super) entities: usize,
    pub(super) store: StoreMemory,
    /// The bytes that other members have not acknowledged.
    pub(super) link_bytes: usize,
    /// `None` if the system does not report it.
    pub(super) resident: Option<ResidentMemory>,
}

impl MemoryHolders {
    pub(super) fn metric(&self) -> Metric {
        let sample = |(holder, bytes): (&str, u64)| (vec![("holder", holder.to_owned())], bytes as f64);
        Metric {
            name: "stentor_memory_bytes",
            help: "Memory by what holds it; that of sessions and entities is estimated from their number",
            kind: MetricKind::Gauge,
            samples: self.bytes_by_holder().into_iter().map(sample).collect(),
        }
    }

    fn bytes_by_holder(&self) -> Vec<(&'static str, u64)> {
        let mut holders = vec![
            ("sessions", self.connections as u64 * CONNECTION_BYTES),
            ("entities", self.entities as u64 * ENTITY_BYTES),
            ("caches", self.store.cache_bytes),
            ("memtables", self.store.memtable_bytes),
            ("queues", self.store.queue_bytes + self.link_bytes as u64),
        ];
        if let Some(resident) = &self.resident {
            let attributed: u64 = holders.iter().map(|(_, bytes)| bytes).sum();
            holders.push(("other", resident.anonymous_bytes.saturating_sub(attributed)));
            holders.push(("program", resident.file_bytes));
        }
        holders
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn holders(resident: Option<ResidentMemory>) -> Vec<(&'static str, u64)> {
        let store = StoreMemory { cache_bytes: 100, memtable_bytes: 20, queue_bytes: 3 };
        MemoryHolders { connections: 2, entities: 1, store, link_bytes: 4, resident }.bytes_by_holder()
    }

    #[test]
    fn holders_add_up_to_the_resident_memory() {
        let holders = holders(Some(ResidentMemory { anonymous_bytes: 1_000_000, file_bytes: 5_000 }));
        assert_eq!(holders.iter().map(|(_, bytes)| bytes).sum::<u64>(), 1_005_000);
        assert!(holders.contains(&("queues", 7)), "{holders:?}");
    }

    #[test]
    fn remainder_is_never_negative_or_guessed() {
        let overestimated = holders(Some(ResidentMemory { anonymous_bytes: 1, file_bytes: 0 }));
        assert!(overestimated.contains(&("other", 0)), "{overestimated:?}");
        assert!(holders(None).iter().all(|(holder, _)| *holder != "other"));
    }
}
