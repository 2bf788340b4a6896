//! Finds out for which release a script was written. `docs/decisions/0052-interface-versions.md` gives the reasons.

use serde_json::Value;
use stentor_entity_core::InterfaceVersion;
use stentor_entity_core::scripts::{ScriptHook, ScriptManifest};

use crate::ScriptSource;
use crate::json::EXACT_INTEGER_MAX;

/// The hooks whose meaning 0.2 has changed, the words by which a script shows that it knows, and the change.
const CHANGED_HOOKS: [(ScriptHook, &[&str], &str); 3] = [
    (
        ScriptHook::RoomEnter,
        &["is_entering"],
        "its room_enter also keeps people from reading a room, and suspends their subscriptions, which 0.1 did not",
    ),
    (ScriptHook::Login, &["page", "console"], "its login also decides about web pages, which 0.1 did not"),
    (
        ScriptHook::Event,
        &["subject"],
        "it gets the notices of rooms as messages, which 0.1 did not send, and no room.message for a new subject, \
         which 0.2 sent",
    ),
];

/// The version with the name that a script has given in `written_for`.
pub(crate) fn parse(name: &str) -> Result<InterfaceVersion, String> {
    InterfaceVersion::from_name(name)
        .ok_or_else(|| format!("written_for is {name:?}; allowed: {}", InterfaceVersion::allowed_names()))
}

/// The hooks whose change the script or its options mention. A word in a comment counts too, so a mistake is possible
/// only towards what 0.2 did.
pub(crate) fn hooks_for_0_2(text: &str, options: &Value) -> Vec<ScriptHook> {
    let options = options.to_string();
    let is_mentioned = |word: &&str| text.contains(word) || options.contains(word);
    CHANGED_HOOKS
        .iter()
        .filter(|(_, words, _)| words.iter().any(is_mentioned))
        .map(|(hook, ..)| *hook)
        .collect()
}

fn has_long_integer(options: &Value) -> bool {
    match options {
        Value::Array(items) => items.iter().any(has_long_integer),
        Value::Object(fields) => fields.values().any(has_long_integer),
        other => other.as_i64().is_some_and(|number| number.unsigned_abs() > EXACT_INTEGER_MAX),
    }
}

/// Warns of a script that names no release, if it works differently in one of them.
pub(crate) fn warning(source: ScriptSource<'_>, manifest: &ScriptManifest) -> Option<String> {
    if manifest.written_for.is_some() {
        return None;
    }
    let is_used = |hook: ScriptHook| match hook {
        ScriptHook::Event => manifest.events.iter().any(|kind| kind.depends_on_version()),
        _ => manifest.hooks.contains(&hook),
    };
    let unclear =
        CHANGED_HOOKS.iter().filter(|(hook, ..)| is_used(*hook) && manifest.version_of(*hook).is_none());
    let mut differences: Vec<&str> = unclear.map(|(.., change)| *change).collect();
    if source.text.contains("ask(") || source.text.contains("json.decode") || has_long_integer(source.options)
    {
        differences.push("it reads integers above 2^53 as strings, which 0.1 rounded");
    }
    (!differences.is_empty()).then(|| {
        format!(
            "{}: it does not say for which release it was written, so {}. Add the line `written_for = \"0.1\"`, \
             \"0.2\" or \"0.3\" to it; see \"Versions\" in docs/script-reference.md",
            source.file,
            differences.join("; ")
        )
    })
}
