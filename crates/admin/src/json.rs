//! Reads the JSON of an operation's input. A tree of values can take a hundred times the memory of its text, so its shape
//! is checked before it is built.

use std::io::Read as _;

use serde_json::{Map, Value};
use stentor_files::text_reader;

use crate::limits::{INPUT_DEPTH_MAX, INPUT_VALUES_MAX};
use crate::{ControlError, OperationResult};

/// The fields in a body, which may have a byte-order mark, also that of UTF-16. An empty one has none.
pub(crate) fn read(body: &[u8]) -> OperationResult<Map<String, Value>> {
    let no_json = |error: &dyn std::error::Error| {
        ControlError::bad_request(format!("the body is not valid JSON: {error}"))
    };
    let mut text = Vec::with_capacity(body.len());
    text_reader(body).read_to_end(&mut text).map_err(|error| no_json(&error))?;
    if text.is_empty() {
        return Ok(Map::new());
    }
    check_shape(&text)?;
    // serde's errors about the syntax quote nothing, so they cannot show a password.
    match serde_json::from_slice(&text).map_err(|error| no_json(&error))? {
        Value::Object(fields) => Ok(fields),
        _ => Err(ControlError::bad_request("the body must be a JSON object")),
    }
}

/// Counts the brackets and commas outside strings.
fn check_shape(text: &[u8]) -> OperationResult<()> {
    let mut depth = 0_usize;
    let mut values = 0;
    let mut is_in_string = false;
    let mut bytes = text.iter();
    while let Some(byte) = bytes.next() {
        match (byte, is_in_string) {
            (b'"', _) => is_in_string = !is_in_string,
            (b'\\', true) => _ = bytes.next(),
            (b'{' | b'[', false) => {
                depth += 1;
                values += 1;
            }
            (b'}' | b']', false) => depth = depth.saturating_sub(1),
            (b',', false) => values += 1,
            _ => {}
        }
        if depth > INPUT_DEPTH_MAX {
            return Err(ControlError::bad_request(
                "the body is nested too deeply: each field must be a single value or a list",
            ));
        }
        if values > INPUT_VALUES_MAX {
            return Err(too_many_values());
        }
    }
    Ok(())
}

/// The error for an input above [`INPUT_VALUES_MAX`].
pub(crate) fn too_many_values() -> ControlError {
    ControlError::bad_request(format!(
        "the input has more than {INPUT_VALUES_MAX} values; split it into several requests"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn body_is_read_up_to_each_limit() {
        let list = |count: usize| format!("{{\"a\":[0{}]}}", ",0".repeat(count - 2)).into_bytes();
        for (body, expected) in [
            ("\u{feff}{\"a\":\"[[[\\\"[[\\\\\"}".into(), ""),
            ("\u{feff}{\"a\":1}".encode_utf16().flat_map(u16::to_le_bytes).collect(), ""),
            (list(INPUT_VALUES_MAX), ""),
            (list(INPUT_VALUES_MAX + 1), "values"),
            (br#"{"a":"\\","b":[{}]}"#.into(), "nested"),
        ] {
            match read(&body) {
                Ok(fields) => assert!(expected.is_empty() && fields.contains_key("a"), "{expected}"),
                Err(error) => assert!(!expected.is_empty() && error.message.contains(expected), "{error}"),
            }
        }
    }
}
