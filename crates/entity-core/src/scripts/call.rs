//! One call of a hook: its input and its effects. No effect is applied before the call has ended.

use super::values::{self, ScriptValue, ScriptValues};
use super::{Script, ScriptHook, body_ranges};
use crate::protocol;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;
use stentor_xml::{Element, XmlLimits};
use stentor_xmpp::{Jid, Stanza, StanzaCondition, ns};

/// Bytes of the name of a value or a timer.
const NAME_BYTES_MAX: usize = 256;
/// Bytes that one script keeps in one account or room.
pub(super) const STORED_BYTES_MAX: usize = 1 << 20;
/// Values and timers that one call changes.
const CHANGES_MAX: usize = 64;
/// The maximum number of actions of one call. It also limits its log lines and its counter increments.
const ACTIONS_MAX: usize = 16;
/// Requests to web services in one call.
const REQUESTS_MAX: usize = 4;
/// Bytes by which a script may make a message grow.
const GROWTH_BYTES_MAX: usize = 64 * 1024;
/// Seconds for which a value lasts, or a timer runs: ten years.
const SECONDS_MAX: f64 = 315_360_000.0;

/// The namespace of the formatted copy of a message's text (XEP-0071).
pub const XHTML_IM: &str = "http://jabber.org/protocol/xhtml-im";
/// The namespace of formatting that is given as ranges of a message's text (XEP-0394).
const MARKUP: &str = "urn:xmpp:markup:0";
/// The service of a [`WebRequest`] that the host's entity handles. The body has a counter's name and its seconds.
pub const HOST_COUNTERS: &str = "counters of the host";

/// An action that the server executes for a script, once the call's change is on disk.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[allow(missing_docs, reason = "the variants' sentences explain the fields")]
pub enum ScriptAction {
    /// Sends a text to an address, in the name of the host.
    Send { to: String, text: String },
    /// Calls an operation of the API with this input.
    Call { operation: String, input: Value },
}

/// A request to a web service.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct WebRequest {
    /// The service's name in the script's settings.
    pub service: String,
    /// The body of the request.
    pub body: Value,
}

/// The effects of a call.
#[derive(Debug, Default)]
pub struct HookEffects {
    /// The values and timers that it has changed, by the names of their records.
    pub changes: BTreeMap<String, ScriptValue>,
    /// Its actions, in order.
    pub actions: Vec<ScriptAction>,
    /// Its lines for the server's log.
    pub log_lines: Vec<String>,
    /// The counters that it raises.
    pub counters: Vec<String>,
    /// The web request at which the call has stopped. Its other effects are then discarded.
    pub request: Option<WebRequest>,
}

/// The return value of a hook.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct HookResult {
    /// The text of a refusal.
    pub refuse: Option<String>,
    /// The condition of its error.
    pub condition: Option<String>,
    /// True if the stanza is dropped without an error.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub drop: bool,
    /// The affiliation of somebody who enters a room.
    pub affiliation: Option<String>,
    /// The settings of a new room.
    pub settings: Option<BTreeMap<String, Value>>,
    /// The payload of a request's result, as XML.
    pub result: Option<String>,
}

/// A call of a hook. Each error of its methods is a sentence for the script's author.
#[derive(Debug)]
pub struct HookCall {
    /// The script.
    pub script: Arc<Script>,
    /// The function that is called.
    pub hook: ScriptHook,
    /// The time of the event, in milliseconds since 1970 UTC.
    pub now: u64,
    /// The hook's first argument, if it is about a stanza.
    pub stanza: Option<Stanza>,
    /// The hook's last argument.
    pub context: Arc<Value>,
    /// The responses to its web requests so far, each with its service.
    pub responses: Vec<(String, Result<Value, String>)>,
    /// Its effects.
    pub effects: HookEffects,
    /// True if it has changed the stanza.
    pub is_changed: bool,
    pub(super) values: Option<Arc<ScriptValues>>,
    /// The number of responses that the call has consumed.
    responses_used: usize,
    /// The sizes of the records that it has changed.
    changed_sizes: BTreeMap<String, usize>,
    /// The size of the stanza before the call.
    original_size: usize,
}

/// Refuses a text that XML cannot carry.
fn check_text(text: &str) -> Result<(), String> {
    let is_allowed =
        |character: char| matches!(character, '\t' | '\n' | '\r' | ' '..='\u{fffd}' | '\u{10000}'..);
    let other = text.chars().find(|character| !is_allowed(*character));
    other.map_or(Ok(()), |character| {
        Err(format!("XML does not allow the character U+{:04X}", u32::from(character)))
    })
}

/// Reads an element that a script has written.
pub(super) fn element(xml: &str) -> Result<Element, String> {
    let element = Element::parse_within(XmlLimits::SUBMITTED, xml, ns::CLIENT)
        .map_err(|why| format!("expected exactly one XML element: {why}"))?;
    check_namespace(element.namespace())?;
    Ok(element)
}

fn check_namespace(namespace: &str) -> Result<(), String> {
    let is_own = protocol::is_internal(namespace) || namespace == ns::STANZA_IDS;
    if is_own {
        Err(format!("the namespace {namespace} is reserved for the server; use your own namespace"))
    } else {
        Ok(())
    }
}

fn push<T>(list: &mut Vec<T>, item: T, what: &str) -> Result<(), String> {
    if list.len() >= ACTIONS_MAX {
        return Err(format!("a call can have at most {ACTIONS_MAX} {what}"));
    }
    list.push(item);
    Ok(())
}

impl HookCall {
    /// A call without stored values and without responses.
    pub fn new(
        script: &Arc<Script>,
        hook: ScriptHook,
        now: u64,
        stanza: Option<Stanza>,
        context: Arc<Value>,
    ) -> Self {
        let script = Arc::clone(script);
        let responses = Vec::new();
        let effects = HookEffects::default();
        let original_size = stanza.as_ref().map_or(0, Stanza::size);
        Self {
            script,
            hook,
            now,
            stanza,
            context,
            responses,
            effects,
            is_changed: false,
            values: None,
            responses_used: 0,
            changed_sizes: BTreeMap::new(),
            original_size,
        }
    }

    /// Sets the stored values, for a test run.
    pub fn seed_values(&mut self, values: impl IntoIterator<Item = (String, Value)>) {
        let script = &self.script.name;
        let script_value = Arc::make_mut(self.values.get_or_insert_default());
        for (name, value) in values {
            script_value.put(ScriptValue::new(script, &name, false, None, value));
        }
    }

    /// Runs the hook, and checks its value.
    pub fn run(self) -> (Self, Result<HookResult, String>) {
        let (call, value) = Arc::clone(&self.script).program.run(self);
        let hook_result = value.and_then(|value| {
            call.check_stanza_size()?;
            call.validate_result(value)
        });
        (call, hook_result)
    }

    /// Fails if a stanza of this size has grown too much.
    fn check_size(&self, size: usize) -> Result<(), String> {
        if size > self.original_size + GROWTH_BYTES_MAX {
            return Err(format!("a message can grow by at most {GROWTH_BYTES_MAX} bytes"));
        }
        Ok(())
    }

    fn check_stanza_size(&self) -> Result<(), String> {
        match &self.stanza {
            Some(stanza) if self.is_changed => self.check_size(stanza.size()),
            _ => Ok(()),
        }
    }

    fn validate_result(&self, value: Value) -> Result<HookResult, String> {
        let hook = self.hook.name();
        let hook_result: HookResult = match value {
            Value::Null => return Ok(HookResult::default()),
            Value::Object(_) => {
                serde_json::from_value(value).map_err(|why| format!("{hook} returns an {why}"))?
            }
            _ => return Err(format!("{hook} returns {value}, but must return nothing or refuse(\"why\")")),
        };
        let HookResult { refuse, condition, drop, affiliation, settings, result } = &hook_result;
        let can_drop =
            matches!(self.hook, ScriptHook::Sent | ScriptHook::ContactRequest | ScriptHook::Received);
        let parts = [
            ("an affiliation", affiliation.is_some(), self.hook == ScriptHook::RoomEnter),
            ("settings", settings.is_some(), self.hook == ScriptHook::RoomCreate),
            ("a result", result.is_some(), self.hook == ScriptHook::Request),
            ("drop()", *drop, can_drop),
            ("a refusal", refuse.is_some(), self.hook != ScriptHook::Event),
        ];
        if let Some((part, ..)) = parts.iter().find(|(_, is_given, is_allowed)| *is_given && !is_allowed) {
            return Err(format!("{hook} cannot return {part}"));
        }
        if let Some(name) = condition.as_ref().filter(|name| StanzaCondition::from_name(name).is_none()) {
            return Err(format!("{name} is not a stanza error condition of RFC 6120"));
        }
        if let Some(text) = refuse {
            check_text(text)?;
        }
        if let Some(xml) = result {
            element(xml)?;
        }
        crate::room_model::JoinTerms::from_hook_result(&hook_result)?;
        Ok(hook_result)
    }

    fn lookup(&self, name: &str, is_timer: bool) -> Option<&ScriptValue> {
        let key = values::key(&self.script.name, name, is_timer);
        self.effects.changes.get(&key).or_else(|| self.values.as_ref()?.get(&key))
    }

    fn lookup_unexpired(&self, name: &str) -> Option<&ScriptValue> {
        self.lookup(name, false)
            .filter(|script_value| script_value.until.is_none_or(|until| until > self.now))
    }

    fn deadline(&self, seconds: Option<f64>) -> Result<Option<u64>, String> {
        match seconds {
            Some(seconds @ 0.0..=SECONDS_MAX) => Ok(Some(self.now + (seconds * 1_000.0) as u64)),
            Some(seconds) => Err(format!("{seconds} is out of range; use 0 to {SECONDS_MAX} seconds")),
            None => Ok(None),
        }
    }

    fn store(&mut self, name: &str, is_timer: bool, until: Option<u64>, value: Value) -> Result<(), String> {
        if name.len() > NAME_BYTES_MAX || name.contains(char::is_control) {
            return Err(format!("a name can have at most {NAME_BYTES_MAX} bytes, and no control characters"));
        }
        let script_value = ScriptValue::new(&self.script.name, name, is_timer, until, value);
        let key = script_value.key();
        let changes = &self.effects.changes;
        if changes.len() >= CHANGES_MAX && !changes.contains_key(&key) {
            return Err(format!("a call can change at most {CHANGES_MAX} values and timers"));
        }
        let size = script_value.bytes();
        if !self.has_room_for(&key, size) {
            return Err(format!(
                "a script can store at most {STORED_BYTES_MAX} bytes per account or room; remove values that it no \
                 longer needs"
            ));
        }
        self.changed_sizes.insert(key.clone(), size);
        self.effects.changes.insert(key, script_value);
        Ok(())
    }

    /// True if the script stays within its limit when this record gets this size. Expired values do not count.
    fn has_room_for(&self, key: &str, size: usize) -> bool {
        let others = || self.changed_sizes.iter().filter(|(other, _)| *other != key);
        let added = size + others().map(|(_, size)| size).sum::<usize>();
        let Some(values) = &self.values else { return added <= STORED_BYTES_MAX };
        let changed = others().map(|(other, _)| other.as_str()).chain([key]);
        let replaced: usize = changed.map(|key| values.size_of(key)).sum();
        let mut total = (values.bytes_of(&self.script.name) + added).saturating_sub(replaced);
        let mut expired = values.expired(&self.script.name, self.now);
        while total > STORED_BYTES_MAX {
            let Some(expired_key) = expired.next() else { return false };
            if expired_key != key && !self.changed_sizes.contains_key(expired_key) {
                total = total.saturating_sub(values.size_of(expired_key));
            }
        }
        true
    }

    /// The value with this name. Null if there is none.
    pub fn get(&self, name: &str) -> &Value {
        self.lookup_unexpired(name).map_or(&Value::Null, |kept| &kept.value)
    }

    /// Stores a value, for `seconds` or permanently. Null removes it.
    pub fn set(&mut self, name: &str, value: Value, seconds: Option<f64>) -> Result<(), String> {
        self.store(name, false, self.deadline(seconds)?, value)
    }

    /// Adds one to a value, and returns the sum. The value expires `seconds` after its first increment.
    pub fn increment(&mut self, name: &str, seconds: Option<f64>) -> Result<u64, String> {
        let (count, until) = match self.lookup_unexpired(name).filter(|kept| !kept.is_removal()) {
            Some(kept) => (
                kept.value.as_u64().ok_or_else(|| {
                    format!("the value stored as {name} is not a counter; use another name")
                })?,
                kept.until,
            ),
            None => (0, self.deadline(seconds)?),
        };
        let count = count.saturating_add(1);
        self.store(name, false, until, count.into()).map(|()| count)
    }

    /// Starts the timer with this name anew. Without seconds, it ends the timer.
    pub fn set_timer(&mut self, name: &str, seconds: Option<f64>, data: Value) -> Result<(), String> {
        if !self.script.manifest.hooks.contains(&ScriptHook::Event) {
            return Err("a timer needs the function event; define it in the script".to_owned());
        }
        // A timer that sets itself again must not fill its thread.
        self.store(name, true, self.deadline(seconds.map(|seconds| seconds.max(1.0)))?, data)
    }

    /// Adds an action.
    pub fn add_action(&mut self, action: ScriptAction) -> Result<(), String> {
        match &action {
            ScriptAction::Send { to, text } => {
                Jid::parse(to).map_err(|why| format!("{to:?} is not a valid address: {why}"))?;
                check_text(text)?;
            }
            ScriptAction::Call { .. } if self.script.has_role => {}
            ScriptAction::Call { .. } => {
                return Err("call needs a role in the script's settings".to_owned());
            }
        }
        push(&mut self.effects.actions, action, "actions")
    }

    /// Adds a line for the server's log.
    pub fn log(&mut self, line: String) -> Result<(), String> {
        push(&mut self.effects.log_lines, line, "lines in the log")
    }

    /// Raises a counter of the metrics.
    pub fn increment_metric(&mut self, name: &str) -> Result<(), String> {
        let is_allowed = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'_';
        if !(1..=63).contains(&name.len()) || !name.bytes().all(is_allowed) {
            return Err("a counter's name must have 1 to 63 lower-case letters, digits and _".to_owned());
        }
        push(&mut self.effects.counters, name.to_owned(), "counts")
    }

    /// The response of a web service. If there is none yet, the error ends the call, which is run again with the response.
    pub fn call_service(&mut self, request: WebRequest) -> Result<Value, String> {
        let service = &request.service;
        if self.hook == ScriptHook::Event {
            return Err(
                "event cannot use ask, because it cannot wait for a response; use a webhook".to_owned()
            );
        }
        if !self.script.services.contains(service) {
            return Err(format!("the script's settings have no service {service}; add it to services"));
        }
        self.await_response(request)
    }

    /// Adds one to a value that all accounts and rooms of the host share, and returns the sum. The call waits for the
    /// host's entity as it does for a web service.
    pub fn increment_at_host(&mut self, name: &str, seconds: Option<f64>) -> Result<Value, String> {
        if self.hook == ScriptHook::Event {
            return Err("event cannot use host_count, because it cannot wait for a response".to_owned());
        }
        self.deadline(seconds)?;
        self.await_response(WebRequest { service: HOST_COUNTERS.to_owned(), body: json!([name, seconds]) })
    }

    fn await_response(&mut self, request: WebRequest) -> Result<Value, String> {
        let service = &request.service;
        match self.responses.get(self.responses_used) {
            _ if self.effects.request.is_some() => Err("the call is waiting for a response".to_owned()),
            Some((responded, response)) if responded == service => {
                self.responses_used += 1;
                response.clone().map_err(|why| format!("the service {service}: {why}"))
            }
            Some((responded, _)) => Err(format!(
                "the call first asked {responded}, but asks {service} when it is run again; make the same \
                     requests in the same order"
            )),
            None if self.responses_used >= REQUESTS_MAX => {
                Err(format!("a call can use ask at most {REQUESTS_MAX} times"))
            }
            None => {
                self.effects.request = Some(request);
                Err("the call is waiting for a response".to_owned())
            }
        }
    }

    fn stanza_mut(&mut self) -> Result<&mut Stanza, String> {
        let can_change = matches!(self.hook, ScriptHook::Sent | ScriptHook::RoomMessage);
        let stanza = if can_change { self.stanza.as_mut() } else { None };
        let stanza = stanza.ok_or("only sent and room_message can change a message")?;
        self.is_changed = true;
        Ok(stanza)
    }

    /// Replaces the message's text, in all languages. Its formatted copy (XEP-0071) and its markup belong to the old
    /// text, and are removed.
    pub fn set_body(&mut self, text: Option<&str>) -> Result<(), String> {
        if let Some(text) = text {
            self.check_size(text.len())?;
            check_text(text)?;
        }
        let stanza = self.stanza_mut()?;
        body_ranges::update(stanza, text.unwrap_or_default());
        stanza.remove(|child| child.is("body", ns::CLIENT) || matches!(child.namespace, XHTML_IM | MARKUP));
        if let Some(text) = text {
            stanza.push(&stentor_xml::ElementBuilder::new("body", ns::CLIENT).text(text).build());
        }
        Ok(())
    }

    /// Adds a child to the message.
    pub fn add_child(&mut self, xml: &str) -> Result<(), String> {
        self.check_size(xml.len())?;
        self.check_stanza_size()?;
        let child = element(xml)?;
        self.stanza_mut()?.push(&child);
        Ok(())
    }

    /// Removes children from the message.
    pub fn remove_children(&mut self, name: &str, namespace: &str) -> Result<(), String> {
        check_namespace(namespace)?;
        self.stanza_mut()?.remove(|child| child.is(name, namespace));
        Ok(())
    }
}
