//! Converts between Luau's values and JSON. Null is `nil`, and an empty table is an empty object.

use mlua::{Error, Lua, Result, Value};
use serde_json::{Map, Value as Json};

use crate::limits::{VALUE_BYTES_MAX, VALUE_DEPTH_MAX};

/// The recursion is as deep as the value, which serde_json limits to 128.
pub(crate) fn to_luau(lua: &Lua, json: &Json, is_readonly: bool) -> Result<Value> {
    let table = match json {
        Json::Null => return Ok(Value::Nil),
        Json::Bool(flag) => return Ok(Value::Boolean(*flag)),
        Json::Number(number) => return Ok(Value::Number(number.as_f64().unwrap_or_default())),
        Json::String(text) => return lua.create_string(text).map(Value::String),
        Json::Array(items) => {
            let table = lua.create_table_with_capacity(items.len(), 0)?;
            for (index, item) in (1_i32..).zip(items) {
                table.raw_set(index, to_luau(lua, item, is_readonly)?)?;
            }
            table
        }
        Json::Object(fields) => {
            let table = lua.create_table_with_capacity(0, fields.len())?;
            for (name, field) in fields.iter().filter(|(_, field)| !field.is_null()) {
                table.raw_set(name.as_str(), to_luau(lua, field, is_readonly)?)?;
            }
            table
        }
    };
    table.set_readonly(is_readonly);
    Ok(Value::Table(table))
}

/// Returns the value, and its size.
pub(crate) fn from_luau(value: &Value) -> Result<(Json, usize)> {
    let mut bytes = 0;
    convert_value(value, 0, &mut bytes).map(|json| (json, bytes))
}

/// Converts one value. The limits also stop at a table that contains itself, or contains another one many times.
fn convert_value(value: &Value, depth: usize, bytes: &mut usize) -> Result<Json> {
    *bytes += 8 + value.as_string().map_or(0, |text| text.as_bytes().len());
    if depth > VALUE_DEPTH_MAX || *bytes > VALUE_BYTES_MAX {
        return Err(Error::runtime(format!(
            "a value can have {VALUE_BYTES_MAX} bytes, in {VALUE_DEPTH_MAX} levels"
        )));
    }
    Ok(match value {
        Value::Nil => Json::Null,
        Value::Boolean(flag) => (*flag).into(),
        Value::Integer(number) => (*number).into(),
        Value::Number(number) if number.fract() == 0.0 && number.abs() < 9e15 => (*number as i64).into(),
        Value::Number(number) if number.is_finite() => (*number).into(),
        Value::String(text) => (*text.to_str()?).into(),
        Value::Table(table) => {
            let length = table.raw_len();
            let mut items = Vec::new();
            let mut fields = Map::new();
            for pair in table.pairs::<Value, Value>() {
                let (key, item) = pair?;
                match (convert_value(&key, depth, bytes)?, convert_value(&item, depth + 1, bytes)?) {
                    (Json::String(name), field) if length == 0 => drop(fields.insert(name, field)),
                    (Json::Number(index), item)
                        if index.as_u64().is_some_and(|position| (1..=length as u64).contains(&position)) =>
                    {
                        items.push((index.as_u64(), item));
                    }
                    _ => return Err(Error::runtime("a table must be a list, or have only texts as keys")),
                }
            }
            items.sort_by_key(|(index, _)| *index);
            if length == 0 { Json::Object(fields) } else { items.into_iter().map(|(_, item)| item).collect() }
        }
        other => {
            return Err(Error::runtime(format!(
                "this {} is no value that can be kept or sent",
                other.type_name()
            )));
        }
    })
}
