//! The database: `prosody` has a row for each key of a value, and `prosodyarchive` one for each entry of a list.

use super::folder::read_older_uploads;
use super::stores::{ARCHIVES, ProsodyImporter, ProsodyListEntry, ProsodyLocation, milliseconds};
use crate::collector::ImportCollector;
use crate::error::Result;
use crate::lua::LuaValue;
use crate::sql::{ArchiveTable, SourceDatabase, SqlRow};
use serde_json::Value as Json;
use std::path::Path;

/// The columns that name a user's store.
const KEYS: [&str; 3] = ["host", "user", "store"];

/// Reads both tables. `uploads` is the data folder that has the files.
pub(crate) fn read_database(
    database: &mut dyn SourceDatabase,
    has_archive: bool,
    uploads: &Path,
    collector: &ImportCollector<'_>,
) -> Result {
    let importer = ProsodyImporter::new(collector, uploads);
    read_values(database, &importer)?;
    if has_archive {
        read_entries(database, &importer)?;
    }
    read_older_uploads(uploads, uploads, collector)?;
    importer.finish()
}

fn read_values(database: &mut dyn SourceDatabase, importer: &ProsodyImporter<'_>) -> Result {
    let mut location = <[String; 3]>::default();
    let mut list = Vec::new();
    let mut pairs = Vec::new();
    let take = |[host, store, user]: &[String; 3], list: Vec<_>, pairs: Vec<_>| match list.len() + pairs.len()
    {
        0 => Ok(()),
        _ => importer.add_value(ProsodyLocation { host, store, user }, &LuaValue::Table(list, pairs)),
    };
    database.for_each_row(&format!("SELECT * FROM prosody {}", order(database)), &mut |row| {
        let next = ["host", "store", "user"].map(|column| row.get(column).to_owned());
        if next != location {
            take(
                &std::mem::replace(&mut location, next),
                std::mem::take(&mut list),
                std::mem::take(&mut pairs),
            )?;
        }
        match (row.get("key"), row_value(row)) {
            (_, None) => {
                importer.collector.report_omitted(location.join(" "), "a value in the database is damaged")?
            }
            // This row has the values by position, such as the children of an element, and the non-string keys.
            ("", Some(LuaValue::Table(values, others))) => {
                list.extend(values);
                pairs.extend(others);
            }
            (key, Some(value)) => pairs.push((text(key), value)),
        }
        Ok(())
    })?;
    take(&location, list, pairs)
}

/// The clause that keeps the rows of a user's store together.
fn order(database: &dyn SourceDatabase) -> String {
    format!("ORDER BY {}", KEYS.map(|key| database.binary_expression(key)).join(", "))
}

fn row_location<'a>(row: &'a SqlRow<'_>) -> ProsodyLocation<'a> {
    ProsodyLocation { host: row.get("host"), store: row.get("store"), user: row.get("user") }
}

fn read_entries(database: &mut dyn SourceDatabase, importer: &ProsodyImporter<'_>) -> Result {
    let table = "prosodyarchive";
    let order = &format!("{}, sort_id", order(database));
    let filter = &format!("store IN ('{}')", ARCHIVES.join("', '"));
    let archive = ArchiveTable { table, filter, keys: &KEYS, time: "when", order };
    let newer = match importer.collector.is_second_run() {
        true => archive.select_newer(database, &|row| Ok(importer.since(row_location(&row))? / 1_000))?,
        false => None,
    };
    let others = if newer.is_some() { format!("WHERE NOT ({filter})") } else { String::new() };
    for statement in newer.into_iter().flatten().chain([format!("SELECT * FROM {table} {others} {order}")]) {
        database.for_each_row(&statement, &mut |row| {
            let xml = match row.get("type") {
                "xml" => Some(row.get("value").to_owned()),
                _ => row_value(row).and_then(|value| super::stanzas::to_xml(&value, false)),
            };
            let at = row.get("when").parse().map_or(0, milliseconds);
            importer.add_entry(
                row_location(&row),
                ProsodyListEntry { key: row.get("key").into(), with: row.get("with").into(), at, xml },
            )
        })?;
    }
    Ok(())
}

fn text(text: &str) -> LuaValue {
    LuaValue::Text(text.as_bytes().into())
}

fn row_value(row: SqlRow<'_>) -> Option<LuaValue> {
    let value = row.get("value");
    match row.get("type") {
        "boolean" => Some(LuaValue::Boolean(value == "true")),
        "number" => value.parse().ok().map(LuaValue::Number),
        "json" => serde_json::from_str(value).ok().map(from_json),
        _ => Some(text(value)),
    }
}

/// A table has its values by position in `__array`, and keys that are no strings in `__hash`, each before its value.
fn from_json(json: Json) -> LuaValue {
    match json {
        Json::Null => LuaValue::Nil,
        Json::Bool(flag) => LuaValue::Boolean(flag),
        Json::Number(number) => number.as_f64().map_or(LuaValue::Nil, LuaValue::Number),
        Json::String(string) => LuaValue::Text(string.into_bytes().into()),
        Json::Array(values) => LuaValue::Table(values.into_iter().map(from_json).collect(), Vec::new()),
        Json::Object(fields) => {
            let mut list = Vec::new();
            let mut pairs = Vec::new();
            for (key, value) in fields {
                match (&*key, from_json(value)) {
                    ("__array", LuaValue::Table(values, _)) => list = values,
                    ("__hash", LuaValue::Table(values, _)) => {
                        let mut values = values.into_iter();
                        pairs.extend(std::iter::from_fn(|| values.next().zip(values.next())));
                    }
                    (key, value) => pairs.push((text(key), value)),
                }
            }
            LuaValue::Table(list, pairs)
        }
    }
}
