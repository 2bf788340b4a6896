//! The events about messages, accounts, items and reports, their filters, and their cost.

use super::*;
use serde_json::json;
use std::collections::BTreeSet;
use stentor_engine::{Command, FormatLevel, Reply};
use stentor_entities::webhooks::Webhook;
use stentor_entities::{RemovalStep, State, erasure, transfer};
use stentor_transfer::{Message, Owner, Piece, Portion, Progress};
use stentor_xmpp::Stanza;

fn operates(scene: &mut Scene, verb: &str) {
    let request = format!("<iq type='set' id='1'><{verb} xmlns='urn:stentor:clients:1'/></iq>");
    scene.command(ROMEOS, Command::Request(Stanza::parse(&request).unwrap()));
}

fn pubsub(to: &str, verb: &str) -> String {
    format!(
        "<iq type='set' id='p' to='{to}'><pubsub xmlns='http://jabber.org/protocol/pubsub'>{verb}</pubsub></iq>"
    )
}

#[test]
fn each_account_has_one_event_for_a_message() {
    let mut scene = verona(&[Kind::MessageSent, Kind::MessageReceived]);
    scene.come_online(&[ROMEO, "romeo@b.example/laptop"]);
    scene.sends(JULIET, &chat(ROMEOS, 1));
    scene.sends(
        ROMEO,
        "<message to='juliet@a.example'><received xmlns='urn:xmpp:receipts' id='1'/></message>",
    );
    scene.sends(JULIET, &chat("juliet@a.example", 2));
    let events = scene.receives(HOOK);
    let told = |event: &Value| {
        format!("{} {} {}", event["type"], event["data"]["account"], event["data"]["message_id"])
    };
    let mut told: Vec<_> = events.iter().map(|event| told(event).replace('"', "")).collect();
    told.sort();
    assert_eq!(
        told,
        [
            "message.received romeo@b.example 1",
            "message.sent juliet@a.example 1",
            "message.sent juliet@a.example 2"
        ]
    );
}

#[test]
fn filters_choose_events_and_their_text() {
    let mut scene = verona(&[]);
    let kinds = [Kind::MessageSent, Kind::MessageOffline];
    let of_b = Webhook { domains: ["b.example".to_owned()].into(), has_text: true, ..webhook("b", &kinds) };
    scene.has_webhooks(&[webhook(HOOK, &kinds), of_b, webhook("other", &[Kind::AccountCreated])]);
    scene.sends(JULIET, &chat(ROMEOS, "\"&lt;\\"));
    let (plain, with_text) = (scene.receives(HOOK), scene.receives("b"));
    assert!(plain.len() == 2 && !json!(plain).to_string().contains("secret"), "{plain:#?}");
    assert_eq!(each(&with_text, "/data/body"), ["secret \"<\\"]);
    assert!(each(&plain, "/id").contains(&each(&with_text, "/id")[0]), "all webhooks get the same id");
    assert_eq!(Stanza::parse(each(&with_text, "/data/xml")[0]).unwrap().id(), Some("\"<\\"));
    assert_eq!(scene.receives("other"), [""; 0]);

    scene.sends(JULIET, &chat(ROMEOS, "\"".repeat(30_000)));
    let data = &scene.receives("b")[0]["data"];
    assert_eq!((&data["is_text_too_long"], data.get("body")), (&json!(true), None));
}

#[test]
fn account_has_events_through_removal_and_return() {
    let mut scene = verona(&all_kinds());
    scene.loses_forwards = true;
    for _ in 0..2 {
        ["disable", "disable", "enable", "enable"].into_iter().for_each(|verb| operates(&mut scene, verb));
        assert_eq!(scene.command(ROMEOS, Command::RemoveAccount), Reply::Done);
        scene.account(ROMEOS);
    }
    assert_eq!(scene.command(ROMEOS, Command::RemoveAccount), Reply::Done);
    scene.loses_forwards = false;
    scene.crashes();
    let events = scene.receives(HOOK);
    let life = ["account.disabled", "account.enabled", "account.removed", "account.created"];
    assert_eq!(each(&events, "/type"), [&life[..], &life, &["account.removed"]].concat());
    assert_eq!(BTreeSet::from_iter(each(&events, "/id")).len(), events.len(), "the clock stood still");
    assert_eq!(events[0]["data"], json!({ "account": ROMEOS }));
    scene.passes(60);
    assert_eq!(scene.rows(ROMEOS), 0);
}

#[test]
fn removal_of_a_stored_domain_waits_for_events() {
    let (mut scene, anna) = (verona(&[]), "anna@t.example");
    scene.stores_domain("t.example", State::Open);
    scene
        .has_webhooks(&[Webhook { domains: ["t.example".to_owned()].into(), ..webhook(HOOK, &all_kinds()) }]);
    scene.account(anna);
    scene.stores_domain("t.example", State::Removing(RemovalStep::Accounts));
    scene.loses_forwards = true;
    (0..5).for_each(|_| assert_eq!(scene.command(anna, erasure::all()), Reply::Exists));
    scene.loses_forwards = false;
    scene.passes(6);
    assert_eq!((scene.command(anna, erasure::all()), scene.rows(anna)), (Reply::Done, 0));
    let events = scene.receives(HOOK);
    assert_eq!(each(&events, "/type"), ["account.created", "account.removed"]);
    assert_eq!(each(&events, "/domain"), ["t.example"; 2]);
}

#[test]
fn items_and_reports_have_events() {
    let mut scene = verona(&[]);
    scene.has_webhooks(&[Webhook {
        has_text: true,
        domains: ["a.example".to_owned()].into(),
        ..webhook(HOOK, &all_kinds())
    }]);
    let (xml, publish) =
        ("<x xmlns='urn:x'/>", "<publish node='n'><item id='i'><x xmlns='urn:x'/></item></publish>");
    let check = |scene: &mut Scene, kind: &str, data: Value| {
        let events = scene.receives(HOOK);
        assert_eq!((each(&events, "/type"), each(&events, "/domain")), (vec![kind], vec!["a.example"]));
        assert!(
            data.as_object().unwrap().iter().all(|(key, value)| events[0]["data"][key] == *value),
            "{events:#?}"
        );
    };
    scene.sends(JULIET, &pubsub("pubsub.a.example", "<create node='n'/>"));
    scene.sends(JULIET, &pubsub("pubsub.a.example", publish));
    let (service, account) = ("pubsub.a.example", "juliet@a.example");
    let data = json!({ "service": service, "node": "n", "item_id": "i", "publisher": account, "xml": xml });
    check(&mut scene, "item.published", data);
    scene.sends(JULIET, &pubsub(account, publish));
    check(
        &mut scene,
        "pep.published",
        json!({ "account": account, "node": "n", "item_id": "i", "xml": xml }),
    );

    let report =
        "<report xmlns='urn:xmpp:reporting:1' reason='urn:xmpp:reporting:spam'><text>why</text></report>";
    let block = format!("<block xmlns='urn:xmpp:blocking'><item jid='{ROMEOS}'>{report}</item></block>");
    scene.sends(JULIET, &format!("<iq type='set' id='b'>{block}</iq>"));
    let data = json!({ "account": account, "reported": ROMEOS, "reason": "spam", "comment": "why" });
    check(&mut scene, "report.created", data);
}

#[test]
fn import_makes_no_event() {
    let mut scene = verona(&all_kinds());
    let message = |from: &str, kind: &str| {
        let xml = format!("<message from='{from}' type='{kind}'><body>old</body></message>");
        Piece::Message(Message { xml, is_archived: true, is_waiting: kind == "chat", ..Message::default() })
    };
    let room = "old@rooms.a.example";
    for (owner, pieces) in [
        (
            Owner::Account("old@a.example".into()),
            vec![message(JULIET, "chat"), Piece::Disabled { reason: None }],
        ),
        (Owner::Room(room.into()), vec![message(&format!("{room}/j"), "groupchat")]),
    ] {
        let portion =
            Portion { source: "s".to_owned(), from: 0, pieces, is_last: true, ..Portion::default() };
        let reply = scene.asks_entity(transfer::key_of(&owner).unwrap(), transfer::request(&portion));
        assert_eq!(transfer::progress_in(&reply.unwrap()).unwrap().0, Progress::Finished);
    }
    scene.passes(60);
    scene.crashes();
    assert_eq!(scene.command("old@a.example", Command::Describe), Reply::Account { contacts: 0, waiting: 1 });
    assert_eq!(scene.receives(HOOK), [""; 0]);
}

#[test]
fn client_cannot_forge_an_event() {
    let mut scene = Scene::federated(&[JULIET]);
    scene.has_webhooks(&[webhook(HOOK, &[Kind::AccountCreated])]);
    let event = json!({ "id": "1", "type": "account.created", "timestamp": "", "data": {} });
    let payload = format!("<body>a</body><event xmlns='urn:stentor:webhooks:1'>{event}</event>");
    scene.sends(JULIET, &format!("<message to='+webhook.{HOOK}.0@stentor.invalid'>{payload}</message>"));
    scene.crashes();
    assert_eq!(scene.backlog(HOOK), [0; 3]);
}

/// The write sets of a conversation with an online and an offline user, and all that it leaves in the store.
fn cost(prepare: impl FnOnce(&mut Scene)) -> (u64, String) {
    let mut scene = verona(&[]);
    scene.account("nurse@b.example");
    comes_managed(&mut scene, ROMEO);
    prepare(&mut scene);
    let before = scene.write_sets();
    for id in 1..=100 {
        scene.sends(JULIET, &chat(ROMEOS, id));
        scene.acks(ROMEO, id);
        scene.sends(JULIET, &chat("nurse@b.example", id));
    }
    scene.passes(60);
    (scene.write_sets() - before, format!("{:?}", scene.memory.rows().collect::<Vec<_>>()))
}

#[test]
fn message_without_webhook_costs_the_same() {
    let without = cost(|_| {});
    // Two for each message, and some that settle several messages together. It was 414 before webhooks too.
    assert_eq!(without.0, 2 * 200 + 14);
    let elsewhere =
        Webhook { domains: ["memory.example".to_owned()].into(), ..webhook("elsewhere", &all_kinds()) };
    let others = [webhook(HOOK, &[Kind::AccountCreated, Kind::RoomMessage]), elsewhere];
    assert!(cost(|scene| scene.has_webhooks(&others)) == without, "webhooks for other events");
    let unfinished_upgrade = |scene: &mut Scene| {
        scene.hosts_mut().level = FormatLevel::V1;
        scene.has_webhooks(&[webhook(HOOK, &all_kinds())]);
    };
    assert!(cost(unfinished_upgrade) == without, "the format level 1");
    // One more for each event, at its queue. The others settle them, and note that Romeo has watched entries.
    let with = cost(|scene| scene.has_webhooks(&[webhook(HOOK, &[Kind::MessageOffline])])).0;
    assert!((without.0 + 100..without.0 + 220).contains(&with), "{with}");
}
