//! The list of chats: by XEP-0430, in MongooseIM's form, and for the API.

use stentor_engine::{Collection, CommandReply, EntityCommand, LogId};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::conversations::{ListChats, ListChatsResponse};
use stentor_entity_core::transfer;
use stentor_scenarios::{Scenario, key};
use stentor_transfer::{ImportBatch, TransferOwner, TransferRecord};

const ALICE: &str = "alice@a.example/phone";
const LAPTOP: &str = "alice@a.example/laptop";
const BOB: &str = "bob@b.example/desk";
const CAROL: &str = "carol@a.example/desk";
const MONGOOSE: &str = "erlang-solutions.com:xmpp:inbox:0";

fn new_scenario() -> Scenario {
    let mut scenario = Scenario::archiving();
    scenario.come_online(&[ALICE, LAPTOP, BOB, CAROL]);
    scenario
}

fn says(scenario: &mut Scenario, from: &str, id: &str, content: &str) {
    let to = if from.starts_with("alice") { "bob@b.example" } else { "alice@a.example" };
    scenario.sends(from, &format!("<message type='chat' to='{to}' id='{id}'>{content}</message>"));
}

/// Each message has its text as its id.
fn writes(scenario: &mut Scenario, from: &str, texts: &[&str]) {
    for text in texts.iter() {
        says(scenario, from, text, &format!("<body>{text}</body>"));
    }
}

fn between<'a>(text: &'a str, start: &str, end: &str) -> &'a str {
    text.split_once(start).and_then(|(_, rest)| rest.split_once(end)).map_or("", |(inner, _)| inner)
}

/// Sends a request from Alice's phone, and returns the stanzas that it receives.
fn sends_request(scenario: &mut Scenario, kind: &str, payload: &str) -> Vec<String> {
    scenario.clear();
    scenario.sends(ALICE, &format!("<iq type='{kind}' id='q'>{payload}</iq>"));
    scenario.take(ALICE)
}

/// The text and the unread count of each chat, and the final response to the request.
fn summarize(mut got: Vec<String>) -> (Vec<String>, String) {
    let end = got.pop().unwrap();
    let chat =
        |stanza: &String| format!("{} {}", between(stanza, "<body>", "<"), between(stanza, " unread='", "'"));
    (got.iter().map(chat).collect(), end)
}

fn inbox(scenario: &mut Scenario, set: &str) -> (Vec<String>, String) {
    let set = format!("<set xmlns='http://jabber.org/protocol/rsm'>{set}</set>");
    summarize(sends_request(scenario, "get", &format!("<inbox xmlns='urn:xmpp:inbox:1'>{set}</inbox>")))
}

fn chats(scenario: &mut Scenario) -> Vec<String> {
    inbox(scenario, "").0
}

fn filtered(scenario: &mut Scenario, fields: &[(&str, &str)]) -> (Vec<String>, String) {
    let field = |(name, value): &(&str, &str)| format!("<field var='{name}'><value>{value}</value></field>");
    let form = format!(
        "<x xmlns='jabber:x:data' type='submit'>{}</x>",
        fields.iter().map(field).collect::<String>()
    );
    summarize(sends_request(
        scenario,
        "set",
        &format!("<inbox xmlns='{MONGOOSE}' queryid='i'>{form}</inbox>"),
    ))
}

fn sets(scenario: &mut Scenario, jid: &str, properties: &str) -> Vec<String> {
    sends_request(
        scenario,
        "set",
        &format!("<query xmlns='{MONGOOSE}#conversation' jid='{jid}'>{properties}</query>"),
    )
}

fn by_api(scenario: &mut Scenario, after: Option<String>) -> ListChatsResponse {
    let request = ListChats { after, limit: Some(1), is_only_unread: false }.to_iq();
    let CommandReply::Response(response) =
        scenario.command("alice@a.example", EntityCommand::Request(request))
    else {
        panic!()
    };
    ListChatsResponse::from_stanza(&response).unwrap()
}

#[test]
fn each_chat_has_its_last_message_and_its_count() {
    let mut scenario = new_scenario();
    assert_eq!(chats(&mut scenario), [""; 0]);
    writes(&mut scenario, BOB, &["b1", "b2"]);
    writes(&mut scenario, CAROL, &["c1"]);
    let got = sends_request(&mut scenario, "get", "<inbox xmlns='urn:xmpp:inbox:1'/>");
    let id = between(&got[1], "jid='bob@b.example' id='", "'");
    assert!(
        got[1].contains(&format!("<result xmlns='urn:xmpp:mam:2' queryid='q' id='{id}'><forwarded")),
        "{got:?}"
    );
    let (listed, end) = summarize(got);
    assert_eq!(listed, ["c1 1", "b2 2"]);
    assert!(end.contains("total='2' unread='2' all-unread='3'"), "{end}");
    writes(&mut scenario, LAPTOP, &["answer"]);
    assert_eq!(chats(&mut scenario), ["answer 0", "c1 1"]);
    let unread = sends_request(
        &mut scenario,
        "get",
        "<inbox xmlns='urn:xmpp:inbox:1' unread-only='true' messages='false'/>",
    );
    assert_eq!(summarize(unread).0, [" 1"]);
}

#[test]
fn chat_list_is_stored_only_after_first_request() {
    let mut scenario = new_scenario();
    writes(&mut scenario, BOB, &["b1"]);
    says(&mut scenario, ALICE, "m", "<displayed xmlns='urn:xmpp:chat-markers:0' id='b1'/>");
    scenario.advance_time(60);
    assert_eq!(scenario.records("alice@a.example", Collection("chats")), 0);
    chats(&mut scenario);
    writes(&mut scenario, CAROL, &["c1"]);
    assert_eq!(scenario.records("alice@a.example", Collection("chats")), 1);
    scenario.advance_time(60);
    assert_eq!(scenario.records("alice@a.example", Collection("chats")), 2);
}

#[test]
fn unread_count_starts_at_read_marker_on_all_devices() {
    let mut scenario = new_scenario();
    writes(&mut scenario, BOB, &["b1", "b2", "b3"]);
    let third = between(scenario.take(LAPTOP).last().unwrap(), "<stanza-id", "/>").to_owned();
    writes(&mut scenario, BOB, &["b4"]);
    assert_eq!(chats(&mut scenario), ["b4 4"]);
    says(&mut scenario, LAPTOP, "m", "<displayed xmlns='urn:xmpp:chat-markers:0' id='b2'/>");
    // An older marker from a slower device does not move the read position back.
    says(&mut scenario, ALICE, "m", "<displayed xmlns='urn:xmpp:chat-markers:0' id='b1'/>");
    scenario.moves("alice@a.example");
    scenario.gathered("alice@a.example");
    scenario.come_online(&[ALICE, LAPTOP]);
    assert_eq!(chats(&mut scenario), ["b4 2"]);
    says(
        &mut scenario,
        LAPTOP,
        "m",
        &format!("<displayed xmlns='urn:xmpp:mds:displayed:0'><stanza-id{third}/></displayed>"),
    );
    assert_eq!(chats(&mut scenario), ["b4 1"]);
    // The other side's marker says nothing about Alice.
    says(
        &mut scenario,
        BOB,
        "m",
        "<displayed xmlns='urn:xmpp:chat-markers:0' id='b4'/><store xmlns='urn:xmpp:hints'/>",
    );
    assert_eq!(chats(&mut scenario), ["b4 1"]);
}

#[test]
fn first_list_respects_earlier_read_markers() {
    let mut scenario = new_scenario();
    writes(&mut scenario, BOB, &["b1"]);
    let first = between(scenario.take(LAPTOP).last().unwrap(), "<stanza-id", "/>").to_owned();
    says(
        &mut scenario,
        LAPTOP,
        "m",
        &format!("<displayed xmlns='urn:xmpp:mds:displayed:0'><stanza-id{first}/></displayed>"),
    );
    writes(&mut scenario, BOB, &["b2"]);
    assert_eq!(chats(&mut scenario), ["b2 1"]);
}

#[test]
fn reactions_corrections_and_retractions_are_not_unread() {
    let mut scenario = new_scenario();
    writes(&mut scenario, BOB, &["b1", "b2"]);
    says(&mut scenario, BOB, "r", "<reactions xmlns='urn:xmpp:reactions:0' id='x'/><body>like</body>");
    says(&mut scenario, BOB, "c", "<replace xmlns='urn:xmpp:message-correct:0' id='b2'/><body>better</body>");
    assert_eq!(chats(&mut scenario), ["better 2"]);
    let retract =
        |id: &str| format!("<retract xmlns='urn:xmpp:message-retract:1' id='{id}'/><body>gone</body>");
    // A user cannot retract the other side's message.
    says(&mut scenario, ALICE, "x", &retract("b1"));
    says(&mut scenario, BOB, "x", &retract("b2"));
    assert_eq!(chats(&mut scenario), ["b1 1"]);
    says(&mut scenario, BOB, "y", &retract("b1"));
    let (listed, end) = inbox(&mut scenario, "");
    assert!(listed.is_empty() && end.contains("total='0' unread='0' all-unread='0'"), "{listed:?} {end}");
}

#[test]
fn deleted_and_expired_messages_leave_the_list() {
    let mut scenario = Scenario::archiving_for(1);
    scenario.come_online(&[ALICE, BOB, CAROL]);
    writes(&mut scenario, CAROL, &["c1"]);
    scenario.advance_time(3 * 86_400);
    writes(&mut scenario, BOB, &["b1", "b2"]);
    assert_eq!(chats(&mut scenario), ["b2 2", "c1 1"]);
    scenario.advance_time(60);
    scenario.expires();
    let (listed, end) = inbox(&mut scenario, "<max>1</max>");
    assert!(listed == ["b2 2"] && end.contains("total='1' unread='1' all-unread='2'"), "{listed:?} {end}");
    let query = stentor_engine::StoreQuery::LogBefore { before: None, limit: 1 };
    let stentor_engine::QueryResult::Log(rows) = &scenario.read("alice@a.example", &[query])[0] else {
        panic!()
    };
    let last: LogId = rows[0].id;
    scenario.commands(key("alice@a.example"), EntityCommand::RemoveArchived(vec![last]));
    assert_eq!(chats(&mut scenario), ["b1 1"]);
}

#[test]
fn older_messages_that_expire_or_are_deleted_are_no_longer_unread() {
    let mut scenario = Scenario::archiving_for(1);
    scenario.come_online(&[ALICE, BOB]);
    writes(&mut scenario, BOB, &["b1"]);
    scenario.advance_time(3 * 86_400);
    writes(&mut scenario, BOB, &["b2", "b3"]);
    assert_eq!(chats(&mut scenario), ["b3 3"]);
    scenario.advance_time(60);
    scenario.expires();
    assert_eq!(chats(&mut scenario), ["b3 2"]);
    let query = stentor_engine::StoreQuery::LogBefore { before: None, limit: 2 };
    let stentor_engine::QueryResult::Log(rows) = &scenario.read("alice@a.example", &[query])[0] else {
        panic!()
    };
    let older = rows.iter().map(|row| row.id).min().unwrap();
    scenario.commands(key("alice@a.example"), EntityCommand::RemoveArchived(vec![older]));
    assert_eq!(chats(&mut scenario), ["b3 1"]);
}

#[test]
fn long_archive_is_summarized_in_batches_and_count_caps_at_999() {
    let mut scenario = new_scenario();
    writes(&mut scenario, CAROL, &["c1"]);
    for number in 0..1_010 {
        writes(&mut scenario, BOB, &[&format!("b{number}")]);
        scenario.clear();
    }
    assert_eq!(chats(&mut scenario), ["b1009 999", "c1 1"]);
    says(&mut scenario, ALICE, "m", "<displayed xmlns='urn:xmpp:chat-markers:0' id='b509'/>");
    assert_eq!(chats(&mut scenario), ["b1009 500", "c1 1"]);
}

#[test]
fn paging_works_in_both_directions() {
    let mut scenario = new_scenario();
    writes(&mut scenario, BOB, &["b1"]);
    writes(&mut scenario, CAROL, &["c1"]);
    scenario.sends(ALICE, "<message type='chat' to='alice@a.example'><body>note</body></message>");
    let (first, end) = inbox(&mut scenario, "<max>2</max>");
    assert_eq!(first, ["note 0", "c1 1"]);
    let (second, end) = inbox(&mut scenario, &format!("<after>{}</after>", between(&end, "<last>", "<")));
    assert_eq!(second, ["b1 1"]);
    assert_eq!(inbox(&mut scenario, &format!("<before>{}</before>", between(&end, "<first>", "<"))).0, first);
    assert_eq!(inbox(&mut scenario, "<max>1</max><before/>").0, second);
    assert!(inbox(&mut scenario, "<after>invented</after>").1.contains("<item-not-found"));

    let mut after = None;
    let mut listed = Vec::new();
    for _ in 0..3 {
        let page = by_api(&mut scenario, after);
        listed.extend(page.chats.into_iter().map(|chat| (chat.with, chat.unread)));
        after = page.next;
    }
    let expected = [("alice@a.example", 0), ("carol@a.example", 1), ("bob@b.example", 1)];
    assert_eq!((listed, after), (expected.map(|(with, count)| (with.to_owned(), count)).to_vec(), None));
}

#[test]
fn mongooseim_form_filters_and_orders() {
    let mut scenario = new_scenario();
    writes(&mut scenario, BOB, &["b1", "b2"]);
    writes(&mut scenario, CAROL, &["c1"]);
    let (listed, end) = filtered(&mut scenario, &[("order", "asc")]);
    assert_eq!(listed, ["b2 2", "c1 1"]);
    let totals =
        "<count>2</count><unread-messages>3</unread-messages><active-conversations>2</active-conversations>";
    assert!(end.contains(totals), "{end}");
    sends_request(&mut scenario, "set", &format!("<reset xmlns='{MONGOOSE}' jid='carol@a.example'/>"));
    assert_eq!(filtered(&mut scenario, &[("hidden_read", "true")]).0, ["b2 2"]);
    assert_eq!(filtered(&mut scenario, &[("start", "2001-01-01T00:00:00Z")]).0.len(), 2);
    assert_eq!(filtered(&mut scenario, &[("start", "2999-01-01T00:00:00Z")]).0, [""; 0]);
    assert_eq!(filtered(&mut scenario, &[("end", "2001-01-01T00:00:00Z")]).0, [""; 0]);
    for field in [("order", "up"), ("box", "attic"), ("start", "today"), ("colour", "red")] {
        let end = filtered(&mut scenario, &[field]).1;
        assert!(end.contains("<bad-request") && end.contains(&format!("`{}`", field.0)), "{end}");
    }
    assert!(
        sends_request(&mut scenario, "get", &format!("<query xmlns='{MONGOOSE}'/>"))[0]
            .contains("var='hidden_read'")
    );
}

#[test]
fn properties_are_the_same_on_all_devices() {
    let mut scenario = new_scenario();
    writes(&mut scenario, BOB, &["b1"]);
    writes(&mut scenario, CAROL, &["c1"]);
    sets(&mut scenario, "bob@b.example", "<read>true</read><box>archive</box><mute>3600</mute>");
    let notification = format!(
        "…<x xmlns='{MONGOOSE}#conversation' jid='bob@b.example'><read>true</read><box>archive</box><archive>true</archive><mute>2…</mute></x>…"
    );
    scenario.assert_received(LAPTOP, &[&notification]);
    sets(&mut scenario, "carol@a.example", "<box>bin</box>");
    assert_eq!(filtered(&mut scenario, &[]).0, ["b1 0"]);
    assert_eq!(filtered(&mut scenario, &[("box", "all")]).0, ["c1 1", "b1 0"]);
    sets(&mut scenario, "bob@b.example", "<read>false</read>");
    assert_eq!(filtered(&mut scenario, &[("archive", "true")]).0, ["b1 1"]);
    writes(&mut scenario, BOB, &["b2", "b3"]);
    assert_eq!(filtered(&mut scenario, &[("box", "inbox")]).0, ["b3 2"]);
    scenario.advance_time(3_601);
    assert!(sets(&mut scenario, "bob@b.example", "")[1].contains("<mute>0</mute>"));
    assert!(sets(&mut scenario, "nobody@b.example", "<read>true</read>")[0].contains("<item-not-found"));
    assert!(sets(&mut scenario, "bob@b.example", "<mute>-1</mute>")[0].contains("<bad-request"));
}

/// Exports Alice's messages and the properties of her chats, and imports them into a new scenario.
fn export_and_import(source: &Scenario) -> Scenario {
    let owner = transfer::owner_key(&TransferOwner::Account("alice@a.example".into())).unwrap();
    let (mut pieces, _) = source.exports("alice@a.example");
    pieces.retain(|piece| matches!(piece, TransferRecord::Chat { .. } | TransferRecord::Message(_)));
    let mut scenario = Scenario::archiving();
    // The messages must not be from the future.
    scenario.advance_time(600);
    let batch = ImportBatch { source: "export".to_owned(), pieces, is_last: true, ..ImportBatch::default() };
    scenario.commands(owner, transfer::request(&batch));
    scenario
}

#[test]
fn export_and_import_keep_boxes_and_mutes() {
    let mut source = new_scenario();
    writes(&mut source, BOB, &["b1"]);
    writes(&mut source, CAROL, &["c1"]);
    sets(&mut source, "bob@b.example", "<box>archive</box><mute>86400</mute>");
    sets(&mut source, "carol@a.example", "<box>bin</box>");

    // The second export comes before the imported list is counted.
    let mut scenario = export_and_import(&export_and_import(&source));
    scenario.come_online(&[ALICE, BOB]);
    let bob = sets(&mut scenario, "bob@b.example", "").concat();
    assert!(bob.contains("<box>archive</box>") && bob.contains("<mute>2"), "{bob}");
    let carol = sets(&mut scenario, "carol@a.example", "").concat();
    assert!(carol.contains("<box>bin</box>") && carol.contains("<mute>0</mute>"), "{carol}");

    writes(&mut scenario, BOB, &["b2"]);
    let bob = sets(&mut scenario, "bob@b.example", "").concat();
    assert!(bob.contains("<box>inbox</box>") && bob.contains("<mute>2"), "{bob}");
}

#[test]
fn export_and_import_keep_an_unread_flag() {
    let mut source = new_scenario();
    writes(&mut source, BOB, &["b1"]);
    sets(&mut source, "bob@b.example", "<read>true</read>");
    sets(&mut source, "bob@b.example", "<read>false</read>");
    assert_eq!(chats(&mut source), ["b1 1"]);

    let (mut pieces, _) = source.exports("alice@a.example");
    pieces.retain(|piece| matches!(piece, TransferRecord::Chat { .. } | TransferRecord::Message(_)));
    // An offline message would be unread without the flag.
    for piece in &mut pieces {
        if let TransferRecord::Message(message) = piece {
            message.is_waiting = false;
        }
    }
    let mut scenario = Scenario::archiving();
    scenario.advance_time(600);
    let batch = ImportBatch { source: "export".to_owned(), pieces, is_last: true, ..ImportBatch::default() };
    scenario.commands(scenario.key_of("alice@a.example"), transfer::request(&batch));
    scenario.come_online(&[ALICE]);
    assert_eq!(chats(&mut scenario), ["b1 1"]);
    sets(&mut scenario, "bob@b.example", "<read>true</read>");
    assert_eq!(chats(&mut scenario), ["b1 0"]);
}

#[test]
fn list_is_private_and_ends_with_its_account() {
    let mut scenario = new_scenario();
    writes(&mut scenario, BOB, &["b1"]);
    assert_eq!(chats(&mut scenario), ["b1 1"]);
    scenario.sends(BOB, "<iq type='get' id='q' to='alice@a.example'><inbox xmlns='urn:xmpp:inbox:1'/></iq>");
    scenario.assert_received(BOB, &["…<service-unavailable…"]);
    writes(&mut scenario, BOB, &["b2"]);
    scenario.command("alice@a.example", EntityCommand::RemoveAccount);
    scenario.advance_time(stentor_scenarios::SENDERS_RETENTION_SECONDS);
    assert_eq!(scenario.rows("alice@a.example"), 0);
    scenario.come_online(&[ALICE]);
    assert_eq!(chats(&mut scenario), [""; 0]);
}

#[test]
fn list_needs_an_archive() {
    let mut scenario = Scenario::online(&[ALICE]);
    assert!(inbox(&mut scenario, "").1.contains("needs a message archive"));
}

#[test]
fn each_request_of_mongooseim_works_or_is_refused() {
    let mut scenario = new_scenario();
    writes(&mut scenario, BOB, &["b1"]);
    let bob = format!("xmlns='{MONGOOSE}#conversation' jid='bob@b.example'");
    for (kind, payload, expected) in [
        ("get", format!("<query xmlns='{MONGOOSE}#conversation'/>"), "var='mute'"),
        ("get", format!("<query {bob} complete='true'/>"), "</forwarded><read>false</read>"),
        ("set", format!("<query {bob}><colour>red</colour></query>"), "<bad-request"),
        ("set", format!("<pin {bob}/>"), "<feature-not-implemented"),
        ("set", format!("<empty-bin xmlns='{MONGOOSE}'/>"), "<feature-not-implemented"),
        ("get", format!("<empty-bin xmlns='{MONGOOSE}'/>"), "<feature-not-implemented"),
        ("set", format!("<reset {bob}/>"), "type='result'"),
        ("get", format!("<query {bob}/>"), "'><read>true</read>"),
    ] {
        let got = sends_request(&mut scenario, kind, &payload).concat();
        assert!(got.contains(expected), "{payload}: {got}");
    }
}

/// Alice deletes a chat or a message.
fn purges(scenario: &mut Scenario, target: &str) {
    let purge = format!("<purge xmlns='http://metronome.im/protocol/mam-purge'>{target}</purge>");
    let got = sends_request(scenario, "set", &purge).concat();
    assert!(got.contains("type='result'"), "{got}");
}

#[test]
fn deleted_reply_leaves_earlier_messages_read() {
    let mut scenario = new_scenario();
    writes(&mut scenario, BOB, &["b1", "b2"]);
    assert_eq!(chats(&mut scenario), ["b2 2"]);
    scenario.sends(LAPTOP, "<iq type='set' id='c'><enable xmlns='urn:xmpp:carbons:2'/></iq>");
    writes(&mut scenario, ALICE, &["reply"]);
    let stanza_id = between(scenario.take(LAPTOP).last().unwrap(), "<stanza-id", "/>").to_owned();
    purges(&mut scenario, &format!("<id>{}</id>", between(&stanza_id, " id='", "'")));
    assert_eq!(chats(&mut scenario), ["b2 0"]);
}

#[test]
fn mute_outlasts_the_expiry_of_older_messages() {
    let mut scenario = Scenario::archiving_for(1);
    scenario.come_online(&[ALICE, BOB]);
    writes(&mut scenario, BOB, &["b1"]);
    sets(&mut scenario, "bob@b.example", "<mute>999999</mute>");
    scenario.advance_time(3 * 86_400);
    scenario.expires();
    writes(&mut scenario, BOB, &["b2"]);
    let got = sets(&mut scenario, "bob@b.example", "").concat();
    assert!(got.contains("<mute>2"), "{got}");
}

#[test]
fn first_list_respects_a_marker_that_was_not_archived() {
    let mut scenario = new_scenario();
    writes(&mut scenario, BOB, &["b1", "b2"]);
    let marker = "<displayed xmlns='urn:xmpp:chat-markers:0' id='b1'/><no-store xmlns='urn:xmpp:hints'/>";
    says(&mut scenario, ALICE, "m", marker);
    assert_eq!(chats(&mut scenario), ["b2 1"]);
}

#[test]
fn call_is_unread_until_it_is_answered() {
    let call = |name: &str| {
        format!("<{name} xmlns='urn:xmpp:jingle-message:0' id='c'/><store xmlns='urn:xmpp:hints'/>")
    };
    for response in ["proceed", "reject"] {
        let mut scenario = new_scenario();
        says(&mut scenario, BOB, "1", &call("propose"));
        assert_eq!(chats(&mut scenario), [" 1"]);
        says(&mut scenario, ALICE, "2", &call(response));
        assert_eq!(chats(&mut scenario), [" 0"], "{response}");
    }
}

#[test]
fn correction_or_retraction_may_name_a_correction() {
    let mut scenario = new_scenario();
    writes(&mut scenario, BOB, &["b1", "v1"]);
    for (text, corrected) in [("v2", "v1"), ("v3", "v2")] {
        let replace = format!("<replace xmlns='urn:xmpp:message-correct:0' id='{corrected}'/>");
        says(&mut scenario, BOB, text, &format!("{replace}<body>{text}</body>"));
    }
    assert_eq!(chats(&mut scenario), ["v3 2"]);
    says(&mut scenario, BOB, "x", "<retract xmlns='urn:xmpp:message-retract:1' id='v2'/><body>gone</body>");
    assert_eq!(chats(&mut scenario), ["b1 1"]);
}

#[test]
fn mute_outlasts_the_last_message_unless_the_chat_is_deleted() {
    for (is_expired, is_deleted) in [(false, false), (true, false), (false, true)] {
        let mut scenario = Scenario::archiving_for(1);
        scenario.come_online(&[ALICE, BOB]);
        writes(&mut scenario, BOB, &["b1"]);
        sets(&mut scenario, "bob@b.example", "<mute>999999</mute>");
        if is_expired {
            scenario.advance_time(3 * 86_400);
            scenario.expires();
        } else {
            let retraction = "<retract xmlns='urn:xmpp:message-retract:1' id='b1'/><body>gone</body>";
            says(&mut scenario, BOB, "x", retraction);
        }
        assert_eq!(chats(&mut scenario), [""; 0]);
        if is_deleted {
            purges(&mut scenario, "<jid>bob@b.example</jid>");
        }
        writes(&mut scenario, BOB, &["b2"]);
        let got = sets(&mut scenario, "bob@b.example", "").concat();
        assert!(got.contains(if is_deleted { "<mute>0<" } else { "<mute>2" }), "{got}");
    }
}
