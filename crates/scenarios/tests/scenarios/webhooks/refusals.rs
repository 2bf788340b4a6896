//! `message.refused`: a backend learns that its message will not arrive.

use serde_json::{Value, json};
use stentor_entity_core::UserLimits;
use stentor_entity_core::submission::StanzaSubmission;
use stentor_entity_core::webhooks::WebhookEventKind::MessageRefused;
use stentor_scenarios::{Scenario, webhook};

const HQ: &str = "hq@a.example";

fn message(to: &str, id: &str) -> String {
    format!("<message to='{to}' type='chat' id='{id}'><body>Van 1 has broken down</body></message>")
}

fn submits(scenario: &mut Scenario, to: &str, id: &str) {
    let submission = StanzaSubmission { stanza: message(to, id), receipt: None, expired: Vec::new() };
    scenario.command(HQ, submission.command());
}

fn refusals(scenario: &mut Scenario) -> Vec<Value> {
    scenario.receives("a").iter().map(|event| event["data"].clone()).collect()
}

#[test]
fn full_inbox_is_reported_for_the_backend_and_not_for_a_client() {
    const DORA: &str = "dora@b.example";
    const DESK: &str = "hq@a.example/desk";
    let mut scenario = Scenario::with_limits(UserLimits { offline_messages_max: 1, ..UserLimits::default() });
    scenario.account(DORA);
    scenario.come_online(&[DESK]);
    scenario.has_webhooks(&[webhook("a", &[MessageRefused])]);
    submits(&mut scenario, DORA, "1");
    submits(&mut scenario, DORA, "2");
    scenario.sends(DESK, &message(DORA, "3"));
    let expected =
        json!({ "account": HQ, "to": DORA, "message_id": "2", "condition": "service-unavailable" });
    assert_eq!(refusals(&mut scenario), [expected]);
}

#[test]
fn late_error_of_another_server_is_reported_once() {
    const ROMEO: &str = "romeo@there.example";
    let mut scenario = Scenario::federated(&[]);
    scenario.account(HQ);
    scenario.has_webhooks(&[webhook("a", &[MessageRefused])]);
    submits(&mut scenario, ROMEO, "1");
    scenario.reaches("there.example");
    scenario.sent_to_remote();
    for id in ["1", "1", "never sent"] {
        let error = "<error type='cancel'><gone xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error>";
        scenario
            .arrives(&format!("<message from='{ROMEO}' to='{HQ}' type='error' id='{id}'>{error}</message>"));
    }
    assert_eq!(
        refusals(&mut scenario),
        [json!({ "account": HQ, "to": ROMEO, "message_id": "1", "condition": "gone" })]
    );
}
