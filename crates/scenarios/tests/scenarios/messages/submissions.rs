//! Stanzas that a backend submits with an idempotency key.

use std::assert_matches;
use stentor_engine::{CommandReply, EntityCommand};
use stentor_entity_core::submission::StanzaSubmission;
use stentor_scenarios::Scenario;

const A: &str = "alice@a.example";
const B: &str = "bob@a.example/x";

/// Two members have each looked for a receipt and found none.
#[test]
fn concurrent_duplicate_submission_writes_nothing() {
    let mut scenario = Scenario::online(&[B]);
    scenario.account(A);
    let submit = |scenario: &mut Scenario, key: &str| {
        let stanza = format!("<message type='chat' id='{key}' to='{B}'><body>once</body></message>");
        let receipt = Some((key.to_owned(), "digest".to_owned()));
        scenario.command(A, StanzaSubmission { stanza, receipt, expired: Vec::new() }.command())
    };
    assert_matches!(submit(&mut scenario, "k"), CommandReply::Response(_));
    assert_matches!(submit(&mut scenario, "k"), CommandReply::Exists);
    assert_matches!(submit(&mut scenario, "other"), CommandReply::Response(_));
    assert_eq!(scenario.take(B).len(), 2);

    // A new account of the same name inherits no receipt.
    assert_eq!(scenario.command(A, EntityCommand::RemoveAccount), CommandReply::Done);
    scenario.account(A);
    assert_matches!(submit(&mut scenario, "k"), CommandReply::Response(_));
}

/// A script sends its messages from the address of the host.
#[test]
fn message_of_a_host_arrives_once_after_a_crash() {
    let mut scenario = Scenario::online(&[B]);
    let stanza = format!("<message type='chat' id='1' to='{B}'><body>once</body></message>");
    scenario.command("a.example", StanzaSubmission { stanza, receipt: None, expired: Vec::new() }.command());
    assert_eq!(scenario.take(B).len(), 1);
    scenario.advance_time(3);
    assert!(scenario.log("a.example").concat().contains("once"), "the host will retransmit it");
    scenario.crashes();
    scenario.connects(B);
    scenario.sends(B, "<presence/>");
    scenario.advance_time(20);
    assert!(!scenario.take(B).concat().contains("once"));
}
