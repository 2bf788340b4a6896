//! The fuzz body of the functions that scripts call.

use std::sync::{Arc, LazyLock};

use serde_json::{Value, json};
use stentor_entity_core::scripts::{HookCall, Script, ScriptHook};
use stentor_scripting::{ScriptSource, compile};
use stentor_xmpp::Stanza;

/// Gives two texts to each function, and stores the results that are compared with other implementations.
const EACH_FUNCTION: &str = r#"
function event() end
function sent(message, it)
    local first, second = it.first, it.second
    for _, call_it in {
        bare, domain, in_network, sha256, hmac_sha256, escape, refuse, get, count, tally, log, send, call, json.encode,
        ask, host_count, drop, string.split, string.find, string.match,
        function() set(first, second) timer(first, 1, second) end,
        function() message:child(first, second) message:remove(first, second) message:add(second) end,
        function() message.body = second end,
    } do
        pcall(call_it, first, second)
    end
    local is_regex, expression = pcall(regex, first)
    if is_regex then
        set("result regex", { expression:find(second) or false, expression:replace(second, "<>") })
    end
    local is_json, encoded = pcall(function() return json.encode(json.decode(second)) end)
    if is_json then
        set("result json", { encoded, json.encode(json.decode(encoded)) })
    end
end
"#;

/// Compiles a script that may use all functions.
pub(crate) fn script(text: &str, options: &Value) -> Arc<Script> {
    let (program, manifest) = compile(ScriptSource { name: "t", file: "t.luau", text, options }).expect(text);
    Arc::new(Script {
        name: "t".to_owned(),
        digest: String::new(),
        domains: Default::default(),
        allows_on_failure: false,
        has_role: true,
        services: vec!["s".to_owned()],
        answer_milliseconds_max: 1,
        manifest,
        program,
        metrics: Arc::default(),
    })
}

/// Reads the bytes as two texts, of which the first is one line. No function panics on them, a regular expression
/// finds what the crate `regex` finds, and encoded JSON stays the same when it is decoded and encoded again.
pub(crate) fn script_functions(data: &[u8]) {
    static SCRIPT: LazyLock<Arc<Script>> = LazyLock::new(|| script(EACH_FUNCTION, &json!({})));
    let text = String::from_utf8_lossy(data);
    let (first, second) = text.split_once('\n').unwrap_or((&text, ""));
    let stanza = Stanza::parse("<message to='b@y'><body>text</body><x xmlns='urn:x'/></message>").ok();
    let context = Arc::new(json!({ "first": first, "second": second }));
    let (call, result) = HookCall::new(&SCRIPT, ScriptHook::Sent, 0, stanza, context).run();
    if let Err(reason) = result {
        assert!(
            ["the call takes", "can have", "can store", "can grow"]
                .iter()
                .any(|limit| reason.contains(limit)),
            "{reason}"
        );
        return;
    }
    match (regex::Regex::new(first), call.get("result regex")) {
        (Ok(regex), found @ Value::Array(_)) => {
            let first_match = regex.find(second).map_or(json!(false), |found| json!(found.as_str()));
            let replaced = regex.replace_all(second, regex::NoExpand("<>"));
            assert_eq!(*found, json!([first_match, replaced]), "{first:?} in {second:?}");
        }
        // Only the limits on the size differ.
        (Ok(_), _) => assert!(first.len() > 100 || first.contains('{'), "{first:?} is refused"),
        (Err(regex::Error::Syntax(_)), found) => assert!(!found.is_array(), "{first:?} is accepted"),
        (Err(_), _) => {}
    }
    if let Some([encoded, again]) = call.get("result json").as_array().map(Vec::as_slice) {
        assert_eq!(encoded, again, "{second}");
    }
}
