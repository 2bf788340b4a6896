//! Webhook events: which changes cause one, and how they are queued for their receiver.

mod absence;
mod contacts;
mod devices;
mod kinds;
mod message_kinds;
mod queues;
mod refusals;
mod rooms;

use serde_json::Value;
use stentor_entity_core::webhooks::WebhookEventKind;
use stentor_scenarios::{Scenario, webhook};

const JULIET: &str = "juliet@a.example/balcony";
const ROMEO: &str = "romeo@b.example/phone";
const ROMEOS: &str = "romeo@b.example";
/// The name of the webhook.
const HOOK: &str = "backend";

/// Juliet is online, Romeo is not, and a webhook gets these kinds of events from now on.
fn webhook_scenario(kinds: &[WebhookEventKind]) -> Scenario {
    let mut scenario = Scenario::archiving();
    scenario.come_online(&[JULIET]);
    scenario.account(ROMEOS);
    scenario.has_webhooks(&[webhook(HOOK, kinds)]);
    scenario
}

/// All but those that each login causes.
fn all_kinds() -> Vec<WebhookEventKind> {
    let named = WebhookEventKind::NAMED.iter().filter(|(name, _)| !name.starts_with("device."));
    named.map(|(_, kind)| *kind).collect()
}

fn chat(to: &str, id: impl std::fmt::Display) -> String {
    format!("<message to='{to}' type='chat' id='{id}'><body>secret {id}</body></message>")
}

/// The value at this path in each event.
fn each<'a>(events: &'a [Value], path: &str) -> Vec<&'a str> {
    events.iter().map(|event| event.pointer(path).and_then(Value::as_str).unwrap_or("none")).collect()
}

/// Takes the events, and checks the ids of their messages.
#[track_caller]
fn assert_events(scenario: &mut Scenario, expected: &[&str]) {
    assert_eq!(each(&scenario.receives(HOOK), "/data/message_id"), expected);
}

/// The client comes online with a stream that can be resumed. Its queue has nothing that a test has sent.
fn connect_resumable(scenario: &mut Scenario, client: &str) {
    scenario.come_online(&[client]);
    scenario.enables_sm(client, true);
    scenario.clear();
}
