//! The events about messages, accounts, items and reports, their filters, and their cost.

use super::*;
use serde_json::json;
use std::collections::BTreeSet;
use stentor_engine::{CommandReply, EntityCommand};
use stentor_entity_core::webhooks::Webhook;
use stentor_entity_core::{DomainState, RemovalStep, erasure, transfer};
use stentor_transfer::{
    ImportBatch, ImportProgress, TransferMessage, TransferOwner, TransferRecord, TransferRosterItem,
};
use stentor_xmpp::Stanza;

fn operates(scenario: &mut Scenario, verb: &str) {
    let request = format!("<iq type='set' id='1'><{verb} xmlns='urn:stentor:clients:1'/></iq>");
    scenario.command(ROMEOS, EntityCommand::Request(Stanza::parse(&request).unwrap()));
}

fn pubsub(to: &str, verb: &str) -> String {
    format!(
        "<iq type='set' id='p' to='{to}'><pubsub xmlns='http://jabber.org/protocol/pubsub'>{verb}</pubsub></iq>"
    )
}

#[test]
fn each_account_has_one_event_for_a_message() {
    let mut scenario = webhook_scenario(&[WebhookEventKind::MessageSent, WebhookEventKind::MessageReceived]);
    scenario.come_online(&[ROMEO, "romeo@b.example/laptop"]);
    scenario.sends(JULIET, &chat(ROMEOS, 1));
    scenario.sends(
        ROMEO,
        "<message to='juliet@a.example'><received xmlns='urn:xmpp:receipts' id='1'/></message>",
    );
    scenario.sends(JULIET, &chat("juliet@a.example", 2));
    let events = scenario.receives(HOOK);
    let describe = |event: &Value| {
        format!("{} {} {}", event["type"], event["data"]["account"], event["data"]["message_id"])
    };
    let mut summaries: Vec<_> = events.iter().map(|event| describe(event).replace('"', "")).collect();
    summaries.sort();
    assert_eq!(
        summaries,
        [
            "message.received romeo@b.example 1",
            "message.sent juliet@a.example 1",
            "message.sent juliet@a.example 2"
        ]
    );
}

#[test]
fn filters_choose_events_and_their_text() {
    let mut scenario = webhook_scenario(&[]);
    let kinds = [WebhookEventKind::MessageSent, WebhookEventKind::MessageOffline];
    let of_b = Webhook { domains: ["b.example".to_owned()].into(), has_text: true, ..webhook("b", &kinds) };
    scenario.has_webhooks(&[
        webhook(HOOK, &kinds),
        of_b,
        webhook("other", &[WebhookEventKind::AccountCreated]),
    ]);
    scenario.sends(JULIET, &chat(ROMEOS, "\"&lt;\\"));
    let plain = scenario.receives(HOOK);
    let with_text = scenario.receives("b");
    assert!(plain.len() == 2 && !json!(plain).to_string().contains("secret"), "{plain:#?}");
    assert_eq!(each(&with_text, "/data/body"), ["secret \"<\\"]);
    assert!(each(&plain, "/id").contains(&each(&with_text, "/id")[0]), "all webhooks get the same id");
    assert_eq!(Stanza::parse(each(&with_text, "/data/xml")[0]).unwrap().id(), Some("\"<\\"));
    assert_eq!(scenario.receives("other"), [""; 0]);

    scenario.sends(JULIET, &format!("<message to='{ROMEOS}' type='chat'><body>a <b>b</b></body></message>"));
    assert_eq!(each(&scenario.receives("b"), "/data/body"), ["a b"]);

    scenario.sends(JULIET, &chat(ROMEOS, "\"".repeat(30_000)));
    let data = &scenario.receives("b")[0]["data"];
    assert_eq!((&data["is_text_too_long"], data.get("body")), (&json!(true), None));

    // The body fits, but not together with its copy in `xml`.
    let body = "a".repeat(26_000);
    scenario.sends(
        JULIET,
        &format!("<message to='{ROMEOS}' type='chat' id='long'><body>{body}</body></message>"),
    );
    let data = &scenario.receives("b")[0]["data"];
    assert_eq!(data["body"].as_str(), Some(body.as_str()));
    assert_eq!((&data["is_text_too_long"], data.get("xml")), (&json!(true), None));
}

#[test]
fn removed_and_recreated_account_has_all_lifecycle_events() {
    let mut scenario = webhook_scenario(&all_kinds());
    scenario.loses_forwards = true;
    for _ in 0..2 {
        for verb in ["disable", "disable", "enable", "enable"] {
            operates(&mut scenario, verb);
        }
        assert_eq!(scenario.command(ROMEOS, EntityCommand::RemoveAccount), CommandReply::Done);
        scenario.account(ROMEOS);
    }
    assert_eq!(scenario.command(ROMEOS, EntityCommand::RemoveAccount), CommandReply::Done);
    scenario.loses_forwards = false;
    scenario.crashes();
    let events = scenario.receives(HOOK);
    let life = ["account.disabled", "account.enabled", "account.removed", "account.created"];
    assert_eq!(each(&events, "/type"), [&life[..], &life, &["account.removed"]].concat());
    assert_eq!(BTreeSet::from_iter(each(&events, "/id")).len(), events.len(), "the clock stood still");
    assert_eq!(events[0]["data"], json!({ "account": ROMEOS }));
    scenario.advance_time(60);
    assert_eq!(scenario.rows(ROMEOS), 0);
}

#[test]
fn removal_of_a_stored_domain_waits_for_events() {
    let mut scenario = webhook_scenario(&[]);
    let anna = "anna@t.example";
    scenario.stores_domain("t.example", DomainState::Open);
    scenario
        .has_webhooks(&[Webhook { domains: ["t.example".to_owned()].into(), ..webhook(HOOK, &all_kinds()) }]);
    scenario.account(anna);
    scenario.stores_domain("t.example", DomainState::Removing(RemovalStep::Accounts));
    scenario.loses_forwards = true;
    for _ in 0..5 {
        assert_eq!(scenario.command(anna, erasure::erase_all_command()), CommandReply::Exists);
    }
    scenario.loses_forwards = false;
    scenario.advance_time(6);
    assert_eq!(
        (scenario.command(anna, erasure::erase_all_command()), scenario.rows(anna)),
        (CommandReply::Done, 0)
    );
    let events = scenario.receives(HOOK);
    assert_eq!(each(&events, "/type"), ["account.created", "account.removed"]);
    assert_eq!(each(&events, "/domain"), ["t.example"; 2]);
}

#[test]
fn items_and_reports_have_events() {
    let mut scenario = webhook_scenario(&[]);
    scenario.has_webhooks(&[Webhook {
        has_text: true,
        domains: ["a.example".to_owned()].into(),
        ..webhook(HOOK, &all_kinds())
    }]);
    let xml = "<x xmlns='urn:x'/>";
    let publish = "<publish node='n'><item id='i'><x xmlns='urn:x'/></item></publish>";
    let check = |scenario: &mut Scenario, kind: &str, data: Value| {
        let events = scenario.receives(HOOK);
        assert_eq!((each(&events, "/type"), each(&events, "/domain")), (vec![kind], vec!["a.example"]));
        assert!(
            data.as_object().unwrap().iter().all(|(key, value)| events[0]["data"][key] == *value),
            "{events:#?}"
        );
        events[0]["data"].clone()
    };
    scenario.sends(JULIET, &pubsub("pubsub.a.example", "<create node='n'/>"));
    scenario.sends(JULIET, &pubsub("pubsub.a.example", publish));
    let service = "pubsub.a.example";
    let account = "juliet@a.example";
    let data = json!({ "service": service, "node": "n", "item_id": "i", "publisher": account, "xml": xml });
    check(&mut scenario, "item.published", data);
    scenario.sends(JULIET, &pubsub(account, publish));
    check(
        &mut scenario,
        "pep.published",
        json!({ "account": account, "node": "n", "item_id": "i", "xml": xml }),
    );

    let report =
        "<report xmlns='urn:xmpp:reporting:1' reason='urn:xmpp:reporting:spam'><text>why</text></report>";
    let block = format!("<block xmlns='urn:xmpp:blocking'><item jid='{ROMEOS}'>{report}</item></block>");
    scenario.sends(JULIET, &format!("<iq type='set' id='b'>{}</iq>", block.replace(report, "")));
    check(&mut scenario, "contact.blocked", json!({ "account": account, "contact": ROMEOS }));
    scenario.sends(JULIET, &format!("<iq type='set' id='b'>{block}</iq>"));
    let data = json!({ "account": account, "reported": ROMEOS, "reason": "spam", "comment": "why" });
    let reported = check(&mut scenario, "report.created", data);
    let id = reported["report_id"].as_str().unwrap();
    assert_eq!(id.len(), 20);
    assert_eq!(reported["full_report_id"], format!("{id}@a.example"));
}

#[test]
fn import_makes_no_event() {
    let mut scenario = webhook_scenario(&all_kinds());
    let message = |from: &str, kind: &str| {
        let xml = format!("<message from='{from}' type='{kind}'><body>old</body></message>");
        TransferRecord::Message(TransferMessage {
            xml,
            is_archived: true,
            is_waiting: kind == "chat",
            ..TransferMessage::default()
        })
    };
    let room = "old@rooms.a.example";
    for (owner, pieces) in [
        (
            TransferOwner::Account("old@a.example".into()),
            vec![
                TransferRecord::Contact(TransferRosterItem::new(ROMEOS, "both")),
                TransferRecord::Request { jid: "nurse@a.example".into(), xml: String::new() },
                TransferRecord::Blocked(vec!["tybalt@a.example".into()]),
                message(JULIET, "chat"),
                TransferRecord::Disabled { reason: None, cause: None },
            ],
        ),
        (TransferOwner::Room(room.into()), vec![message(&format!("{room}/j"), "groupchat")]),
    ] {
        let batch =
            ImportBatch { source: "s".to_owned(), from: 0, pieces, is_last: true, ..ImportBatch::default() };
        let reply = scenario.command_entity(transfer::owner_key(&owner).unwrap(), transfer::request(&batch));
        assert_eq!(transfer::parse_progress(&reply.unwrap()).unwrap().0, ImportProgress::Finished);
    }
    scenario.advance_time(60);
    scenario.crashes();
    assert_eq!(
        scenario.command("old@a.example", EntityCommand::Describe),
        CommandReply::Account { contacts: 1, waiting: 1 }
    );
    assert_eq!(scenario.receives(HOOK), [""; 0]);
}

#[test]
fn client_cannot_forge_an_event() {
    let mut scenario = Scenario::federated(&[JULIET]);
    scenario.has_webhooks(&[webhook(HOOK, &[WebhookEventKind::AccountCreated])]);
    let event = json!({ "id": "1", "type": "account.created", "timestamp": "", "data": {} });
    let payload = format!("<body>a</body><event xmlns='urn:stentor:webhooks:1'>{event}</event>");
    scenario.sends(JULIET, &format!("<message to='+webhook.{HOOK}.0@stentor.invalid'>{payload}</message>"));
    scenario.crashes();
    assert_eq!(scenario.backlog(HOOK), [0; 3]);
}

/// Runs a conversation with an online and an offline user. Returns the number of write sets and all stored rows.
fn cost(prepare: impl FnOnce(&mut Scenario)) -> (u64, String) {
    let mut scenario = webhook_scenario(&[]);
    scenario.account("nurse@b.example");
    connect_resumable(&mut scenario, ROMEO);
    prepare(&mut scenario);
    let before = scenario.write_sets();
    for id in 1..=100 {
        scenario.sends(JULIET, &chat(ROMEOS, id));
        scenario.acks(ROMEO, id);
        scenario.sends(JULIET, &chat("nurse@b.example", id));
    }
    scenario.advance_time(60);
    (scenario.write_sets() - before, format!("{:?}", scenario.memory.rows().collect::<Vec<_>>()))
}

#[test]
fn message_without_webhook_costs_the_same() {
    let without = cost(|_| {});
    // Two write sets per message, and one for each online account that settles its last messages.
    assert_eq!(without.0, 2 * 200 + 2);
    let elsewhere =
        Webhook { domains: ["memory.example".to_owned()].into(), ..webhook("elsewhere", &all_kinds()) };
    let others =
        [webhook(HOOK, &[WebhookEventKind::AccountCreated, WebhookEventKind::RoomMessage]), elsewhere];
    assert!(cost(|scenario| scenario.has_webhooks(&others)) == without, "webhooks for other events");
    // One more write set per event, at its queue. The rest settle the events and record that Romeo has watched entries.
    let with =
        cost(|scenario| scenario.has_webhooks(&[webhook(HOOK, &[WebhookEventKind::MessageOffline])])).0;
    assert!((without.0 + 100..without.0 + 220).contains(&with), "{with}");
}
