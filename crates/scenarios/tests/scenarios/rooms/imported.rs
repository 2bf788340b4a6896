//! Messages that Prosody has stored without their authors. Only their occupant ids say who wrote them.

use super::{A, B, C, R, entered};
use stentor_entity_core::admin_tasks::AdminCommand;
use stentor_entity_core::admin_tasks::purge::{PurgeCommand, PurgeResult};
use stentor_entity_core::transfer;
use stentor_scenarios::Scenario;
use stentor_transfer::{ImportBatch, TransferMessage, TransferRecord};

/// The occupant ids that Prosody computes from the salt `salt`.
const BOB_ID: &str = "XjmUVzyqAXWuFzk4KnKrd1hvBoW3WdsJNn4FHNcYj0w=";
const CAROL_ID: &str = "VYuuCBSfRI7hKQbqIzZ7t27KtX/LtfJZpVV04kUDNE0=";
const REPLACE: &str = "<replace xmlns='urn:xmpp:message-correct:0' id='1'/>";

/// An archived message. Its text is also its id in the archive.
fn message(nick: &str, occupant_id: &str, id: &str, text: &str, extension: &str) -> TransferRecord {
    let xml = format!(
        "<message from='{R}/{nick}' type='groupchat' id='{id}'><body>{text}</body>{extension}\
         <occupant-id xmlns='urn:xmpp:occupant-id:0' id='{occupant_id}'/></message>"
    );
    let id = Some(text.to_owned());
    TransferRecord::Message(TransferMessage { id, xml, is_archived: true, ..TransferMessage::default() })
}

/// Bob and Carol have each written a message with the id 1, and have corrected it.
fn imported_room() -> Scenario {
    let mut scenario = Scenario::archiving();
    scenario.come_online(&[A, B, C]);
    let enabled = |name: &str| (format!("muc#roomconfig_{name}"), vec!["1".to_owned()]);
    let fields = ["persistentroom", "enablearchiving"].map(enabled).into();
    let pieces = vec![
        TransferRecord::Settings { node: String::new(), fields },
        message("bob", BOB_ID, "1", "bob-first", ""),
        message("carol", CAROL_ID, "1", "carol-first", ""),
        message("bob", BOB_ID, "2", "bob-corrected", REPLACE),
        message("carol", CAROL_ID, "2", "carol-corrected", REPLACE),
        TransferRecord::OccupantKey("prosody:salt".to_owned()),
    ];
    let batch = ImportBatch { source: "prosody".to_owned(), pieces, is_last: true, ..ImportBatch::default() };
    scenario.commands(scenario.key_of(R), transfer::request(&batch));
    entered(&mut scenario, &[(A, "ann"), (B, "robert"), (C, "carol")]);
    scenario
}

/// The numbers of Bob's and of Carol's texts in the log.
fn texts(scenario: &Scenario) -> [usize; 2] {
    let log = scenario.log_of_room(R).concat();
    ["<body>bob-", "<body>carol-"].map(|start| log.matches(start).count())
}

#[test]
fn only_the_author_retracts_an_imported_message() {
    let mut scenario = imported_room();
    let retract = "<retract xmlns='urn:xmpp:message-retract:1' id='bob-first'/>";
    let retraction = format!("<message to='{R}' type='groupchat' id='r'>{retract}</message>");
    scenario.sends(C, &retraction);
    assert_eq!(texts(&scenario), [2, 2]);

    scenario.sends(
        B,
        &format!("<message to='{R}' type='groupchat' id='3'><body>bob-new</body>{REPLACE}</message>"),
    );
    scenario.sends(B, &retraction);
    assert_eq!(texts(&scenario), [0, 2]);
}

#[test]
fn purge_retracts_imported_messages_by_their_old_ids() {
    let mut scenario = imported_room();
    let sender = "bob@b.example".to_owned();
    let mut purge = PurgeCommand { sender, since: 0, before: None, retractions: 3, is_dry: false };
    loop {
        let result: PurgeResult = scenario.admin_command(R, AdminCommand::Purge(purge.clone())).unwrap();
        purge.before = result.next;
        if result.next.is_none() {
            break;
        }
    }
    assert_eq!(texts(&scenario), [0, 2]);
    let got = scenario.take(A).concat();
    assert!(got.contains("id='bob-first'"), "{got}");
}
