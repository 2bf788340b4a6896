//! Rooms, accounts and nodes erase a person, and keep what others have written.

use super::{ALICE, BOB, ROOM, configures, enters, writes};
use stentor_engine::{Collection, EntityEvent, EntityKey, LogId, RequestId, StoreQuery};
use stentor_entity_core::admin_tasks::AdminCommand;
use stentor_entity_core::admin_tasks::erasure::{ErasureCommand, ErasureResult};
use stentor_entity_core::admin_tasks::purge::{PurgeCommand, PurgeResult, has_rows};
use stentor_scenarios::Scenario;
use stentor_xmpp::BareJid;

const VERA: &str = "vera@a.example/x";
const ACCOUNT: &str = "vera@a.example";

/// Erases Vera at this address, batch by batch.
fn erases(scenario: &mut Scenario, jid: &str) {
    let mut before = None;
    loop {
        let command = AdminCommand::Erase(ErasureCommand { person: ACCOUNT.to_owned(), before });
        before = scenario.admin_command::<ErasureResult>(jid, command).unwrap().next;
        if before.is_none() {
            return;
        }
    }
}

/// The records of these collections, as text.
fn records(scenario: &Scenario, owner: &str, collections: &[&'static str]) -> String {
    let query =
        |name: &&'static str| StoreQuery::Records { collection: Collection(name), after: None, limit: 100 };
    format!("{:?}", scenario.read(owner, &collections.iter().map(query).collect::<Vec<_>>()))
}

#[test]
fn room_keeps_anonymous_tombstones_with_and_without_archive() {
    for is_archived in [1, 0] {
        let mut scenario = Scenario::archiving();
        scenario.come_online(&[ALICE, BOB, VERA]);
        enters(&mut scenario, ALICE);
        let field =
            |name, value| format!("<field var='muc#roomconfig_{name}'><value>{value}</value></field>");
        configures(
            &mut scenario,
            ALICE,
            &(field("enablearchiving", is_archived) + &field("changesubject", 1)),
        );
        enters(&mut scenario, VERA);
        scenario.sends(
            VERA,
            &format!("<message to='{ROOM}' type='groupchat'><subject>of vera</subject></message>"),
        );
        for number in 0..150 {
            writes(&mut scenario, VERA, ROOM, &format!("own{number}"));
        }
        writes(&mut scenario, ALICE, ROOM, "honest");
        scenario.closes(VERA);
        let occupant_id: String =
            scenario.admin_command(ROOM, AdminCommand::OccupantId(ACCOUNT.to_owned())).unwrap();
        let before = scenario.log_of_room(ROOM);
        assert!(
            before.concat().contains(&occupant_id) && records(&scenario, ROOM, &["room"]).contains("of vera")
        );

        erases(&mut scenario, ROOM);
        let after = scenario.log_of_room(ROOM);
        assert_eq!(after.len(), before.len());
        let stored = after.concat() + &records(&scenario, ROOM, &["room", "seen"]);
        for part in ["vera", "text of own", &occupant_id] {
            assert!(!stored.contains(part), "{part}: {stored}");
        }
        let contact = Some(ACCOUNT.into());
        let by_author = StoreQuery::LogBetween {
            contact,
            after: LogId(0),
            before: LogId::END,
            is_backward: true,
            limit: 1,
        };
        assert!(!has_rows(&scenario.read(ROOM, &[by_author])) && !scenario.is_probed_for(ROOM, VERA));
        erases(&mut scenario, ROOM);
        assert_eq!(scenario.log_of_room(ROOM), after, "a repeat");
        enters(&mut scenario, BOB);
        let got = scenario.take(BOB).concat();
        assert!(got.contains("text of honest") && !got.contains("vera"), "{got}");
    }
}

#[test]
fn erased_markers_and_reactions_do_not_become_removed_messages() {
    let mut scenario = Scenario::archiving();
    scenario.come_online(&[ALICE, VERA]);
    enters(&mut scenario, ALICE);
    enters(&mut scenario, VERA);
    writes(&mut scenario, VERA, ROOM, "own");
    for content in [
        "<displayed xmlns='urn:xmpp:chat-markers:0' id='vera'/>",
        "<received xmlns='urn:xmpp:receipts' id='vera'/>",
        "<reactions xmlns='urn:xmpp:reactions:0' id='x'><reaction>vera</reaction></reactions>",
        "<retract xmlns='urn:xmpp:message-retract:1' id='x'/><body>vera has retracted a message</body>",
    ] {
        scenario.sends(VERA, &format!("<message to='{ROOM}' type='groupchat' id='m'>{content}</message>"));
    }
    let entries = scenario.log_of_room(ROOM).len();
    // An erasure begins with a purge, and can be interrupted after it.
    let purges = |scenario: &mut Scenario| {
        let sender = ACCOUNT.to_owned();
        let purge = PurgeCommand { sender, since: 0, before: None, retractions: 0, is_dry: false };
        scenario.admin_command::<PurgeResult>(ROOM, AdminCommand::Purge(purge)).unwrap().archived
    };
    let counts = [purges(&mut scenario), purges(&mut scenario)];
    erases(&mut scenario, ROOM);
    let log = scenario.log_of_room(ROOM);
    assert_eq!((log.len(), log.concat().matches("<retracted").count()), (entries, 1), "{log:#?}");
    assert!(!log.concat().contains("vera"), "{log:#?}");
    assert_eq!(counts, [3, 0]);
    erases(&mut scenario, ROOM);
    assert_eq!(scenario.log_of_room(ROOM), log, "a repeat");
}

#[test]
fn tombstone_of_another_author_loses_its_moderator() {
    let mut scenario = Scenario::archiving();
    scenario.come_online(&[ALICE, VERA]);
    enters(&mut scenario, VERA);
    enters(&mut scenario, ALICE);
    scenario.clear();
    writes(&mut scenario, ALICE, ROOM, "insult");
    let got = scenario.take(VERA).concat();
    let (_, stanza_id) = got.split_once("<stanza-id").unwrap();
    let id = stanza_id.split(" id='").nth(1).unwrap().split('\'').next().unwrap();
    let retract = "<retract xmlns='urn:xmpp:message-retract:1'/><reason>says vera</reason>";
    let moderate = format!("<moderate xmlns='urn:xmpp:message-moderate:1' id='{id}'>{retract}</moderate>");
    scenario.sends(VERA, &format!("<iq type='set' id='m' to='{ROOM}'>{moderate}</iq>"));
    assert!(scenario.log_of_room(ROOM)[0].contains("says vera"));
    erases(&mut scenario, ROOM);
    let log = scenario.log_of_room(ROOM).concat();
    assert!(!log.contains("vera") && log.contains("by='alice@a.example'"), "{log}");
}

#[test]
fn account_loses_the_contact_and_the_sender() {
    let mut scenario = Scenario::online(&[ALICE, VERA]);
    let roster = |items: &str| format!("<query xmlns='jabber:iq:roster'>{items}</query>");
    scenario.sends(ALICE, &format!("<iq type='get' id='g'>{}</iq>", roster("")));
    for contact in [ACCOUNT, "bob@b.example"] {
        scenario.sends(
            ALICE,
            &format!("<iq type='set' id='s'>{}</iq>", roster(&format!("<item jid='{contact}'/>"))),
        );
    }
    writes(&mut scenario, VERA, ALICE, "hello");
    for collection in ["roster", "seen"] {
        assert!(records(&scenario, ALICE, &[collection]).contains(ACCOUNT), "{collection}");
    }
    scenario.clear();
    erases(&mut scenario, ALICE);
    let got = scenario.take(ALICE).concat();
    assert!(got.contains("<item jid='vera@a.example' subscription='remove'/>"), "{got}");
    let stored = records(&scenario, ALICE, &["roster", "seen"]);
    assert!(!stored.contains(ACCOUNT) && stored.contains("bob@b.example"), "{stored}");
}

#[test]
fn node_loses_only_the_items_of_the_person() {
    const NODE: &str = "board@pubsub.a.example";
    let mut scenario = Scenario::online(&[ALICE, VERA]);
    let request = |scenario: &mut Scenario, client, content: &str| {
        let pubsub = format!("<pubsub xmlns='http://jabber.org/protocol/pubsub'>{content}</pubsub>");
        scenario.sends(client, &format!("<iq type='set' id='p' to='pubsub.a.example'>{pubsub}</iq>"));
    };
    let form = "<x xmlns='jabber:x:data' type='submit'><field var='pubsub#publish_model'><value>open</value></field></x>";
    request(&mut scenario, ALICE, &format!("<create node='board'/><configure>{form}</configure>"));
    for (client, id) in [(ALICE, "a"), (VERA, "v")] {
        let item = format!("<item id='{id}'><entry xmlns='urn:example'/></item>");
        request(&mut scenario, client, &format!("<publish node='board'>{item}</publish>"));
    }
    let node = EntityKey::Node(BareJid::parse(NODE).unwrap());
    assert_eq!(scenario.records_of(&node, Collection("items")), 2);
    let command = AdminCommand::Erase(ErasureCommand { person: ACCOUNT.to_owned(), before: None });
    scenario.dispatch(node.clone(), EntityEvent::Command(RequestId(1), command.to_command()));
    assert_eq!(scenario.records_of(&node, Collection("items")), 1);
    scenario.clear();
    let items = "<pubsub xmlns='http://jabber.org/protocol/pubsub'><items node='board'/></pubsub>";
    scenario.sends(ALICE, &format!("<iq type='get' id='i' to='pubsub.a.example'>{items}</iq>"));
    let got = scenario.take(ALICE).concat();
    assert!(got.contains("<item id='a'"), "{got}");
}
