//! Why an account is disabled, as an input and in results.

use std::fmt;

use clap::ValueEnum;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_entity_core::account_model::DisableCause as StoredCause;

/// Why an account is disabled.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
pub enum DisableCause {
    /// The person has left, and may come back with others
    Left,
    /// The person is kept out until somebody decides otherwise
    Suspended,
    /// The person is banned
    Banned,
}

impl DisableCause {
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
        f.write_str(StoredCause::from(*self).name())
    }
}

impl From<StoredCause> for DisableCause {
    fn from(cause: StoredCause) -> Self {
        match cause {
            StoredCause::Left => Self::Left,
            StoredCause::Suspended => Self::Suspended,
            StoredCause::Banned => Self::Banned,
        }
    }
}

impl From<DisableCause> for StoredCause {
    fn from(cause: DisableCause) -> Self {
        match cause {
            DisableCause::Left => Self::Left,
            DisableCause::Suspended => Self::Suspended,
            DisableCause::Banned => Self::Banned,
        }
    }
}
