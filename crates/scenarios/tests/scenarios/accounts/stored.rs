//! Unusable stored data is never skipped silently.

use stentor_engine::{Collection, CommandReply, DecodeError, EntityCommand};
use stentor_scenarios::Scenario;

const A: &str = "alice@a.example/x";
const B: &str = "bob@b.example/x";
const ALICE: &str = "alice@a.example";

fn message(to: &str, body: &str) -> String {
    format!("<message to='{to}' type='chat' id='{body}'><body>{body}</body></message>")
}

/// A scenario in which Alice has one offline message.
fn with_offline_message() -> Scenario {
    let mut scenario = Scenario::online(&[B]);
    scenario.account(ALICE);
    scenario.sends(B, &message(ALICE, "waits"));
    scenario
}

#[test]
fn message_to_removed_domain_gets_one_error() {
    let mut scenario = Scenario::federated(&[A]);
    scenario.sends(A, &message("romeo@there.example", "1"));
    scenario.restarts();
    scenario.hosts_mut().federation = None;
    let mut got = Vec::new();
    for _ in 0..2 {
        scenario.restarts();
        scenario.connects(A);
        scenario.sends(A, "<presence/>");
        scenario.advance_time(5);
        got.extend(scenario.take(A).into_iter().filter(|got| got.starts_with("<message")));
    }
    assert!(got.len() == 1 && got[0].contains("<remote-server-not-found "), "{got:#?}");
}

#[test]
fn account_with_newer_data_refuses_to_work() {
    let changes: [fn(&mut Scenario); 2] = [
        |scenario| scenario.stores(ALICE, ("state", "blocked"), r#"{"v":2,"jids":["bob@b.example"]}"#),
        |scenario| scenario.changes_last_entry(ALICE, " v='1'", " v='2'"),
    ];
    for change in changes {
        let mut scenario = with_offline_message();
        change(&mut scenario);
        scenario.restarts();
        let before = (scenario.rows(ALICE), scenario.log(ALICE));
        scenario.come_online(&[B]);
        scenario.sends(B, &message(ALICE, "later"));
        assert_eq!(scenario.command(ALICE, EntityCommand::Describe), CommandReply::Failed);
        assert_eq!((scenario.rows(ALICE), scenario.log(ALICE)), before);
        assert!(scenario.log("bob@b.example").concat().contains("later"), "the sender keeps the message");
        assert_eq!(scenario.unreadable, [DecodeError::NewerVersion]);
    }
}

#[test]
fn damaged_data_is_reported_and_kept() {
    let mut scenario = with_offline_message();
    scenario.sends(B, &message(ALICE, "damaged"));
    scenario.changes_last_entry(ALICE, "</message>", "");
    scenario.stores(ALICE, ("state", "blocked"), r#"{"v":1,"jids":["#);
    scenario.restarts();
    assert_eq!(
        scenario.command(ALICE, EntityCommand::Describe),
        CommandReply::Account { contacts: 0, waiting: 1 }
    );
    assert_eq!(scenario.unreadable, [DecodeError::Corrupt, DecodeError::Corrupt]);
    assert_eq!(scenario.records(ALICE, Collection("damaged")), 1);
    scenario.connects(A);
    scenario.sends(A, "<presence/>");
    assert!(scenario.take(A).concat().contains("<body>waits<"));
    scenario.advance_time(5);
    assert!(scenario.log(ALICE).concat().contains("<body>damaged<"));
}
