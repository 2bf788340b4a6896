//! The registry: the entity that stores the data of administration, for the whole server.
//!
//! Its records are the tokens of the API and the list of administrators. Its log is the audit log. Members read both
//! straight from the store. The entity only puts the writes in order, and does not look into the values.
//!
//! A second entity of this kind has the log of revocations, which members copy to files so that a restore can keep them.

use crate::protocol::InternalElement;
use crate::state::PendingQueries;
use crate::{Hosts, stored};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};
use stentor_engine::{
    Collection, CommandReply, Effects, Entity, EntityCommand, EntityEvent, EntityKey, Epoch, IDLE_RECORD,
    LOG, LogAppend, LogId, Now, Precondition, QueryResult, RequestId, StoreQuery, StoreWrite,
};
use stentor_xmpp::{BareJid, IqType, Stanza};

/// The address of the registry. No stanza reaches a service with such a localpart.
pub const ADDRESS: &str = "+admin@stentor.invalid";
/// The address of the entity with the log of revocations. Members of 0.5.0 do not know it.
pub const REVOCATIONS_ADDRESS: &str = "+revocations@stentor.invalid";
/// All its records. A name begins with the record's kind.
pub const RECORDS: Collection = Collection("registry");
/// The number of entries that each domain has in the audit log.
const AUDIT_COUNTS: Collection = Collection("audit");
/// Entries that stay in the audit log, for each `domain` of [`RegistryRequest::Append`]. So no tenant can push out those
/// of another. Each takes some hundred bytes.
pub const AUDIT_ENTRIES_MAX: u64 = 1_000_000;
/// Entries that are removed at once. Further ones follow with the next entry.
const REMOVAL_BATCH_MAX: u32 = 8;
const IDLE_VALUE: &str = "{\"v\":1}";
/// The domain of entries about the whole server.
const SERVER_SCOPE: &str = "*";

/// The key of the registry.
pub fn key() -> EntityKey {
    static KEY: LazyLock<EntityKey> =
        LazyLock::new(|| EntityKey::Service(BareJid::parse(ADDRESS).expect("the constant is an address")));
    KEY.clone()
}

/// The key of the entity with the log of revocations.
pub fn revocations_key() -> EntityKey {
    EntityKey::Service(BareJid::parse(REVOCATIONS_ADDRESS).expect("the constant is an address"))
}

/// The writes that continue a log after this position, with an empty entry.
pub fn skip_to(position: LogId) -> [StoreWrite; 2] {
    let idle = StoreWrite::Put {
        collection: LOG,
        key: IDLE_RECORD.into(),
        value: IDLE_VALUE.into(),
        expect: Precondition::Any,
    };
    [idle, StoreWrite::Append(LogAppend { id: position.next(), contact: None, value: "{}".into() })]
}

/// A request to the registry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RegistryRequest {
    /// Writes these records, and deletes those without a value.
    Write(Vec<(String, Option<String>)>),
    /// Deletes these records if the first exists. Of several such requests, only one gets [`CommandReply::Done`].
    Take(Vec<String>),
    /// Does what [`Self::Write`] does, unless the first record exists. Of several such requests, only one gets
    /// [`CommandReply::Done`], and the others [`CommandReply::Exists`]. Members below format level 8 do not know it.
    Insert(Vec<(String, Option<String>)>),
    /// Appends to the audit log. [`appended_id`] parses the reply.
    Append {
        /// The domain, or its class of entries, by which the entry is counted and found.
        domain: Option<String>,
        /// The entry.
        value: String,
    },
    /// Replaces the entry with this id.
    Amend(u64, String),
    /// Continues the log after this position, unless it is there already. Only for the log of revocations.
    SkipTo(u64),
}

impl RegistryRequest {
    /// The command for the registry.
    pub fn command(&self) -> EntityCommand {
        EntityCommand::Request(self.to_iq())
    }
}

/// The id of the entry in the reply to [`RegistryRequest::Append`].
pub fn appended_id(reply: &CommandReply) -> Option<u64> {
    let CommandReply::Response(response) = reply else { return None };
    response.id()?.parse().ok()
}

/// The entity with the records and the audit log.
#[derive(Debug, Default)]
pub struct AdminRegistry {
    /// The last entry. `None` if the store could not be read.
    position: Option<LogId>,
    /// Bounded, because a member limits its pending requests.
    queries: PendingQueries<RegistryQuery>,
    /// The new entries of each domain whose count is being read.
    uncounted: BTreeMap<Box<str>, u64>,
}

/// The work that waits for the store.
#[derive(Debug)]
enum RegistryQuery {
    Take(RequestId, Vec<String>),
    Insert(RequestId, Vec<(String, Option<String>)>),
    Count(Box<str>),
}

/// A record of [`AUDIT_COUNTS`].
#[derive(Serialize, Deserialize)]
struct AuditEntryCount {
    v: u8,
    entries: u64,
}

impl AdminRegistry {
    fn handle_request(
        &mut self,
        request_id: RequestId,
        request: &Stanza,
        effects: &mut Effects,
    ) -> Option<()> {
        let position = self.position?;
        let reply = match RegistryRequest::from_stanza(request)? {
            RegistryRequest::Write(records) => {
                write(records, effects);
                CommandReply::Done
            }
            RegistryRequest::Take(names) if self.is_taking(names.first()) => CommandReply::NotFound,
            RegistryRequest::Take(names) => {
                let query = StoreQuery::Record { collection: RECORDS, key: names.first()?.as_str().into() };
                self.queries.query(RegistryQuery::Take(request_id, names), vec![query], effects);
                return Some(());
            }
            RegistryRequest::Insert(records) => {
                let (name, _) = records.first()?;
                if !self.is_inserting(name) {
                    let query = StoreQuery::Record { collection: RECORDS, key: name.as_str().into() };
                    self.queries.query(RegistryQuery::Insert(request_id, records), vec![query], effects);
                    return Some(());
                }
                CommandReply::Exists
            }
            RegistryRequest::Append { domain, value } => {
                if position == LogId(0) {
                    // The log has nothing to send, so no start needs to load this entity.
                    effects.put(LOG, IDLE_RECORD, IDLE_VALUE);
                }
                let id = position.next();
                self.position = Some(id);
                let domain: Box<str> = domain.as_deref().unwrap_or(SERVER_SCOPE).into();
                effects.append(LogAppend { id, contact: Some(domain.clone()), value: value.into() });
                self.query_count(domain, id, effects);
                CommandReply::Response(Stanza::iq(IqType::Result, &id.0.to_string()))
            }
            RegistryRequest::Amend(id, value) => {
                effects.write(StoreWrite::Amend { id: LogId(id), value: Some(value.into()) });
                CommandReply::Done
            }
            RegistryRequest::SkipTo(id) => {
                if position < LogId(id) {
                    self.position = Some(LogId(id).next());
                    for write in skip_to(LogId(id)) {
                        effects.write(write);
                    }
                }
                CommandReply::Done
            }
        };
        effects.reply(request_id, reply);
        Some(())
    }

    fn is_taking(&self, name: Option<&String>) -> bool {
        self.queries.iter().any(
            |registry_query| matches!(registry_query, RegistryQuery::Take(_, taken) if taken.first() == name),
        )
    }

    fn is_inserting(&self, name: &str) -> bool {
        self.queries.iter().any(|registry_query| match registry_query {
            RegistryQuery::Insert(_, records) => records.first().is_some_and(|(first, _)| first == name),
            _ => false,
        })
    }

    /// Called for a domain's new entry. Queries its count and its oldest entries, unless that query is in flight.
    fn query_count(&mut self, domain: Box<str>, before: LogId, effects: &mut Effects) {
        let uncounted = self.uncounted.entry(domain.clone()).or_default();
        *uncounted += 1;
        if *uncounted == 1 {
            let contact = Some(domain.clone());
            let after = LogId(0);
            let limit = REMOVAL_BATCH_MAX;
            let oldest = StoreQuery::LogBetween { contact, after, before, is_backward: false, limit };
            let count = StoreQuery::Record { collection: AUDIT_COUNTS, key: domain.clone() };
            self.queries.query(RegistryQuery::Count(domain), vec![count, oldest], effects);
        }
    }

    fn on_count_result(&mut self, domain: &str, query_result: &[QueryResult], effects: &mut Effects) {
        let new = self.uncounted.remove(domain).unwrap_or_default();
        let [QueryResult::Record(count), QueryResult::Log(oldest)] = query_result else { return };
        let count = count.as_ref().and_then(|record| stored::decode::<AuditEntryCount>(&record.value));
        let mut entries = count.map_or(0, |count| count.entries) + new;
        for (row, _) in oldest.iter().zip(AUDIT_ENTRIES_MAX..entries) {
            effects.remove(row.id);
            entries -= 1;
        }
        effects.put(AUDIT_COUNTS, domain, stored::encode(&AuditEntryCount { v: 1, entries }));
    }

    fn on_take_result(
        request_id: RequestId,
        names: Vec<String>,
        query_result: &[QueryResult],
        effects: &mut Effects,
    ) {
        let reply = match query_result {
            [QueryResult::Record(Some(_))] => {
                for name in names {
                    effects.delete(RECORDS, name);
                }
                CommandReply::Done
            }
            [QueryResult::Record(None)] => CommandReply::NotFound,
            _ => CommandReply::Failed,
        };
        effects.reply(request_id, reply);
    }

    fn on_insert_result(
        request_id: RequestId,
        records: Vec<(String, Option<String>)>,
        query_result: &[QueryResult],
        effects: &mut Effects,
    ) {
        let reply = match query_result {
            [QueryResult::Record(None)] => {
                write(records, effects);
                CommandReply::Done
            }
            [QueryResult::Record(Some(_))] => CommandReply::Exists,
            _ => CommandReply::Failed,
        };
        effects.reply(request_id, reply);
    }
}

/// Writes records, and deletes those without a value.
fn write(records: Vec<(String, Option<String>)>, effects: &mut Effects) {
    for (name, value) in records {
        match value {
            Some(value) => effects.put(RECORDS, name, value),
            None => effects.delete(RECORDS, name),
        }
    }
}

impl Entity for AdminRegistry {
    type Context = Arc<Hosts>;

    fn new(_: EntityKey, _: Epoch, _: &Arc<Hosts>) -> (Self, Vec<StoreQuery>) {
        (Self::default(), vec![StoreQuery::Tail])
    }

    fn on_loaded(&mut self, _: Now, query_result: Vec<QueryResult>, _: &mut Effects) {
        if let [QueryResult::Tail(tail)] = query_result[..] {
            self.position = Some(tail);
        }
    }

    fn handle(&mut self, _: Now, event: EntityEvent, effects: &mut Effects) {
        match event {
            EntityEvent::Command(request_id, EntityCommand::Request(request)) => {
                let is_handled = self.handle_request(request_id, &request, effects).is_some();
                if !is_handled {
                    effects.reply(request_id, CommandReply::Failed);
                }
            }
            EntityEvent::Command(request_id, EntityCommand::Flush) => {
                effects.reply(request_id, CommandReply::Done)
            }
            EntityEvent::Command(request_id, _) => effects.reply(request_id, CommandReply::NotFound),
            EntityEvent::Rows(token, rows) => match self.queries.complete(token) {
                Some(RegistryQuery::Take(request_id, names)) => {
                    Self::on_take_result(request_id, names, &rows, effects)
                }
                Some(RegistryQuery::Insert(request_id, records)) => {
                    Self::on_insert_result(request_id, records, &rows, effects)
                }
                Some(RegistryQuery::Count(domain)) => self.on_count_result(&domain, &rows, effects),
                None => {}
            },
            _ => {}
        }
    }

    fn abandon(self, effects: &mut Effects) {
        for registry_query in self.queries.into_all() {
            if let RegistryQuery::Take(request_id, _) | RegistryQuery::Insert(request_id, _) = registry_query
            {
                effects.reply(request_id, CommandReply::Failed);
            }
        }
    }

    fn is_idle(&self) -> bool {
        self.queries.is_empty()
    }

    /// Loading takes only one store query, so the entity need not stay in memory.
    fn is_vacant(&self) -> bool {
        self.queries.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::assert_matches;
    use stentor_engine::{LogRow, OutgoingEffect, StoredRecord};

    fn send_request(registry: &mut AdminRegistry, number: u64, request: &RegistryRequest) -> Effects {
        let mut effects = Effects::new();
        registry.handle(
            Now::default(),
            EntityEvent::Command(RequestId(number), request.command()),
            &mut effects,
        );
        effects
    }

    #[test]
    fn full_domain_loses_only_its_own_oldest_entries() {
        let mut registry = AdminRegistry { position: Some(LogId(9)), ..AdminRegistry::default() };
        let request =
            RegistryRequest::Append { domain: Some("a.example".into()), value: "\u{ffff}<&".to_owned() };
        let first = send_request(&mut registry, 1, &request);
        let entry =
            LogAppend { id: LogId(10), contact: Some("a.example".into()), value: "\u{ffff}<&".into() };
        assert_eq!(first.writes(), [StoreWrite::Append(entry)]);
        let [OutgoingEffect::Query(token, queries), _] = first.outgoing() else { panic!("{first:?}") };
        assert_matches!(&queries[1], StoreQuery::LogBetween { contact: Some(domain), .. } if &**domain == "a.example");
        for number in 2..=3 {
            assert_eq!(send_request(&mut registry, number, &request).outgoing().len(), 1);
        }

        let value = stored::encode(&AuditEntryCount { v: 1, entries: AUDIT_ENTRIES_MAX - 1 }).into();
        let count = QueryResult::Record(Some(StoredRecord { key: "a.example".into(), version: 1, value }));
        let oldest = QueryResult::Log([3, 5, 8].map(|id| LogRow::new(LogId(id), "{}".into())).to_vec());
        let mut effects = Effects::new();
        let mut expected = Effects::new();
        registry.handle(Now::default(), EntityEvent::Rows(*token, vec![count, oldest]), &mut effects);
        for id in [3, 5] {
            expected.remove(LogId(id));
        }
        expected.put(
            AUDIT_COUNTS,
            "a.example",
            stored::encode(&AuditEntryCount { v: 1, entries: AUDIT_ENTRIES_MAX }),
        );
        assert_eq!(effects.writes(), expected.writes());
    }

    #[test]
    fn record_is_inserted_only_once() {
        let mut registry = AdminRegistry { position: Some(LogId(0)), ..AdminRegistry::default() };
        let request = RegistryRequest::Insert(vec![("a".to_owned(), Some("{}".to_owned()))]);
        let stored = StoredRecord { key: "a".into(), version: 1, value: "{}".into() };
        for (found, writes, reply) in [(None, 1, CommandReply::Done), (Some(stored), 0, CommandReply::Exists)]
        {
            let first = send_request(&mut registry, 1, &request);
            let [OutgoingEffect::Query(token, _)] = first.outgoing() else { panic!("{first:?}") };
            assert_matches!(
                send_request(&mut registry, 2, &request).outgoing(),
                [OutgoingEffect::Reply(RequestId(2), CommandReply::Exists)]
            );
            let mut effects = Effects::new();
            let rows = EntityEvent::Rows(*token, vec![QueryResult::Record(found)]);
            registry.handle(Now::default(), rows, &mut effects);
            assert_eq!(effects.writes().len(), writes);
            assert_matches!(effects.outgoing(), [OutgoingEffect::Reply(RequestId(1), got)] if *got == reply);
        }
    }

    #[test]
    fn record_is_taken_only_once() {
        let mut registry = AdminRegistry { position: Some(LogId(0)), ..AdminRegistry::default() };
        let request = RegistryRequest::Take(vec!["a".to_owned()]);
        assert_matches!(send_request(&mut registry, 1, &request).outgoing(), [OutgoingEffect::Query(0, _)]);
        assert_matches!(
            send_request(&mut registry, 2, &request).outgoing(),
            [OutgoingEffect::Reply(RequestId(2), CommandReply::NotFound)]
        );
        let record = StoredRecord { key: "a".into(), version: 1, value: "{}".into() };
        let mut effects = Effects::new();
        registry.handle(
            Now::default(),
            EntityEvent::Rows(0, vec![QueryResult::Record(Some(record))]),
            &mut effects,
        );
        assert_eq!(effects.writes(), [StoreWrite::Delete { collection: RECORDS, key: "a".into() }]);
        assert_matches!(effects.outgoing(), [OutgoingEffect::Reply(RequestId(1), CommandReply::Done)]);
    }
}
