//! Message traces, built from the logs and from a watch.

use super::{ALICE, BOB, ROOM, enters, returns, writes};
use crate::listeners::push::{ENABLE, SERVICE};
use stentor_entity_core::admin_tasks::AdminCommand;
use stentor_entity_core::admin_tasks::trace::{TraceCommand, TraceStep, TraceView, WATCH_MINUTES, merge};
use stentor_scenarios::Scenario;

const START: u64 = 1_700_000_000_000;

/// Returns one line per message: its id, and each step with its time in seconds and its reason.
fn traces(scenario: &mut Scenario, one: &str, other: &str) -> Vec<String> {
    let mut view = |own: &str, peer: &str| {
        let admin_command =
            AdminCommand::Trace(TraceCommand { peer: peer.trim_end_matches("/x").to_owned(), limit: 5 });
        let view = (!own.contains("far.example")).then(|| scenario.admin_command(own, admin_command));
        view.map(|view| view.unwrap_or_else(|| TraceView::nonexistent("there is no account".to_owned())))
    };
    let views = [view(one, other), view(other, one)];
    assert!(!serde_json::to_string(&views).unwrap().contains("text of"), "{views:?}");
    let step = |TraceStep { stage, at, reason }: &TraceStep| {
        let at = at.map(|at| format!(" {}", (at - START) / 1_000)).unwrap_or_default();
        format!("{stage:?}{at}{}", reason.as_ref().map(|reason| format!(" ({reason})")).unwrap_or_default())
    };
    let (message_traces, _) = merge(views[0].as_ref(), views[1].as_ref(), 5);
    let line = |steps: &[TraceStep]| steps.iter().map(step).collect::<Vec<_>>().join(", ");
    message_traces
        .iter()
        .map(|trace| format!("{}: {}", trace.id.as_deref().unwrap_or_default(), line(&trace.steps)))
        .collect()
}

fn blocks_alice(scenario: &mut Scenario) {
    scenario.sends(
        BOB,
        "<iq type='set' id='b'><block xmlns='urn:xmpp:blocking'><item jid='alice@a.example'/></block></iq>",
    );
}

#[test]
fn logs_show_delivered_offline_and_rejected_messages() {
    let mut scenario = Scenario::archiving();
    scenario.come_online(&[ALICE, BOB]);
    writes(&mut scenario, ALICE, BOB, "same");
    scenario.advance_time(1);
    scenario.closes(ALICE);
    writes(&mut scenario, BOB, ALICE, "back");
    scenario.advance_time(1);
    scenario.come_online(&["alice@a.example/other"]);
    blocks_alice(&mut scenario);
    writes(&mut scenario, "alice@a.example/other", BOB, "same");
    writes(&mut scenario, "alice@a.example/other", "typo@b.example", "lost");
    scenario.advance_time(20);
    scenario.restarts();
    let expected = [
        "same: Accepted 0, Stored 0, Delivered",
        "back: Accepted 1, Stored 1, Delivered",
        "same: Accepted 2, Refused 2 (service-unavailable: at present, bob@b.example has blocked alice@a.example)",
    ];
    assert_eq!(traces(&mut scenario, ALICE, BOB), expected);
    let expected = ["lost: Accepted 2, Refused 2 (service-unavailable: at present, there is no account)"];
    assert_eq!(traces(&mut scenario, ALICE, "typo@b.example"), expected);
}

#[test]
fn watch_adds_times_without_any_archive() {
    let mut scenario = Scenario::online(&[ALICE, BOB, SERVICE]);
    scenario.sends(BOB, ENABLE);
    scenario.closes(BOB);
    writes(&mut scenario, ALICE, BOB, "early");
    scenario.advance_time(400);
    assert_eq!(traces(&mut scenario, ALICE, BOB).len(), 1, "the waiting message is in the log");
    scenario.drops_idle();
    returns(&mut scenario, BOB);
    scenario.closes(BOB);
    writes(&mut scenario, ALICE, BOB, "1");
    assert_eq!(
        traces(&mut scenario, ALICE, BOB),
        ["1: Accepted 400, Stored 400, Pushed 400, Waiting (no client is connected)"]
    );
    scenario.advance_time(7);
    returns(&mut scenario, BOB);
    blocks_alice(&mut scenario);
    writes(&mut scenario, ALICE, BOB, "2");
    scenario.advance_time(20);
    let expected = [
        "1: Accepted 400, Stored 400, Pushed 400, Delivered 407",
        "2: Accepted 407, Refused 407 (service-unavailable: bob@b.example has blocked alice@a.example)",
    ];
    assert_eq!(traces(&mut scenario, ALICE, BOB), expected);
    scenario.advance_time(WATCH_MINUTES * 60);
    assert_eq!(traces(&mut scenario, ALICE, BOB), [""; 0], "the watch has ended");
}

#[test]
fn trace_writes_nothing() {
    let rows = [false, true].map(|is_traced| {
        let mut scenario = Scenario::archiving();
        scenario.come_online(&[ALICE, BOB]);
        if is_traced {
            traces(&mut scenario, ALICE, BOB);
        }
        writes(&mut scenario, ALICE, BOB, "1");
        scenario.advance_time(20);
        format!("{:?}", scenario.memory.rows().collect::<Vec<_>>())
    });
    assert_eq!(rows[0], rows[1]);
}

#[test]
fn other_servers_and_rooms_are_traced() {
    let mut scenario = Scenario::federated(&[ALICE]);
    let far = "x@far.example";
    traces(&mut scenario, ALICE, far);
    writes(&mut scenario, ALICE, far, "1");
    scenario.fails_to_reach("far.example");
    assert_eq!(
        traces(&mut scenario, ALICE, far),
        ["1: Accepted 0, Waiting (the other server has not confirmed it; `stentor s2s show` says why)"]
    );
    scenario.advance_time(70);
    scenario.reaches("far.example");
    scenario.sent_to_remote();
    assert_eq!(
        traces(&mut scenario, far, ALICE),
        ["1: Accepted 0, Delivered 70 (the other server has confirmed it)"]
    );
    let stanzas = "xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'";
    let error =
        format!("<error type='cancel'><not-allowed {stanzas}/><text {stanzas}>text of 1</text></error>");
    scenario.arrives(&format!("<message from='{far}' to='{ALICE}' type='error' id='1'>{error}</message>"));
    assert_eq!(traces(&mut scenario, ALICE, far), ["1: Accepted 0, Refused 70 (not-allowed)"]);

    enters(&mut scenario, ALICE);
    writes(&mut scenario, ALICE, ROOM, "said");
    assert_eq!(traces(&mut scenario, ALICE, ROOM), ["said: Accepted 70, Stored 70, Delivered 70"]);
}

#[test]
fn only_the_last_messages_are_traced() {
    let mut scenario = Scenario::archiving();
    scenario.come_online(&[ALICE, BOB]);
    for number in 0..40 {
        writes(&mut scenario, ALICE, BOB, &number.to_string());
        scenario.advance_time(1);
    }
    let expected: Vec<String> =
        (35..40).map(|n| format!("{n}: Accepted {n}, Stored {n}, Delivered")).collect();
    assert_eq!(traces(&mut scenario, ALICE, BOB), expected);
}
