//! The other server, the component, the push service and the scripts' web service. All accept whatever they get,
//! except during an outage of the push service.

use super::Driver;
use crate::cast::{Domain, Person};
use crate::channels::Output;
use serde_json::{Value, json};
use stentor_engine::{
    ClusterMemberId, EntityCommand, EntityEvent, EntityKey, FromSession, PeerCommand, PeerEvent, SessionKey,
};
use stentor_entity_core::InboundDispatch;
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::push::{PushRequest, PushResponse, PushVerdict};
use stentor_entity_core::protocol::scripts::{ScriptServiceRequest, ScriptServiceResponse};
use stentor_scenarios::bare;
use stentor_xmpp::{IqType, Stanza, ns};

impl Driver {
    pub(super) fn connect_component(&mut self) {
        let session = SessionKey { member: ClusterMemberId(9), arbiter: 0, serial: 9 };
        let bind = FromSession::Bind { resource: "component".into(), peer: None };
        self.scenario
            .dispatch(EntityKey::Domain(bare(Domain::Bridge.name())), EntityEvent::Session(session, bind));
    }

    /// Delivers a stanza of the other server or the component. Its recipient may wait for a script before it replies.
    pub(super) fn arrive(&mut self, xml: &str) {
        let mut stream = self.scenario.stream();
        self.scenario.brings(&mut stream, xml);
        for dispatch in stream.dispatch(0, |_, _| true) {
            match dispatch {
                InboundDispatch::Deliver(key, delivery) => {
                    self.scenario.command_entity(key, EntityCommand::Deliver(delivery));
                }
                InboundDispatch::Relay(key, stanza) => {
                    self.scenario.dispatch(key, EntityEvent::Relay(stanza))
                }
            }
        }
    }

    /// Returns true if the component has got anything.
    pub(super) fn read_component(&mut self) -> bool {
        let stanzas = self.scenario.sent_to_components();
        let has_read = !stanzas.is_empty();
        for xml in stanzas {
            let stanza = Stanza::parse(&xml).unwrap();
            if stanza.has_child("ping", ns::PING) {
                self.arrive(&text(&stanza.result_reply(None)));
            } else if stanza.to().is_some_and(|to| to.as_str() == app_server()) {
                let to = Person::from_jid(stanza.from().unwrap().bare()).unwrap();
                self.outputs.push(Output::AppServerPush { to, xml });
                self.arrive(&text(&stanza.result_reply(None)));
            } else {
                self.outputs.push(Output::Stanza { to: Person::Bot.desk(), xml });
            }
        }
        has_read
    }

    /// Returns true if the other server has got anything.
    pub(super) fn read_remote_server(&mut self) -> bool {
        let commands = std::mem::take(&mut self.scenario.peer_commands);
        let has_read = !commands.is_empty();
        for command in commands {
            let event = match command {
                PeerCommand::Connect(link, _) => {
                    PeerEvent::Ready { link, is_managed: true, stanza_bytes_max: None }
                }
                PeerCommand::Send(link, stanza) => {
                    self.outputs.push(Output::Stanza { to: Person::Remy.desk(), xml: text(&stanza) });
                    let count = self.peer_counts.entry(link.0).or_default();
                    *count += 1;
                    PeerEvent::Handled(link, *count)
                }
                PeerCommand::Close(_) => continue,
            };
            if let PeerEvent::Ready { link, .. } = event {
                self.peer_counts.remove(&link.0);
            }
            self.scenario.peer_event(Domain::Remote.name(), event);
        }
        has_read
    }

    /// Returns true if the push service or the web service has got anything.
    pub(super) fn read_calls(&mut self) -> bool {
        let calls = std::mem::take(&mut self.scenario.calls);
        let has_read = !calls.is_empty();
        for call in calls {
            let caller = call.from().unwrap();
            let payload = match ScriptServiceRequest::from_stanza(&call) {
                Some(request) => {
                    ScriptServiceResponse { id: request.id, answer: Ok(Value::Null) }.to_element()
                }
                None => {
                    let request = PushRequest::from_stanza(&call).unwrap();
                    let to = Person::from_jid(caller.as_str()).unwrap();
                    let verdict = if self.is_push_down {
                        PushVerdict::Later(0)
                    } else {
                        self.outputs.push(Output::Push { to, payload: json!(request.notification) });
                        PushVerdict::Accepted
                    };
                    PushResponse { request, verdict, answer: String::new() }.to_element()
                }
            };
            let response = Stanza::iq(IqType::Result, "call").with_to(caller).with(&payload);
            self.scenario.dispatch(self.scenario.key_of(caller.as_str()), EntityEvent::Relay(response));
        }
        has_read
    }
}

/// The address at the component that is the push service of an app (XEP-0357).
pub(super) fn app_server() -> String {
    format!("push@{}", Domain::Bridge.name())
}

pub(super) fn text(stanza: &Stanza) -> String {
    String::from_utf8(stanza.to_bytes().to_vec()).unwrap()
}
