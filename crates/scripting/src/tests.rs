use std::sync::Arc;

use serde_json::json;
use stentor_entity_core::scripts::{HookCall, Script, ScriptHook};
use stentor_xmpp::Stanza;

use crate::{ScriptSource, compile, warnings};

fn script(text: &str) -> Result<Arc<Script>, String> {
    let (program, manifest) = compile(ScriptSource {
        name: "t",
        file: "t.luau",
        text,
        options: &json!({ "list": [1], "long": 1_u64 << 60 }),
    })?;
    let name = "t".to_owned();
    let services = vec!["s".to_owned()];
    let (domains, metrics) = Default::default();
    let allows_on_failure = false;
    let has_role = false;
    let answer_milliseconds_max = 1;
    Ok(Arc::new(Script {
        name,
        digest: String::new(),
        domains,
        allows_on_failure,
        has_role,
        services,
        answer_milliseconds_max,
        manifest,
        program,
        metrics,
    }))
}

fn call(script: &Arc<Script>) -> HookCall {
    let xml = "<message from='a@x/r' to='b@y' id='1' type='chat'><body>Ünë text</body><x xmlns='urn:x' a='1'><y>z</y></x></message>";
    HookCall::new(script, ScriptHook::Sent, 5_000, Stanza::parse(xml).ok(), Arc::new(json!({ "age": 7 })))
}

/// The text of the refusal with which these statements end, or the reason of their failure.
fn outcome(statements: &str) -> String {
    let script = script(&format!("function sent(message, it)\n{statements}\nend")).unwrap();
    let outcome =
        || call(&script).run().1.map_or_else(|why| why, |verdict| verdict.refuse.unwrap_or_default());
    let first = outcome();
    // A failure leaves the interpreter as good as new.
    assert_eq!(outcome(), first);
    first
}

#[test]
fn functions_give_their_results() {
    for (expression, expected) in [
        ("message.from .. message.to .. message.id .. message.type .. it.age", "a@x/rb@y1chat7"),
        ("message:child('x', 'urn:x').attributes.a .. message:child('x').children[1].text", "1z"),
        ("message:children_named('x')[1].attributes.a .. #message:children_named('x', 'urn:y')", "10"),
        ("regex('(?i)ün.'):find(message.body) .. regex('t'):replace(message.body, '$0')", "ÜnëÜnë $0ex$0"),
        ("bare(message.from) .. domain(message.to) .. now()", "a@xy5"),
        (
            "json.encode({ a = json.decode('[1, 2.5, \"c\"]'), b = options.list })",
            r#"{"a":[1,2.5,"c"],"b":[1]}"#,
        ),
        (
            r#"json.encode(json.decode('{"a":[],"b":{},"c":[1,null,2,null],"d":9007199254740993,"e":-7}'))"#,
            r#"{"a":[],"b":{},"c":[1,null,2,null],"d":"9007199254740993","e":-7}"#,
        ),
        ("json.decode('[40817810099910004312]')[1]", "40817810099910004312"),
        ("('a.*b'):find('.*', 1, true) .. ('x=y'):match('(.-)=') .. ('abb'):match('(.+)%1')", "2xb"),
        (
            "table.concat({ ('axbx'):gsub('.-x', '-') }) .. table.concat({ ('ab'):gsub('.*x', '-') })",
            "--2ab0",
        ),
        ("table.concat(('b,a'):split(), '') .. ('abc'):match('.*', 2)", "babc"),
        ("sha256('abc'):sub(1, 8) .. hmac_sha256('key', ''):sub(1, 8)", "ba7816bf5d5d1395"),
        (
            "`{in_network('::ffff:10.1.2.3', '10.0.0.0/8')} {in_network('11.0.0.1', '10.0.0.0/8')}`",
            "true false",
        ),
        ("escape('<a & \\'b\\'>')", "&lt;a &amp; &apos;b&apos;&gt;"),
        ("count('n', 1) .. count('n') .. get('n')", "122"),
        ("`{os}{io}{require}{loadstring}{debug}{coroutine}{math.random}{getfenv}`", &"nil".repeat(8)),
    ] {
        assert_eq!(outcome(&format!("return refuse({expression})")), expected, "{expression}");
    }
}

#[test]
fn bad_calls_end_in_a_failure() {
    for (statements, expected) in [
        ("while true do end", "t.luau:2: the call takes too many steps"),
        ("while true do pcall(function() while true do end end) end", "too many steps"),
        ("pcall(function() while true do end end)", "too many steps"),
        ("local t = {} for i = 1, 100 do t[i] = string.rep('x', 1e6) .. i end", "16 MiB of memory"),
        ("string.rep('x', 1e9)", "16 MiB of memory"),
        ("string.rep('a', 60):find(string.rep('a*', 20) .. 'b')", "too much time"),
        ("string.rep('a', 2e6):find(string.rep('a', 1e6) .. 'b', 1, true)", "too long for find"),
        ("local t = table.create(2e5, 1) while true do table.find(t, 2) end", "too much time"),
        ("local function f() return 1 + f() end f()", "t.luau:2"),
        ("local t = {} t.t = t set('t', t)", "and 32 levels of nesting"),
        ("local t = {} for _ = 1, 30 do t = { t, t } end set('t', t)", "a value can have"),
        ("for i = 1, 17 do send('a@x', 'x') end", "t.luau:2: a call can have at most 16 actions"),
        ("for i = 1, 65 do set(i, 1) end", "can change at most 64"),
        ("for i = 1, 3 do set(i, string.rep('x', 4e5)) end", "can store at most 1048576 bytes"),
        ("call('user.add')", "needs a role"),
        ("ask('other', 1)", "no service other"),
        ("timer('t', 1)", "a timer needs the function event"),
        ("message.to = 'c@x'", "t.luau:2"),
        ("message.body = '\\0'", "U+0000"),
        ("message.body = string.rep('x', 1e5)", "can grow by"),
        ("message:add('<x xmlns=\"urn:stentor:admin:1\"/>')", "is reserved for the server"),
        ("message:remove('origin-id', 'urn:xmpp:sid:0')", "is reserved for the server"),
        ("options.list[1] = 2", "readonly"),
        ("string.rep = nil", "readonly"),
        ("table.move({}, 1, 2e9, 1)", "too long for move"),
        ("table.sort(table.create(1e3, string.rep('a', 1e6)))", "too long for sort"),
        ("regex(string.rep('a', 2e5))", "split it"),
        ("regex('(?s).*a.{2000}b'):find(string.rep('a', 1e6) .. 'b')", "too much time"),
        ("regex(''):replace(string.rep('a', 100), string.rep('b', 1e6))", "16 MiB of memory"),
        ("json.decode(string.rep(' ', 5e6))", "json.decode can read"),
        ("json.decode('1 2')", "invalid JSON"),
        ("json.encode({ [5] = 1 })", "must be a list"),
        ("local t = json.decode('[]') t[1e9] = 1 json.encode(t)", "a value can have"),
        ("bare(string.rep('a', 1e4))", "an address or a name can have"),
        ("regex('(')", "unclosed group"),
        ("return false", "sent returns false"),
        ("return { refuze = 'x' }", "unknown field `refuze`"),
        ("return { affiliation = 'admin' }", "sent cannot return an affiliation"),
        ("return refuse('x', 'nope')", "nope is not a stanza error condition"),
    ] {
        let outcome = outcome(statements);
        assert!(outcome.contains(expected), "{statements}: {outcome}");
    }
}

#[test]
fn body_has_its_text_with_and_without_nested_elements() {
    let script = script("function sent(message) return refuse(message.body) end").unwrap();
    let mut call = call(&script);
    call.stanza = Stanza::parse("<message><body>cas<b>4<i>1</i></b>ino</body></message>").ok();
    assert_eq!(call.run().1.unwrap().refuse.unwrap(), "casino\ncas41ino");
}

#[test]
fn no_variable_outlives_a_call() {
    let script =
        script("local n = 0\nfunction sent() n += 1 g = (g or 0) + 1 return refuse(n .. g) end").unwrap();
    for _ in 0..3 {
        assert_eq!(call(&script).run().1.unwrap().refuse.unwrap(), "11");
    }
}

#[test]
fn web_request_is_made_even_if_the_script_catches_it() {
    let script =
        script("function sent() local _, it = pcall(ask, 's', { 1 }) return refuse(it.word) end").unwrap();
    assert_eq!(call(&script).run().0.effects.request.unwrap().body, json!([1]));
    let mut again = call(&script);
    again.responses.push(("s".to_owned(), Ok(json!({ "word": "no" }))));
    assert_eq!(again.run().1.unwrap().refuse.unwrap(), "no");
}

#[test]
fn errors_in_a_file_are_reported() {
    for (text, expected) in [
        ("function sent()\nif then end", "t.luau:2: "),
        ("\n\nerror('no')", "t.luau:3: no"),
        ("while true do end", "t.luau:1: the call takes too many steps"),
        ("get('x')", "t.luau:1: this function can only be called inside a hook"),
        ("local x = 1", "t.luau: it defines no hook"),
        ("function recieved() end", "recieved is not a hook"),
        ("events = { 'account.new' } function event() end", "events has account.new; allowed: "),
        ("function request() end", "must be defined together"),
    ] {
        let error = script(text).expect_err(text);
        assert!(error.contains(expected), "{text}: {error}");
    }
}

#[test]
fn expressions_of_earlier_calls_make_room_for_new_ones() {
    let text = "local kept = regex('text')
        function sent(message, it)
            regex(string.rep('a', 2e4) .. it.number)
            return refuse(kept:find(message.body))
        end";
    let script = script(text).unwrap();
    // Each takes about 1 MiB.
    for number in 0..40 {
        let mut call = call(&script);
        call.context = Arc::new(json!({ "number": number }));
        assert_eq!(call.run().1.unwrap().refuse.unwrap(), "text");
    }
}

#[test]
fn verdict_that_is_not_returned_is_a_warning() {
    for (statements, is_warned) in [
        ("refuse('No.')", true),
        ("drop()", true),
        ("if message.body then refuse 'No.' end", true),
        ("-- Do not return\nrefuse()", true),
        ("return refuse('No.')", false),
        ("return\n  refuse('No.')", false),
        ("local verdict = refuse('No.') return verdict", false),
        ("return if message.body then refuse('No.') else nil", false),
        ("-- refuse('No.')\nlog(\"refuse()\") my_refuse()", false),
    ] {
        let warnings = warnings_of(&format!("function sent(message)\n{statements}\nend"));
        assert_eq!(warnings.len(), usize::from(is_warned), "{statements}: {warnings:?}");
    }
}

fn warnings_of(text: &str) -> Vec<String> {
    let source = ScriptSource { name: "t", file: "t.luau", text, options: &json!({}) };
    compile(source).unwrap();
    warnings(source)
}

#[test]
fn long_integers_are_strings_and_cannot_be_compared_with_numbers() {
    for long in ["json.decode('1700000000000000000')", "json.decode('100000000000000000000')", "options.long"]
    {
        assert_eq!(outcome(&format!("return refuse(type({long}))")), "string");
        let compared = outcome(&format!("return refuse(`{{{long} > 1}}`)"));
        assert!(compared.contains("attempt to compare"), "{compared}");
    }
}
