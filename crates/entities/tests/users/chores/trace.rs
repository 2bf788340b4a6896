//! What became of messages: from the logs, and from a watch.

use super::{ALICE, BOB, ROOM, enters, returns, writes};
use crate::Scene;
use crate::listeners::push::{ENABLE, SERVICE};
use stentor_entities::chores::Order;
use stentor_entities::chores::trace::{Step, Trace, View, WATCH_MINUTES, merge};

const START: u64 = 1_700_000_000_000;

/// A line for each message: its id, and each step with its second and its reason.
fn traces(scene: &mut Scene, one: &str, other: &str) -> Vec<String> {
    let mut view = |own: &str, peer: &str| {
        let order = Order::Trace(Trace { peer: peer.trim_end_matches("/x").to_owned(), limit: 5 });
        let view = (!own.contains("far.example")).then(|| scene.orders(own, order));
        view.map(|view| view.unwrap_or_else(|| View::vacant("there is no account".to_owned())))
    };
    let views = [view(one, other), view(other, one)];
    assert!(!serde_json::to_string(&views).unwrap().contains("text of"), "{views:?}");
    let step = |Step { stage, at, reason }: &Step| {
        let at = at.map(|at| format!(" {}", (at - START) / 1_000)).unwrap_or_default();
        format!("{stage:?}{at}{}", reason.as_ref().map(|it| format!(" ({it})")).unwrap_or_default())
    };
    let (journeys, _) = merge(views[0].as_ref(), views[1].as_ref(), 5);
    let line = |steps: &[Step]| steps.iter().map(step).collect::<Vec<_>>().join(", ");
    journeys
        .iter()
        .map(|it| format!("{}: {}", it.id.as_deref().unwrap_or_default(), line(&it.steps)))
        .collect()
}

fn blocks_alice(scene: &mut Scene) {
    scene.sends(
        BOB,
        "<iq type='set' id='b'><block xmlns='urn:xmpp:blocking'><item jid='alice@a.example'/></block></iq>",
    );
}

#[test]
fn logs_show_delivered_waiting_and_refused() {
    let mut scene = Scene::archiving();
    scene.come_online(&[ALICE, BOB]);
    writes(&mut scene, ALICE, BOB, "same");
    scene.passes(1);
    scene.closes(ALICE);
    writes(&mut scene, BOB, ALICE, "back");
    scene.passes(1);
    scene.come_online(&["alice@a.example/other"]);
    blocks_alice(&mut scene);
    writes(&mut scene, "alice@a.example/other", BOB, "same");
    writes(&mut scene, "alice@a.example/other", "typo@b.example", "lost");
    scene.passes(20);
    scene.restarts();
    let expected = [
        "same: Accepted 0, Stored 0, Delivered",
        "back: Accepted 1, Stored 1, Delivered",
        "same: Accepted 2, Refused 2 (service-unavailable: at present, bob@b.example has blocked alice@a.example)",
    ];
    assert_eq!(traces(&mut scene, ALICE, BOB), expected);
    let expected = ["lost: Accepted 2, Refused 2 (service-unavailable: at present, there is no account)"];
    assert_eq!(traces(&mut scene, ALICE, "typo@b.example"), expected);
}

#[test]
fn watch_adds_times_without_any_archive() {
    let mut scene = Scene::online(&[ALICE, BOB, SERVICE]);
    scene.sends(BOB, ENABLE);
    scene.closes(BOB);
    writes(&mut scene, ALICE, BOB, "early");
    scene.passes(400);
    assert_eq!(traces(&mut scene, ALICE, BOB).len(), 1, "the waiting message is in the log");
    scene.drops_idle();
    returns(&mut scene, BOB);
    scene.closes(BOB);
    writes(&mut scene, ALICE, BOB, "1");
    assert_eq!(
        traces(&mut scene, ALICE, BOB),
        ["1: Accepted 400, Stored 400, Pushed 400, Waiting (no client is connected)"]
    );
    scene.passes(7);
    returns(&mut scene, BOB);
    blocks_alice(&mut scene);
    writes(&mut scene, ALICE, BOB, "2");
    scene.passes(20);
    let expected = [
        "1: Accepted 400, Stored 400, Pushed 400, Delivered 407",
        "2: Accepted 407, Refused 407 (service-unavailable: bob@b.example has blocked alice@a.example)",
    ];
    assert_eq!(traces(&mut scene, ALICE, BOB), expected);
    scene.passes(WATCH_MINUTES * 60);
    assert_eq!(traces(&mut scene, ALICE, BOB), [""; 0], "the watch has ended");
}

#[test]
fn trace_writes_nothing() {
    let rows = [false, true].map(|is_traced| {
        let mut scene = Scene::archiving();
        scene.come_online(&[ALICE, BOB]);
        if is_traced {
            traces(&mut scene, ALICE, BOB);
        }
        writes(&mut scene, ALICE, BOB, "1");
        scene.passes(20);
        format!("{:?}", scene.memory.rows().collect::<Vec<_>>())
    });
    assert_eq!(rows[0], rows[1]);
}

#[test]
fn other_servers_and_rooms_are_traced() {
    let mut scene = Scene::federated(&[ALICE]);
    let far = "x@far.example";
    traces(&mut scene, ALICE, far);
    writes(&mut scene, ALICE, far, "1");
    scene.fails_to_reach("far.example");
    assert_eq!(
        traces(&mut scene, ALICE, far),
        ["1: Accepted 0, Waiting (the other server has not confirmed it; `stentor s2s show` says why)"]
    );
    scene.passes(70);
    scene.reaches("far.example");
    scene.sent_away();
    assert_eq!(
        traces(&mut scene, far, ALICE),
        ["1: Accepted 0, Delivered 70 (the other server has confirmed it)"]
    );
    let stanzas = "xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'";
    let error =
        format!("<error type='cancel'><not-allowed {stanzas}/><text {stanzas}>text of 1</text></error>");
    scene.arrives(&format!("<message from='{far}' to='{ALICE}' type='error' id='1'>{error}</message>"));
    assert_eq!(traces(&mut scene, ALICE, far), ["1: Accepted 0, Refused 70 (not-allowed)"]);

    enters(&mut scene, ALICE);
    writes(&mut scene, ALICE, ROOM, "said");
    assert_eq!(traces(&mut scene, ALICE, ROOM), ["said: Accepted 70, Stored 70, Delivered 70"]);
}

#[test]
fn only_the_last_messages_are_traced() {
    let mut scene = Scene::archiving();
    scene.come_online(&[ALICE, BOB]);
    for number in 0..40 {
        writes(&mut scene, ALICE, BOB, &number.to_string());
        scene.passes(1);
    }
    let expected: Vec<String> =
        (35..40).map(|n| format!("{n}: Accepted {n}, Stored {n}, Delivered")).collect();
    assert_eq!(traces(&mut scene, ALICE, BOB), expected);
}
