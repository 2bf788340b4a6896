//! Keeps the digits of long integers in the JSON that scripts read.

use std::borrow::Cow;

/// Turns the integers of a JSON text that do not fit into 64 bits into strings, because serde_json would round them.
/// Its feature `arbitrary_precision` would change how every crate of the program reads numbers. Invalid JSON stays
/// invalid.
pub fn quote_long_integers(json: &[u8]) -> Cow<'_, [u8]> {
    let is_in_number = |byte: &u8| byte.is_ascii_digit() || b"+-.eE".contains(byte);
    let mut quoted = Vec::new();
    let mut copied = 0;
    let mut position = 0;
    let mut is_in_string = false;
    while let Some(rest @ [byte, ..]) = json.get(position..) {
        let mut length = 1;
        if *byte == b'"' {
            is_in_string = !is_in_string;
        } else if *byte == b'\\' {
            length = 2;
        } else if !is_in_string && is_in_number(byte) {
            length = rest.iter().position(|byte| !is_in_number(byte)).unwrap_or(rest.len());
            let (number, following) = rest.split_at(length);
            let is_key = following.trim_ascii_start().starts_with(b":");
            if is_long_integer(number) && !is_key {
                quoted.extend_from_slice(json.get(copied..position).unwrap_or_default());
                quoted.push(b'"');
                quoted.extend_from_slice(number);
                quoted.push(b'"');
                copied = position + length;
            }
        }
        position += length;
    }
    if quoted.is_empty() {
        return Cow::Borrowed(json);
    }
    quoted.extend_from_slice(json.get(copied..).unwrap_or_default());
    Cow::Owned(quoted)
}

/// True for a valid integer of JSON that is neither an `i64` nor a `u64`.
fn is_long_integer(number: &[u8]) -> bool {
    let digits = number.trim_prefix(b"-");
    let is_integer = matches!(digits, [b'1'..=b'9', ..]) && digits.iter().all(u8::is_ascii_digit);
    let is_long = |text: &str| text.parse::<i64>().is_err() && text.parse::<u64>().is_err();
    is_integer && str::from_utf8(number).is_ok_and(is_long)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_long_integers_are_quoted() {
        // N stands for 2^64.
        for (json, expected) in [
            ("N", r#""N""#),
            (r#"{"a\\":[-N, N ],"b":true}"#, r#"{"a\\":["-N", "N" ],"b":true}"#),
            ("-9223372036854775809", r#""-9223372036854775809""#),
        ] {
            let [json, expected] = [json, expected].map(|text| text.replace('N', "18446744073709551616"));
            assert_eq!(*quote_long_integers(json.as_bytes()), *expected.as_bytes(), "{json}");
        }
        for json in ["18446744073709551615", "[N.5,0.N,Ne1,1e-N]", r#""a\" N""#, "{N :1}", "0N", "\"\\"] {
            let json = json.replace('N', "18446744073709551616");
            assert_eq!(*quote_long_integers(json.as_bytes()), *json.as_bytes(), "{json}");
        }
    }
}
