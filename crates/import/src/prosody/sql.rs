//! The database: `prosody` has a row for each key of a value, and `prosodyarchive` one for each entry of a list.

use super::folder::read_older_uploads;
use super::stores::{ARCHIVES, Entry, Place, Stores, milliseconds};
use crate::collector::Collector;
use crate::error::Result;
use crate::lua::Value;
use crate::sql::{Archive, Database, Row};
use serde_json::Value as Json;
use std::path::Path;

/// The columns that name a user's store.
const KEYS: [&str; 3] = ["host", "user", "store"];

/// Reads both tables. `uploads` is the data folder that has the files.
pub(crate) fn read_database(
    database: &mut dyn Database,
    has_archive: bool,
    uploads: &Path,
    collector: &Collector<'_>,
) -> Result {
    let stores = Stores::new(collector, uploads);
    read_values(database, &stores)?;
    if has_archive {
        read_entries(database, &stores)?;
    }
    read_older_uploads(uploads, uploads, collector)?;
    stores.finish()
}

fn read_values(database: &mut dyn Database, stores: &Stores<'_>) -> Result {
    let (mut place, mut list, mut pairs) = (<[String; 3]>::default(), Vec::new(), Vec::new());
    let take = |[host, store, user]: &[String; 3], list: Vec<_>, pairs: Vec<_>| match list.len() + pairs.len()
    {
        0 => Ok(()),
        _ => stores.value(Place { host, store, user }, &Value::Table(list, pairs)),
    };
    database.rows(&format!("SELECT * FROM prosody {}", order(database)), &mut |row| {
        let next = ["host", "store", "user"].map(|column| row.get(column).to_owned());
        if next != place {
            take(
                &std::mem::replace(&mut place, next),
                std::mem::take(&mut list),
                std::mem::take(&mut pairs),
            )?;
        }
        match (row.get("key"), value_in(row)) {
            (_, None) => stores.collector.leave_out(place.join(" "), "a value in the database is damaged")?,
            // This row has the values by position, such as the children of an element, and the keys that are no strings.
            ("", Some(Value::Table(values, others))) => {
                list.extend(values);
                pairs.extend(others);
            }
            (key, Some(value)) => pairs.push((text(key), value)),
        }
        Ok(())
    })?;
    take(&place, list, pairs)
}

/// The clause that keeps the rows of a user's store together.
fn order(database: &dyn Database) -> String {
    format!("ORDER BY {}", KEYS.map(|key| database.exactly(key)).join(", "))
}

fn place_of<'a>(row: &'a Row<'_>) -> Place<'a> {
    Place { host: row.get("host"), store: row.get("store"), user: row.get("user") }
}

fn read_entries(database: &mut dyn Database, stores: &Stores<'_>) -> Result {
    let (table, order) = ("prosodyarchive", &format!("{}, sort_id", order(database)));
    let filter = &format!("store IN ('{}')", ARCHIVES.join("', '"));
    let archive = Archive { table, filter, keys: &KEYS, time: "when", order };
    let newer = match stores.collector.is_second_run() {
        true => archive.newer(database, &|row| Ok(stores.since(place_of(&row))? / 1_000))?,
        false => None,
    };
    let others = if newer.is_some() { format!("WHERE NOT ({filter})") } else { String::new() };
    for statement in newer.into_iter().flatten().chain([format!("SELECT * FROM {table} {others} {order}")]) {
        database.rows(&statement, &mut |row| {
            let xml = match row.get("type") {
                "xml" => Some(row.get("value").to_owned()),
                _ => value_in(row).and_then(|value| super::stanzas::xml_of(&value, false)),
            };
            let at = row.get("when").parse().map_or(0, milliseconds);
            stores.entry(
                place_of(&row),
                Entry { key: row.get("key").into(), with: row.get("with").into(), at, xml },
            )
        })?;
    }
    Ok(())
}

fn text(text: &str) -> Value {
    Value::Text(text.as_bytes().into())
}

fn value_in(row: Row<'_>) -> Option<Value> {
    let value = row.get("value");
    match row.get("type") {
        "boolean" => Some(Value::Flag(value == "true")),
        "number" => value.parse().ok().map(Value::Number),
        "json" => serde_json::from_str(value).ok().map(from_json),
        _ => Some(text(value)),
    }
}

/// A table has its values by position in `__array`, and keys that are no strings in `__hash`, each before its value.
fn from_json(json: Json) -> Value {
    match json {
        Json::Null => Value::Nil,
        Json::Bool(flag) => Value::Flag(flag),
        Json::Number(number) => number.as_f64().map_or(Value::Nil, Value::Number),
        Json::String(string) => Value::Text(string.into_bytes().into()),
        Json::Array(values) => Value::Table(values.into_iter().map(from_json).collect(), Vec::new()),
        Json::Object(fields) => {
            let (mut list, mut pairs) = (Vec::new(), Vec::new());
            for (key, value) in fields {
                match (&*key, from_json(value)) {
                    ("__array", Value::Table(values, _)) => list = values,
                    ("__hash", Value::Table(values, _)) => {
                        let mut values = values.into_iter();
                        pairs.extend(std::iter::from_fn(|| values.next().zip(values.next())));
                    }
                    (key, value) => pairs.push((text(key), value)),
                }
            }
            Value::Table(list, pairs)
        }
    }
}
