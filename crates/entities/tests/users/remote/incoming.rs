//! Stanzas from other servers reach their recipients once and in order, whatever is lost on the way.

use crate::scene::Scene;
use stentor_engine::Reply;
use stentor_entities::{Dispatch, Incoming};

const A: &str = "alice@a.example/x";
const ALICE: &str = "alice@a.example";
const ROMEO: &str = "romeo@there.example/y";

fn chat(body: u32) -> String {
    format!("<message from='{ROMEO}' to='{ALICE}' type='chat'><body>{body}</body></message>")
}

/// A stream that has brought these stanzas.
fn stream(scene: &mut Scene, stanzas: &[String]) -> Incoming {
    let mut incoming = scene.stream();
    stanzas.iter().for_each(|stanza| scene.brings(&mut incoming, stanza));
    incoming
}

/// Passes on what is due at this time. `fate` has a letter for each stanza: `+` if it arrives and is answered, `-` if
/// it is lost, and `?` if only its answer is lost.
fn round(scene: &mut Scene, incoming: &mut Incoming, now: u64, fate: &str) {
    let all = incoming.dispatch(now);
    assert_eq!(all.len(), fate.len(), "{all:?}");
    for (dispatch, fate) in all.into_iter().zip(fate.chars()).filter(|(_, fate)| *fate != '-') {
        let number = if let Dispatch::Deliver(_, delivery) = &dispatch { delivery.number } else { 0 };
        let reply = scene.dispatches(dispatch);
        if fate == '+' {
            incoming.answered(now, number, Some(&reply));
        }
    }
}

fn bodies(got: &[String]) -> String {
    got.iter().filter_map(|got| got.split_once("<body>")?.1.split_once('<')).map(|(body, _)| body).collect()
}

#[test]
fn message_behind_a_lost_one_waits() {
    let mut scene = Scene::federated(&[A]);
    let mut incoming = stream(&mut scene, &[1, 2, 3].map(chat));
    round(&mut scene, &mut incoming, 0, "+-+");
    assert_eq!((bodies(&scene.take(A)), incoming.handled()), ("1".into(), 1));
    round(&mut scene, &mut incoming, 500, "++");
    assert_eq!((bodies(&scene.take(A)), incoming.handled()), ("23".into(), 3));
}

#[test]
fn repeat_after_a_crash_is_stored_once() {
    let mut scene = Scene::federated(&[A]);
    scene.closes(A);
    let mut incoming = stream(&mut scene, &[1, 2, 3].map(chat));
    round(&mut scene, &mut incoming, 0, "??-");
    scene.restarts();
    let due = incoming.due().unwrap();
    round(&mut scene, &mut incoming, due, "+++");
    assert!(incoming.is_empty());
    scene.connects(A);
    scene.sends(A, "<presence/>");
    assert_eq!(bodies(&scene.take(A)), "123");
}

#[test]
fn room_gets_a_lost_entry_first_and_messages_once() {
    let mut scene = Scene::federated(&[A]);
    let room = "den@rooms.a.example";
    scene.sends(
        A,
        &format!("<presence to='{room}/ann'><x xmlns='http://jabber.org/protocol/muc'/></presence>"),
    );
    scene.sends(A, &format!("<message to='{room}' type='groupchat'><body>0</body></message>"));
    scene.clear();
    let enter = format!(
        "<presence from='{ROMEO}' to='{room}/r'><x xmlns='http://jabber.org/protocol/muc'/></presence>"
    );
    let say = format!("<message from='{ROMEO}' to='{room}' type='groupchat'><body>1</body></message>");
    let mut incoming = stream(&mut scene, &[enter, say]);
    round(&mut scene, &mut incoming, 0, "-+");
    round(&mut scene, &mut incoming, 500, "+?");
    scene.room_dies(room);
    let due = incoming.due().unwrap();
    round(&mut scene, &mut incoming, due, "+");
    assert_eq!(scene.log_of_room(room).concat().matches("<body>1<").count(), 1);
}

#[test]
fn later_answer_confirms_earlier_stanzas() {
    let mut scene = Scene::federated(&[A]);
    let mut incoming = stream(&mut scene, &[1, 2].map(chat));
    round(&mut scene, &mut incoming, 0, "?+");
    assert_eq!((incoming.handled(), incoming.due()), (2, None));
}

#[test]
fn ping_waits_for_stanzas_before_it() {
    let mut scene = Scene::federated(&[A]);
    let ping = "<iq id='p' type='get' from='there.example' to='a.example'><ping xmlns='urn:xmpp:ping'/></iq>";
    let mut incoming = stream(&mut scene, &[chat(1), ping.into()]);
    round(&mut scene, &mut incoming, 0, "?");
    assert!(incoming.dispatch(1).is_empty());
    incoming.answered(1, 1, Some(&Reply::Done));
    assert!(matches!(incoming.dispatch(1).as_slice(), [Dispatch::Relay(..)]) && incoming.is_empty());
}

#[test]
fn overloaded_recipient_holds_up_only_messages() {
    let presence = format!("<presence from='{ROMEO}' to='{ALICE}'/>");
    for (stanza, is_given_up) in [(presence, true), (chat(1), false)] {
        let mut incoming = stream(&mut Scene::federated(&[]), &[stanza]);
        for now in (0..20).map(|round| round * 500) {
            incoming.dispatch(now);
            incoming.answered(now, 1, Some(&Reply::Failed));
        }
        assert_eq!(incoming.is_empty(), is_given_up);
    }
}
