//! `stentor script try`

use std::sync::Arc;

use clap::Args;
use clap::builder::PossibleValuesParser;
use serde_json::{Value, json};
use stentor_admin::cli::{CliError, CliErrorKind, CliOutput};
use stentor_admin::{Caller, ControlError, ControlErrorKind, OperationEntry};
use stentor_config::ScriptConfig;
use stentor_entity_core::scripts::{
    HOST_COUNTERS, HookCall, HookEffects, HookResult, ScriptAction, ScriptHook, quote_long_integers,
};
use stentor_xmpp::Stanza;

use super::source::ConfigSource;

/// `stentor script try`
#[derive(Debug, Args)]
pub struct ScriptTryArguments {
    /// The script's name in the configuration
    name: String,
    /// The hook to call
    #[arg(value_parser = PossibleValuesParser::new(ScriptHook::NAMED.iter().map(|(name, _)| *name)))]
    hook: String,
    /// The stanza as XML, or just the text of a message. Only for the hooks sent, contact_request, received,
    /// room_message and request
    stanza: Option<String>,
    /// Fields of the hook's last argument, as JSON: '{"age": 60, "groups": ["staff"]}'
    #[arg(long, value_name = "JSON", value_parser = object)]
    with: Option<Value>,
    /// The script's stored values, as JSON: '{"strangers": 5}'
    #[arg(long, value_name = "JSON", value_parser = object)]
    values: Option<Value>,
    /// The response of a web service, as JSON. Repeat the option for each request
    #[arg(long, value_name = "JSON", value_parser = parse_json)]
    answer: Vec<Value>,
}

fn parse_json(text: &str) -> Result<Value, String> {
    serde_json::from_slice(&quote_long_integers(text.as_bytes())).map_err(|why| why.to_string())
}

fn object(text: &str) -> Result<Value, String> {
    Some(parse_json(text)?)
        .filter(Value::is_object)
        .ok_or_else(|| r#"expected a JSON object, such as '{"age": 60}'"#.to_owned())
}

fn fields(object: Option<&Value>) -> impl Iterator<Item = (String, Value)> + use<> {
    object.and_then(Value::as_object).cloned().into_iter().flatten()
}

/// Parses the stanza from the command line, and fills in missing addresses.
fn stanza(given: &str, from: &str, to: &str, hook: ScriptHook) -> Result<Stanza, String> {
    let kind = if hook == ScriptHook::RoomMessage { "groupchat" } else { "chat" };
    let mut stanza = match given.trim_start().starts_with('<') {
        true => Stanza::parse(given),
        false => Stanza::parse(&format!(
            "<message type='{kind}'><body>{}</body></message>",
            given.replace('&', "&amp;").replace('<', "&lt;")
        )),
    }
    .map_err(|why| {
        format!(
            "the stanza cannot be read: {why}. Pass one complete XML stanza in quotes, or just the text \
             of a message"
        )
    })?;
    stanza.set_from(stanza.from().cloned().or(from.parse().ok()));
    stanza.set_to(stanza.to().cloned().or(to.parse().ok()));
    Ok(stanza)
}

/// Runs the hook for Juliet, who writes to Romeo, or is in the room `ball`.
pub(super) fn run(
    source: &ConfigSource,
    arguments: &ScriptTryArguments,
    output: &CliOutput,
) -> Result<(), CliError> {
    let config = source.load()?.config;
    let usage = |message: String| CliError::with_kind(CliErrorKind::Usage, message);
    let ScriptTryArguments { name, with, values, answer, .. } = arguments;
    let settings = config.scripts.iter().find(|script| script.name == *name);
    let settings = settings.ok_or_else(|| {
        CliError::new(
            ControlErrorKind::NotFound,
            format!("the configuration has no script {name}; check the names in its [[script]] sections"),
        )
    })?;
    let script = settings.compile().map_err(|why| CliError::new(ControlErrorKind::Refused, why))?;
    let hook = script.manifest.hooks.iter().copied().find(|hook| hook.name() == arguments.hook);
    let hook = hook.ok_or_else(|| {
        CliError::new(
            ControlErrorKind::NotFound,
            format!(
                "{name} has no function {}; define it in the script, or try another hook",
                arguments.hook
            ),
        )
    })?;
    let domain = settings
        .domains
        .first()
        .or(config.hosts.first().map(|host| &host.domain))
        .cloned()
        .unwrap_or_default();
    let [juliet, romeo, room] = ["juliet@", "romeo@", "ball@rooms."].map(|start| format!("{start}{domain}"));
    let (from, to) = match hook {
        ScriptHook::Received => (&romeo, &juliet),
        ScriptHook::RoomMessage => (&juliet, &room),
        ScriptHook::Request => (&juliet, &juliet),
        _ => (&juliet, &romeo),
    };
    let stanza = match (&arguments.stanza, hook.has_stanza()) {
        (Some(given), true) => Some(stanza(given, &format!("{from}/phone"), to, hook).map_err(usage)?),
        (None, false) => None,
        (None, true) => {
            let hook = hook.name();
            return Err(usage(format!(
                "the hook {hook} needs a stanza; pass XML or the text of a message as the argument STANZA: \
                 `stentor script try {name} {hook} STANZA`"
            )));
        }
        (Some(_), false) => {
            let hook = hook.name();
            return Err(usage(format!(
                "the hook {hook} needs no stanza; remove that argument, and use --with to set the hook's input"
            )));
        }
    };
    let default_context = json!({
        "account": juliet, "name": "juliet", "age": 0, "groups": [], "is_contact": false, "address": "192.0.2.1",
        "mechanism": "SCRAM-SHA-256", "is_invited": false, "is_guest": false, "room": room, "person": juliet,
        "nickname": "Juliet", "affiliation": "none", "role": "participant", "occupants": 0, "is_entering": true,
        "sender": stanza.as_ref().and_then(Stanza::from).map(ToString::to_string),
    });
    // Each kind of event has fields of its own.
    let is_known =
        |key: &str| hook == ScriptHook::Event || key == "claims" || default_context.get(key).is_some();
    for (key, _) in fields(with.as_ref()).filter(|(key, _)| !is_known(key)) {
        let known: Vec<_> = fields(Some(&default_context)).map(|(key, _)| key).collect();
        let warning =
            format!("--with has the unknown key {key}; a server passes only: claims, {}", known.join(", "));
        output.print_warning(&warning, None);
    }
    let about = Arc::new(fields(Some(&default_context)).chain(fields(with.as_ref())).collect::<Value>());
    let mut requests = Vec::new();
    let mut responses = answer.iter();
    let mut given = Vec::new();
    let (call, hook_result) = loop {
        let mut call =
            HookCall::new(&script, hook, stentor_jobs::JobContext::now(), stanza.clone(), Arc::clone(&about));
        call.seed_values(fields(values.as_ref()));
        call.responses.clone_from(&given);
        let (mut call, hook_result) = call.run();
        let Some(query) = call.effects.request.take() else { break (call, Some(hook_result)) };
        if query.service == HOST_COUNTERS {
            let before = query.body.get(0).and_then(Value::as_str).and_then(|name| call.get(name).as_u64());
            given.push((query.service, Ok(before.unwrap_or(0).saturating_add(1).into())));
            continue;
        }
        requests.push(query.clone());
        let Some(answer) = responses.next() else {
            break (HookCall::new(&script, hook, 0, None, about), None);
        };
        given.push((query.service, Ok(answer.clone())));
    };
    let (verdict, hook_result, hook_error) = match hook_result {
        None => ("wait", HookResult::default(), None),
        Some(Ok(hook_result)) if hook_result.drop => ("drop", hook_result, None),
        Some(Ok(hook_result)) => {
            (if hook_result.refuse.is_some() { "refuse" } else { "allow" }, hook_result, None)
        }
        Some(Err(why)) => {
            (if script.allows_on_failure { "allow" } else { "refuse" }, HookResult::default(), Some(why))
        }
    };
    let HookCall { stanza, is_changed, effects: work, .. } = call;
    let changed = if is_changed && hook_error.is_none() {
        stanza.map(|stanza| String::from_utf8_lossy(&stanza.to_bytes()).into_owned())
    } else {
        None
    };
    let work = if hook_error.is_some() { HookEffects::default() } else { work };
    let data = json!({
        "verdict": verdict, "failure": hook_error, "returned": hook_result, "stanza": changed, "asked": requests,
        "kept": Vec::from_iter(work.changes.values()), "actions": work.actions, "log": work.log_lines, "counters": work.counters,
    });
    output.print(&data, |_| {
        let mut lines: Vec<_> =
            requests.iter().map(|request| format!("asks {}: {}", request.service, request.body)).collect();
        lines.push(match (verdict, &hook_result.refuse) {
            ("wait", _) => "waits for the service's response; specify one with --answer".to_owned(),
            ("drop", _) => "drops it, without an error".to_owned(),
            (_, Some(text)) => format!("refuses: {text}"),
            _ if hook_error.is_some() => {
                format!("fails, so the configured failure policy applies: {verdict}")
            }
            _ => "allows".to_owned(),
        });
        let terms = fields(Some(&json!(hook_result)))
            .filter(|(name, value)| name != "refuse" && name != "drop" && !value.is_null());
        lines.extend(terms.map(|(name, value)| format!("returns the {name} {value}")));
        lines.extend(changed.iter().map(|stanza| format!("changes the message: {stanza}")));
        lines.extend(effects(&work, call.now));
        lines
    })?;
    let checked = hook_error.map_or_else(|| check_operations(settings, &domain, &work.actions), Err);
    checked.map_err(|why| CliError::new(ControlErrorKind::Refused, why))
}

/// Checks that the operation exists, that the script may call it, and that it would accept the input.
fn check_operation(
    settings: &ScriptConfig,
    host: &str,
    name: &str,
    input: &Value,
) -> Result<(), ControlError> {
    let entry = OperationEntry::find(name)?;
    let caller = Caller::script(settings, host)?;
    caller.require_role(&entry.metadata)?;
    if !caller.is_offered(&entry.metadata) {
        return Err(ControlError::forbidden("it concerns the whole server, but the script has `domains`"));
    }
    entry.check_input(input.clone())
}

/// Checks each call of an operation. The server finds a mistake only after the hook.
fn check_operations(settings: &ScriptConfig, host: &str, actions: &[ScriptAction]) -> Result<(), String> {
    for action in actions {
        if let ScriptAction::Call { operation, input } = action {
            check_operation(settings, host, operation, input).map_err(|error| {
                let error = stentor_jobs::without_final_period(error);
                format!(
                    "the call of {operation} would fail: {error}. Correct the call or the script's settings; \
                     docs/operations.md lists the operations"
                )
            })?;
        }
    }
    Ok(())
}

fn effects(hook_effects: &HookEffects, now: u64) -> Vec<String> {
    let kept = hook_effects.changes.values().map(|change| {
        let name = &change.name;
        let value = &change.value;
        let seconds = change.until.map(|until| until.saturating_sub(now) / 1_000);
        match seconds {
            _ if change.is_removal() => format!("removes {name}"),
            Some(seconds) if change.is_timer => {
                format!("starts the timer {name} of {seconds} seconds, with {value}")
            }
            Some(seconds) => format!("keeps {name} = {value} for {seconds} seconds"),
            None => format!("keeps {name} = {value}"),
        }
    });
    let actions = hook_effects.actions.iter().map(|action| match action {
        ScriptAction::Send { to, text } => format!("sends to {to}: {text}"),
        ScriptAction::Call { operation, input } => format!("calls {operation}: {input}"),
    });
    let logged = hook_effects.log_lines.iter().map(|line| format!("logs: {line}"));
    kept.chain(actions)
        .chain(logged)
        .chain(hook_effects.counters.iter().map(|name| format!("counts {name}")))
        .collect()
}
