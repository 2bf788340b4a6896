//! Decides whether an account may act now. Its entity and every entry point that bypasses the entity check here.
//!
//! A *grant* lets somebody act in the account's name without its password: a login to the console, an upload slot, an
//! invitation, a device's token. Disabling, a new password and another person at the provider end the account's
//! *generation*, and with it all earlier grants. So enabling the account again restores none of them. A grant names the
//! generation in which it was issued. Only one from 0.3.0 does not, and is judged by its time.

use super::CreationRecord;
use super::disabled::DISABLED;
use super::records::CREDENTIALS;
use super::records::collection::{ACCOUNT, STATE};
use super::removed::time_in;
use crate::DomainTable;
use serde::{Deserialize, Serialize};
use stentor_engine::{QueryResult, StoreQuery};
use stentor_upload::UploadSlot;

/// The name of the [`GenerationRecord`] in the collection `state`.
pub const GENERATION: &str = "generation";

/// The record that the end of a generation writes.
#[derive(Serialize, Deserialize)]
pub struct GenerationRecord {
    /// The version of the record's format.
    pub v: u8,
    /// [`AccountGeneration::since`] of the next generation.
    pub since: u64,
}

/// Names a generation of an account. Its parts are times, in milliseconds since 1970 UTC. But generations are compared
/// for equality, so it does not matter if the clock was wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccountGeneration {
    /// When the account was created. 0 if that is not on record.
    pub created: u64,
    /// When its previous generation ended. 0 in the first one.
    pub since: u64,
}

impl AccountGeneration {
    /// When the generation began.
    pub fn began_at(self) -> u64 {
        self.created.max(self.since)
    }

    /// The generation as one number, for an upload slot.
    pub fn number(self) -> u64 {
        self.created.wrapping_add(self.since)
    }
}

/// The store queries for the records that change when an account's generation ends, or its name gets a new account.
pub fn generation_queries() -> [StoreQuery; 2] {
    [StoreQuery::Record { collection: STATE, key: GENERATION.into() }, CreationRecord::query()]
}

/// Whether an account can be used.
#[derive(Clone, Copy, Debug)]
pub struct AccountStatus {
    /// False if it was removed, or never created.
    pub exists: bool,
    /// True if an operator, a ban or a provider has disabled it.
    pub is_disabled: bool,
    /// True if its domain is closed.
    pub is_closed: bool,
}

/// Why an account may not act.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InactiveAccountError {
    /// It does not exist.
    #[error("there is no such account")]
    Removed,
    /// It is disabled, or its domain is closed.
    #[error("the sender is disabled, or its domain is closed")]
    Disabled,
}

impl AccountStatus {
    /// The store queries for the account's status.
    pub fn queries() -> Vec<StoreQuery> {
        let records = [(ACCOUNT, CREDENTIALS), (STATE, DISABLED)];
        records.map(|(collection, key)| StoreQuery::Record { collection, key: key.into() }).to_vec()
    }

    /// Parses the query results. `None` if the store has failed.
    pub fn read(query_result: &[QueryResult], is_closed: bool) -> Option<Self> {
        let [QueryResult::Record(account), QueryResult::Record(disabled)] = query_result else { return None };
        Some(Self { exists: account.is_some(), is_disabled: disabled.is_some(), is_closed })
    }

    /// Checks that the account may log in, send and be woken.
    ///
    /// # Errors
    /// It may not.
    pub fn check_active(self) -> Result<(), InactiveAccountError> {
        match self {
            Self { exists: false, .. } => Err(InactiveAccountError::Removed),
            Self { is_disabled: false, is_closed: false, .. } => Ok(()),
            _ => Err(InactiveAccountError::Disabled),
        }
    }
}

/// Where and when an administrative role applies. It is part of the account's record [`ROLE`](super::records::ROLE).
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct RoleScope {
    /// The domain to which the role is limited. It need not be the account's own.
    pub domain: Option<String>,
    /// When the role was granted, in milliseconds since 1970 UTC.
    pub since: u64,
    /// The [generation](DomainTable::generation) of the domain at that time. 0.3.0 does not store it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub domain_generation: Option<u64>,
    /// When the role ends, because the token that granted it expires.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires: Option<u64>,
}

impl RoleScope {
    /// True if the role's domain was removed after the role was granted.
    pub fn is_for_removed_domain(&self, domains: &DomainTable) -> bool {
        self.domain
            .as_deref()
            .is_some_and(|domain| domains.has_generation_ended(domain, self.domain_generation, self.since))
    }

    /// True if the role has expired at `now`, or its domain was removed. Its record stays, but the account then
    /// counts as one without a role.
    pub fn has_ended(&self, domains: &DomainTable, now: u64) -> bool {
        self.expires.is_some_and(|expires| expires <= now) || self.is_for_removed_domain(domains)
    }
}

/// Why a user may not delete their own account.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SelfRemovalError {
    /// The settings of the domain forbid it.
    #[error("Only an administrator can delete accounts on this server.")]
    Forbidden,
    /// The account has an administrative role.
    #[error("This account has an administrative role. Have the role removed first.")]
    HasRole,
}

/// Checks that a user may delete their own account, in an app or on the account page.
///
/// Both need only the password. So an account with a role is refused: it may have a second factor, or be the last
/// administrator.
///
/// # Errors
/// The user may not.
pub fn check_self_removal(users_may_delete: bool, has_role: bool) -> Result<(), SelfRemovalError> {
    if !users_may_delete {
        return Err(SelfRemovalError::Forbidden);
    }
    if has_role {
        return Err(SelfRemovalError::HasRole);
    }
    Ok(())
}

/// An account's status and generation, as stored.
#[derive(Clone, Copy, Debug)]
pub struct GrantValidity {
    /// The account's status.
    pub status: AccountStatus,
    /// Its current generation.
    pub generation: AccountGeneration,
}

impl GrantValidity {
    /// The store queries for the account's status and generation.
    pub fn queries() -> Vec<StoreQuery> {
        AccountStatus::queries().into_iter().chain(generation_queries()).collect()
    }

    /// Parses the query results. `None` if the store has failed.
    pub fn read(query_result: &[QueryResult], is_closed: bool) -> Option<Self> {
        let [status @ .., QueryResult::Record(generation), QueryResult::Record(created)] = query_result
        else {
            return None;
        };
        let generation = AccountGeneration {
            created: CreationRecord::time_of(created.as_ref()),
            since: generation.as_ref().and_then(|record| time_in(record, "since")).unwrap_or(0),
        };
        Some(Self { status: AccountStatus::read(status, is_closed)?, generation })
    }

    /// True if an upload slot of the account is still valid.
    pub fn is_slot_valid(self, slot: &UploadSlot) -> bool {
        let is_current = slot.is_of_generation(self.generation.number());
        self.status.check_active().is_ok() && is_current.unwrap_or(slot.issued_at >= self.generation.since)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slot_is_judged_by_its_generation_or_else_by_its_time() {
        let status = AccountStatus { exists: true, is_disabled: false, is_closed: false };
        let current = AccountGeneration { created: 100, since: 500 };
        let earlier = AccountGeneration { created: 100, since: 0 };
        let namesake = AccountGeneration { created: 50, since: 500 };
        for (generation, issued_at, expected) in [
            (Some(current), 400, true),
            (Some(earlier), 600, false),
            (Some(namesake), 600, false),
            (None, 600, true),
            (None, 400, false),
        ] {
            let number = UploadSlot::number(u64::MAX, 1, generation.map(AccountGeneration::number));
            let slot = UploadSlot { account: "a@b".into(), bytes: 1, issued_at, number };
            let is_valid = GrantValidity { status, generation: current }.is_slot_valid(&slot);
            assert_eq!(is_valid, expected, "{generation:?} at {issued_at}");
        }
    }
}
