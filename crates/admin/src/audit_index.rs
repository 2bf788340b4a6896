//! The index that finds the audit entries about one person, by the name before the `@` of an address.
//!
//! It is derived data in the registry, and follows the log at a distance. A reader scans the entries after its position.
//! So it misses nothing, whichever release has written the log, and an operation does not wait for the index.
//!
//! | record | content |
//! |---|---|
//! | `audit-index` | the last entry that is indexed |
//! | `audit-about TERM ID` | nothing. The entry has a name with this digest, or with the term `begun` had not ended |

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::time::Instant;

use serde::{Deserialize, Serialize};
use stentor_engine::{LogId, LogRow, QueryResult, StoreQuery};
use stentor_entity_core::registry::{self, AUDIT_ENTRIES_MAX, RECORDS, RegistryRequest};
use tokio::time::sleep;

use crate::audit::{AuditOutcome, AuditRecord};
use crate::audit_classes::AuditClass;
use crate::limits::{AUDIT_INDEX_BATCH_SIZE, CONVERSION_RETRY_DELAY};
use crate::registry::{VERSION, decode};
use crate::tokens::digest;
use crate::{AdminContext, OperationResult};

const STATE_RECORD: &str = "audit-index";
const PREFIX: &str = "audit-about";
/// The term of an entry whose outcome can still add names. Each search reads these entries.
const BEGUN_TERM: &str = "begun";

#[derive(Default, Serialize, Deserialize)]
struct AuditIndexState {
    v: u8,
    /// The id of the last entry that is indexed.
    position: u64,
    /// The term and the id after which the search for records of removed entries continues.
    swept: String,
}

/// The names before each `@` of a text, in lower case. A name has letters, digits and `._-+`, and begins with a letter or
/// a digit. Other characters end it, because a detail puts addresses between punctuation.
pub(crate) fn names_in(text: &str) -> Vec<String> {
    let text = text.to_lowercase();
    let Some((text, _)) = text.rsplit_once('@') else { return Vec::new() };
    let is_delimiter = |character: char| !character.is_alphanumeric() && !"._-+".contains(character);
    let words = text.split('@').filter_map(|before| before.rsplit(is_delimiter).next());
    let names = words.map(|word| word.trim_start_matches(|first: char| !first.is_alphanumeric()));
    names.filter(|name| !name.is_empty()).map(str::to_owned).collect()
}

/// A name as part of a record's name. The name itself may be too long for that.
fn term(name: &str) -> String {
    format!("{:.16}", digest(name))
}

fn record_name(term: &str, id: LogId) -> String {
    format!("{PREFIX} {term} {:016x}", id.0)
}

fn entry_id(record_name: &str) -> Option<LogId> {
    u64::from_str_radix(record_name.rsplit_once(' ')?.1, 16).ok().map(LogId)
}

/// The names of the index records of an entry.
fn record_names(row: &LogRow) -> BTreeSet<String> {
    let Some(AuditRecord { event, .. }) = decode("audit log", &row.value) else { return BTreeSet::new() };
    if event.outcome == AuditOutcome::Begun {
        return BTreeSet::from([record_name(BEGUN_TERM, row.id)]);
    }
    event.searched_texts().flat_map(names_in).map(|name| record_name(&term(&name), row.id)).collect()
}

/// Reads the audit log backwards. With a name, it skips the indexed entries that lack the name.
pub(crate) struct AuditLogReader<'a> {
    context: &'a AdminContext,
    /// The names by which the log finds the classes of one domain. For all entries, it has only `None`.
    contacts: Vec<Option<Box<str>>>,
    /// The term of the name. Empty without one.
    term: String,
    /// The last entry for which it uses the index. Zero without a name.
    indexed: LogId,
    /// The entries from this id on are read.
    before: LogId,
}

impl<'a> AuditLogReader<'a> {
    /// A reader of the entries before an id.
    pub(crate) async fn new(
        context: &'a AdminContext,
        domain: Option<&str>,
        name: Option<&str>,
        before: LogId,
    ) -> OperationResult<Self> {
        let indexed = if name.is_some() { context.audit_index_state().await?.position } else { 0 };
        let contacts = match domain {
            Some(_) => AuditClass::ALL.iter().map(|class| class.index(domain).map(Into::into)).collect(),
            None => vec![None],
        };
        Ok(Self {
            context,
            contacts,
            term: name.map(term).unwrap_or_default(),
            indexed: LogId(indexed),
            before,
        })
    }

    /// At most `limit` further entries, newest first. The page may be empty. `None` at the end.
    pub(crate) async fn next_page(&mut self, limit: usize) -> OperationResult<Option<Vec<LogRow>>> {
        if self.before <= LogId(1) {
            Ok(None)
        } else if self.before > self.indexed.next() {
            self.scan(limit).await.map(Some)
        } else {
            self.look_up(limit).await.map(Some)
        }
    }

    async fn scan(&mut self, limit: usize) -> OperationResult<Vec<LogRow>> {
        let query = |contact: &Option<Box<str>>| StoreQuery::LogBetween {
            contact: contact.clone(),
            after: self.indexed,
            before: self.before,
            is_backward: true,
            limit: limit as u32,
        };
        let queries = self.contacts.iter().map(query).collect();
        let mut rows = self.context.audit_rows(queries).await?;
        rows.sort_by_key(|row| Reverse(row.id));
        rows.truncate(limit);
        self.before = rows.get(limit - 1).map_or(self.indexed.next(), |last| last.id);
        Ok(rows)
    }

    async fn look_up(&mut self, limit: usize) -> OperationResult<Vec<LogRow>> {
        let queries = [self.term.as_str(), BEGUN_TERM].map(|term| StoreQuery::RecordsBetween {
            collection: RECORDS,
            after: Some(record_name(term, LogId(0)).into()),
            before: Some(record_name(term, self.before).into()),
            is_backward: true,
            limit: limit as u32,
        });
        let mut ids = BTreeSet::new();
        for result in self.context.read(registry::key(), queries.into()).await? {
            if let QueryResult::Records(records) = result {
                ids.extend(records.iter().filter_map(|record| entry_id(&record.key)));
            }
        }
        let ids: Vec<LogId> = ids.into_iter().rev().take(limit).collect();
        self.before = ids.get(limit - 1).copied().unwrap_or(LogId(0));
        let mut queries = Vec::new();
        for id in ids {
            queries.extend(self.contacts.iter().map(|contact| entry_query(contact.clone(), id)));
        }
        self.context.audit_rows(queries).await
    }
}

/// The query for one entry, if it has this contact.
fn entry_query(contact: Option<Box<str>>, id: LogId) -> StoreQuery {
    let after = LogId(id.0.saturating_sub(1));
    StoreQuery::LogBetween { contact, after, before: id.next(), is_backward: false, limit: 1 }
}

impl AdminContext {
    /// Indexes the audit log, until the future is dropped. Several members may do that at once, and write the same records.
    pub async fn maintain_audit_index(self) {
        loop {
            let began = Instant::now();
            match self.index_audit_batch().await {
                Ok(true) => sleep(began.elapsed()).await,
                Ok(false) => self.audit_index_wakeup.notified().await,
                Err(error) => {
                    tracing::info!(%error, "could not index the audit log; retrying");
                    sleep(CONVERSION_RETRY_DELAY).await;
                }
            }
        }
    }

    /// Called for each new entry. Wakes the task that maintains the index once for each batch.
    pub(crate) fn on_audit_entry_appended(&self, id: u64) {
        if id.is_multiple_of(AUDIT_INDEX_BATCH_SIZE) {
            self.audit_index_wakeup.notify_one();
        }
    }

    /// Indexes the next batch of entries. Returns false if none is due. The newest batch waits, so that most of its
    /// operations end first.
    async fn index_audit_batch(&self) -> OperationResult<bool> {
        let mut state = self.audit_index_state().await?;
        let results = self.read(registry::key(), vec![StoreQuery::Tail]).await?;
        let [QueryResult::Tail(tail)] = results[..] else { return Ok(false) };
        if tail.0.saturating_sub(state.position) < 2 * AUDIT_INDEX_BATCH_SIZE {
            return Ok(false);
        }
        let last = tail.0 - AUDIT_INDEX_BATCH_SIZE;
        let query = StoreQuery::LogBetween {
            contact: None,
            after: LogId(state.position),
            before: LogId(last).next(),
            is_backward: false,
            limit: AUDIT_INDEX_BATCH_SIZE as u32,
        };
        let rows = self.audit_rows(vec![query]).await?;
        state.v = VERSION;
        state.position = rows.last().map_or(last, |row| row.id.0);
        let added = rows.iter().flat_map(record_names);
        let mut writes: Vec<_> = added.map(|name| (name, Some("{}".to_owned()))).collect();
        if tail.0 > AUDIT_ENTRIES_MAX && !writes.is_empty() {
            let outdated = self.outdated_index_records(&mut state.swept, 2 * writes.len()).await?;
            writes.extend(outdated.into_iter().map(|name| (name, None)));
        }
        writes.push((STATE_RECORD.to_owned(), Some(serde_json::json!(state).to_string())));
        self.update_registry(RegistryRequest::Write(writes)).await?;
        Ok(true)
    }

    /// Checks `limit` records after `swept`, and returns those whose entries have left the log. Checking two for each new
    /// record keeps the index below twice its needed size.
    async fn outdated_index_records(&self, swept: &mut String, limit: usize) -> OperationResult<Vec<String>> {
        let records = self.registry_records(PREFIX, swept, limit).await?;
        let last = records.get(limit - 1).and_then(|record| record.key.split_once(' '));
        *swept = last.map_or_else(String::new, |(_, position)| position.to_owned());
        let ids: BTreeSet<LogId> = records.iter().filter_map(|record| entry_id(&record.key)).collect();
        let rows = self.audit_rows(ids.into_iter().map(|id| entry_query(None, id)).collect()).await?;
        let kept: BTreeSet<LogId> = rows.iter().map(|row| row.id).collect();
        let names = records.into_iter().map(|record| String::from(record.key));
        Ok(names.filter(|name| entry_id(name).is_none_or(|id| !kept.contains(&id))).collect())
    }

    async fn audit_index_state(&self) -> OperationResult<AuditIndexState> {
        Ok(self.registry_record(STATE_RECORD).await?.unwrap_or_default())
    }

    /// The entries that these queries find, in their order.
    async fn audit_rows(&self, queries: Vec<StoreQuery>) -> OperationResult<Vec<LogRow>> {
        let mut rows = Vec::new();
        if queries.is_empty() {
            return Ok(rows);
        }
        for result in self.read(registry::key(), queries).await? {
            if let QueryResult::Log(found) = result {
                rows.extend(found);
            }
        }
        Ok(rows)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_found_between_punctuation() {
        let check = |text: &str, expected: &[&str]| assert_eq!(names_in(text), expected, "{text}");
        check("Jo.Ann@example.org", &["jo.ann"]);
        check("+ann@a.example,-bob@b.example; owner=zoë@c (x_@d)", &["ann", "bob", "zoë", "x_"]);
        check("room@rooms.example.org/ann@home", &["room", "ann"]);
        for text in ["", "ann", "@example.org", "a @ b", "@@"] {
            check(text, &[]);
        }
    }
}
