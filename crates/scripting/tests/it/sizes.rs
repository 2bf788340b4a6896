//! Each function works at ten times its usual input, and no input makes it take much more memory than a call may.

use std::sync::Arc;

use crate::counting::counted;
use crate::fuzz::script;
use serde_json::json;
use stentor_entity_core::scripts::{HookCall, ScriptHook};
use stentor_xmpp::Stanza;

/// The memory of a call with a large but ordinary input.
const ORDINARY_BYTES_MAX: usize = 4 << 20;
/// The memory of any call: that of the interpreter, and twice as much outside of it.
const BYTES_MAX: usize = 48 << 20;

/// Ten paragraphs that are not ASCII.
fn long_text() -> String {
    "Hier ist das Protokoll unserer Sitzung vom Montag, für alle, die später kamen. ".repeat(90)
}

/// Runs a hook on a message with this content. Returns the reason of its failure, and the most memory that it held.
fn run(top_level: &str, statements: &str, content: &str) -> (Option<String>, usize) {
    let letter = |number: usize| char::from(b'a' + (number % 26) as u8);
    let word = |number: usize| {
        String::from_iter([7, 11, 17, 19, 23].map(|prime| letter(number * prime + number / prime)))
    };
    let options = json!({ "words": Vec::from_iter((0..1_000).map(word)) });
    let text = format!("{top_level}\nfunction event() end\nfunction sent(message)\n{statements}\nend");
    let script = script(&text, &options);
    let stanza = Stanza::parse(&format!("<message to='b@y'>{content}</message>")).unwrap();
    // The first call creates the thread's interpreter.
    let _ = HookCall::new(&script, ScriptHook::Event, 0, None, Arc::default()).run();
    let mut call = HookCall::new(&script, ScriptHook::Sent, 0, Some(stanza), Arc::default());
    call.responses.push(("s".to_owned(), Ok(json!(vec![long_text(); 10]))));
    let ((_, result), _, bytes) = counted(|| call.run());
    (result.err(), bytes)
}

#[test]
fn ten_times_the_usual_input_reaches_no_limit() {
    let content =
        format!("<body>{}</body><x xmlns='urn:x'>{}</x>", long_text(), "<y a='1'>z</y>".repeat(500));
    let words = r#"local words = regex(`(?i)\\b({table.concat(options.words, "|")})\\b`)"#;
    let patterns = "local list = {} for n = 1, 100 do list[n] = regex(`spam{n}[.]example`) end";
    let mut failures = Vec::new();
    for (top_level, statements) in [
        (words, "message.body = words:replace(message.body .. options.words[500], '***')"),
        (patterns, "for _, pattern in list do assert(not pattern:find(message.body)) end"),
        (r"local word = regex('\\w+')", "assert(word:replace(message.body, '') ~= '')"),
        (r"local mail = regex('\\b\\w{2,20}@\\w+[.]\\w+')", "assert(not mail:find(message.body))"),
        ("", "assert(not message.body:match('.*casino') and not message.body:find('(.-)casino'))"),
        ("", "message.body:gsub('.*casino', '') message.body:gsub('%s+', ' ') escape(message.body)"),
        ("", "for _ in message.body:gmatch('%a+') do end table.sort(message.body:split(' '))"),
        ("", "assert(#json.decode(json.encode(table.create(1000, { id = 1, name = 'x' }))) == 1000)"),
        ("", "sha256(message.body) hmac_sha256(message.body, message.body) refuse(message.body)"),
        (
            "",
            "for n = 1, 500 do domain(bare(`u{n}@example.org/r`)) in_network('10.0.0.1', '10.0.0.0/8') now() end",
        ),
        ("", "for n = 1, 20 do set(n, message.body) get(n) count(`c{n}`) timer(n, 1, message.body) end"),
        (
            "",
            "for n = 1, 8 do send('a@x', message.body) call('a', { message.body }) log(message.body) tally('n') end",
        ),
        ("", "assert(#ask('s', message.body) == 10)"),
        (
            "",
            "assert(#message:child('x').children == 500) message:remove('x', 'urn:x') message:add(`<a>{message.body}</a>`)",
        ),
    ] {
        let (failure, bytes) = run(top_level, statements, &content);
        if failure.is_some() || bytes > ORDINARY_BYTES_MAX {
            failures.push(format!("{statements}: {failure:?}, {bytes} bytes"));
        }
    }
    assert!(failures.is_empty(), "{failures:#?}");
}

#[test]
fn excessive_input_fails_within_the_memory_limit() {
    let content = format!("<x xmlns='urn:x'>{}</x>", "<y/>".repeat(60_000));
    for statements in [
        "message:child('x')",
        "message:children_named('x')",
        "json.decode('[' .. string.rep('{\"a\":1},', 4e5) .. '1]')",
        "local t = table.create(15000, { a = 1 }) for _ = 1, 16 do call('a', t) end",
        "regex(''):replace(string.rep('a', 1e3), string.rep('b', 1e6))",
        r"regex(string.rep('\\w', 5e4))",
        "message:add('<a>' .. string.rep('<b/>', 1e6) .. '</a>')",
        "message.body = string.rep('&', 7e6)",
        "send(string.rep('\\1', 7e6), 'x')",
        "local text, errors = string.rep('a', 4e6), {} for n = 1, 30 do errors[n] = { pcall(bare, text) } end error('x')",
        "error(string.rep('a ', 3e6))",
    ] {
        let (failure, bytes) = run("", statements, &content);
        assert!(failure.is_some() && bytes < BYTES_MAX, "{statements}: {failure:?}, {bytes} bytes");
    }
}
