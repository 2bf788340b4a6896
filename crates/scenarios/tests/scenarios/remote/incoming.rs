//! Stanzas from other servers reach their recipients once and in order, whatever is lost on the way.

use stentor_engine::CommandReply;
use stentor_entity_core::{InboundDispatch, InboundQueue};
use stentor_scenarios::Scenario;

const A: &str = "alice@a.example/x";
const ALICE: &str = "alice@a.example";
const ROMEO: &str = "romeo@there.example/y";

fn chat(body: u32) -> String {
    format!("<message from='{ROMEO}' to='{ALICE}' type='chat'><body>{body}</body></message>")
}

/// An inbound stream on which these stanzas were received.
fn stream(scenario: &mut Scenario, stanzas: &[String]) -> InboundQueue {
    let mut inbound_queue = scenario.stream();
    for stanza in stanzas {
        scenario.brings(&mut inbound_queue, stanza);
    }
    inbound_queue
}

/// Dispatches the stanzas that are due at this time. `pattern` has one character per stanza: `+` if it arrives and
/// gets a response, `-` if it is lost, and `?` if only its response is lost.
fn round(scenario: &mut Scenario, inbound_queue: &mut InboundQueue, now: u64, pattern: &str) {
    let all = inbound_queue.dispatch(now, |_, _| true);
    assert_eq!(all.len(), pattern.len(), "{all:?}");
    for (dispatch, pattern) in all.into_iter().zip(pattern.chars()).filter(|(_, pattern)| *pattern != '-') {
        let number = if let InboundDispatch::Deliver(_, delivery) = &dispatch { delivery.number } else { 0 };
        let reply = scenario.dispatches(dispatch);
        if pattern == '+' {
            inbound_queue.on_reply(now, number, Some(&reply));
        }
    }
}

fn bodies(got: &[String]) -> String {
    got.iter().filter_map(|got| got.split_once("<body>")?.1.split_once('<')).map(|(body, _)| body).collect()
}

#[test]
fn message_behind_a_lost_one_waits() {
    let mut scenario = Scenario::federated(&[A]);
    let mut incoming = stream(&mut scenario, &[1, 2, 3].map(chat));
    round(&mut scenario, &mut incoming, 0, "+-+");
    assert_eq!((bodies(&scenario.take(A)), incoming.handled()), ("1".into(), 1));
    round(&mut scenario, &mut incoming, 500, "++");
    assert_eq!((bodies(&scenario.take(A)), incoming.handled()), ("23".into(), 3));
}

#[test]
fn retransmission_after_a_crash_is_stored_once() {
    let mut scenario = Scenario::federated(&[A]);
    scenario.closes(A);
    let mut incoming = stream(&mut scenario, &[1, 2, 3].map(chat));
    round(&mut scenario, &mut incoming, 0, "??-");
    scenario.restarts();
    let due = incoming.next_deadline().unwrap();
    round(&mut scenario, &mut incoming, due, "+++");
    assert!(incoming.is_empty());
    scenario.connects(A);
    scenario.sends(A, "<presence/>");
    assert_eq!(bodies(&scenario.take(A)), "123");
}

#[test]
fn room_gets_lost_join_first_and_messages_once() {
    let mut scenario = Scenario::federated(&[A]);
    let room = "den@rooms.a.example";
    scenario.sends(
        A,
        &format!("<presence to='{room}/ann'><x xmlns='http://jabber.org/protocol/muc'/></presence>"),
    );
    scenario.sends(A, &format!("<message to='{room}' type='groupchat'><body>0</body></message>"));
    scenario.clear();
    let enter = format!(
        "<presence from='{ROMEO}' to='{room}/r'><x xmlns='http://jabber.org/protocol/muc'/></presence>"
    );
    let say = format!("<message from='{ROMEO}' to='{room}' type='groupchat'><body>1</body></message>");
    let mut incoming = stream(&mut scenario, &[enter, say]);
    round(&mut scenario, &mut incoming, 0, "-+");
    round(&mut scenario, &mut incoming, 500, "+?");
    scenario.room_dies(room);
    let due = incoming.next_deadline().unwrap();
    round(&mut scenario, &mut incoming, due, "+");
    assert_eq!(scenario.log_of_room(room).concat().matches("<body>1<").count(), 1);
}

#[test]
fn later_response_confirms_earlier_stanzas() {
    let mut scenario = Scenario::federated(&[A]);
    let mut incoming = stream(&mut scenario, &[1, 2].map(chat));
    round(&mut scenario, &mut incoming, 0, "?+");
    assert_eq!((incoming.handled(), incoming.next_deadline()), (2, None));
}

#[test]
fn ping_waits_for_stanzas_before_it() {
    let mut scenario = Scenario::federated(&[A]);
    let ping = "<iq id='p' type='get' from='there.example' to='a.example'><ping xmlns='urn:xmpp:ping'/></iq>";
    let mut incoming = stream(&mut scenario, &[chat(1), ping.into()]);
    round(&mut scenario, &mut incoming, 0, "?");
    assert!(incoming.dispatch(1, |_, _| true).is_empty());
    incoming.on_reply(1, 1, Some(&CommandReply::Done));
    assert!(
        matches!(incoming.dispatch(1, |_, _| true).as_slice(), [InboundDispatch::Relay(..)])
            && incoming.is_empty()
    );
}

#[test]
fn overloaded_recipient_holds_up_only_messages() {
    let presence = format!("<presence from='{ROMEO}' to='{ALICE}'/>");
    for (stanza, is_given_up) in [(presence, true), (chat(1), false)] {
        let mut incoming = stream(&mut Scenario::federated(&[]), &[stanza]);
        for now in (0..20).map(|round| round * 500) {
            incoming.dispatch(now, |_, _| true);
            incoming.on_reply(now, 1, Some(&CommandReply::Failed));
        }
        assert_eq!(incoming.is_empty(), is_given_up);
    }
}
