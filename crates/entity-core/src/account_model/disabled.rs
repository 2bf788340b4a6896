//! The record of a disabled account.

use crate::stored;
use serde::{Deserialize, Serialize};

/// The key of the record, in the collection `state`. An account without it is enabled.
pub const DISABLED: &str = "disabled";

/// When and why the account was disabled.
#[derive(Debug, Serialize, Deserialize)]
pub struct DisabledRecord {
    v: u8,
    /// Milliseconds since 1970 UTC.
    pub since: u64,
    /// The reason that the person is shown.
    pub reason: Option<Box<str>>,
    /// `None` for an operator.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by: Option<DisabledBy>,
    /// Set if the account is deleted, and can still be restored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deletion: Option<PendingDeletion>,
}

/// A deletion that can still be undone. Times are in milliseconds since 1970 UTC.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct PendingDeletion {
    /// When the account was deleted.
    pub at: u64,
    /// When the account is erased. It is fixed at the deletion, so that no later setting shortens the promised time.
    pub erase_at: u64,
    /// True if the account is also disabled for another reason, and so stays disabled when it is restored.
    pub stays_disabled: bool,
}

/// The reason for which a login provider has disabled an account.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DisabledBy {
    /// The login provider no longer admits the person.
    Provider,
    /// The login provider has given the name to another person.
    OtherPerson,
}

impl DisabledRecord {
    /// The record of an account that has been disabled since the time `since`.
    pub fn new(since: u64, reason: Option<&str>, by: Option<DisabledBy>) -> Self {
        Self { v: 1, since, reason: reason.map(Into::into), by, deletion: None }
    }

    /// True if a login provider can enable the account. It cannot restore a deleted one.
    pub fn is_suspension(&self) -> bool {
        self.by.is_some() && self.deletion.is_none()
    }

    /// Reads the record. The account is disabled even if the record cannot be read.
    pub fn recover(value: &[u8]) -> Self {
        stored::decode(value).unwrap_or(Self::new(0, None, None))
    }
}
