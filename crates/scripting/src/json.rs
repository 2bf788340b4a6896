//! Converts between Luau's values and JSON.
//!
//! Null is `nil`, and an empty table is an empty object. A list that is empty or contains null gets a metatable, so
//! that it becomes the same list again. An integer that Luau's numbers would round becomes a text.

use std::cell::Cell;
use std::fmt;

use mlua::{Error, Lua, Result, Table, Value};
use serde::de::{self, DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Value as Json};
use stentor_entity_core::scripts::quote_long_integers;

use crate::limits::{JSON_BYTES_MAX, VALUE_BYTES_MAX, VALUE_DEPTH_MAX};

/// The field in the metatable of a list. It has the list's length if that ends with null, and otherwise 0.
const LENGTH_MIN: &str = "json_length_min";
/// The greatest integer up to which Luau's numbers have all integers.
const EXACT_INTEGER_MAX: u64 = 1 << 53;
/// The memory of an object with a few fields, without these.
const OBJECT_BYTES: usize = 640;

/// Builds Luau's values while JSON is read, so the interpreter's memory limit applies. The recursion is as deep as the
/// value, which serde_json limits to 128.
#[derive(Clone, Copy)]
struct LuauBuilder<'a> {
    lua: &'a Lua,
    is_readonly: bool,
    /// The interpreter's error, which the deserializer's error cannot carry.
    failure: &'a Cell<Option<Error>>,
}

impl LuauBuilder<'_> {
    fn check<T, E: de::Error>(self, result: Result<T>) -> std::result::Result<T, E> {
        result.map_err(|error| {
            self.failure.set(Some(error));
            E::custom("the interpreter has failed")
        })
    }

    fn finish(self, table: Table) -> Value {
        table.set_readonly(self.is_readonly);
        Value::Table(table)
    }
}

impl<'de> DeserializeSeed<'de> for LuauBuilder<'_> {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> std::result::Result<Value, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for LuauBuilder<'_> {
    type Value = Value;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("JSON")
    }

    fn visit_unit<E: de::Error>(self) -> std::result::Result<Value, E> {
        Ok(Value::Nil)
    }

    fn visit_bool<E: de::Error>(self, flag: bool) -> std::result::Result<Value, E> {
        Ok(Value::Boolean(flag))
    }

    fn visit_f64<E: de::Error>(self, number: f64) -> std::result::Result<Value, E> {
        Ok(Value::Number(number))
    }

    fn visit_u64<E: de::Error>(self, number: u64) -> std::result::Result<Value, E> {
        if number > EXACT_INTEGER_MAX {
            self.visit_str(&number.to_string())
        } else {
            self.visit_f64(number as f64)
        }
    }

    fn visit_i64<E: de::Error>(self, number: i64) -> std::result::Result<Value, E> {
        if number.unsigned_abs() > EXACT_INTEGER_MAX {
            self.visit_str(&number.to_string())
        } else {
            self.visit_f64(number as f64)
        }
    }

    fn visit_str<E: de::Error>(self, text: &str) -> std::result::Result<Value, E> {
        self.check(self.lua.create_string(text).map(Value::String))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> std::result::Result<Value, A::Error> {
        let table = self
            .check::<_, A::Error>(self.lua.create_table_with_capacity(items.size_hint().unwrap_or(0), 0))?;
        let mut length = 0;
        let mut last_null = None;
        while let Some(item) = items.next_element_seed(self)? {
            length += 1;
            if item.is_nil() {
                last_null = Some(length);
            } else {
                self.check::<_, A::Error>(table.raw_seti(length, item))?;
            }
        }
        if length == 0 || last_null.is_some() {
            let length_min = if last_null == Some(length) { length } else { 0 };
            let metatable =
                self.check::<_, A::Error>(self.lua.create_table_from([(LENGTH_MIN, length_min)]))?;
            self.check::<_, A::Error>(table.set_metatable(Some(metatable)))?;
        }
        Ok(self.finish(table))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> std::result::Result<Value, A::Error> {
        let table = self
            .check::<_, A::Error>(self.lua.create_table_with_capacity(0, fields.size_hint().unwrap_or(0)))?;
        while let Some((name, field)) = fields.next_entry_seed(self, self)? {
            self.check::<_, A::Error>(table.raw_set(name, field))?;
        }
        Ok(self.finish(table))
    }
}

fn build<'de>(lua: &Lua, json: impl Deserializer<'de>, is_readonly: bool) -> Result<Value> {
    let failure = Cell::new(None);
    let built = LuauBuilder { lua, is_readonly, failure: &failure }.deserialize(json);
    built.map_err(|why| failure.take().unwrap_or_else(|| not_json(why)))
}

fn not_json(why: impl fmt::Display) -> Error {
    Error::runtime(format!("invalid JSON: {why}"))
}

pub(crate) fn to_luau(lua: &Lua, json: &Json, is_readonly: bool) -> Result<Value> {
    build(lua, json, is_readonly)
}

/// Reads a JSON text.
pub(crate) fn decode(lua: &Lua, text: &str) -> Result<Value> {
    if text.len() > JSON_BYTES_MAX {
        return Err(Error::runtime(format!("json.decode can read at most {JSON_BYTES_MAX} bytes")));
    }
    let json = quote_long_integers(text.as_bytes());
    let mut deserializer = serde_json::Deserializer::from_slice(&json);
    let value = build(lua, &mut deserializer, false)?;
    deserializer.end().map_err(not_json)?;
    Ok(value)
}

/// The size of a value that has left the interpreter.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ValueSize {
    /// Its texts, and 8 bytes for each key and value.
    pub bytes: usize,
    /// An estimate of its memory.
    pub memory: usize,
}

impl ValueSize {
    fn add(&mut self, values: usize, text_bytes: usize, depth: usize) -> Result<()> {
        self.bytes = self.bytes.saturating_add(values.saturating_mul(8).saturating_add(text_bytes));
        if depth > VALUE_DEPTH_MAX || self.bytes > VALUE_BYTES_MAX {
            return Err(Error::runtime(format!(
                "a value can have at most {VALUE_BYTES_MAX} bytes and {VALUE_DEPTH_MAX} levels of \
                 nesting"
            )));
        }
        self.memory += values * size_of::<Json>() + text_bytes;
        Ok(())
    }
}

/// Returns the value, and its size.
pub(crate) fn from_luau(value: &Value) -> Result<(Json, ValueSize)> {
    let mut size = ValueSize::default();
    convert_value(value, 0, &mut size).map(|json| (json, size))
}

/// Converts one value. The limits also stop at a table that contains itself, or contains another one many times.
fn convert_value(value: &Value, depth: usize, size: &mut ValueSize) -> Result<Json> {
    size.add(1, value.as_string().map_or(0, |text| text.as_bytes().len()), depth)?;
    Ok(match value {
        Value::Nil => Json::Null,
        Value::Boolean(flag) => (*flag).into(),
        Value::Integer(number) if (*number as f64).abs() > EXACT_INTEGER_MAX as f64 => {
            (*number as f64).into()
        }
        Value::Integer(number) => (*number).into(),
        Value::Number(number) if number.fract() == 0.0 && number.abs() <= EXACT_INTEGER_MAX as f64 => {
            (*number as i64).into()
        }
        Value::Number(number) if number.is_finite() => (*number).into(),
        Value::String(text) => (*text.to_str()?).into(),
        Value::Table(table) => convert_table(table, depth, size)?,
        other => {
            return Err(Error::runtime(format!("this {} cannot be stored or sent", other.type_name())));
        }
    })
}

fn convert_table(table: &Table, depth: usize, size: &mut ValueSize) -> Result<Json> {
    let mixed = || Error::runtime("a table must be a list, or have only string keys");
    let length_min = table.metatable().and_then(|metatable| metatable.raw_get::<usize>(LENGTH_MIN).ok());
    let index_max = if length_min.is_some() { usize::MAX } else { table.raw_len() };
    let mut items = Vec::new();
    let mut fields = Map::new();
    for pair in table.pairs::<Value, Value>() {
        let (key, item) = pair?;
        let key = convert_value(&key, depth, size)?;
        let item = convert_value(&item, depth + 1, size)?;
        match (key.as_u64().and_then(|index| usize::try_from(index).ok()), key) {
            (Some(index @ 1..), _) if index <= index_max => items.push((index, item)),
            (_, Json::String(name)) => drop(fields.insert(name, item)),
            _ => return Err(mixed()),
        }
    }
    if !items.is_empty() && !fields.is_empty() {
        return Err(mixed());
    }
    if !fields.is_empty() || items.is_empty() && length_min.is_none() {
        size.memory += OBJECT_BYTES;
        return Ok(Json::Object(fields));
    }
    let length = items.iter().map(|(index, _)| *index).chain(length_min).max().unwrap_or(0);
    size.add(length - items.len(), 0, depth)?;
    let mut list = vec![Json::Null; length];
    for (index, item) in items {
        if let Some(place) = list.get_mut(index - 1) {
            *place = item;
        }
    }
    Ok(Json::Array(list))
}
