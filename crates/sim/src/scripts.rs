//! A run with two scripts. The first rejects some messages, and counts and changes the others. The second calls a web
//! service, which is slow, and sometimes silent. They are written in Rust, since the interpreter is not pure code.

use crate::client::account;
use crate::context::{MemberEvent, SimContext, SimMessageId};
use serde_json::Value;
use std::sync::Arc;
use stentor_engine::{EntityEvent, EntityKey, QueryResult, StoreQuery};
use stentor_entities::protocol::InternalElement;
use stentor_entities::protocol::scripts::{ScriptServiceRequest, ScriptServiceResponse};
use stentor_entities::scripts::{
    CompiledScript, HookCall, Script, ScriptHook, ScriptManifest, ScriptValue, WebRequest,
};
use stentor_entities::user::collection::STATE;
use stentor_xmpp::{IqType, Stanza};

/// Milliseconds after which a call to the service times out.
const RESPONSE_TIMEOUT: u64 = 300;

/// True for a message that the sender's script refuses.
pub(crate) fn is_rejected(id: SimMessageId) -> bool {
    id.n.is_multiple_of(11)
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
    call.add_child(&format!("<count xmlns='urn:example:sim' n='{count}'/>")).map(|()| Value::Null)
}

fn requesting_script(call: &mut HookCall, id: SimMessageId) -> Result<Value, String> {
    let turn = if call.hook == ScriptHook::Sent { 0 } else { 1 };
    match id.n % 7 == turn {
        true => call.call_service(WebRequest { service: "service".to_owned(), body: Value::Null }),
        false => Ok(Value::Null),
    }
}

/// The settings of the scripts.
pub(crate) fn scripts() -> Arc<[Arc<Script>]> {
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
        script("counts", &[ScriptHook::Sent], counting_script),
        script("asks", &requesting_hooks, requesting_script),
    ]
    .into()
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
        let response = ScriptServiceResponse { id: service_request.id, answer: Ok(Value::Null) };
        let response =
            Stanza::iq(IqType::Result, "script").with_to(owner.clone()).with(&response.to_element());
        let key = if owner.to_bare() == crate::client::room() { EntityKey::Room } else { EntityKey::User };
        let delay = self.random.between(1, 40);
        self.after(delay, MemberEvent::Event(key(owner.to_bare()), EntityEvent::Relay(response)));
    }

    /// Checks at the end of a run that no refused message was delivered, and that each other one was counted once.
    pub(crate) fn check_scripts(&mut self) {
        if !self.has_scripts || !self.plan.stores_messages {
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
            let most: u64 = others.iter().map(|id| if self.history.is_retried(*id) { 4 } else { 1 }).sum();
            if let Some(id) = refused.into_iter().find(|id| self.history.is_delivered(*id)) {
                self.history.violate(format!("{id} was delivered, though a script refuses it"));
            } else if !(least..=most).contains(&count) {
                self.history
                    .violate(format!("the script of {jid} has counted {count}, and not {least} to {most}"));
            }
        }
    }
}
