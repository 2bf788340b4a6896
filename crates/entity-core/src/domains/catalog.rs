//! The catalog: the entity that stores the domains of the whole server.
//!
//! It has a record for each domain, and a log of the latest changes. A member reads the records when it starts, and
//! then follows the log. The entity decides nothing. It accepts a change only from a caller that has seen all earlier
//! ones, so the rules can be checked against the member's table.

use super::{DomainRecord, DomainState, HostRules};
use crate::administration::ledger::{self, LedgerContent};
use crate::stored;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::sync::LazyLock;
use stentor_engine::{Collection, DecodeError, Effects, EntityCommand, EntityKey, LogId, StoredRecord};
use stentor_xmpp::BareJid;

/// The address of the catalog. No stanza reaches a service with such a localpart.
pub const ADDRESS: &str = "+domains@stentor.invalid";
/// A [`DomainRecord`] for each domain.
pub const DOMAINS: Collection = Collection("domains");
/// The [`HostRules`] of each host that has some.
pub const RULES: Collection = Collection("rules");
/// The record with the last [`CatalogChange::salt`].
pub const SALT: (Collection, &str) = (Collection("members"), "salt");

/// The key of the catalog.
pub fn key() -> EntityKey {
    static KEY: LazyLock<EntityKey> =
        LazyLock::new(|| EntityKey::Service(BareJid::parse(ADDRESS).expect("the constant is an address")));
    KEY.clone()
}

/// An entry of the catalog's log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CatalogChange {
    v: u8,
    /// The new records.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub domains: Vec<DomainRecord>,
    /// The members have agreed on other listed hosts or profiles. The exclusive or of this number and their digest is
    /// the digest with which the members have joined.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub salt: Option<u64>,
    /// The new rules of a host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    rules: Option<HostRules>,
}

impl CatalogChange {
    /// A change of these records, and of the salt.
    pub fn new(domains: Vec<DomainRecord>, salt: Option<u64>) -> Self {
        Self { v: 1, domains, salt, rules: None }
    }

    /// A change of the rules of a host.
    pub fn from_rules(rules: HostRules) -> Self {
        Self { rules: Some(rules), ..Self::new(Vec::new(), None) }
    }

    /// The rules that it sets. Those of a removed domain end, so that its next owner inherits none.
    pub fn rules(&self) -> Vec<HostRules> {
        let removed = self.domains.iter().filter(|record| record.state == DomainState::Removed);
        removed.map(|record| HostRules::empty(&record.domain)).chain(self.rules.clone()).collect()
    }

    /// Decodes an entry of the log.
    ///
    /// # Errors
    /// The entry is damaged, or has a newer version.
    pub fn decode(value: &[u8]) -> Result<Self, DecodeError> {
        stored::decode_checked(value)
    }

    /// The command that stores this change, if `after` is the last one. The reply is `CommandReply::Done`, or
    /// `CommandReply::Exists` if another change came first.
    pub fn command(&self, after: LogId) -> EntityCommand {
        ledger::command::<DomainCatalog>(after, &json(self))
    }
}

/// The salt in the record [`SALT`]. It is zero without a record.
///
/// # Errors
/// The record is damaged, or has a newer version.
pub fn decode_salt(record: Option<&StoredRecord>) -> Result<u64, DecodeError> {
    record.map_or(Ok(0), |record| CatalogChange::decode(&record.value)?.salt.ok_or(DecodeError::Corrupt))
}

fn json(value: &impl Serialize) -> String {
    serde_json::to_string(value).unwrap_or_default()
}

/// The content of the catalog's entity.
#[derive(Debug)]
pub struct DomainCatalog;

impl LedgerContent for DomainCatalog {
    const ELEMENT: &str = "change";
    const RETAINED_CHANGES_MAX: u64 = 256;
    type Change = CatalogChange;

    fn decode(text: &str) -> Option<(CatalogChange, Bytes)> {
        Some((CatalogChange::decode(text.as_bytes()).ok()?, Bytes::copy_from_slice(text.as_bytes())))
    }

    fn write(change: CatalogChange, effects: &mut Effects) {
        for record in &change.domains {
            effects.put(DOMAINS, record.domain.as_str(), json(record));
        }
        for rules in change.rules() {
            match rules.is_empty() {
                true => effects.delete(RULES, rules.host),
                false => effects.put(RULES, rules.host.as_str(), json(&rules)),
            }
        }
        if change.salt.is_some() {
            effects.put(SALT.0, SALT.1, json(&CatalogChange::new(Vec::new(), change.salt)));
        }
    }
}
