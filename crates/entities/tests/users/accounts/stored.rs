//! Stored data that cannot be used is never skipped in silence.

use crate::Scene;
use stentor_engine::{Collection, Command, Flaw, Reply};

const A: &str = "alice@a.example/x";
const B: &str = "bob@b.example/x";
const ALICE: &str = "alice@a.example";

fn message(to: &str, body: &str) -> String {
    format!("<message to='{to}' type='chat' id='{body}'><body>{body}</body></message>")
}

/// A message waits for Alice.
fn waiting() -> Scene {
    let mut scene = Scene::online(&[B]);
    scene.account(ALICE);
    scene.sends(B, &message(ALICE, "waits"));
    scene
}

#[test]
fn message_to_removed_domain_gets_one_error() {
    let mut scene = Scene::federated(&[A]);
    scene.sends(A, &message("romeo@there.example", "1"));
    scene.restarts();
    scene.hosts_mut().federation = None;
    let mut got = Vec::new();
    for _ in 0..2 {
        scene.restarts();
        scene.connects(A);
        scene.sends(A, "<presence/>");
        scene.passes(5);
        got.extend(scene.take(A).into_iter().filter(|got| got.starts_with("<message")));
    }
    assert!(got.len() == 1 && got[0].contains("<remote-server-not-found "), "{got:#?}");
}

#[test]
fn account_with_newer_data_refuses_to_work() {
    let changes: [fn(&mut Scene); 2] = [
        |scene| scene.stores(ALICE, ("state", "blocked"), r#"{"v":2,"jids":["bob@b.example"]}"#),
        |scene| scene.changes_last_entry(ALICE, " v='1'", " v='2'"),
    ];
    for change in changes {
        let mut scene = waiting();
        change(&mut scene);
        scene.restarts();
        let before = (scene.rows(ALICE), scene.log(ALICE));
        scene.come_online(&[B]);
        scene.sends(B, &message(ALICE, "later"));
        assert_eq!(scene.command(ALICE, Command::Describe), Reply::Failed);
        assert_eq!((scene.rows(ALICE), scene.log(ALICE)), before);
        assert!(scene.log("bob@b.example").concat().contains("later"), "the sender keeps the message");
        assert_eq!(scene.unreadable, [Flaw::Newer]);
    }
}

#[test]
fn damaged_data_is_reported_and_kept() {
    let mut scene = waiting();
    scene.sends(B, &message(ALICE, "damaged"));
    scene.changes_last_entry(ALICE, "</message>", "");
    scene.stores(ALICE, ("state", "blocked"), r#"{"v":1,"jids":["#);
    scene.restarts();
    assert_eq!(scene.command(ALICE, Command::Describe), Reply::Account { contacts: 0, waiting: 1 });
    assert_eq!(scene.unreadable, [Flaw::Damaged, Flaw::Damaged]);
    assert_eq!(scene.records(ALICE, Collection("damaged")), 1);
    scene.connects(A);
    scene.sends(A, "<presence/>");
    assert!(scene.take(A).concat().contains("<body>waits<"));
    scene.passes(5);
    assert!(scene.log(ALICE).concat().contains("<body>damaged<"));
}
