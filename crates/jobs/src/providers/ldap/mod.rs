//! Makes the accounts and groups of a domain follow its LDAP directory, in rounds.
//!
//! A round lists the directory, compares it with the store, and asks only the accounts that differ. It deletes no
//! account. Each step is safe to repeat, so the next round completes one that was cut short, on whichever member.

mod accounts;
mod groups;
mod limits;
mod matching;
mod metrics;
mod plan;
mod report;
mod round;

pub(super) use metrics::LdapSyncCounters;
pub(crate) use report::erase;
pub use report::{LdapSyncReport, TruncatedNameList};
pub(super) use round::sync_domains;
pub use round::{LdapSyncOptions, LdapSyncRound};
