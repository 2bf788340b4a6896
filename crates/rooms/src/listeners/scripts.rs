//! The hooks of a room.

use crate::room::{AccessKind, AccessRequest, RoomFact, RoomListener, RoomView};
use serde_json::{Value, json};
use std::sync::Arc;
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::scripts::{LoginClaims, ScriptServiceResponse};
use stentor_entity_core::room_model::JoinTerms;
use stentor_entity_core::room_model::collection::ROOM;
use stentor_entity_core::scripts::{
    HookDecision, HookInvocation, RECORD_PREFIX, Script, ScriptHook, ScriptRunner, ScriptWriter,
    event_argument,
};
use stentor_entity_core::state::{FilterVerdict, ListenerRecoverFn, stored};
use stentor_xmpp::{Jid, Stanza};

/// The state of scripts in a room.
#[derive(Default)]
pub(crate) struct RoomScripts(ScriptRunner);

type RoomScriptsView<'a> = RoomView<'a, RoomScripts>;

impl RoomListener for RoomScripts {
    const RECORDS: &[(&str, ListenerRecoverFn<Self>)] =
        &[(RECORD_PREFIX, |scripts, record| scripts.0.recover(record))];

    fn on_fact(room: &mut RoomScriptsView<'_>, fact: RoomFact<'_>) {
        match fact {
            _ if room.hosts().scripts.is_empty() => {}
            RoomFact::EventEmitted(change) => {
                let predicate = |script: &Script| script.manifest.wants(change);
                if room.hosts().scripts.iter().any(|script| predicate(script)) {
                    room.run(HookInvocation {
                        predicate: &predicate,
                        ..HookInvocation::new(&[ScriptHook::Event], None, event_argument(change))
                    });
                }
            }
            RoomFact::EventHandled if room.0.needs_alarm() => {
                let (runner, writer) = room.runner_and_writer();
                runner.set_alarm(writer);
            }
            _ => {}
        }
    }

    fn filter_access(
        room: &mut RoomScriptsView<'_>,
        AccessRequest { user, nick, kind, stanza }: AccessRequest<'_>,
        join_terms: &mut JoinTerms,
    ) -> FilterVerdict {
        let hooks = if room.lifecycle().exists() {
            &[ScriptHook::RoomEnter][..]
        } else {
            &[ScriptHook::RoomEnter, ScriptHook::RoomCreate]
        };
        if !hooks.iter().any(|hook| room.has_hook(*hook)) {
            return FilterVerdict::Pass;
        }
        // A moderator's request for somebody else has the moderator's claims.
        let is_own = stanza.from().is_some_and(|from| from.bare() == user.as_str());
        let claims = if is_own { LoginClaims::from_stanza(stanza) } else { None };
        let claims = claims.and_then(|claims| stored::decode::<Value>(claims.json.as_bytes()));
        let context = json!({
            "room": room.jid().as_str(),
            "person": user.as_str(),
            "nickname": nick,
            "affiliation": room.affiliation_of(&user.to_jid()).name(),
            "occupants": room.occupants().len(),
            "claims": claims,
            "is_entering": kind == AccessKind::Entering,
        });
        let invocation = HookInvocation::new(hooks, Some(stanza), context);
        let decision = if kind == AccessKind::Entering {
            room.run(invocation)
        } else {
            // A script that greets or counts those who enter must not do so for each page of the archive.
            room.decide(invocation)
        };
        *join_terms = JoinTerms::from_hook_result(&decision.returned).unwrap_or_default();
        decision.verdict
    }

    fn filter_message(room: &mut RoomScriptsView<'_>, message: &mut Stanza) -> FilterVerdict {
        if !room.has_hook(ScriptHook::RoomMessage) {
            return FilterVerdict::Pass;
        }
        let Some(from) = message.from() else { return FilterVerdict::Pass };
        let Some(speaker) = room.participant(from) else { return FilterVerdict::Pass };
        let context = json!({
            "room": room.jid().as_str(),
            "person": from.bare(),
            "nickname": speaker.nick(),
            "affiliation": room.affiliation_of(from).name(),
            "role": speaker.role.name(),
        });
        let decision = room.run(HookInvocation::new(&[ScriptHook::RoomMessage], Some(message), context));
        if let Some(changed) = decision.changed {
            *message = changed;
        }
        decision.verdict
    }

    fn intercept(room: &mut RoomScriptsView<'_>, iq: &Stanza) -> bool {
        let Some(response) = ScriptServiceResponse::from_stanza(iq) else { return false };
        room.0.on_response(response);
        true
    }

    fn on_timer(room: &mut RoomScriptsView<'_>, number: u64) {
        let hosts = Arc::clone(room.hosts());
        let (runner, writer) = room.runner_and_writer();
        for timer in runner.on_timer(&hosts, number, writer).0 {
            let event = json!({ "type": "timer", "name": timer.name, "data": timer.value, "room": room.jid().as_str() });
            room.run(HookInvocation {
                predicate: &|script| script.name == timer.script,
                ..HookInvocation::new(&[ScriptHook::Event], None, event)
            });
        }
    }

    fn waits_for(&self, sender: &Jid) -> bool {
        self.0.waits_for(sender)
    }

    fn is_idle(&self) -> bool {
        self.0.is_idle()
    }
}

impl<'a> RoomScriptsView<'a> {
    fn has_hook(&self, hook: ScriptHook) -> bool {
        self.hosts().has_hook(hook, self.jid().domain())
    }

    fn runner_and_writer(&mut self) -> (&mut ScriptRunner, ScriptWriter<'_, 'a>) {
        let now = self.now;
        let expiry_time = self.hosts().expiry_time(now.unix);
        let (state, out) = self.split();
        (&mut state.0, ScriptWriter { now, expiry_time, collection: ROOM, out })
    }

    /// Runs the scripts without storing their values or executing their actions.
    fn decide(&mut self, invocation: HookInvocation<'_>) -> HookDecision {
        let hosts = Arc::clone(self.hosts());
        let jid = self.jid().clone();
        let (runner, writer) = self.runner_and_writer();
        runner.run(&hosts, &jid, invocation, writer)
    }

    fn run(&mut self, invocation: HookInvocation<'_>) -> HookDecision {
        let is_request = invocation.stanza.is_some();
        let mut decision = self.decide(invocation);
        // A room that is not about to be created keeps nothing.
        if self.lifecycle().exists() || is_request && matches!(decision.verdict, FilterVerdict::Pass) {
            let (runner, writer) = self.runner_and_writer();
            runner.store(std::mem::take(&mut decision.changes), writer);
        }
        for action in std::mem::take(&mut decision.actions) {
            self.emit_event(action);
        }
        decision
    }
}
