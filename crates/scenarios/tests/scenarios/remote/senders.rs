//! The senders on one incoming stream: each keeps its order, and none waits for another.

use serde_json::Value;
use stentor_engine::{EntityCommand, EntityEvent, RequestId};
use stentor_entity_core::scripts::{HookCall, ScriptHook, WebRequest};
use stentor_entity_core::{InboundDispatch, InboundQueue};
use stentor_scenarios::Scenario;

const ALICE: &str = "alice@a.example/x";

/// Sends what is due, and passes on each reply that comes at once.
fn pump(scenario: &mut Scenario, stream: &mut InboundQueue, now: u64) {
    loop {
        let due = stream.dispatch(now, |_, _| true);
        if due.is_empty() {
            return;
        }
        for dispatch in due {
            let InboundDispatch::Deliver(key, delivery) = dispatch else { panic!("{dispatch:?}") };
            let number = delivery.number;
            scenario.dispatch(key, EntityEvent::Command(RequestId(number), EntityCommand::Deliver(delivery)));
            if let Some(reply) = scenario.take_replies().pop() {
                stream.on_reply(now, number, Some(&reply));
            }
        }
    }
}

fn chat(sender: &str, text: &str) -> String {
    format!("<message from='{sender}@there.example/x' to='{ALICE}' type='chat'><body>{text}</body></message>")
}

fn bodies(scenario: &mut Scenario) -> Vec<String> {
    let body = |xml: &String| Some(xml.split_once("<body>")?.1.split_once('<')?.0.to_owned());
    scenario.take(ALICE).iter().filter_map(body).collect()
}

#[test]
fn sender_whom_a_script_delays_stalls_nobody_else() {
    let mut scenario = Scenario::federated(&[ALICE]);
    scenario.installs_script(ScriptHook::Received, |call: &mut HookCall| {
        if call.stanza.as_ref().is_some_and(|stanza| stanza.from().unwrap().local() == Some("slow")) {
            call.call_service(WebRequest { service: "service".to_owned(), body: Value::Null })?;
        }
        Ok(Value::Null)
    });
    let mut stream = scenario.stream();
    for (sender, text) in [("slow", "a"), ("quick", "0"), ("slow", "b")] {
        scenario.brings(&mut stream, &chat(sender, text));
    }
    pump(&mut scenario, &mut stream, 0);
    assert_eq!(bodies(&mut scenario), ["0"]);
    for number in 1..200 {
        assert!(!stream.is_full(), "after {number} stanzas");
        scenario.brings(&mut stream, &chat("quick", &number.to_string()));
        pump(&mut scenario, &mut stream, 0);
        assert_eq!(bodies(&mut scenario), [number.to_string()]);
    }
    assert_eq!(stream.handled(), 0);
    scenario.service_responds();
    scenario.take_replies();
    // The retransmissions are recognised.
    pump(&mut scenario, &mut stream, 10_000);
    assert_eq!((bodies(&mut scenario), stream.handled()), (vec!["a".into(), "b".into()], 202));
}

#[test]
fn dependent_request_waits_while_a_chat_and_other_senders_pass() {
    let mut scenario = Scenario::federated(&[ALICE]);
    let request = |sender: &str, kind: &str, content: &str| {
        let payload = format!("<pubsub xmlns='http://jabber.org/protocol/pubsub'>{content}</pubsub>");
        format!(
            "<iq from='{sender}@there.example/x' to='pubsub.a.example' type='{kind}' id='1'>{payload}</iq>"
        )
    };
    let mut stream = scenario.stream();
    for xml in [
        request("romeo", "set", "<subscribe node='n' jid='romeo@there.example'/>"),
        request("romeo", "get", "<subscriptions/>"),
        request("paris", "get", "<subscriptions/>"),
        chat("romeo", "Hello"),
    ] {
        scenario.brings(&mut stream, &xml);
    }
    let senders = |stream: &mut InboundQueue| -> Vec<String> {
        let sent = stream.dispatch(0, |_, _| true).into_iter().map(|dispatch| match dispatch {
            InboundDispatch::Deliver(_, delivery) => delivery.stanza,
            InboundDispatch::Relay(_, stanza) => stanza,
        });
        sent.map(|stanza| format!("{:?} of {}", stanza.kind(), stanza.from().unwrap().local().unwrap()))
            .collect()
    };
    assert_eq!(senders(&mut stream), ["Iq of romeo", "Iq of paris", "Message of romeo"]);
    stream.on_reply(0, 1, Some(&stentor_engine::CommandReply::Done));
    assert_eq!(senders(&mut stream), ["Iq of romeo"]);
}

fn groupchat(sender: &str, text: &str) -> String {
    format!(
        "<message from='{sender}@there.example/x' to='hall@rooms.a.example' type='groupchat' id='{text}'>\
         <body>{text}</body></message>"
    )
}

#[test]
fn throttled_sender_gets_a_queue_and_then_errors_while_the_others_pass() {
    let mut scenario = Scenario::federated(&[ALICE]);
    let mut stream = scenario.stream();
    let mut refused = Vec::new();
    for number in 0..2_000 {
        assert!(!stream.is_full(), "after {number} stanzas");
        scenario.brings(&mut stream, &groupchat("troll", &number.to_string()));
        for dispatch in stream.dispatch(0, |from, _| from.local() != Some("troll")) {
            let InboundDispatch::Relay(_, error) = dispatch else { panic!("{dispatch:?}") };
            assert!(error.is_temporary_error() && error.to().unwrap().local() == Some("troll"), "{error:?}");
            refused.push(error.id().unwrap().parse::<usize>().unwrap());
        }
    }
    assert_eq!(refused, Vec::from_iter(256..2_000));

    let delivered = |dispatches: Vec<InboundDispatch>| -> Vec<String> {
        let body = |dispatch| match dispatch {
            InboundDispatch::Deliver(_, delivery) => delivery.stanza.child_text("body").unwrap(),
            InboundDispatch::Relay(..) => panic!("{dispatch:?}"),
        };
        dispatches.into_iter().map(body).collect()
    };
    for xml in [groupchat("romeo", "in the room"), chat("romeo", "to Alice")] {
        scenario.brings(&mut stream, &xml);
    }
    let others = delivered(stream.dispatch(0, |from, _| from.local() != Some("troll")));
    assert_eq!(others, ["in the room", "to Alice"]);
    assert_eq!(stream.handled(), 0, "the queued messages are not acknowledged");

    let queued = delivered(stream.dispatch(stream.next_deadline().unwrap(), |_, _| true));
    assert_eq!(queued, Vec::from_iter((0..256).map(|number| number.to_string())));
}
