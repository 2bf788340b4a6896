//! The catalog: the entity that stores the domains of the whole server.
//!
//! It has a record for each domain, and a log of the latest changes. A member reads the records when it starts, and
//! then follows the log. The entity decides nothing. It accepts a change only from somebody who has seen all earlier
//! ones, so the rules can be checked against the member's table.

use super::{DomainRecord, Rules, State};
use crate::administration::ledger::{self, Content};
use crate::stored;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::sync::LazyLock;
use stentor_engine::{Collection, Command, Effects, Flaw, Key, LogId, Record};
use stentor_xmpp::BareJid;

/// The address of the catalog. No stanza reaches a service with such a localpart.
pub const ADDRESS: &str = "+domains@stentor.invalid";
/// A [`DomainRecord`] for each domain.
pub const DOMAINS: Collection = Collection("domains");
/// The [`Rules`] of each host that has some.
pub const RULES: Collection = Collection("rules");
/// The record with the last [`Change::salt`].
pub const SALT: (Collection, &str) = (Collection("members"), "salt");

/// The key of the catalog.
pub fn key() -> Key {
    static KEY: LazyLock<Key> =
        LazyLock::new(|| Key::Service(BareJid::parse(ADDRESS).expect("the constant is an address")));
    KEY.clone()
}

/// An entry of the catalog's log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Change {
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
    rules: Option<Rules>,
}

impl Change {
    /// A change of these records, and of the salt.
    pub fn new(domains: Vec<DomainRecord>, salt: Option<u64>) -> Self {
        Self { v: 1, domains, salt, rules: None }
    }

    /// A change of the rules of a host.
    pub fn of_rules(rules: Rules) -> Self {
        Self { rules: Some(rules), ..Self::new(Vec::new(), None) }
    }

    /// The rules that it sets. Those of a removed domain end, so that its next owner inherits none.
    pub fn rules(&self) -> Vec<Rules> {
        let removed = self.domains.iter().filter(|record| record.state == State::Removed);
        removed.map(|record| Rules::none(&record.domain)).chain(self.rules.clone()).collect()
    }

    /// Decodes an entry of the log.
    ///
    /// # Errors
    /// The entry is damaged, or has a newer version.
    pub fn read(value: &[u8]) -> Result<Self, Flaw> {
        stored::checked(value)
    }

    /// The command that stores this change, if `after` is the last one. The answer is `Reply::Done`, or
    /// `Reply::Exists` if another change came first.
    pub fn command(&self, after: LogId) -> Command {
        ledger::command::<Catalog>(after, &json(self))
    }
}

/// The salt in the record [`SALT`]. It is zero without a record.
///
/// # Errors
/// The record is damaged, or has a newer version.
pub fn salt_in(record: Option<&Record>) -> Result<u64, Flaw> {
    record.map_or(Ok(0), |record| Change::read(&record.value)?.salt.ok_or(Flaw::Damaged))
}

fn json(value: &impl Serialize) -> String {
    serde_json::to_string(value).unwrap_or_default()
}

/// The content of the catalog's entity.
#[derive(Debug)]
pub(crate) struct Catalog;

impl Content for Catalog {
    const ELEMENT: &str = "change";
    const CHANGES_KEPT: u64 = 256;
    type Change = Change;

    fn read(text: &str) -> Option<(Change, Bytes)> {
        Some((Change::read(text.as_bytes()).ok()?, Bytes::copy_from_slice(text.as_bytes())))
    }

    fn write(change: Change, effects: &mut Effects) {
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
            effects.put(SALT.0, SALT.1, json(&Change::new(Vec::new(), change.salt)));
        }
    }
}
