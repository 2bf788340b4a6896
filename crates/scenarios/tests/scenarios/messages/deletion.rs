//! A person deletes one chat or one message from their own archive.

use stentor_engine::{CommandReply, EntityCommand, LogId, QueryResult, StoreQuery};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::archive::{DeleteArchived, DeleteArchivedResponse, DeletionTarget};
use stentor_scenarios::Scenario;

const ALICE: &str = "alice@a.example/phone";
const LAPTOP: &str = "alice@a.example/laptop";
const BOB: &str = "bob@b.example/desk";
const CAROL: &str = "carol@a.example/desk";
const ARCHIVE: &str = "<query xmlns='urn:xmpp:mam:2'/>";
const LIST: &str = "<inbox xmlns='erlang-solutions.com:xmpp:inbox:0'/>";

fn new_scenario() -> Scenario {
    let mut scenario = Scenario::archiving();
    scenario.come_online(&[ALICE, BOB, CAROL]);
    scenario
}

fn between<'a>(text: &'a str, start: &str, end: &str) -> &'a str {
    text.split_once(start).and_then(|(_, rest)| rest.split_once(end)).map_or("", |(inner, _)| inner)
}

/// Alice writes to Bob, and everybody else to Alice. Returns the id with which her phone gets the message.
fn writes(scenario: &mut Scenario, from: &str, text: &str, more: &str) -> String {
    let to = if from == ALICE { "bob@b.example" } else { "alice@a.example" };
    scenario.sends(
        from,
        &format!("<message to='{to}' type='chat' id='{text}'><body>{text}</body>{more}</message>"),
    );
    between(between(&scenario.take(ALICE).concat(), "<stanza-id", "/>"), " id='", "'").to_owned()
}

fn requests(scenario: &mut Scenario, client: &str, payload: &str) -> Vec<String> {
    scenario.take(client);
    scenario.sends(client, &format!("<iq type='set' id='q'>{payload}</iq>"));
    scenario.take(client)
}

fn texts(stanzas: &[String]) -> Vec<&str> {
    stanzas.iter().map(|stanza| between(stanza, "<body>", "<")).filter(|text| !text.is_empty()).collect()
}

fn purges(scenario: &mut Scenario, children: &str) -> String {
    let purge = format!("<purge xmlns='http://metronome.im/protocol/mam-purge'>{children}</purge>");
    requests(scenario, ALICE, &purge).concat()
}

fn operator_deletes_chat(scenario: &mut Scenario) -> u64 {
    let request = DeleteArchived { target: DeletionTarget::Chat("bob@b.example".to_owned()) }.to_iq();
    let reply = scenario.command("alice@a.example", EntityCommand::Request(request));
    let CommandReply::Response(response) = reply else { panic!("{reply:?}") };
    DeleteArchivedResponse::from_stanza(&response).unwrap().deleted
}

#[test]
fn deleted_chat_leaves_the_own_archive_and_list_only() {
    let mut scenario = new_scenario();
    writes(&mut scenario, CAROL, "c1", "");
    for number in 0..120 {
        writes(&mut scenario, BOB, &format!("b{number}"), "");
    }
    writes(&mut scenario, ALICE, "a1", "");
    assert_eq!(texts(&requests(&mut scenario, ALICE, LIST)), ["a1", "c1"]);
    assert!(purges(&mut scenario, "<jid>bob@b.example</jid>").contains("type='result'"));
    assert_eq!(texts(&requests(&mut scenario, ALICE, ARCHIVE)), ["c1"]);
    assert_eq!(texts(&requests(&mut scenario, ALICE, LIST)), ["c1"]);
    assert_eq!(scenario.log("alice@a.example").len(), 1);
    assert_eq!(texts(&requests(&mut scenario, BOB, ARCHIVE)).len(), 121);
}

#[test]
fn message_is_deleted_with_its_corrections() {
    for named in 0..2 {
        let mut scenario = new_scenario();
        let replace = "<replace xmlns='urn:xmpp:message-correct:0' id='secret'/>";
        writes(&mut scenario, BOB, "b1", "");
        let ids = [writes(&mut scenario, BOB, "secret", ""), writes(&mut scenario, BOB, "secret2", replace)];
        writes(&mut scenario, CAROL, "c1", replace);
        assert_eq!(texts(&requests(&mut scenario, ALICE, LIST)), ["secret2"]);
        purges(&mut scenario, &format!("<id>{}</id>", ids[named]));
        assert_eq!(texts(&requests(&mut scenario, ALICE, ARCHIVE)), ["b1", "c1"]);
        let list = requests(&mut scenario, ALICE, LIST);
        assert!(texts(&list) == ["b1"] && list[0].contains("unread='1'"), "{list:?}");
    }
}

#[test]
fn correction_that_names_the_origin_id_is_deleted_too() {
    for named in 0..2 {
        let mut scenario = new_scenario();
        let ids = [
            writes(&mut scenario, BOB, "secret", "<origin-id xmlns='urn:xmpp:sid:0' id='origin'/>"),
            writes(
                &mut scenario,
                BOB,
                "secret2",
                "<replace xmlns='urn:xmpp:message-correct:0' id='origin'/>",
            ),
        ];
        writes(&mut scenario, BOB, "b1", "");
        purges(&mut scenario, &format!("<id>{}</id>", ids[named]));
        assert_eq!(texts(&requests(&mut scenario, ALICE, ARCHIVE)), ["b1"], "{named}");
    }
}

#[test]
fn retracted_message_is_deleted_with_its_retraction() {
    for (named, expected) in [(0, &["b1", "gone"][..]), (1, &["b1"][..])] {
        let mut scenario = new_scenario();
        writes(&mut scenario, BOB, "b1", "");
        let ids = [
            writes(&mut scenario, BOB, "secret", ""),
            writes(&mut scenario, BOB, "gone", "<retract xmlns='urn:xmpp:message-retract:1' id='secret'/>"),
        ];
        purges(&mut scenario, &format!("<id>{}</id>", ids[named]));
        assert_eq!(texts(&requests(&mut scenario, ALICE, ARCHIVE)), expected);
        assert_eq!(texts(&requests(&mut scenario, ALICE, LIST)), ["b1"]);
    }
}

#[test]
fn other_client_catches_up_from_a_deleted_message() {
    let mut scenario = new_scenario();
    let id = writes(&mut scenario, BOB, "b1", "");
    purges(&mut scenario, &format!("<id>{id}</id>"));
    writes(&mut scenario, CAROL, "c1", "");
    scenario.restarts();
    scenario.come_online(&[LAPTOP]);
    let set = format!("<set xmlns='http://jabber.org/protocol/rsm'><after>{id}</after></set>");
    let page = requests(&mut scenario, LAPTOP, &format!("<query xmlns='urn:xmpp:mam:2'>{set}</query>"));
    assert_eq!(texts(&page), ["c1"]);
}

#[test]
fn deleted_messages_are_not_delivered_later() {
    for is_resumed in [false, true] {
        let mut scenario = new_scenario();
        scenario.enables_sm(ALICE, is_resumed);
        scenario.loses_connection(ALICE);
        writes(&mut scenario, BOB, "b1", "");
        writes(&mut scenario, BOB, "b2", "<no-permanent-store xmlns='urn:xmpp:hints'/>");
        writes(&mut scenario, CAROL, "c1", "");
        assert_eq!(operator_deletes_chat(&mut scenario), 2);
        assert_eq!(operator_deletes_chat(&mut scenario), 0);
        if is_resumed {
            scenario.resumes(ALICE, 0);
        } else {
            scenario.restarts();
            scenario.connects(ALICE);
            scenario.sends(ALICE, "<presence/>");
        }
        assert_eq!(texts(&scenario.take(ALICE)), ["c1"], "{is_resumed}");
    }
}

/// Sends the command of `archive.delete` for all of Alice's log.
fn operator_deletes_archive(scenario: &mut Scenario) {
    let results = scenario.read("alice@a.example", &[StoreQuery::LogAfter { after: LogId(0), limit: 100 }]);
    let [QueryResult::Log(rows)] = &results[..] else { panic!("the log cannot be read") };
    let ids = rows.iter().map(|row| row.id).collect();
    scenario.command("alice@a.example", EntityCommand::RemoveArchived(ids));
}

#[test]
fn deleted_archive_keeps_only_messages_that_no_client_has() {
    let mut scenario = new_scenario();
    scenario.come_online(&[LAPTOP]);
    scenario.enables_sm(ALICE, true);
    scenario.loses_connection(ALICE);
    writes(&mut scenario, BOB, "delivered", "");
    assert_eq!(texts(&requests(&mut scenario, LAPTOP, ARCHIVE)), ["delivered"]);
    scenario.closes(LAPTOP);
    writes(&mut scenario, BOB, "waiting", "");
    operator_deletes_archive(&mut scenario);
    assert_eq!(texts(&scenario.log("alice@a.example")), ["waiting"]);
    scenario.resumes(ALICE, 0);
    assert_eq!(texts(&scenario.take(ALICE)), ["waiting"]);
}

#[test]
fn deleted_message_in_flight_still_arrives() {
    for is_reloaded in [false, true] {
        let mut scenario = new_scenario();
        scenario.loses_forwards = true;
        writes(&mut scenario, ALICE, "a1", "");
        assert_eq!(operator_deletes_chat(&mut scenario), 1);
        assert_eq!(texts(&requests(&mut scenario, ALICE, ARCHIVE)), [""; 0]);
        scenario.loses_forwards = false;
        if is_reloaded {
            scenario.reloads("alice@a.example");
        }
        scenario.advance_time(60);
        assert_eq!(texts(&scenario.take(BOB)), ["a1"]);
        assert_eq!(scenario.log("alice@a.example"), [""; 0]);
    }
}

#[test]
fn unclear_request_deletes_nothing() {
    let mut scenario = new_scenario();
    writes(&mut scenario, BOB, "b1", "");
    for (children, expected) in [
        ("", "<feature-not-implemented"),
        ("<jid>bob@b.example</jid><start>2030-01-01T00:00:00Z</start>", "<feature-not-implemented"),
        ("<jid>@</jid>", "<jid-malformed"),
        ("<id>invented</id>", "<item-not-found"),
    ] {
        let got = purges(&mut scenario, children);
        assert!(got.contains(expected), "{children}: {got}");
    }
    let purge = "<purge xmlns='http://metronome.im/protocol/mam-purge'><jid>bob@b.example</jid></purge>";
    scenario.sends(BOB, &format!("<iq type='set' id='q' to='alice@a.example'>{purge}</iq>"));
    scenario.assert_received(BOB, &["…<service-unavailable…"]);
    assert_eq!(texts(&requests(&mut scenario, ALICE, ARCHIVE)), ["b1"]);
}

#[test]
fn corrections_of_corrections_are_deleted_too() {
    let replace = |id: &str| format!("<replace xmlns='urn:xmpp:message-correct:0' id='{id}'/>");
    for named in 0..4 {
        let mut scenario = new_scenario();
        let mut ids = vec![writes(&mut scenario, BOB, "o1", "")];
        // One case spans several batches.
        let others = if named == 2 { 101 } else { 1 };
        for number in 0..others {
            writes(&mut scenario, BOB, &format!("b{number}"), "");
        }
        for (text, corrected) in [("o2", "o1"), ("o3", "o2"), ("o4", "o1")] {
            ids.push(writes(&mut scenario, BOB, text, &replace(corrected)));
        }
        purges(&mut scenario, &format!("<id>{}</id>", ids[named]));
        let archive = requests(&mut scenario, ALICE, ARCHIVE);
        assert_eq!(texts(&archive), (0..others).map(|number| format!("b{number}")).collect::<Vec<_>>());
    }
}

#[test]
fn room_and_its_occupants_are_deleted_separately() {
    const ROOM: &str = "den@rooms.a.example";
    const MUC: &str = "http://jabber.org/protocol/muc";
    let mut scenario = new_scenario();
    let join = |nick: &str| format!("<presence to='{ROOM}/{nick}'><x xmlns='{MUC}'/></presence>");
    scenario.sends(BOB, &join("bob"));
    let accept = format!("<query xmlns='{MUC}#owner'><x xmlns='jabber:x:data' type='submit'/></query>");
    scenario.sends(BOB, &format!("<iq type='set' id='c' to='{ROOM}'>{accept}</iq>"));
    let invite = format!("<x xmlns='{MUC}#user'><invite to='alice@a.example'/></x>");
    scenario.sends(CAROL, &join("carol"));
    scenario.sends(ALICE, &join("alice"));
    scenario.sends(BOB, &format!("<message to='{ROOM}'>{invite}</message>"));
    for (client, text) in [(BOB, "b1"), (CAROL, "c1")] {
        scenario
            .sends(client, &format!("<message to='{ROOM}/alice' type='chat'><body>{text}</body></message>"));
    }
    assert!(requests(&mut scenario, ALICE, LIST).concat().contains("<invite"));
    purges(&mut scenario, &format!("<jid>{ROOM}</jid>"));
    let list = requests(&mut scenario, ALICE, LIST);
    assert!(texts(&list) == ["c1", "b1"] && !list.concat().contains("<invite"), "{list:?}");
    purges(&mut scenario, &format!("<jid>{ROOM}/bob</jid>"));
    assert_eq!(texts(&requests(&mut scenario, ALICE, ARCHIVE)), ["c1"]);
}
