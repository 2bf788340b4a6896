//! The catalog: the entity that stores the domains of the whole server.
//!
//! It has a record for each domain, and a log of the latest changes. A member reads the records when it starts, and
//! then follows the log. The entity decides nothing. It accepts a change only from somebody who has seen all earlier
//! ones, so the rules can be checked against the member's table.

use super::{DomainRecord, Rules, State};
use crate::{Hosts, stored};
use serde::{Deserialize, Serialize};
use std::sync::{Arc, LazyLock};
use stentor_engine::{
    Append, Collection, Command, Effects, Entity, Epoch, Event, Flaw, Key, LOG, LogId, Now, QUIET, Query,
    Record, Reply, Retirement, Rows,
};
use stentor_xml::ElementBuilder;
use stentor_xmpp::{BareJid, IqType, Stanza, ns};

/// The address of the catalog. No stanza reaches a service with such a localpart.
pub const ADDRESS: &str = "+domains@stentor.invalid";
/// A [`DomainRecord`] for each domain.
pub const DOMAINS: Collection = Collection("domains");
/// The [`Rules`] of each host that has some.
pub const RULES: Collection = Collection("rules");
/// The record with the last [`Change::salt`].
pub const SALT: (Collection, &str) = (Collection("members"), "salt");
/// Changes that stay in the log. A member that has missed more reads all records again.
const CHANGES_KEPT: u64 = 256;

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

    /// The command that stores this change, if `after` is the last one. The answer is [`Reply::Done`], or
    /// [`Reply::Exists`] if another change came first.
    pub fn command(&self, after: LogId) -> Command {
        let change = ElementBuilder::new("change", ns::STENTOR_DOMAINS).attr("after", after.0.to_string());
        let mut request = Stanza::iq(IqType::Set, "change");
        request.push(&change.text(&json(self)).build());
        Command::Request(request)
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

/// See the module.
#[derive(Debug)]
pub(crate) struct Catalog {
    /// The last change. `None` if the store could not be read.
    position: Option<LogId>,
}

impl Catalog {
    fn change(&mut self, request: &Stanza, effects: &mut Effects) -> Option<Reply> {
        let element = request.child("change", ns::STENTOR_DOMAINS)?;
        let after = LogId(element.attribute("after")?.parse().ok()?);
        let text = element.root().text();
        let change = Change::read(text.as_bytes()).ok()?;
        if after != self.position? {
            return Some(Reply::Exists);
        }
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
        if after == LogId(0) {
            // The log has nothing to send, so no start needs to load this entity.
            effects.put(LOG, QUIET, "{\"v\":1}");
        }
        let id = *self.position.insert(after.next());
        effects.append(Append { id, contact: None, value: text.into() });
        if id.0 > CHANGES_KEPT {
            effects.remove(LogId(id.0 - CHANGES_KEPT));
        }
        Some(Reply::Done)
    }
}

impl Entity for Catalog {
    type Context = Arc<Hosts>;

    fn new(_: Key, _: Epoch, _: &Arc<Hosts>) -> (Self, Vec<Query>) {
        (Self { position: None }, vec![Query::Tail])
    }

    fn loaded(&mut self, _: Now, rows: Vec<Rows>, _: &mut Effects) {
        if let [Rows::Tail(tail)] = rows[..] {
            self.position = Some(tail);
        }
    }

    fn handle(&mut self, _: Now, event: Event, effects: &mut Effects) {
        let Event::Command(ask, command) = event else { return };
        let reply = match command {
            Command::Request(request) => self.change(&request, effects).unwrap_or(Reply::Failed),
            Command::Settle => Reply::Done,
            _ => Reply::NotFound,
        };
        effects.reply(ask, reply);
    }

    fn reconfigure(&mut self, _: &Arc<Hosts>) {}

    fn abandon(self, _: &mut Effects) {}

    fn hand_over(self, _: &mut Effects) -> Vec<Event> {
        Vec::new()
    }

    fn retire(&mut self, _: Now, _: Retirement, _: &mut Effects) {}

    fn is_idle(&self) -> bool {
        true
    }

    /// An entity that could not read the store ends soon, and the next change loads it again.
    fn is_vacant(&self) -> bool {
        self.position.is_none()
    }
}
