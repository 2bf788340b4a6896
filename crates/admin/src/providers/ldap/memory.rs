//! What a member remembers between rounds. Losing it costs only reads of the store.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use stentor_http::{Kind, Metric};
use stentor_logins::Ldap;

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
pub(crate) struct Directories {
    settled: Mutex<HashMap<String, Settled>>,
    changes: [AtomicU64; 3],
}

impl Directories {
    /// None without a directory.
    pub(crate) fn metrics<'a>(&self, directories: impl Iterator<Item = &'a Ldap>) -> Vec<Metric> {
        let Some(down) = directories.map(Ldap::servers_down).reduce(|sum, down| sum + down) else {
            return Vec::new();
        };
        let changes = ["created", "enabled", "disabled"].into_iter().zip(&self.changes);
        let sample = |(change, count): (&str, &AtomicU64)| {
            (Some(("change", change.to_owned())), count.load(Ordering::Relaxed) as f64)
        };
        vec![
            Metric::gauge(
                "stentor_ldap_servers_down",
                "LDAP servers whose last question has failed",
                down as f64,
            ),
            Metric {
                name: "stentor_ldap_changes_total",
                help: "Accounts that were changed to follow a directory",
                kind: Kind::Counter,
                samples: changes.map(sample).collect(),
            },
        ]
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
