//! Synchronizes the accounts and groups of a domain with its LDAP directory, in rounds.
//!
//! A round lists the directory, compares it with the store, and sends requests only to the accounts that differ. It
//! deletes no account and no group: what the listing lacks becomes dormant.
//! Each step is idempotent, so the next round, on any member, completes an interrupted one.

mod accounts;
mod groups;
mod health;
mod hold;
mod limits;
mod matching;
mod members;
mod metrics;
mod newcomers;
mod plan;
mod report;
mod round;

pub(crate) use health::HEALTH;
pub(super) use metrics::LdapSyncCounters;
pub(super) use newcomers::NewcomerListing;
pub(crate) use report::erase;
pub use report::{LdapSyncReport, TruncatedNameList};
pub(super) use round::sync_domains;
pub use round::{LdapSyncOptions, LdapSyncRound};
