//! Decodes the values that entities have stored. Nothing that the store returns is skipped silently.
//!
//! [`validate`] sees each query result before its entity does, and finds two kinds of error:
//!
//! - A value of a *newer* version is not read at all, since the program would misread it, or overwrite it. The query
//!   counts as failed. So an entity that needs the value to load refuses all work, and senders keep their messages.
//! - A *damaged* value cannot be read by any version. The entity works without it. A log entry stays in the log. A
//!   record may be overwritten later, so it is copied to the collection `damaged`.
//!
//! Both are logged and counted.

use crate::delivery::entry::LogEntry;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Deserialize, Serialize};
use stentor_engine::{Collection, DecodeError, Effects, LogRow, QueryResult, StoredRecord, UnreadableValue};
use stentor_xml::Element;

/// The version of all stored values: `"v"` in a JSON object, and `v` of a log entry.
const VERSION: u64 = 1;
/// The limit for a query that loads a whole collection, or all open log entries. Further rows would be skipped, so this
/// is far above what an entity can store. It does not follow the settings, since an operator can lower them.
pub const ROWS_MAX: u32 = 10_000_000;
/// Copies of damaged records, each under the record's name and the number of its writes.
const DAMAGED: Collection = Collection("damaged");

/// Encodes a value as JSON, with its fields in their order.
pub fn encode(value: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(value).unwrap_or_default()
}

/// Encodes a value as JSON, with sorted keys.
pub fn encode_sorted(value: &impl Serialize) -> String {
    serde_json::json!(value).to_string()
}

/// True for a number that `skip_serializing_if` leaves out of a record.
pub fn is_zero<T: Default + PartialEq>(number: &T) -> bool {
    *number == T::default()
}

/// Decodes a JSON value that has passed [`validate`]. `None` if it is damaged.
pub fn decode<T: DeserializeOwned>(value: &[u8]) -> Option<T> {
    serde_json::from_slice(value).ok()
}

/// Decodes a JSON value that no entity has loaded, and that has not passed [`validate`].
pub(crate) fn decode_checked<T: DeserializeOwned>(value: &[u8]) -> Result<T, DecodeError> {
    record_error(value).map_or_else(|| decode(value).ok_or(DecodeError::Corrupt), Err)
}

/// Reports each value that cannot be read, and fails the results that have a value of a newer version.
pub(crate) fn validate(results: &mut [QueryResult], effects: &mut Effects) {
    for result in results {
        let mut unreadable_values = Vec::new();
        match &mut *result {
            QueryResult::Record(record) => {
                unreadable_values.extend(record.iter().filter_map(|record| validate_record(record, effects)))
            }
            QueryResult::Records(records) => {
                unreadable_values.extend(records.iter().filter_map(|record| validate_record(record, effects)))
            }
            QueryResult::Log(query_result) => {
                unreadable_values.extend(query_result.iter_mut().filter_map(|row| {
                    let error = entry_error(row)?;
                    Some(UnreadableValue { location: format!("log entry {}", row.id.0), error })
                }))
            }
            QueryResult::Tail(_) | QueryResult::Failed(_) => {}
        }
        // One report is enough: all values of a result may be newer.
        if let Some(newer) =
            unreadable_values.iter().find(|unreadable| unreadable.error == DecodeError::NewerVersion).cloned()
        {
            *result = QueryResult::Failed(format!("{} has a newer version", newer.location));
            unreadable_values = vec![newer];
        }
        for unreadable in unreadable_values {
            effects.report_unreadable(unreadable);
        }
    }
}

fn validate_record(record: &StoredRecord, effects: &mut Effects) -> Option<UnreadableValue> {
    let error = record_error(&record.value)?;
    if error == DecodeError::Corrupt {
        effects.put(DAMAGED, format!("{} {}", record.key, record.version), record.value.clone());
    }
    Some(UnreadableValue { location: format!("record {}", record.key), error })
}

/// A record is JSON or an XML element. It is empty if its name says everything.
fn record_error(value: &[u8]) -> Option<DecodeError> {
    #[derive(Deserialize)]
    struct VersionHeader {
        v: Option<u64>,
    }
    let is_intact = match value.first() {
        None => true,
        Some(b'{') => match decode::<VersionHeader>(value) {
            Some(VersionHeader { v: Some(version) }) if version > VERSION => {
                return Some(DecodeError::NewerVersion);
            }
            version_header => version_header.is_some(),
        },
        Some(b'<') => str::from_utf8(value).is_ok_and(|xml| Element::parse(xml, "").is_ok()),
        Some(_) => decode::<IgnoredAny>(value).is_some(),
    };
    (!is_intact).then_some(DecodeError::Corrupt)
}

/// An entry is an XML element. Only the audit log has JSON. The row keeps the stanza that the check has parsed.
fn entry_error(LogRow { value, stanza, .. }: &mut LogRow) -> Option<DecodeError> {
    if value.starts_with(b"{") {
        return record_error(value);
    }
    if let Ok(entry) = LogEntry::parse(value, None) {
        *stanza = Some(entry.stanza);
        return None;
    }
    Some(if LogEntry::version(value).is_some_and(|version| version > VERSION) {
        DecodeError::NewerVersion
    } else {
        DecodeError::Corrupt
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use DecodeError::{Corrupt, NewerVersion};

    #[test]
    fn newer_and_damaged_values_differ() {
        let records = [
            (r#"{"v":1,"jids":[]}"#, None),
            (r#"{"name":"x"}"#, None),
            (r#"["hash"]"#, None),
            ("<vCard xmlns='vcard-temp'/>", None),
            ("", None),
            (r#"{"jids":{"v":1},"v":2}"#, Some(NewerVersion)),
            (r#"{"v":1,"jids":["#, Some(Corrupt)),
            ("<vCard", Some(Corrupt)),
            ("\0\0", Some(Corrupt)),
        ];
        for (value, expected) in records {
            assert_eq!(record_error(value.as_bytes()), expected, "{value}");
        }
        let entries = [
            ("<log:entry v='1' at='1' way='out'><message/></log:entry>", None),
            ("<log:entry v='2' other='form'/>", Some(NewerVersion)),
            ("<log:entry v='1' at='1' way='out'><mess</log:entry>", Some(Corrupt)),
            (r#"{"v":1,"at":1}"#, None),
            (r#"{"v":1,"at"#, Some(Corrupt)),
            ("", Some(Corrupt)),
        ];
        for (value, expected) in entries {
            let mut row = LogRow::new(Default::default(), value.into());
            assert_eq!(entry_error(&mut row), expected, "{value}");
            assert_eq!(row.stanza.is_some(), value.contains("<message/>"), "{value}");
        }
    }
}
