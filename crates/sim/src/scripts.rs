//! A run with two scripts. The first rejects some messages, counts and changes the others, and sends messages about
//! some. Both call a web service, which is slow, sometimes silent, and forbids some messages. They are written in Rust,
//! since the interpreter is not pure code.

mod workers;

use crate::client::{LINE, account};
use crate::context::{ClusterMemberEvent, SimContext, SimMessageId};
use serde_json::Value;
use std::sync::Arc;
use stentor_engine::{EntityEvent, EntityKey, QueryResult, StoreQuery};
use stentor_entity_core::account_model::collection::STATE;
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::scripts::{ScriptServiceRequest, ScriptServiceResponse};
use stentor_entity_core::scripts::{
    CompiledScript, HookCall, Script, ScriptAction, ScriptHook, ScriptManifest, ScriptValue, WebRequest,
};
use stentor_xmpp::{IqType, Stanza};

pub(crate) use workers::{ScriptWorkers, action_queues, host_key};

/// The name of the script that counts and sends.
const COUNTING: &str = "counts";
/// Milliseconds after which a call to the service times out.
const RESPONSE_TIMEOUT: u64 = 300;

/// True for a message that the sender's script refuses.
fn is_rejected(id: SimMessageId) -> bool {
    id.n.is_multiple_of(11)
}

/// True for a message that the web service forbids.
fn is_forbidden(number: u64) -> bool {
    number.is_multiple_of(28)
}

/// True for a message about which the sender's script sends one of its own.
fn is_reported(id: SimMessageId) -> bool {
    id.n % 10 == 3
}

#[derive(Debug)]
struct NativeScript(fn(&mut HookCall, SimMessageId) -> Result<Value, String>);

impl CompiledScript for NativeScript {
    fn run(&self, mut call: HookCall) -> (HookCall, Result<Value, String>) {
        let bytes = call.stanza.as_ref().map(Stanza::to_bytes).unwrap_or_default();
        // Messages in the room have no such id, so their size stands for it.
        let id = SimMessageId::find(&bytes).unwrap_or(SimMessageId {
            client: usize::MAX,
            n: bytes.iter().map(|byte| u64::from(*byte)).sum(),
        });
        let value = self.0(&mut call, id);
        (call, value)
    }

    fn log(&self, _: &str, _: bool, _: &str) {}
}

fn counting_script(call: &mut HookCall, id: SimMessageId) -> Result<Value, String> {
    if id.client == usize::MAX {
        return Ok(Value::Null);
    }
    if is_rejected(id) {
        return Ok(serde_json::json!({ "refuse": "no" }));
    }
    let count = call.increment("sent", None)?;
    call.add_child(&format!("<count xmlns='urn:example:sim' n='{count}'/>"))?;
    if is_reported(id) {
        let to = account(id.client as u64 % 2).to_string();
        call.add_action(ScriptAction::Send { to, text: format!("s:{}:{}:", id.client, id.n) })?;
    }
    if id.n % 20 == 3 {
        // The effects above must wait for the response, or for the timeout.
        let _ = call.call_service(WebRequest { service: "service".to_owned(), body: Value::Null });
    }
    Ok(Value::Null)
}

fn requesting_script(call: &mut HookCall, id: SimMessageId) -> Result<Value, String> {
    let turn = if call.hook == ScriptHook::Sent { 0 } else { 1 };
    // Only the room's hook holds these up, so that they pile up there.
    let is_line = call.stanza.as_ref().and_then(Stanza::id).is_some_and(|id| id.starts_with(LINE));
    if id.n % 7 != turn || is_line && call.hook == ScriptHook::Sent {
        return Ok(Value::Null);
    }
    let is_chat = id.client != usize::MAX;
    let body = if is_chat { id.n.into() } else { Value::Null };
    match call.call_service(WebRequest { service: "service".to_owned(), body }) {
        Err(_) if is_chat => Ok(serde_json::json!({ "refuse": "unchecked" })),
        response => response,
    }
}

/// The settings of the scripts.
pub(crate) fn scripts() -> [Arc<Script>; 2] {
    let script = |name: &str, hooks: &[ScriptHook], program| {
        Arc::new(Script {
            name: name.to_owned(),
            digest: String::new(),
            domains: Default::default(),
            allows_on_failure: true,
            has_role: false,
            services: vec!["service".to_owned()],
            answer_milliseconds_max: RESPONSE_TIMEOUT,
            manifest: ScriptManifest { hooks: hooks.to_vec(), ..ScriptManifest::default() },
            program: Arc::new(NativeScript(program)),
            metrics: Arc::default(),
        })
    };
    let requesting_hooks =
        [ScriptHook::Sent, ScriptHook::Received, ScriptHook::RoomEnter, ScriptHook::RoomMessage];
    [
        script(COUNTING, &[ScriptHook::Sent], counting_script),
        script("asks", &requesting_hooks, requesting_script),
    ]
}

impl SimContext {
    /// Responds to a script's request to the web service.
    pub(crate) fn serve_script(&mut self, request: &Stanza) {
        let Some((service_request, owner)) = ScriptServiceRequest::from_stanza(request).zip(request.from())
        else {
            return;
        };
        self.coverage.script_requests += 1;
        if self.random.chance(20) {
            self.coverage.script_requests_lost += 1;
            return;
        }
        let forbids = service_request.request.body.as_u64().is_some_and(is_forbidden);
        let verdict = if forbids { serde_json::json!({ "refuse": "forbidden" }) } else { Value::Null };
        let response = ScriptServiceResponse { id: service_request.id, answer: Ok(verdict) };
        let response =
            Stanza::iq(IqType::Result, "script").with_to(owner.clone()).with(&response.to_element());
        let key = if owner.to_bare() == crate::client::room() { EntityKey::Room } else { EntityKey::User };
        let delay = self.random.between(1, 40);
        self.after(delay, ClusterMemberEvent::Event(key(owner.to_bare()), EntityEvent::Relay(response)));
    }

    /// Checks at the end of a run that no refused message was delivered, that each other one was counted once, and that
    /// the script's own messages have arrived.
    pub(crate) fn check_scripts(&mut self) {
        if self.scripts.is_none() || !self.plan.stores_messages {
            return;
        }
        for jid in (0..self.plan.accounts).map(account) {
            let query = StoreQuery::Record { collection: STATE, key: "script counts value sent".into() };
            let QueryResult::Record(record) =
                self.disk.durable().query(&EntityKey::User(jid.clone()), &query)
            else {
                continue;
            };
            let script_value =
                record.and_then(|record| serde_json::from_slice::<ScriptValue>(&record.value).ok());
            let count = script_value.and_then(|stored| stored.value.as_u64()).unwrap_or(0);
            let (refused, others): (Vec<_>, Vec<_>) =
                self.history.sent_by(&jid).partition(|id| is_rejected(*id));
            let least = others.iter().filter(|id| self.history.is_delivered(**id)).count() as u64;
            // A message that was refused later counts anew if its client sends it again.
            let most: u64 = others.iter().map(|id| self.history.attempts(*id)).sum();
            let delivered =
                || others.iter().chain(&refused).copied().filter(|id| self.history.is_delivered(*id));
            let disobeyed = delivered().find(|id| is_rejected(*id) || is_forbidden(id.n));
            let unreported = delivered().find(|id| is_reported(*id) && !self.history.has_script_message(*id));
            if let Some(id) = disobeyed {
                self.history.violate(format!("{id} was delivered, though a script refuses it"));
            } else if let Some(id) = unreported
                && self.plan.has_room_in_inboxes()
            {
                self.history.violate(format!("the script's message about {id} never arrived"));
            } else if !(least..=most).contains(&count) {
                self.history
                    .violate(format!("the script of {jid} has counted {count}, and not {least} to {most}"));
            }
        }
    }
}
