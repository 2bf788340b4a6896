//! Operators' scripts, without their language: the crate `scripting` runs Luau behind [`CompiledScript`].
//! `docs/decisions/0041-scripts.md` gives the reasons.
//!
//! - `call.rs` has the input and the effects of one call of a hook, with their limits.
//! - `body_ranges.rs` updates the quotes and mentions of a message whose body a script changes.
//! - `json.rs` keeps long integers in JSON from being rounded.
//! - `values.rs` has the values and timers that scripts keep in an account or a room.
//! - `chain.rs` runs all scripts for one hook invocation, and waits for web services.

mod body_ranges;
mod call;
mod chain;
mod json;
mod values;

pub use call::{HOST_COUNTERS, HookCall, HookEffects, HookResult, ScriptAction, WebRequest, XHTML_IM};
pub use chain::{HookDecision, HookInvocation, ScriptRunner, ScriptWriter, event_argument};
pub use json::quote_long_integers;
pub use values::{RECORD_PREFIX, ScriptValue};

use crate::Hosts;
use crate::webhooks::{EventDraft, WebhookEventKind};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

/// The beginning of the name of a script's queues. No webhook has a dot in its name.
pub const QUEUE_PREFIX: &str = "script.";
/// Counters of one script, for the metrics.
const COUNTERS_MAX: usize = 32;

/// A function that a script may define.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScriptHook {
    /// Somebody wants to create an account.
    Register,
    /// A client has authenticated, and wants to bind or resume.
    Login,
    /// A client sends a message.
    Sent,
    /// A client sends a contact request.
    ContactRequest,
    /// Somebody reaches an account: with a message, a contact request, an invitation or a subscription.
    Received,
    /// Somebody enters a room that does not exist.
    RoomCreate,
    /// Somebody enters a room.
    RoomEnter,
    /// An occupant sends a message.
    RoomMessage,
    /// A client sends a request in one of the script's namespaces.
    Request,
    /// Something has happened, or a timer has run out.
    Event,
}

impl ScriptHook {
    /// All hooks, with the names of their functions.
    pub const NAMED: &[(&str, Self)] = &[
        ("register", Self::Register),
        ("login", Self::Login),
        ("sent", Self::Sent),
        ("contact_request", Self::ContactRequest),
        ("received", Self::Received),
        ("room_create", Self::RoomCreate),
        ("room_enter", Self::RoomEnter),
        ("room_message", Self::RoomMessage),
        ("request", Self::Request),
        ("event", Self::Event),
    ];

    /// True if its first argument is a stanza.
    pub fn has_stanza(self) -> bool {
        matches!(self, Self::Sent | Self::ContactRequest | Self::Received | Self::RoomMessage | Self::Request)
    }

    /// The name of its function.
    pub fn name(self) -> &'static str {
        Self::NAMED.iter().find(|(_, hook)| *hook == self).map_or("", |(name, _)| name)
    }
}

/// The compiled code of a script. The same call gives the same result.
pub trait CompiledScript: fmt::Debug + Send + Sync {
    /// Runs the hook. Returns the call with what the script has done, and the hook's value or the reason of its failure.
    fn run(&self, call: HookCall) -> (HookCall, Result<Value, String>);

    /// Writes a line about an account or a room into the server's log.
    fn log(&self, owner: &str, is_failure: bool, line: &str);
}

/// The declarations in a script's file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ScriptManifest {
    /// The hooks that it defines.
    pub hooks: Vec<ScriptHook>,
    /// The kinds of events that [`ScriptHook::Event`] gets.
    pub events: Vec<WebhookEventKind>,
    /// The namespaces of the requests that [`ScriptHook::Request`] gets.
    pub namespaces: Vec<String>,
    /// The release that the script names, as 0.5.0 has asked for. It has no effect, which `stentor check` says.
    pub declared_release: Option<String>,
}

impl ScriptManifest {
    /// True if [`ScriptHook::Event`] gets this event.
    pub fn wants(&self, event: &EventDraft<'_>) -> bool {
        self.events.contains(&event.kind) && !event.is_redundant_for(&self.events)
    }
}

/// A script of the settings.
#[derive(Clone, Debug)]
pub struct Script {
    /// Its name: lower-case letters, digits and `-`.
    pub name: String,
    /// A digest of its code and its settings.
    pub digest: String,
    /// The hosts for which it runs. If it is empty, all.
    pub domains: BTreeSet<String>,
    /// True if a failed call allows what it was about.
    pub allows_on_failure: bool,
    /// True if it may call operations.
    pub has_role: bool,
    /// The names of the web services that it may call.
    pub services: Vec<String>,
    /// The timeout for the responses of these services.
    pub answer_milliseconds_max: u64,
    /// Its hooks.
    pub manifest: ScriptManifest,
    /// Its code.
    pub program: Arc<dyn CompiledScript>,
    /// Its counters in this process. A reload keeps them.
    pub metrics: Arc<ScriptMetrics>,
}

/// The counts of one script in one process.
#[derive(Debug, Default)]
pub struct ScriptMetrics {
    /// Calls of its hooks.
    pub calls: AtomicU64,
    /// Calls that have returned a refusal.
    pub rejections: AtomicU64,
    /// Calls and actions that have failed.
    pub failures: AtomicU64,
    /// The digest of the version that has failed last, and the number of calls at that time. Metrics outlast a reload.
    last_failure: Mutex<Option<(String, u64)>>,
    details: Mutex<ScriptMetricDetails>,
    /// The counters that only earlier versions of the script have incremented. They give way to new ones.
    stale_counters: Mutex<BTreeSet<String>>,
}

/// The counts and texts that a script chooses.
#[derive(Clone, Debug, Default)]
pub struct ScriptMetricDetails {
    /// The reason of the last failure.
    pub failure: Option<String>,
    /// The script's own counters.
    pub counters: BTreeMap<String, u64>,
}

impl ScriptMetrics {
    /// A copy of the details.
    pub fn details(&self) -> ScriptMetricDetails {
        self.details.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Increments a counter of the script. Returns false if it is new and the limit of counters is reached.
    fn increment(&self, name: String) -> bool {
        let counters = &mut self.details.lock().unwrap_or_else(PoisonError::into_inner).counters;
        let mut stale_counters = self.stale_counters.lock().unwrap_or_else(PoisonError::into_inner);
        if counters.len() >= COUNTERS_MAX && !counters.contains_key(&name) {
            let Some(evicted) = stale_counters.pop_first() else { return false };
            counters.remove(&evicted);
        }
        stale_counters.remove(&name);
        *counters.entry(name).or_default() += 1;
        true
    }

    /// Notes that a reload has changed the script, which may no longer use its counters.
    fn mark_counters_stale(&self) {
        let names = self.details().counters.into_keys().collect();
        *self.stale_counters.lock().unwrap_or_else(PoisonError::into_inner) = names;
    }
}

impl Script {
    /// The number of calls since the last failure. `None` if this version of the script has not failed.
    pub fn calls_since_failure(&self) -> Option<u64> {
        let last_failure = self.metrics.last_failure.lock().unwrap_or_else(PoisonError::into_inner);
        let (_, calls) = last_failure.as_ref().filter(|(digest, _)| *digest == self.digest)?;
        Some(self.metrics.calls.load(Ordering::Relaxed).saturating_sub(*calls))
    }

    /// Logs and counts a failure of a call or an action.
    pub fn record_failure(&self, owner: &str, reason: &str) {
        self.metrics.failures.fetch_add(1, Ordering::Relaxed);
        let calls = self.metrics.calls.load(Ordering::Relaxed);
        *self.metrics.last_failure.lock().unwrap_or_else(PoisonError::into_inner) =
            Some((self.digest.clone(), calls));
        self.metrics.details.lock().unwrap_or_else(PoisonError::into_inner).failure = Some(reason.to_owned());
        self.program.log(owner, true, reason);
    }
}

impl Hosts {
    /// The scripts that have this hook for a host, or for the host of a room service, in the order of the settings.
    pub fn scripts_for<'a>(
        &'a self,
        hook: ScriptHook,
        domain: &'a str,
    ) -> impl Iterator<Item = &'a Arc<Script>> {
        self.scripts.iter().filter(move |script| {
            script.manifest.hooks.contains(&hook)
                && (script.domains.is_empty() || script.domains.contains(self.host_of_source(domain)))
        })
    }

    /// True if a script has this hook for the domain.
    #[inline]
    pub fn has_hook(&self, hook: ScriptHook, domain: &str) -> bool {
        !self.scripts.is_empty() && self.scripts_for(hook, domain).next().is_some()
    }

    /// The script with this name.
    pub fn script(&self, name: &str) -> Option<&Arc<Script>> {
        self.scripts.iter().find(|script| script.name == name)
    }

    /// The namespaces of the requests that scripts handle for a host.
    pub fn script_namespaces<'a>(&'a self, domain: &'a str) -> impl Iterator<Item = &'a str> {
        self.scripts_for(ScriptHook::Request, domain)
            .flat_map(|script| &script.manifest.namespaces)
            .map(String::as_str)
    }

    /// The scripts after a reload. Each keeps the metrics of the earlier script with the same name.
    pub(crate) fn scripts_reloaded_from(&self, before: &Self) -> Arc<[Arc<Script>]> {
        let continued = |script: &Arc<Script>| {
            let Some(old) = before.script(&script.name) else { return Arc::clone(script) };
            if old.digest != script.digest {
                old.metrics.mark_counters_stale();
            }
            Arc::new(Script { metrics: Arc::clone(&old.metrics), ..Script::clone(script) })
        };
        self.scripts.iter().map(continued).collect()
    }
}
