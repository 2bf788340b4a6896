//! The record of an account whose logins a provider checks.

use super::records::collection::STATE;
use crate::stored;
use serde::{Deserialize, Serialize};
use stentor_engine::{Effects, Now};

/// The key of the record, in the collection `state`.
pub const EXTERNAL: &str = "external";

/// The provider's data about the person behind an external account.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExternalIdentity {
    v: u8,
    /// The provider's id for the person.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// The source of the id. Records from before format level 3 lack it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub issuer: Option<String>,
    /// When the person last showed a signed token, in milliseconds since 1970 UTC. Zero: never.
    #[serde(default)]
    pub confirmed: u64,
    /// When the person last showed a signed token after the previous one had expired, in milliseconds since 1970 UTC.
    /// A login to a web page ends when this changes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reconfirmed: Option<u64>,
    /// The latest change of the password that the provider has named: a time, or `PASSWORD_WAS_RESET`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub password_changed: Option<String>,
}

impl ExternalIdentity {
    /// Reads the record.
    pub fn parse(value: &[u8]) -> Option<Self> {
        stored::decode(value)
    }

    /// True if this id is another person's. The ids of two issuers say nothing about each other.
    pub fn is_different_user(&self, id: Option<&str>, issuer: Option<&str>) -> bool {
        differ(self.id.as_deref(), id) && !differ(self.issuer.as_deref(), issuer)
    }

    /// This record, updated with the latest data from a provider.
    pub fn updated(self, id: Option<String>, issuer: Option<String>, is_confirmed: bool, now: Now) -> Self {
        let has_other_issuer = differ(self.issuer.as_deref(), issuer.as_deref());
        let password_changed = if has_other_issuer { None } else { self.password_changed };
        let (id, issuer) = if id.is_some() { (id, issuer) } else { (self.id, self.issuer) };
        Self {
            v: 1,
            id,
            issuer,
            confirmed: if is_confirmed { now.unix } else { self.confirmed },
            reconfirmed: self.reconfirmed,
            password_changed,
        }
    }

    /// Stores the record.
    pub fn put(self, effects: &mut Effects) {
        effects.put(STATE, EXTERNAL, stored::encode(&Self { v: 1, ..self }));
    }
}

/// True if both are known, and are not the same.
fn differ(stored: Option<&str>, given: Option<&str>) -> bool {
    stored.zip(given).is_some_and(|(stored, given)| stored != given)
}
