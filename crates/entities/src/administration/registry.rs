//! The registry: the entity that stores the data of administration, for the whole server.
//!
//! Its records are the tokens of the API and the list of administrators. Its log is the audit log. Members read both
//! straight from the store. The entity only puts the writes in order, and does not look into the values.

use crate::Hosts;
use crate::protocol::Internal;
use crate::state::Questions;
use serde::{Deserialize, Serialize};
use std::sync::{Arc, LazyLock};
use stentor_engine::{Append, Ask, Collection, Command, Effects, Entity, Epoch, Event, Key};
use stentor_engine::{LOG, LogId, Now, QUIET, Query, Reply, Rows, Write};
use stentor_xmpp::{BareJid, IqType, Stanza};

/// The address of the registry. No stanza reaches a service with such a localpart.
pub const ADDRESS: &str = "+admin@stentor.invalid";
/// All its records. A name begins with the record's kind.
pub const RECORDS: Collection = Collection("registry");
/// Entries that stay in the audit log. Each takes some hundred bytes.
pub const ENTRIES_KEPT: u64 = 1_000_000;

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
#[derive(Debug)]
pub(crate) struct Registry {
    /// The last entry. `None` if the store could not be read.
    position: Option<LogId>,
    /// The requests of [`Change::Take`] that wait for the store. A member has a limit for its open asks.
    taking: Questions<(Ask, Vec<String>)>,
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
            Change::Take(names) if self.taking.iter().any(|(_, taken)| taken.first() == names.first()) => {
                Reply::NotFound
            }
            Change::Take(names) => {
                let query = Query::Record { collection: RECORDS, key: names.first()?.as_str().into() };
                self.taking.ask((ask, names), vec![query], effects);
                return Some(());
            }
            Change::Append { domain, value } => {
                if position == LogId(0) {
                    // The log has nothing to send, so no start needs to load this entity.
                    effects.put(LOG, QUIET, "{\"v\":1}");
                }
                let id = *self.position.insert(position.next());
                effects.append(Append { id, contact: domain.map(Into::into), value: value.into() });
                if id.0 > ENTRIES_KEPT {
                    effects.remove(LogId(id.0 - ENTRIES_KEPT));
                }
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

    fn take(&mut self, token: u64, rows: &[Rows], effects: &mut Effects) {
        let Some((ask, names)) = self.taking.answered(token) else { return };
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
        (Self { position: None, taking: Questions::default() }, vec![Query::Tail])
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
            Event::Rows(token, rows) => self.take(token, &rows, effects),
            _ => {}
        }
    }

    fn abandon(self, effects: &mut Effects) {
        self.taking.into_all().for_each(|(ask, _)| effects.reply(ask, Reply::Failed));
    }

    fn is_idle(&self) -> bool {
        self.taking.is_empty()
    }

    /// It is loaded by one question to the store, so it need not stay in memory.
    fn is_vacant(&self) -> bool {
        self.taking.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use stentor_engine::{Record, Sent};

    fn ask(registry: &mut Registry, number: u64, change: &Change) -> Effects {
        let mut effects = Effects::new();
        registry.handle(Now::default(), Event::Command(Ask(number), change.command()), &mut effects);
        effects
    }

    #[test]
    fn full_log_loses_its_oldest_entry() {
        let mut registry = Registry { position: Some(LogId(ENTRIES_KEPT - 1)), taking: Questions::default() };
        let change = Change::Append { domain: None, value: "\u{ffff}<&".to_owned() };
        let entry = |id| Write::Append(Append { id: LogId(id), contact: None, value: "\u{ffff}<&".into() });
        assert_eq!(ask(&mut registry, 1, &change).writes(), [entry(ENTRIES_KEPT)]);
        let removed = Write::Amend { id: LogId(1), value: None };
        assert_eq!(ask(&mut registry, 2, &change).writes(), [entry(ENTRIES_KEPT + 1), removed]);
    }

    #[test]
    fn record_is_taken_only_once() {
        let mut registry = Registry { position: Some(LogId(0)), taking: Questions::default() };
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
