//! The registry: the entity that stores the data of administration, for the whole server.
//!
//! Its records are the tokens of the API and the list of administrators. Its log is the audit log. Members read both
//! straight from the store. The entity only puts the writes in order, and does not look into the values.

use crate::protocol::Internal;
use crate::state::Questions;
use crate::{Hosts, stored};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};
use stentor_engine::{Append, Ask, Collection, Command, Effects, Entity, Epoch, Event, Key};
use stentor_engine::{LOG, LogId, Now, QUIET, Query, Reply, Rows, Write};
use stentor_xmpp::{BareJid, IqType, Stanza};

/// The address of the registry. No stanza reaches a service with such a localpart.
pub const ADDRESS: &str = "+admin@stentor.invalid";
/// All its records. A name begins with the record's kind.
pub const RECORDS: Collection = Collection("registry");
/// The number of entries that each domain has in the audit log.
const COUNTS: Collection = Collection("audit");
/// Entries that stay in the audit log, for each domain. So no tenant can push out those of another. Each takes some
/// hundred bytes.
pub const ENTRIES_KEPT: u64 = 1_000_000;
/// Entries that are removed at once. Further ones follow with the next entry.
const REMOVED_MAX: u32 = 8;
/// The domain of entries about the whole server.
const SERVER: &str = "*";

/// The key of the registry.
pub fn key() -> Key {
    static KEY: LazyLock<Key> =
        LazyLock::new(|| Key::Service(BareJid::parse(ADDRESS).expect("the constant is an address")));
    KEY.clone()
}

/// A request to the registry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Change {
    /// Writes these records, and deletes those without a value.
    Write(Vec<(String, Option<String>)>),
    /// Deletes these records if the first exists. Of several such requests, only one gets [`Reply::Done`].
    Take(Vec<String>),
    /// Appends to the audit log. [`appended`] reads the answer.
    Append {
        /// The domain by which the entry can be found.
        domain: Option<String>,
        /// The entry.
        value: String,
    },
    /// Replaces the entry with this id.
    Amend(u64, String),
}

impl Change {
    /// The command for the registry.
    pub fn command(&self) -> Command {
        Command::Request(self.to_iq())
    }
}

/// The id of the entry in the answer to [`Change::Append`].
pub fn appended(reply: &Reply) -> Option<u64> {
    let Reply::Answer(answer) = reply else { return None };
    answer.id()?.parse().ok()
}

/// The entity with the records and the audit log.
#[derive(Debug, Default)]
pub(crate) struct Registry {
    /// The last entry. `None` if the store could not be read.
    position: Option<LogId>,
    /// A member has a limit for its open asks.
    questions: Questions<Due>,
    /// The new entries of each domain whose count is being read.
    uncounted: BTreeMap<Box<str>, u64>,
}

/// The work that waits for the store.
#[derive(Debug)]
enum Due {
    Take(Ask, Vec<String>),
    Count(Box<str>),
}

/// A record of [`COUNTS`].
#[derive(Serialize, Deserialize)]
struct Count {
    v: u8,
    entries: u64,
}

impl Registry {
    fn change(&mut self, ask: Ask, request: &Stanza, effects: &mut Effects) -> Option<()> {
        let position = self.position?;
        let reply = match Change::within(request)? {
            Change::Write(records) => {
                for (name, value) in records {
                    match value {
                        Some(value) => effects.put(RECORDS, name, value),
                        None => effects.delete(RECORDS, name),
                    }
                }
                Reply::Done
            }
            Change::Take(names) if self.is_taking(names.first()) => Reply::NotFound,
            Change::Take(names) => {
                let query = Query::Record { collection: RECORDS, key: names.first()?.as_str().into() };
                self.questions.ask(Due::Take(ask, names), vec![query], effects);
                return Some(());
            }
            Change::Append { domain, value } => {
                if position == LogId(0) {
                    // The log has nothing to send, so no start needs to load this entity.
                    effects.put(LOG, QUIET, "{\"v\":1}");
                }
                let id = *self.position.insert(position.next());
                let domain: Box<str> = domain.as_deref().unwrap_or(SERVER).into();
                effects.append(Append { id, contact: Some(domain.clone()), value: value.into() });
                self.begin_count(domain, id, effects);
                Reply::Answer(Stanza::iq(IqType::Result, &id.0.to_string()))
            }
            Change::Amend(id, value) => {
                effects.write(Write::Amend { id: LogId(id), value: Some(value.into()) });
                Reply::Done
            }
        };
        effects.reply(ask, reply);
        Some(())
    }

    fn is_taking(&self, name: Option<&String>) -> bool {
        self.questions.iter().any(|due| matches!(due, Due::Take(_, taken) if taken.first() == name))
    }

    /// A domain has a new entry. Asks for its count and its oldest entries, unless that is under way.
    fn begin_count(&mut self, domain: Box<str>, before: LogId, effects: &mut Effects) {
        let uncounted = self.uncounted.entry(domain.clone()).or_default();
        *uncounted += 1;
        if *uncounted == 1 {
            let (contact, after, limit) = (Some(domain.clone()), LogId(0), REMOVED_MAX);
            let oldest = Query::LogBetween { contact, after, before, is_backward: false, limit };
            let count = Query::Record { collection: COUNTS, key: domain.clone() };
            self.questions.ask(Due::Count(domain), vec![count, oldest], effects);
        }
    }

    fn count(&mut self, domain: &str, rows: &[Rows], effects: &mut Effects) {
        let new = self.uncounted.remove(domain).unwrap_or_default();
        let [Rows::Record(count), Rows::Log(oldest)] = rows else { return };
        let count = count.as_ref().and_then(|record| stored::read::<Count>(&record.value));
        let mut entries = count.map_or(0, |count| count.entries) + new;
        for (row, _) in oldest.iter().zip(ENTRIES_KEPT..entries) {
            effects.remove(row.id);
            entries -= 1;
        }
        effects.put(COUNTS, domain, stored::write(&Count { v: 1, entries }));
    }

    fn take(ask: Ask, names: Vec<String>, rows: &[Rows], effects: &mut Effects) {
        let reply = match rows {
            [Rows::Record(Some(_))] => {
                names.into_iter().for_each(|name| effects.delete(RECORDS, name));
                Reply::Done
            }
            [Rows::Record(None)] => Reply::NotFound,
            _ => Reply::Failed,
        };
        effects.reply(ask, reply);
    }
}

impl Entity for Registry {
    type Context = Arc<Hosts>;

    fn new(_: Key, _: Epoch, _: &Arc<Hosts>) -> (Self, Vec<Query>) {
        (Self::default(), vec![Query::Tail])
    }

    fn loaded(&mut self, _: Now, rows: Vec<Rows>, _: &mut Effects) {
        if let [Rows::Tail(tail)] = rows[..] {
            self.position = Some(tail);
        }
    }

    fn handle(&mut self, _: Now, event: Event, effects: &mut Effects) {
        match event {
            Event::Command(ask, Command::Request(request)) => {
                self.change(ask, &request, effects).unwrap_or_else(|| effects.reply(ask, Reply::Failed));
            }
            Event::Command(ask, Command::Settle) => effects.reply(ask, Reply::Done),
            Event::Command(ask, _) => effects.reply(ask, Reply::NotFound),
            Event::Rows(token, rows) => match self.questions.answered(token) {
                Some(Due::Take(ask, names)) => Self::take(ask, names, &rows, effects),
                Some(Due::Count(domain)) => self.count(&domain, &rows, effects),
                None => {}
            },
            _ => {}
        }
    }

    fn abandon(self, effects: &mut Effects) {
        for due in self.questions.into_all() {
            if let Due::Take(ask, _) = due {
                effects.reply(ask, Reply::Failed);
            }
        }
    }

    fn is_idle(&self) -> bool {
        self.questions.is_empty()
    }

    /// It is loaded by one question to the store, so it need not stay in memory.
    fn is_vacant(&self) -> bool {
        self.questions.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use stentor_engine::{LogRow, Record, Sent};

    fn ask(registry: &mut Registry, number: u64, change: &Change) -> Effects {
        let mut effects = Effects::new();
        registry.handle(Now::default(), Event::Command(Ask(number), change.command()), &mut effects);
        effects
    }

    #[test]
    fn full_domain_loses_only_its_own_oldest_entries() {
        let mut registry = Registry { position: Some(LogId(9)), ..Registry::default() };
        let change = Change::Append { domain: Some("a.example".into()), value: "\u{ffff}<&".to_owned() };
        let first = ask(&mut registry, 1, &change);
        let entry = Append { id: LogId(10), contact: Some("a.example".into()), value: "\u{ffff}<&".into() };
        assert_eq!(first.writes(), [Write::Append(entry)]);
        let [Sent::Query(token, queries), _] = first.sent() else { panic!("{first:?}") };
        assert!(matches!(&queries[1], Query::LogBetween { contact: Some(it), .. } if &**it == "a.example"));
        (2..=3).for_each(|number| assert_eq!(ask(&mut registry, number, &change).sent().len(), 1));

        let value = stored::write(&Count { v: 1, entries: ENTRIES_KEPT - 1 }).into();
        let count = Rows::Record(Some(Record { key: "a.example".into(), version: 1, value }));
        let oldest = Rows::Log([3, 5, 8].map(|id| LogRow { id: LogId(id), value: "{}".into() }).to_vec());
        let (mut effects, mut expected) = (Effects::new(), Effects::new());
        registry.handle(Now::default(), Event::Rows(*token, vec![count, oldest]), &mut effects);
        [3, 5].into_iter().for_each(|id| expected.remove(LogId(id)));
        expected.put(COUNTS, "a.example", stored::write(&Count { v: 1, entries: ENTRIES_KEPT }));
        assert_eq!(effects.writes(), expected.writes());
    }

    #[test]
    fn record_is_taken_only_once() {
        let mut registry = Registry { position: Some(LogId(0)), ..Registry::default() };
        let change = Change::Take(vec!["a".to_owned()]);
        assert!(matches!(ask(&mut registry, 1, &change).sent(), [Sent::Query(0, _)]));
        assert!(matches!(ask(&mut registry, 2, &change).sent(), [Sent::Reply(Ask(2), Reply::NotFound)]));
        let (record, mut effects) =
            (Record { key: "a".into(), version: 1, value: "{}".into() }, Effects::new());
        registry.handle(Now::default(), Event::Rows(0, vec![Rows::Record(Some(record))]), &mut effects);
        assert_eq!(effects.writes(), [Write::Delete { collection: RECORDS, key: "a".into() }]);
        assert!(matches!(effects.sent(), [Sent::Reply(Ask(1), Reply::Done)]));
    }
}
