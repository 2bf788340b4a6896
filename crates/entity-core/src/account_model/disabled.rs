//! The record of a disabled account.

use crate::stored;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use std::fmt;

/// The key of the record, in the collection `state`. An account without it is enabled.
pub const DISABLED: &str = "disabled";

/// The reason that is shown for a deleted account that can still be restored.
pub const DELETED_REASON: &str = "the account was deleted";

/// When and why the account was disabled. Its causes and its deletion are independent: each is lifted by itself.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(from = "StoredDisabledRecord", into = "StoredDisabledRecord")]
pub struct DisabledRecord {
    /// Milliseconds since 1970 UTC.
    pub since: u64,
    /// Operators' come first, and the gravest of them first. A login provider has at most one.
    disablings: Vec<Disabling>,
    /// Set if the account is deleted, and can still be restored.
    pub deletion: Option<PendingDeletion>,
}

/// One cause for which an account is disabled.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Disabling {
    /// The cause.
    pub cause: DisableCause,
    /// The reason that the person is shown.
    pub reason: Option<Box<str>>,
    /// `None` for an operator.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by: Option<DisabledBy>,
    /// True if only an import has set it, so that a further run may lift it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_imported: bool,
}

impl Disabling {
    /// An operator's disabling.
    pub fn new(cause: DisableCause, reason: Option<&str>) -> Self {
        Self { cause, reason: reason.map(Into::into), by: None, is_imported: false }
    }

    /// Its cause, unless it is a login provider's.
    pub fn operator_cause(&self) -> Option<DisableCause> {
        self.by.is_none().then_some(self.cause)
    }
}

/// Why an account is disabled, from the mildest cause to the gravest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum DisableCause {
    /// The person has left, and may come back with others.
    Left,
    /// The person is kept out until somebody decides otherwise.
    Suspended,
    /// The person is banned.
    Banned,
}

impl DisableCause {
    /// All causes.
    pub const ALL: [Self; 3] = [Self::Left, Self::Suspended, Self::Banned];

    /// The cause that a record of 0.4.0 or an export of 0.5.0 stands for if it names none.
    pub fn of_unnamed(reason: Option<&str>) -> Self {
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
        Self::ALL.into_iter().find(|cause| cause.name() == name)
    }

    /// The cause with its reason, such as `suspended for “spam”`.
    pub fn describe(self, reason: Option<&str>) -> String {
        match reason {
            Some(reason) => format!("{self} for “{reason:.80}”"),
            None => self.to_string(),
        }
    }
}

impl fmt::Display for DisableCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// A deletion that can still be undone. Times are in milliseconds since 1970 UTC.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct PendingDeletion {
    /// When the account was deleted.
    pub at: u64,
    /// When the account is erased. It is fixed at the deletion, so that no later setting shortens the promised time.
    pub erase_at: u64,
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
    /// A record that has no cause yet.
    pub fn new(since: u64) -> Self {
        Self { since, disablings: Vec::new(), deletion: None }
    }

    /// Its causes: those of operators from the gravest down, and then that of a login provider.
    pub fn disablings(&self) -> &[Disabling] {
        &self.disablings
    }

    /// The disabling that lists show. An account that is only deleted counts as a leaver.
    pub fn gravest(&self) -> Disabling {
        let deleted = || Disabling::new(DisableCause::Left, Some(DELETED_REASON));
        self.disablings.first().cloned().unwrap_or_else(deleted)
    }

    /// True if an operator has disabled the account for this cause.
    pub fn has_cause(&self, cause: DisableCause) -> bool {
        self.disablings.iter().any(|disabling| disabling.operator_cause() == Some(cause))
    }

    /// Why the login provider has disabled the account, if it has.
    pub fn provider_cause(&self) -> Option<DisabledBy> {
        self.disablings.last()?.by
    }

    /// True if only its login provider keeps the account disabled.
    pub fn is_by_provider(&self) -> bool {
        self.deletion.is_none() && self.disablings.iter().all(|disabling| disabling.by.is_some())
    }

    /// Adds a cause. If the record has it already, only a new reason changes it.
    pub fn add(&mut self, mut disabling: Disabling) {
        let cause = disabling.operator_cause();
        if let Some(earlier) = self.disablings.extract_if(.., |other| other.operator_cause() == cause).next()
        {
            disabling.reason = disabling.reason.or(earlier.reason);
            disabling.is_imported &= earlier.is_imported;
        }
        self.disablings.push(disabling);
        self.disablings.sort_by_key(|disabling| Reverse(disabling.operator_cause()));
    }

    /// Removes the selected causes. Returns false if it had none of them.
    pub fn lift(&mut self, is_lifted: impl Fn(&Disabling) -> bool) -> bool {
        self.disablings.extract_if(.., |disabling| is_lifted(disabling)).count() > 0
    }

    /// True if nothing disables the account any more.
    pub fn is_empty(&self) -> bool {
        self.disablings.is_empty() && self.deletion.is_none()
    }

    /// Reads the record. The account is suspended if the record cannot be read.
    pub fn recover(value: &[u8]) -> Self {
        stored::decode(value).unwrap_or_else(|| Self {
            disablings: vec![Disabling::new(DisableCause::Suspended, None)],
            ..Self::new(0)
        })
    }
}

/// The stored form. It has the gravest cause where each release reads it, so it needs no format level.
#[derive(Serialize, Deserialize)]
struct StoredDisabledRecord {
    v: u8,
    since: u64,
    reason: Option<Box<str>>,
    /// 0.4.0 does not store it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    cause: Option<DisableCause>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    by: Option<DisabledBy>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_imported: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    deletion: Option<StoredDeletion>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    others: Vec<Disabling>,
}

#[derive(Serialize, Deserialize)]
struct StoredDeletion {
    #[serde(flatten)]
    pending: PendingDeletion,
    /// False if the record's cause only stands for the deletion.
    stays_disabled: bool,
}

impl From<StoredDisabledRecord> for DisabledRecord {
    fn from(stored: StoredDisabledRecord) -> Self {
        let StoredDisabledRecord {
            since,
            reason,
            cause,
            by,
            is_imported,
            deletion,
            others: mut disablings,
            ..
        } = stored;
        if deletion.as_ref().is_none_or(|deletion| deletion.stays_disabled) {
            let cause = match (cause, by) {
                (Some(cause), _) => cause,
                (None, Some(_)) => DisableCause::Suspended,
                (None, None) => DisableCause::of_unnamed(reason.as_deref()),
            };
            disablings.insert(0, Disabling { cause, reason, by, is_imported });
        }
        Self { since, disablings, deletion: deletion.map(|deletion| deletion.pending) }
    }
}

impl From<DisabledRecord> for StoredDisabledRecord {
    fn from(record: DisabledRecord) -> Self {
        let Disabling { cause, reason, by, is_imported } = record.gravest();
        let stays_disabled = !record.disablings.is_empty();
        Self {
            v: 1,
            since: record.since,
            reason,
            cause: Some(cause),
            by,
            is_imported,
            deletion: record.deletion.map(|pending| StoredDeletion { pending, stays_disabled }),
            others: record.disablings.into_iter().skip(1).collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::DisableCause::{Banned, Left, Suspended};
    use super::*;

    #[test]
    fn each_cause_keeps_its_own_reason() {
        let by_provider = Disabling { by: Some(DisabledBy::Provider), ..Disabling::new(Suspended, None) };
        let mut record = DisabledRecord::new(1);
        record.add(by_provider.clone());
        for (cause, reason) in [
            (Suspended, Some("first")),
            (Left, Some("summer")),
            (Banned, None),
            (Suspended, Some("second")),
            (Left, None),
        ] {
            record.add(Disabling::new(cause, reason));
            record = DisabledRecord::recover(&stored::encode(&record));
        }
        let expected = [
            Disabling::new(Banned, None),
            Disabling::new(Suspended, Some("second")),
            Disabling::new(Left, Some("summer")),
            by_provider,
        ];
        assert_eq!(record.disablings(), expected);
        assert!(record.lift(|disabling| disabling.cause == Banned));
        assert_eq!(record.disablings(), &expected[1..]);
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
            assert_eq!((record.since, record.gravest().cause), (1, expected), "{fields}");
        }
    }
}
