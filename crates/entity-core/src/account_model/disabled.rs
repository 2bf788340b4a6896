//! The record of a disabled account.

use crate::stored;
use serde::{Deserialize, Serialize};

/// The key of the record, in the collection `state`. An account without it is enabled.
pub const DISABLED: &str = "disabled";

/// When and why the account was disabled.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct DisabledRecord {
    v: u8,
    /// Milliseconds since 1970 UTC.
    pub since: u64,
    /// The reason that the person is shown.
    pub reason: Option<Box<str>>,
    /// See [`Self::cause`]. 0.4.0 does not store it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    cause: Option<DisableCause>,
    /// `None` for an operator.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by: Option<DisabledBy>,
    /// Set if the account is deleted, and can still be restored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deletion: Option<PendingDeletion>,
}

/// Why an account is disabled, from the mildest cause to the gravest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DisableCause {
    /// The person has left, and may come back with others.
    Left,
    /// Somebody has decided to keep this person out for now.
    Suspended,
    /// The person is banned.
    Banned,
}

impl DisableCause {
    /// The cause of a disabling that names none.
    pub fn default_for(reason: Option<&str>) -> Self {
        if reason.is_some() { Self::Suspended } else { Self::Left }
    }

    /// Its name in stored records, between members and in exports.
    pub fn name(self) -> &'static str {
        match self {
            Self::Left => "left",
            Self::Suspended => "suspended",
            Self::Banned => "banned",
        }
    }

    /// The cause with this [name](Self::name).
    pub fn from_name(name: &str) -> Option<Self> {
        [Self::Left, Self::Suspended, Self::Banned].into_iter().find(|cause| cause.name() == name)
    }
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
    pub fn new(since: u64, cause: DisableCause, reason: Option<&str>, by: Option<DisabledBy>) -> Self {
        Self { v: 1, since, reason: reason.map(Into::into), cause: Some(cause), by, deletion: None }
    }

    /// Why the account is disabled. 0.4.0 has stored a ban without a reason as it has stored a leaver.
    pub fn cause(&self) -> DisableCause {
        match (self.cause, self.by) {
            (Some(cause), _) => cause,
            (None, Some(_)) => DisableCause::Suspended,
            (None, None) if self.is_only_deleted() => DisableCause::Left,
            (None, None) => DisableCause::default_for(self.reason.as_deref()),
        }
    }

    /// True if the account is disabled only because it is deleted.
    pub fn is_only_deleted(&self) -> bool {
        self.deletion.is_some_and(|deletion| !deletion.stays_disabled)
    }

    /// The record after the account is disabled again, with the record `later`. It has the graver cause, and the later
    /// reason if there is one. A reason for leaving does not replace that of a suspension or a ban.
    pub fn merged_with(&self, later: Self) -> Self {
        let deletion = self.deletion.map(|deletion| PendingDeletion { stays_disabled: true, ..deletion });
        let mut merged = Self { since: self.since, deletion, ..later };
        if self.is_only_deleted() {
            return merged;
        }
        let is_only_leaving = merged.cause() == DisableCause::Left && self.cause() > DisableCause::Left;
        if merged.reason.is_none() || is_only_leaving {
            merged.reason.clone_from(&self.reason);
        }
        merged.cause = Some(merged.cause().max(self.cause()));
        merged
    }

    /// True if a login provider can enable the account. It cannot restore a deleted one.
    pub fn is_by_provider(&self) -> bool {
        self.by.is_some() && self.deletion.is_none()
    }

    /// Reads the record. The account is suspended if the record cannot be read.
    pub fn recover(value: &[u8]) -> Self {
        stored::decode(value).unwrap_or(Self::new(0, DisableCause::Suspended, None, None))
    }
}

#[cfg(test)]
mod tests {
    use super::DisableCause::{Banned, Left, Suspended};
    use super::*;

    #[test]
    fn later_disabling_never_lowers_the_cause_or_drops_the_reason() {
        for (earlier, later, expected) in [
            ((Suspended, Some("first")), (Left, None), (Suspended, Some("first"))),
            ((Suspended, Some("first")), (Left, Some("second")), (Suspended, Some("first"))),
            ((Suspended, Some("first")), (Suspended, Some("second")), (Suspended, Some("second"))),
            ((Suspended, Some("first")), (Banned, None), (Banned, Some("first"))),
            ((Banned, None), (Suspended, Some("second")), (Banned, Some("second"))),
            ((Banned, Some("first")), (Suspended, Some("second")), (Banned, Some("second"))),
            ((Banned, None), (Left, Some("second")), (Banned, None)),
            ((Left, Some("first")), (Left, Some("second")), (Left, Some("second"))),
            ((Left, None), (Suspended, Some("second")), (Suspended, Some("second"))),
        ] {
            let record = |since, (cause, reason)| DisabledRecord::new(since, cause, reason, None);
            let merged = record(1, earlier).merged_with(record(2, later));
            assert_eq!((merged.cause(), merged.reason.as_deref()), expected, "{earlier:?}, then {later:?}");
            assert_eq!(merged.since, 1);
        }
    }

    #[test]
    fn record_of_0_4_0_has_a_cause() {
        let deletion = r#""deletion":{"at":1,"erase_at":2,"stays_disabled":false}"#;
        for (fields, expected) in [
            (r#""reason":null"#, Left),
            (r#""reason":"Safeguarding""#, Suspended),
            (r#""reason":null,"by":"provider""#, Suspended),
            (&format!(r#""reason":"the account was deleted",{deletion}"#), Left),
        ] {
            let record = DisabledRecord::recover(format!(r#"{{"v":1,"since":1,{fields}}}"#).as_bytes());
            assert_eq!((record.since, record.cause()), (1, expected), "{fields}");
        }
    }
}
