//! Decides whether an account may act now. Its entity and every entry point that bypasses the entity check here.
//!
//! A *grant* lets somebody act in the account's name without its password: a login to the console, an upload slot, an
//! invitation, a device's token. Disabling, a new password and another person at the provider end the account's
//! *generation*, and with it all earlier grants. So enabling the account again restores none of them.

use super::disabled::DISABLED;
use super::records::CREDENTIALS;
use super::records::collection::{ACCOUNT, STATE};
use crate::{DomainTable, stored};
use serde::{Deserialize, Serialize};
use stentor_engine::{QueryResult, StoreQuery};

/// The record of [`AccountGeneration`] in the collection `state`.
pub const GENERATION: &str = "generation";

/// When the account's generation began, in milliseconds since 1970 UTC. It is a time and not a counter, because grants
/// already have a timestamp.
#[derive(Serialize, Deserialize)]
pub struct AccountGeneration {
    /// The version of the record's format.
    pub v: u8,
    /// The time, in milliseconds since 1970 UTC.
    pub since: u64,
}

/// The store queries for the records that change when an account's generation ends, or its name gets a new account.
pub fn generation_queries() -> [StoreQuery; 2] {
    [GENERATION, "created"].map(|key| StoreQuery::Record { collection: STATE, key: key.into() })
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
    /// When the role ends, because the token that granted it expires.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires: Option<u64>,
}

impl RoleScope {
    /// True if the role's domain was removed after the role was granted.
    pub fn is_for_removed_domain(&self, domains: &DomainTable) -> bool {
        self.domain.as_deref().is_some_and(|domain| domains.is_removed_since(domain, self.since))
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
    since: u64,
}

impl GrantValidity {
    /// The store queries for the account's status and generation.
    pub fn queries() -> Vec<StoreQuery> {
        let records = [(ACCOUNT, CREDENTIALS), (STATE, DISABLED), (STATE, GENERATION)];
        records.map(|(collection, key)| StoreQuery::Record { collection, key: key.into() }).to_vec()
    }

    /// Parses the query results. `None` if the store has failed.
    pub fn read(query_result: &[QueryResult], is_closed: bool) -> Option<Self> {
        let [QueryResult::Record(account), QueryResult::Record(disabled), QueryResult::Record(generation)] =
            query_result
        else {
            return None;
        };
        let generation =
            generation.as_ref().and_then(|record| stored::decode::<AccountGeneration>(&record.value));
        let status = AccountStatus { exists: account.is_some(), is_disabled: disabled.is_some(), is_closed };
        Some(Self { status, since: generation.map_or(0, |generation| generation.since) })
    }

    /// True if a grant that was issued at this time is still valid.
    pub fn is_valid(self, granted_at: u64) -> bool {
        self.status.check_active().is_ok() && granted_at >= self.since
    }
}
