//! Metrics of LDAP synchronization.

use std::sync::atomic::{AtomicU64, Ordering};

use stentor_http::Metric;
use stentor_logins::LdapProvider;

use super::LdapSyncReport;

/// The accounts that this member's rounds have created, enabled and disabled.
#[derive(Debug, Default)]
pub(crate) struct LdapSyncCounters([AtomicU64; 3]);

impl LdapSyncCounters {
    /// Returns the LDAP metrics, or an empty list if no directory is configured.
    pub(crate) fn metrics<'a>(&self, directories: impl Iterator<Item = &'a LdapProvider>) -> Vec<Metric> {
        let Some(down) = directories.map(LdapProvider::servers_down).reduce(|sum, down| sum + down) else {
            return Vec::new();
        };
        let counts = self.0.iter().map(|count| count.load(Ordering::Relaxed));
        let changes = ["created", "enabled", "disabled"].into_iter().zip(counts);
        let failed = "LDAP servers whose last request failed";
        let changed = "Accounts that were changed by an LDAP sync";
        vec![
            Metric::gauge("stentor_ldap_servers_down", failed, down as f64),
            Metric::counters("stentor_ldap_changes_total", changed, "change", changes),
        ]
    }

    pub(super) fn record(&self, report: &LdapSyncReport) {
        for (count, names) in self.0.iter().zip([&report.created, &report.enabled, &report.disabled]) {
            count.fetch_add(names.count, Ordering::Relaxed);
        }
    }
}
