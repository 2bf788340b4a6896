//! Reads what entities have stored. Nothing that the store returns is skipped in silence.
//!
//! [`screen`] sees each answer of the store before its entity does, and finds two kinds of trouble:
//!
//! - A value of a *newer* version is not read at all, since the program would misread it, or overwrite it. The answer
//!   counts as failed. So an entity that needs the value to load refuses all work, and senders keep their messages.
//! - A *damaged* value cannot be read by any version. The entity works without it. A log entry stays in the log. A
//!   record may be overwritten later, so it is copied to the collection `damaged`.
//!
//! Both are logged and counted.

use crate::mail::entry::Entry;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Deserialize, Serialize};
use stentor_engine::{Collection, Effects, Flaw, Record, Rows, Unreadable};
use stentor_xml::Element;

/// The version of all stored values: `"v"` in a JSON object, and `v` of a log entry.
const VERSION: u64 = 1;
/// The limit for a query that loads a whole collection, or all open log entries. Further rows would be skipped, so this
/// is far above what an entity can store. It does not follow the settings, since an operator can lower them.
pub(crate) const ROWS_MAX: u32 = 10_000_000;
/// Copies of damaged records, each under the record's name and the number of its writes.
const DAMAGED: Collection = Collection("damaged");

/// Encodes a value as JSON, with its fields in their order.
pub(crate) fn write(value: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(value).unwrap_or_default()
}

/// Encodes a value as JSON, with sorted keys.
pub(crate) fn write_sorted(value: &impl Serialize) -> String {
    serde_json::json!(value).to_string()
}

/// Decodes a JSON value that has passed [`screen`]. `None` if it is damaged.
pub(crate) fn read<T: DeserializeOwned>(value: &[u8]) -> Option<T> {
    serde_json::from_slice(value).ok()
}

/// Decodes a JSON value that no entity has loaded, and that has not passed [`screen`].
pub(crate) fn checked<T: DeserializeOwned>(value: &[u8]) -> Result<T, Flaw> {
    flaw_of_record(value).map_or_else(|| read(value).ok_or(Flaw::Damaged), Err)
}

/// Reports each value that cannot be read, and replaces answers that have one of a newer version.
pub(crate) fn screen(answers: &mut [Rows], effects: &mut Effects) {
    for answer in answers {
        let mut flaws = Vec::new();
        match &*answer {
            Rows::Record(record) => flaws.extend(record.iter().filter_map(|it| screen_record(it, effects))),
            Rows::Records(records) => {
                flaws.extend(records.iter().filter_map(|it| screen_record(it, effects)))
            }
            Rows::Log(rows) => flaws.extend(rows.iter().filter_map(|row| {
                let flaw = flaw_of_entry(&row.value)?;
                Some(Unreadable { place: format!("log entry {}", row.id.0), flaw })
            })),
            Rows::Tail(_) | Rows::Failed(_) => {}
        }
        // One is enough: all values of an answer may be newer.
        if let Some(newer) = flaws.iter().find(|unreadable| unreadable.flaw == Flaw::Newer).cloned() {
            *answer = Rows::Failed(format!("{} has a newer version", newer.place));
            flaws = vec![newer];
        }
        flaws.into_iter().for_each(|unreadable| effects.unreadable(unreadable));
    }
}

fn screen_record(record: &Record, effects: &mut Effects) -> Option<Unreadable> {
    let flaw = flaw_of_record(&record.value)?;
    if flaw == Flaw::Damaged {
        effects.put(DAMAGED, format!("{} {}", record.key, record.version), record.value.clone());
    }
    Some(Unreadable { place: format!("record {}", record.key), flaw })
}

/// A record is JSON or an XML element. It is empty if its name says everything.
fn flaw_of_record(value: &[u8]) -> Option<Flaw> {
    #[derive(Deserialize)]
    struct Versioned {
        v: Option<u64>,
    }
    let is_intact = match value.first() {
        None => true,
        Some(b'{') => match read::<Versioned>(value) {
            Some(Versioned { v: Some(version) }) if version > VERSION => return Some(Flaw::Newer),
            versioned => versioned.is_some(),
        },
        Some(b'<') => str::from_utf8(value).is_ok_and(|xml| Element::parse(xml, "").is_ok()),
        Some(_) => read::<IgnoredAny>(value).is_some(),
    };
    (!is_intact).then_some(Flaw::Damaged)
}

/// An entry is an XML element. Only the audit log has JSON.
fn flaw_of_entry(value: &[u8]) -> Option<Flaw> {
    if value.starts_with(b"{") {
        return flaw_of_record(value);
    }
    Entry::parse(value).err()?;
    Some(if Entry::version(value).is_some_and(|version| version > VERSION) {
        Flaw::Newer
    } else {
        Flaw::Damaged
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use Flaw::{Damaged, Newer};

    #[test]
    fn newer_and_damaged_values_differ() {
        let records = [
            (r#"{"v":1,"jids":[]}"#, None),
            (r#"{"name":"x"}"#, None),
            (r#"["hash"]"#, None),
            ("<vCard xmlns='vcard-temp'/>", None),
            ("", None),
            (r#"{"jids":{"v":1},"v":2}"#, Some(Newer)),
            (r#"{"v":1,"jids":["#, Some(Damaged)),
            ("<vCard", Some(Damaged)),
            ("\0\0", Some(Damaged)),
        ];
        for (value, expected) in records {
            assert_eq!(flaw_of_record(value.as_bytes()), expected, "{value}");
        }
        let entries = [
            ("<log:entry v='1' at='1' way='out'><message/></log:entry>", None),
            ("<log:entry v='2' other='form'/>", Some(Newer)),
            ("<log:entry v='1' at='1' way='out'><mess</log:entry>", Some(Damaged)),
            (r#"{"v":1,"at":1}"#, None),
            (r#"{"v":1,"at"#, Some(Damaged)),
            ("", Some(Damaged)),
        ];
        for (value, expected) in entries {
            assert_eq!(flaw_of_entry(value.as_bytes()), expected, "{value}");
        }
    }
}
