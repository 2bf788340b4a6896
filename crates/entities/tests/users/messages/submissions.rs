//! Stanzas that a backend submits with an idempotency key.

use crate::scenario::Scenario;
use stentor_engine::CommandReply;
use stentor_entities::submission::StanzaSubmission;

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
    assert!(matches!(submit(&mut scenario, "k"), CommandReply::Response(_)));
    assert!(matches!(submit(&mut scenario, "k"), CommandReply::Exists));
    assert!(matches!(submit(&mut scenario, "other"), CommandReply::Response(_)));
    assert_eq!(scenario.take(B).len(), 2);
}
