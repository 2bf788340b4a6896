//! Scripts that are written in Rust, and their web service.

use super::Scenario;
use serde_json::Value;
use std::sync::Arc;
use stentor_engine::EntityEvent;
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::scripts::{ScriptServiceRequest, ScriptServiceResponse};
use stentor_entity_core::scripts::{CompiledScript, HookCall, Script, ScriptHook, ScriptManifest};
use stentor_xmpp::{IqType, Stanza};

/// A hook of a script, written in Rust.
pub type Hook = fn(&mut HookCall) -> Result<Value, String>;

#[derive(Debug)]
struct NativeScript(Hook);

impl CompiledScript for NativeScript {
    fn run(&self, mut call: HookCall) -> (HookCall, Result<Value, String>) {
        let value = self.0(&mut call);
        (call, value)
    }

    fn log(&self, _: &str, _: bool, _: &str) {}
}

impl Scenario {
    /// Makes `rule` the only script. It has this hook, and may call the web service `service`.
    pub fn installs_script(&mut self, hook: ScriptHook, function: Hook) {
        let script = Script {
            name: "rule".to_owned(),
            digest: String::new(),
            domains: Default::default(),
            allows_on_failure: false,
            has_role: false,
            services: vec!["service".to_owned()],
            answer_milliseconds_max: 60_000,
            manifest: ScriptManifest { hooks: vec![hook], ..ScriptManifest::default() },
            program: Arc::new(NativeScript(function)),
            metrics: Arc::default(),
        };
        self.hosts_mut().scripts = [Arc::new(script)].into();
        self.reconfigures();
    }

    /// The web service responds to each request, also to those that follow from that. Returns their number.
    pub fn service_responds(&mut self) -> usize {
        let mut count = 0;
        while let Some(call) = self.calls.pop() {
            let id = ScriptServiceRequest::from_stanza(&call).unwrap().id;
            let response = ScriptServiceResponse { id, answer: Ok(Value::Null) }.to_element();
            let owner = call.from().unwrap();
            let response = Stanza::iq(IqType::Result, "script").with_to(owner).with(&response);
            self.dispatch(self.key_of(owner.as_str()), EntityEvent::Relay(response));
            count += 1;
        }
        count
    }
}
