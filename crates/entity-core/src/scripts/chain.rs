//! Runs all scripts for one hook invocation, in the order of the settings, until one refuses.
//!
//! If a script calls a web service, all effects of the invocation are discarded. It runs again from the start when the
//! response is received. So values and actions are in the one write that decides the invocation, also after a takeover.

use super::call::{self, HOST_COUNTERS, HookCall, HookEffects, HookResult, STORED_BYTES_MAX};
use super::values::{ScriptValue, ScriptValues, TIMERS_RECORD};
use super::{COUNTERS_MAX, QUEUE_PREFIX, Script, ScriptHook};
use crate::account_model::SUSPENDED;
use crate::protocol::InternalElement;
use crate::protocol::scripts::{ScriptServiceRequest, ScriptServiceResponse};
use crate::state::{FilterVerdict, ListenerEffects};
use crate::webhooks::{EventDraft, WebhookEventKind};
use crate::{Hosts, stored};
use bytes::Bytes;
use serde_json::{Value, json};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use stentor_engine::{Collection, EntityKey, InjectedBugs, Now};
use stentor_xml::Element;
use stentor_xmpp::{BareJid, Jid, Stanza, StanzaCondition, StanzaError, StanzaErrorType};

/// Invocations of one account or room that wait for web services.
const SUSPENDED_MAX: usize = 1_000;
/// Milliseconds that a response may take beyond the service's timeout.
const RESPONSE_GRACE: u64 = 2_000;
/// Milliseconds for which the entity's own timer runs at most. The scripts' timers follow the wall clock.
const ALARM_MAX: u64 = 3_600_000;
/// Timers that expire in one event, and expired values that one call removes.
const EXPIRED_MAX: usize = 64;
/// The number of the listener's timer for the scripts' timers. The other numbers are timeouts of web requests.
const ALARM_TIMER: u64 = 0;

/// A stanza or an event for which hooks are run.
pub struct HookInvocation<'a> {
    /// The hooks that run, in order.
    pub hooks: &'a [ScriptHook],
    /// Picks the scripts.
    pub predicate: &'a dyn Fn(&Script) -> bool,
    /// The stanza that waits if a script calls a web service. Events have none.
    pub stanza: Option<&'a Stanza>,
    /// The context that the hooks get.
    pub context: Value,
}

impl<'a> HookInvocation<'a> {
    /// An invocation for all scripts.
    pub fn new(hooks: &'a [ScriptHook], stanza: Option<&'a Stanza>, context: Value) -> Self {
        Self { hooks, predicate: &|_| true, stanza, context }
    }
}

/// The combined decision of the scripts.
#[derive(Default)]
pub struct HookDecision {
    /// The verdict on the stanza.
    pub verdict: FilterVerdict,
    /// The name of the script, if the verdict is to drop the stanza.
    pub dropped_by: Option<String>,
    /// The stanza, if a script has changed it.
    pub changed: Option<Stanza>,
    /// The scripts' merged return values. A later script overrides an earlier one.
    pub returned: HookResult,
    /// The values and timers for [`ScriptRunner::store`].
    pub changes: Vec<ScriptValue>,
    /// The actions, as events for their queues.
    pub actions: Vec<EventDraft<'static>>,
}

impl HookDecision {
    /// The payload of a request's result.
    pub fn result(&self) -> Option<Element> {
        call::element(self.returned.result.as_deref()?).ok()
    }
}

/// The destination for the values that scripts store in an entity, and for its timers.
pub struct ScriptWriter<'a, 'b> {
    /// The time of the event.
    pub now: Now,
    /// The [time](Hosts::expiry_time) by which values expire.
    pub expiry_time: u64,
    /// The collection of the values.
    pub collection: Collection,
    /// The effects of the listener.
    pub out: &'a mut ListenerEffects<'b>,
}

/// The response of a web service, or the reason why there is none. `None` while the request is pending.
type WebResponse = Option<Result<Value, String>>;

/// An invocation that waits for a web service, or is about to be run again.
struct SuspendedInvocation {
    number: u64,
    /// The id of the pending request. A response to an earlier entity of this address has another id, even if the wall
    /// clock has stood still or was set back.
    id: String,
    /// The stanza, and its bytes, by which the invocation is recognised.
    stanza: (Stanza, Bytes),
    /// The script, the hook and the service of each request, with its response.
    responses: Vec<(String, ScriptHook, String, WebResponse)>,
}

impl SuspendedInvocation {
    /// The empty response of the pending request, to be filled in.
    fn pending_response(&mut self) -> Option<&mut WebResponse> {
        self.responses
            .last_mut()
            .map(|(.., web_response)| web_response)
            .filter(|web_response| web_response.is_none())
    }
}

/// The state of all scripts in one account or room.
#[derive(Default)]
pub struct ScriptRunner {
    /// Shared with a call while it runs.
    values: Option<Arc<ScriptValues>>,
    /// When the listener's timer runs out, in milliseconds since 1970 UTC.
    alarm: Option<u64>,
    suspended: Vec<SuspendedInvocation>,
    request_count: u64,
}

fn refusal(script: &Script, condition: StanzaCondition, text: &str) -> StanzaError {
    StanzaError::new(condition).with_text(format!("{text} (script {})", script.name))
}

/// Sends a script's request to the host's entity if it is for a counter, or else to its web service.
fn send_request(
    request: &ScriptServiceRequest,
    owner: &BareJid,
    hosts: &Hosts,
    out: &mut ListenerEffects<'_>,
) {
    let iq = request.to_iq().with_from(owner.to_jid());
    if request.request.service != HOST_COUNTERS {
        out.call(iq);
    } else if let Ok(host) = BareJid::parse(hosts.host_of_source(owner.domain())) {
        let iq = iq.with_to(&host);
        out.relay(EntityKey::User(host), iq);
    }
}

impl ScriptRunner {
    /// Increments a counter of this entity for a script that runs in another one. Returns the sum.
    pub fn increment_for(
        &mut self,
        request: ScriptServiceRequest,
        hosts: &Hosts,
        to: ScriptWriter<'_, '_>,
    ) -> Result<Value, String> {
        let script = hosts
            .script(&request.script)
            .ok_or("another cluster member does not have the script; configure it on every server")?;
        let (name, seconds): (String, Option<f64>) =
            serde_json::from_value(request.request.body).map_err(|error| error.to_string())?;
        let mut call = HookCall::new(script, ScriptHook::Event, to.now.unix, None, Arc::default());
        call.values.clone_from(&self.values);
        let count = call.increment(&name, seconds)?;
        // While the call shares the values, a change would copy them.
        call.values = None;
        self.store(call.effects.changes.into_values().collect(), to);
        Ok(count.into())
    }

    fn values(&mut self) -> &mut ScriptValues {
        Arc::make_mut(self.values.get_or_insert_default())
    }

    fn first_to_expire(&self, is_timer: bool) -> Option<&ScriptValue> {
        self.values.as_ref()?.first_to_expire(is_timer)
    }

    /// Restores a record.
    pub fn recover(&mut self, record: &[u8]) {
        if let Some(kept) = stored::decode(record) {
            self.values().put(kept);
        }
    }

    /// True if the entity may be unloaded.
    pub fn is_idle(&self) -> bool {
        self.suspended.is_empty() && self.first_to_expire(true).is_none()
    }

    /// True if the last stanza of this sender waits for a web service. An earlier one is of a stream that has ended.
    pub fn waits_for(&self, sender: &Jid) -> bool {
        let last = self.suspended.iter().rfind(|suspended| suspended.stanza.0.from() == Some(sender));
        last.and_then(|suspended| suspended.responses.last()).is_some_and(|(.., response)| response.is_none())
    }

    /// The stanzas that wait for a web service.
    pub fn suspended_stanzas(&self) -> impl Iterator<Item = &Stanza> {
        self.suspended.iter().map(|suspended| &suspended.stanza.0)
    }

    /// Runs the scripts of this account or room.
    pub fn run(
        &mut self,
        hosts: &Hosts,
        owner: &BareJid,
        invocation: HookInvocation<'_>,
        to: ScriptWriter<'_, '_>,
    ) -> HookDecision {
        let HookInvocation { hooks, predicate, stanza, context } = invocation;
        let bytes = if self.suspended.is_empty() { None } else { stanza.map(Stanza::to_bytes) };
        let is_resumed = |suspended: &mut SuspendedInvocation| {
            Some(&suspended.stanza.1) == bytes.as_ref() && suspended.pending_response().is_none()
        };
        let known = self.suspended.extract_if(.., is_resumed).next();
        let mut responses = known.map(|suspended| suspended.responses).unwrap_or_default();
        let mut decision = HookDecision::default();
        let mut done = Vec::new();
        let context = Arc::new(context);
        let calls = hooks
            .iter()
            .flat_map(|hook| hosts.scripts_for(*hook, owner.domain()).map(|script| (script, *hook)));
        for (script, hook) in calls.filter(|(script, _)| predicate(script)) {
            let given = if hook.has_stanza() { decision.changed.as_ref().or(stanza).cloned() } else { None };
            let mut call = HookCall::new(script, hook, to.now.unix, given, Arc::clone(&context));
            let own = responses.iter().filter(|(name, of, ..)| *name == script.name && *of == hook);
            call.responses = own
                .filter_map(|(.., service, response)| Some((service.clone(), response.clone()?)))
                .collect();
            call.values.clone_from(&self.values);
            let (HookCall { stanza: changed, is_changed, mut effects, .. }, mut hook_result) = call.run();
            match effects.request.take().zip(stanza) {
                Some(_) if self.suspended.len() >= SUSPENDED_MAX => {
                    hook_result = Err(format!("{SUSPENDED_MAX} requests of {owner} are already pending"));
                }
                Some((request, stanza)) => {
                    responses.push((script.name.clone(), hook, request.service.clone(), None));
                    self.request_count += 1;
                    let number = self.request_count;
                    let id = format!("{}-{}-{number}", to.now.unix, to.now.monotonic);
                    let service_request =
                        ScriptServiceRequest { id: id.clone(), script: script.name.clone(), request };
                    send_request(&service_request, owner, hosts, to.out);
                    to.out.set_timer(script.answer_milliseconds_max + RESPONSE_GRACE, number);
                    self.suspended.push(SuspendedInvocation {
                        number,
                        id,
                        stanza: (stanza.clone(), stanza.to_bytes()),
                        responses,
                    });
                    let mut waiting =
                        HookDecision { verdict: FilterVerdict::Wait, ..HookDecision::default() };
                    if hosts.injected_bugs.is_enabled(InjectedBugs::APPLY_WAITING_HOOKS) {
                        waiting.merge(script, owner, effects);
                    }
                    return waiting;
                }
                None => {}
            }
            let refused = match &hook_result {
                Ok(HookResult { refuse: Some(text), condition, .. }) => {
                    let condition = condition.as_deref().and_then(StanzaCondition::from_name);
                    Some(refusal(script, condition.unwrap_or(StanzaCondition::PolicyViolation), text))
                }
                Err(_) if !script.allows_on_failure && hook != ScriptHook::Event => {
                    let error = refusal(
                        script,
                        StanzaCondition::InternalServerError,
                        "A server rule could not be checked. Try again later.",
                    );
                    Some(error.with_type(StanzaErrorType::Wait))
                }
                _ => None,
            };
            let is_dropped = hook_result.as_ref().is_ok_and(|hook_result| hook_result.drop);
            let outcome = match hook_result {
                Ok(HookResult { affiliation, settings, result, .. }) => {
                    let all = &mut decision.returned;
                    all.affiliation = affiliation.or(all.affiliation.take());
                    all.result = result.or(all.result.take());
                    if let Some(settings) = settings {
                        all.settings.get_or_insert_default().extend(settings);
                    }
                    if is_changed && changed.is_some() {
                        decision.changed = changed;
                    }
                    Ok(effects)
                }
                Err(reason) => Err(reason),
            };
            done.push((script, outcome, refused.is_some() || is_dropped));
            if is_dropped {
                decision.verdict = FilterVerdict::Drop;
                decision.dropped_by = Some(script.name.clone());
                break;
            }
            if let Some(error) = refused {
                decision.verdict = FilterVerdict::Reject(error);
                break;
            }
        }
        for (script, outcome, has_refused) in done {
            script.metrics.calls.fetch_add(1, Ordering::Relaxed);
            match outcome {
                Ok(effects) => {
                    script.metrics.rejections.fetch_add(has_refused.into(), Ordering::Relaxed);
                    decision.merge(script, owner, effects);
                }
                Err(reason) => script.record_failure(owner.as_str(), &reason),
            }
        }
        decision
    }

    /// Stores values and timers, and removes some expired values. It removes more if the changes need their space.
    pub fn store(&mut self, changes: Vec<ScriptValue>, mut to: ScriptWriter<'_, '_>) {
        for script_value in changes {
            self.put(script_value, &mut to);
        }
        for removed in 0.. {
            let is_over_limit =
                || self.values.as_ref().is_some_and(|values| values.most_bytes() > STORED_BYTES_MAX);
            if removed >= EXPIRED_MAX && !is_over_limit() {
                break;
            }
            if self.take_expired(false, &mut to).is_none() {
                break;
            }
        }
        self.set_alarm(to);
    }

    fn put(&mut self, script_value: ScriptValue, to: &mut ScriptWriter<'_, '_>) {
        let had_timers = self.first_to_expire(true).is_some();
        match script_value.is_removal() {
            true => to.out.delete(to.collection, script_value.key()),
            false => to.out.put(to.collection, script_value.key(), stored::encode(&script_value)),
        }
        self.values().put(script_value);
        match (had_timers, self.first_to_expire(true).is_some()) {
            (false, true) => to.out.put(SUSPENDED, TIMERS_RECORD, "{}"),
            (true, false) => to.out.delete(SUSPENDED, TIMERS_RECORD),
            _ => {}
        }
    }

    fn take_expired(&mut self, is_timer: bool, to: &mut ScriptWriter<'_, '_>) -> Option<ScriptValue> {
        let time = if is_timer { to.now.unix } else { to.expiry_time };
        let ended = self.first_to_expire(is_timer).filter(|value| value.until <= Some(time))?.clone();
        self.put(ScriptValue::new(&ended.script, &ended.name, is_timer, None, Value::Null), to);
        Some(ended)
    }

    /// True if a timer of a script runs out before the listener's own.
    pub fn needs_alarm(&self) -> bool {
        self.first_to_expire(true).is_some_and(|first| self.alarm.is_none_or(|at| first.until < Some(at)))
    }

    /// Sets the listener's timer, if that is needed.
    pub fn set_alarm(&mut self, to: ScriptWriter<'_, '_>) {
        if self.needs_alarm()
            && let Some(until) = self.first_to_expire(true).and_then(|timer| timer.until)
        {
            let after = until.saturating_sub(to.now.unix).min(ALARM_MAX);
            self.alarm = Some(to.now.unix + after);
            to.out.set_timer(after, ALARM_TIMER);
        }
    }

    /// The listener's timer has expired. Returns the scripts' timers that are due, and the stanza whose web request has
    /// timed out.
    pub fn on_timer(
        &mut self,
        hosts: &Hosts,
        number: u64,
        mut to: ScriptWriter<'_, '_>,
    ) -> (Vec<ScriptValue>, Option<Stanza>) {
        if number == ALARM_TIMER {
            // An alarm that an earlier one has replaced must not start a second series.
            if self.alarm.is_some_and(|at| at <= to.now.unix + RESPONSE_GRACE) {
                self.alarm = None;
            }
            let due: Vec<_> =
                std::iter::from_fn(|| self.take_expired(true, &mut to)).take(EXPIRED_MAX).collect();
            for ScriptValue { script, .. } in due.iter().filter(|timer| hosts.script(&timer.script).is_none())
            {
                to.out.limit_reached(format!(
                    "A timer was dropped, because the script {script} is no longer configured."
                ));
            }
            return (due, None);
        }
        let Some(suspended) = self.suspended.iter_mut().find(|suspended| suspended.number == number) else {
            return Default::default();
        };
        let Some(response) = suspended.pending_response() else {
            // The stanza has not reached the scripts again, as when its sender was blocked meanwhile.
            self.suspended.retain(|suspended| suspended.number != number);
            return Default::default();
        };
        *response = Some(Err("the request timed out".to_owned()));
        to.out.set_timer(RESPONSE_GRACE, number);
        (Vec::new(), Some(suspended.stanza.0.clone()))
    }

    /// Handles the response of a web service. Returns the stanza that has waited for it.
    pub fn on_response(
        &mut self,
        ScriptServiceResponse { id, answer }: ScriptServiceResponse,
    ) -> Option<Stanza> {
        let suspended = self.suspended.iter_mut().find(|suspended| suspended.id == id)?;
        *suspended.pending_response()? = Some(answer);
        Some(suspended.stanza.0.clone())
    }
}

impl HookDecision {
    fn merge(&mut self, script: &Script, owner: &BareJid, hook_effects: HookEffects) {
        let HookEffects { changes, actions, log_lines, counters, .. } = hook_effects;
        for line in log_lines.iter() {
            script.program.log(owner.as_str(), false, line);
        }
        let mut is_complete = true;
        for name in counters {
            is_complete &= script.metrics.increment(name);
        }
        if !is_complete {
            let reason =
                format!("the script has too many counters; use at most {COUNTERS_MAX} names with tally");
            script.record_failure(owner.as_str(), &reason);
        }
        self.changes.extend(changes.into_values());
        self.actions.extend(actions.into_iter().map(|action| EventDraft {
            receiver: Some(format!("{QUEUE_PREFIX}{}", script.name)),
            ..EventDraft::new(
                WebhookEventKind::ScriptAction,
                json!({ "owner": owner.as_str(), "action": action }),
            )
        }));
    }
}

/// The argument of the hook `event`: the data that a webhook with text would get, and the type.
pub fn event_argument(event_draft: &EventDraft<'_>) -> Value {
    let mut event = event_draft.data.clone();
    if let Some(text) = &event_draft.text {
        text.add_to(&mut event);
    }
    if let Some(fields) = event.as_object_mut() {
        fields.insert("type".into(), event_draft.kind.name().into());
    }
    event
}
