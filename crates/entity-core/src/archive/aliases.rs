//! The ids that imported messages had at their old server. Clients use them in replies, read markers and as positions
//! for paging, so these messages keep them. The entry has its alias, and a record maps the alias to the entry.

use super::ArchiveIdCipher;
use crate::delivery::entry::LogEntry;
use crate::stored;
use stentor_engine::{Collection, Effects, LogId, LogRow, StoreQuery, StoredRecord};
use stentor_xml::{Element, ElementRef};
use stentor_xmpp::ns;

/// One record for each alias, with the id of its entry.
const ALIASES: Collection = Collection("aliases");
/// Bytes of an alias. Those of known servers have up to 36.
const BYTES_MAX: usize = 256;
/// The ids of one query for which aliases are looked up. It is more than a query may name.
const LOOKUPS_MAX: usize = 256;

/// True if the text can be the name of a record.
pub fn is_valid(alias: &str) -> bool {
    (1..=BYTES_MAX).contains(&alias.len()) && !alias.contains(char::is_control)
}

/// Stores the mapping from an alias to its entry.
pub(crate) fn put(alias: &str, id: LogId, effects: &mut Effects) {
    effects.put(ALIASES, alias, id.0.to_string());
}

/// Deletes the alias of an entry that leaves the log, if it has one.
pub(super) fn delete(row: &LogRow, effects: &mut Effects) {
    if let Some(alias) = LogEntry::alias(&row.value) {
        delete_alias(&alias, effects);
    }
}

/// Deletes the mapping from an alias to its entry.
pub fn delete_alias(alias: &str, effects: &mut Effects) {
    effects.delete(ALIASES, alias);
}

/// The query for the entries with these aliases.
pub fn query(keys: Vec<Box<str>>) -> StoreQuery {
    StoreQuery::RecordsByKey { collection: ALIASES, keys }
}

/// The id of the entry that an alias record points to.
pub fn parse_entry_id(record: &StoredRecord) -> Option<LogId> {
    stored::decode(&record.value).map(LogId)
}

/// The ids in a query (XEP-0313 4.1.3, 4.3) that are not the log's own, and may be aliases.
pub(super) fn aliases_in_query(query: &Element, cipher: &ArchiveIdCipher) -> Vec<Box<str>> {
    let page = query.child("set", ns::RESULT_SETS).into_iter().flat_map(ElementRef::children);
    let page = page.filter(|child| matches!(child.name(), "after" | "before"));
    let fields = query.child("x", ns::DATA_FORMS).into_iter().flat_map(ElementRef::children);
    let fields =
        fields.filter(|field| matches!(field.attribute("var"), Some("after-id" | "before-id" | "ids")));
    let texts = page.chain(fields.flat_map(ElementRef::children)).map(ElementRef::text);
    // White space around an id can be part of it.
    let named = texts.take(LOOKUPS_MAX).flat_map(|text| [text.as_str(), text.trim()].map(Box::<str>::from));
    let mut named: Vec<_> = named.filter(|id| is_valid(id) && cipher.decode(id).is_none()).collect();
    named.sort_unstable();
    named.dedup();
    named
}

/// The id that clients see for an entry.
pub(crate) fn public_id(row: &LogRow, cipher: &ArchiveIdCipher) -> String {
    LogEntry::alias(&row.value).map_or_else(|| cipher.encode(row.id), Into::into)
}
