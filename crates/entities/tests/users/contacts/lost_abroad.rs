//! Presence on other servers, after the only server of a domain has ended. They cannot notice it by themselves.

use crate::scene::{Scene, bare};
use stentor_engine::{Command, Reply};

const A: &str = "alice@a.example/x";
const ALICE: &str = "alice@a.example";

/// Alice is online. The people are her contacts.
fn online(contacts: &[&str]) -> Scene {
    let mut scene = Scene::federated(&[]);
    scene.account(ALICE);
    for contact in contacts {
        let contact = Command::AddContact { jid: bare(contact), name: String::new() };
        assert_eq!(scene.command(A, contact), Reply::Done);
    }
    scene.come_online(&[A]);
    scene
}

#[test]
fn contacts_on_other_servers_learn_of_a_crash() {
    let mut scene = online(&["romeo@there.example"]);
    scene.reaches("there.example");
    let shown = scene.sent_away().concat();
    assert!(shown.starts_with("<presence ") && shown.contains("from='alice@a.example/x'"), "{shown}");
    scene.restarts();
    assert_eq!(scene.command(ALICE, Command::Settle), Reply::Done);
    scene.reaches("there.example");
    let sent = scene.sent_away().concat();
    assert!(sent.contains("from='alice@a.example/x'") && sent.contains("type='unavailable'"), "{sent}");
}

#[test]
fn stream_that_can_be_resumed_stays_online_there() {
    let mut scene = online(&["romeo@there.example"]);
    scene.enables(A, true);
    scene.reaches("there.example");
    scene.sent_away();
    scene.restarts_as_planned();
    scene.sent_away();
    assert_eq!(scene.command(ALICE, Command::Settle), Reply::Done);
    assert_eq!(scene.sent_away(), [""; 0]);
}

/// The clients of a single server lose their connections together, so they need no notice.
#[test]
fn presence_that_nobody_sees_elsewhere_is_not_stored() {
    for (contact, is_stored) in [("bob@a.example", false), ("romeo@there.example", true)] {
        let scene = online(&[contact]);
        let records = scene.records(ALICE, stentor_entities::user::collection::ONLINE);
        assert_eq!(records, usize::from(is_stored), "{contact}");
    }
}
