//! What a member remembers between rounds. Losing it costs only reads of the store.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use super::Report;
use super::limits::MEMORY_TIME;

/// The enabled accounts of a domain that agreed with the directory: their localparts, and the ids of their people.
#[derive(Debug)]
pub(super) struct Settled {
    pub(super) ids: HashMap<String, Option<String>>,
    /// When all accounts were last read.
    since: Instant,
}

impl Default for Settled {
    fn default() -> Self {
        Self { ids: HashMap::new(), since: Instant::now() }
    }
}

/// See the module.
#[derive(Debug, Default)]
pub struct Directories {
    settled: Mutex<HashMap<String, Settled>>,
    changes: [AtomicU64; 3],
}

impl Directories {
    /// The accounts that this member's rounds have changed, by the kind of change.
    pub fn changes(&self) -> impl Iterator<Item = (&'static str, u64)> {
        let counts = self.changes.iter().map(|count| count.load(Ordering::Relaxed));
        ["created", "enabled", "disabled"].into_iter().zip(counts)
    }

    pub(super) fn count(&self, report: &Report) {
        for (count, names) in self.changes.iter().zip([&report.created, &report.enabled, &report.disabled]) {
            count.fetch_add(names.count, Ordering::Relaxed);
        }
    }

    pub(super) fn take(&self, domain: &str) -> Settled {
        let mut settled = self.lock();
        settled.retain(|_, settled| settled.since.elapsed() < MEMORY_TIME);
        settled.remove(domain).unwrap_or_default()
    }

    pub(super) fn keep(&self, domain: &str, settled: Settled) {
        self.lock().insert(domain.to_owned(), settled);
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<String, Settled>> {
        self.settled.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
