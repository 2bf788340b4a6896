//! The shop's account has no client. A backend gets its messages, and writes in its name.

use std::assert_matches;
use stentor_engine::{CommandReply, EntityCommand};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::conversations::ReadChat;
use stentor_entity_core::submission::StanzaSubmission;
use stentor_entity_core::webhooks::WebhookEventKind;
use stentor_scenarios::{Scenario, webhook};

const SHOP: &str = "shop@a.example";
const CLIENT: &str = "shop@a.example/desk";
const ANN: &str = "ann@a.example/phone";
const QUOTA: usize = 100;
const TEXT: &str = "<body>hi</body>";

fn with_shop(mut scenario: Scenario) -> Scenario {
    scenario.hosts_mut().limits.offline_messages_max = QUOTA;
    scenario.account(SHOP);
    scenario.come_online(&[ANN]);
    scenario
}

/// Ann, who is no contact of the shop, sends so many messages. Returns the number of those that are refused.
fn refused(scenario: &mut Scenario, count: usize, content: &str) -> usize {
    scenario.clear();
    for number in 0..count {
        scenario.sends(ANN, &format!("<message to='{SHOP}' type='chat' id='{number}'>{content}</message>"));
    }
    scenario.take(ANN).len()
}

fn backend_writes(scenario: &mut Scenario, to: &str) {
    let stanza = format!("<message type='chat' id='answer' to='{to}'><body>Thank you</body></message>");
    let reply =
        scenario.command(SHOP, StanzaSubmission { stanza, receipt: None, expired: Vec::new() }.command());
    assert_matches!(&reply, CommandReply::Response(response) if !response.is_error());
}

/// Returns the messages that a client of the shop gets.
fn logs_in_and_out(scenario: &mut Scenario) -> Vec<String> {
    scenario.connects(CLIENT);
    scenario.sends(CLIENT, "<presence/>");
    let got = scenario.take(CLIENT).into_iter().filter(|stanza| stanza.starts_with("<message")).collect();
    scenario.closes(CLIENT);
    got
}

#[test]
fn answer_or_read_mark_makes_room_until_a_client_logs_in() {
    let answers: fn(&mut Scenario) = |scenario| backend_writes(scenario, ANN);
    let reads: fn(&mut Scenario) = |scenario| {
        let request = ReadChat { with: "ann@a.example".to_owned(), up_to: None };
        scenario.command(SHOP, EntityCommand::Request(request.to_iq()));
    };
    for backend_acts in [answers, reads] {
        let mut scenario = with_shop(Scenario::archiving());
        assert_eq!(refused(&mut scenario, QUOTA + 1, TEXT), 1);
        backend_acts(&mut scenario);
        scenario.advance_time(20);
        scenario.reloads(SHOP);
        assert_eq!(refused(&mut scenario, QUOTA + 10, TEXT), 0);
        assert_eq!(scenario.limits_reached, [""; 0]);

        let got = logs_in_and_out(&mut scenario);
        assert_eq!(got.len(), QUOTA + 1);
        assert!(got.concat().contains("Read them in your message archive"));
        scenario.advance_time(20);
        assert_eq!(scenario.log(SHOP).concat().matches(TEXT).count(), 2 * QUOTA + 10, "the archive has all");
        scenario.reloads(SHOP);
        assert_eq!(refused(&mut scenario, QUOTA + 1, TEXT), 1);
    }
}

#[test]
fn webhook_keeps_only_an_unused_account_from_filling_up() {
    let mut scenario = Scenario::archiving();
    scenario.has_webhooks(&[webhook("backend", &[WebhookEventKind::MessageOffline])]);
    let mut scenario = with_shop(scenario);
    assert_eq!(refused(&mut scenario, QUOTA + 10, TEXT), 0);
    assert_eq!(scenario.receives("backend").len(), QUOTA + 10);
    logs_in_and_out(&mut scenario);
    assert_eq!(refused(&mut scenario, QUOTA + 1, TEXT), 1);
}

#[test]
fn account_whose_only_session_ended_by_a_crash_has_been_online() {
    let mut scenario = Scenario::archiving();
    scenario.has_webhooks(&[webhook("backend", &[WebhookEventKind::MessageOffline])]);
    let mut scenario = with_shop(scenario);
    scenario.connects(CLIENT);
    scenario.sends(CLIENT, "<presence/>");
    scenario.restarts();
    scenario.clients.clear();
    scenario.come_online(&[ANN]);
    assert_eq!(refused(&mut scenario, QUOTA + 1, TEXT), 1);
}

#[test]
fn errors_for_the_backend_keep_no_message_out() {
    let mut scenario = Scenario::archiving();
    scenario.hosts_mut().limits.outbox_max = 10;
    scenario.hosts_mut().limits.errors_max = 10;
    let mut scenario = with_shop(scenario);
    for _ in 0..QUOTA + 50 {
        backend_writes(&mut scenario, "nobody@a.example");
    }
    assert_eq!(refused(&mut scenario, 1, TEXT), 0);
}

#[test]
fn notices_of_rooms_keep_no_message_out() {
    let mut scenario = with_shop(Scenario::archiving());
    backend_writes(&mut scenario, ANN);
    let content = "<body>You are a member.</body><no-permanent-store xmlns='urn:xmpp:hints'/>";
    for number in 0..QUOTA {
        let head = format!("from='order-{number}@rooms.a.example' to='{SHOP}' type='chat'");
        scenario.delivers(SHOP, &format!("<message {head}>{content}</message>"));
    }
    assert_eq!(refused(&mut scenario, 1, TEXT), 0);
    assert!(logs_in_and_out(&mut scenario).concat().contains("notices from the server, its rooms"));
}

#[test]
fn text_that_only_the_inbox_has_is_never_evicted() {
    let mut scenario = with_shop(Scenario::archiving());
    backend_writes(&mut scenario, ANN);
    let unarchived = "<body>hi</body><no-permanent-store xmlns='urn:xmpp:hints'/>";
    assert_eq!(refused(&mut scenario, QUOTA + 1, unarchived), 1);
    assert_eq!(logs_in_and_out(&mut scenario).len(), QUOTA);
}
