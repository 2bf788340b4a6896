//! Presence on remote servers after the only server of a domain has stopped. They cannot detect that by themselves.

use stentor_engine::{CommandReply, EntityCommand};
use stentor_scenarios::{Scenario, bare};

const A: &str = "alice@a.example/x";
const ALICE: &str = "alice@a.example";

/// A scenario in which Alice is online and has these contacts.
fn online(contacts: &[&str]) -> Scenario {
    let mut scenario = Scenario::federated(&[]);
    scenario.account(ALICE);
    for contact in contacts {
        let contact = EntityCommand::AddContact { jid: bare(contact), name: String::new() };
        assert_eq!(scenario.command(A, contact), CommandReply::Done);
    }
    scenario.come_online(&[A]);
    scenario
}

#[test]
fn contacts_on_other_servers_learn_of_a_crash() {
    let mut scenario = online(&["romeo@there.example"]);
    scenario.reaches("there.example");
    let shown = scenario.sent_to_remote().concat();
    assert!(shown.starts_with("<presence ") && shown.contains("from='alice@a.example/x'"), "{shown}");
    scenario.restarts();
    assert_eq!(scenario.command(ALICE, EntityCommand::Flush), CommandReply::Done);
    scenario.reaches("there.example");
    let sent = scenario.sent_to_remote().concat();
    assert!(sent.contains("from='alice@a.example/x'") && sent.contains("type='unavailable'"), "{sent}");
}

#[test]
fn resumable_stream_stays_online_for_remote_contacts() {
    let mut scenario = online(&["romeo@there.example"]);
    scenario.enables_sm(A, true);
    scenario.reaches("there.example");
    scenario.sent_to_remote();
    scenario.restarts_as_planned();
    scenario.sent_to_remote();
    assert_eq!(scenario.command(ALICE, EntityCommand::Flush), CommandReply::Done);
    assert_eq!(scenario.sent_to_remote(), [""; 0]);
}

/// The clients of a single server lose their connections together, so they need no notice.
#[test]
fn presence_is_stored_only_with_remote_contacts() {
    for (contact, is_stored) in [("bob@a.example", false), ("romeo@there.example", true)] {
        let scenario = online(&[contact]);
        let records = scenario.records(ALICE, stentor_entity_core::account_model::collection::ONLINE);
        assert_eq!(records, usize::from(is_stored), "{contact}");
    }
}

/// Romeo has logged out while the server was down. His server says so only for his bare address.
#[test]
fn resumed_stream_learns_what_remote_contacts_did_during_a_restart() {
    let mut scenario = online(&["romeo@there.example", "bob@a.example"]);
    scenario.enables_sm(A, true);
    scenario.reaches("there.example");
    scenario.arrives("<presence from='romeo@there.example/phone' to='alice@a.example'/>");
    scenario.restarts_as_planned();
    scenario.sent_to_remote();
    scenario.resumes(A, 0);
    scenario.advance_time(5);
    scenario.reaches("there.example");
    let sent = scenario.sent_to_remote().concat();
    assert_eq!(sent.matches("type='probe'").count(), 1, "{sent}");
    scenario.clear();
    scenario.arrives("<presence type='unavailable' from='romeo@there.example' to='alice@a.example/x'/>");
    let got = scenario.take(A).concat();
    assert!(got.contains("from='romeo@there.example/phone' type='unavailable'"), "{got}");
}
