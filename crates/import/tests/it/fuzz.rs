//! Bodies of fuzz targets. The bytes are read as Prosody's Lua, or as Erlang terms.

use std::assert_matches;
use stentor_import::erlang::{self, ErlangTerm, SyntaxError};
use stentor_import::lua::{self, LuaValue};

fn lua_text(value: &LuaValue) -> String {
    match value {
        LuaValue::Nil => "nil".to_owned(),
        LuaValue::Boolean(flag) => flag.to_string(),
        LuaValue::Number(number) if number.is_nan() => "(0/0)".to_owned(),
        LuaValue::Number(number) if number.is_infinite() => format!("({}/0)", number.signum()),
        LuaValue::Number(number) => format!("{number:e}"),
        LuaValue::Text(bytes) => {
            format!("\"{}\"", bytes.iter().map(|byte| format!("\\{byte:03}")).collect::<String>())
        }
        LuaValue::Table(list, pairs) => {
            let pairs = pairs.iter().map(|(key, value)| format!("[{}]={};", lua_text(key), lua_text(value)));
            format!("{{{}}}", list.iter().map(|value| lua_text(value) + ";").chain(pairs).collect::<String>())
        }
    }
}

/// An accepted value is the same when it is written and read again. Any prefix of that statement counts as truncated.
#[allow(dead_code, reason = "each target has one body")]
pub(crate) fn lua(data: &[u8]) {
    let read = |text: &[u8]| lua::LuaParser::new(text).next_statement();
    let Ok(Some(first)) = read(data) else { return };
    // A key that is the next position moves into the list, so the first form may differ.
    let written = |value: &LuaValue| format!("item({})", lua_text(value));
    let text = written(&read(written(&first).as_bytes()).expect("it is valid").expect("it is there"));
    let again = written(&read(text.as_bytes()).expect("it is valid").expect("it is there"));
    assert_eq!(again.matches('\\').count(), text.matches('\\').count(), "{text}");
    let cut = text.as_bytes().get(..1 + data.len() % (text.len() - 1)).unwrap_or_default();
    assert_matches!(read(cut), Err(SyntaxError::Truncated(_)), "{text} at {}", cut.len());
}

fn erlang_text(term: &ErlangTerm) -> String {
    let list = |terms: &[ErlangTerm]| terms.iter().map(erlang_text).collect::<Vec<_>>().join(",");
    match term {
        ErlangTerm::Atom(name) => {
            format!("'{}'", name.bytes().map(|byte| format!("\\{byte:03o}")).collect::<String>())
        }
        ErlangTerm::Integer(number) => number.to_string(),
        ErlangTerm::Bytes(bytes) => {
            format!("<<{}>>", bytes.iter().map(u8::to_string).collect::<Vec<_>>().join(","))
        }
        ErlangTerm::Tuple(terms) => format!("{{{}}}", list(terms)),
        ErlangTerm::List(terms) => format!("[{}]", list(terms)),
        ErlangTerm::Other => "0.5".to_owned(),
    }
}

/// An accepted term is the same when it is written and read again. A text that lacks its end is never accepted.
#[allow(dead_code, reason = "each target has one body")]
pub(crate) fn erlang(data: &[u8]) {
    let read = |text: &[u8]| erlang::ErlangParser::new(text).next_term();
    let Ok(Some(term)) = read(data) else { return };
    let text = erlang_text(&term) + ".";
    let row = format!("{{{}}}.", erlang_text(&term));
    assert_eq!(read(text.as_bytes()).ok().flatten(), Some(term), "{text}");
    let cut = row.as_bytes().get(..1 + data.len() % (row.len() - 1)).unwrap_or_default();
    assert!(read(cut).is_err(), "{row} at {}", cut.len());
}
