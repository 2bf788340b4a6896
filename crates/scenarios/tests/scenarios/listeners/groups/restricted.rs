//! Restricted groups: what the access checker's small cast cannot show.

use super::*;
use stentor_entity_core::groups::GroupFlags;
use stentor_entity_core::transfer;
use stentor_transfer::{ImportBatch, TransferRecord};

pub(crate) fn restricts(scenario: &mut Scenario, id: &str, is_restricted: bool) {
    let flags = GroupFlags { is_restricted: Some(is_restricted), ..GroupFlags::default() };
    let nothing = GroupEdit::Configure { name: None, has_room: None };
    edits(scenario, id, GroupEdit::WithFlags(flags, Box::new(nothing)));
}

/// True if the message arrives, as it was sent. Otherwise its sender has to get an error.
#[track_caller]
pub(super) fn reaches(scenario: &mut Scenario, from: &str, to: &str) -> bool {
    scenario.clear();
    let response =
        exchange(scenario, from, &format!("<message type='chat' to='{to}'><body>Hello</body></message>"));
    let received = scenario.take(to).concat();
    assert!(!received.contains("urn:stentor:"), "{received}");
    assert_ne!(received.contains("Hello"), response.contains("<forbidden"), "{received} {response}");
    received.contains("Hello")
}

#[test]
fn group_without_shared_contacts_connects_its_restricted_members() {
    let mut scenario = Scenario::online(&[ANNA, BERT, CARL]);
    let others: Vec<String> =
        (1..groups::CONTACTS_MAX).map(|number| format!("p{number}@a.example")).collect();
    for other in &others {
        scenario.account(other);
    }
    let school: Vec<&str> = others.iter().map(String::as_str).chain([ANNA, BERT]).collect();
    sets(&mut scenario, "school", false, &school);
    sets(&mut scenario, "pupils", false, &[ANNA]);
    restricts(&mut scenario, "pupils", true);
    assert_eq!(roster(&mut scenario, ANNA), [""; 0]);
    assert!(reaches(&mut scenario, ANNA, BERT) && reaches(&mut scenario, BERT, ANNA));
    assert!(!reaches(&mut scenario, ANNA, CARL) && !reaches(&mut scenario, CARL, ANNA));
    let card = |of: &str| format!("<iq type='get' id='v' to='{}'><vCard xmlns='vcard-temp'/></iq>", bare(of));
    exchange(
        &mut scenario,
        BERT,
        "<iq type='set' id='v'><vCard xmlns='vcard-temp'><FN>Bert B</FN></vCard></iq>",
    );
    assert!(exchange(&mut scenario, ANNA, &card(BERT)).contains("Bert B"));
    assert!(exchange(&mut scenario, ANNA, &card(CARL)).contains("<forbidden"));
    assert!(exchange(&mut scenario, CARL, &card(ANNA)).contains("<forbidden"));

    let carl = people(&scenario, &[CARL]);
    edits(&mut scenario, "school", GroupEdit::Add(carl));
    edits(&mut scenario, "school", GroupEdit::Remove(vec!["bert".to_owned()]));
    scenario.reloads(ANNA);
    assert!(!reaches(&mut scenario, ANNA, BERT) && !reaches(&mut scenario, BERT, ANNA));
    assert!(reaches(&mut scenario, ANNA, CARL));
}

#[test]
fn own_contacts_go_offline_with_the_restriction_and_return_after_it() {
    let mut scenario = Scenario::new();
    for client in [ANNA, CARL] {
        scenario.account(bare(client).as_str());
    }
    scenario.befriends("anna@a.example", "carl@a.example");
    for client in [ANNA, CARL] {
        scenario.connects(client);
        scenario.sends(client, "<presence/>");
    }
    sets(&mut scenario, "pupils", false, &[ANNA]);
    for is_restricted in [true, false] {
        scenario.clear();
        restricts(&mut scenario, "pupils", is_restricted);
        for (client, contact) in [(ANNA, CARL), (CARL, ANNA)] {
            let last = scenario.take(client).pop().unwrap();
            assert!(last.contains(&format!("from='{contact}'")) && !last.contains("urn:stentor:"), "{last}");
            assert_eq!(last.contains("type='unavailable'"), is_restricted, "{last}");
        }
        scenario.sends(ANNA, "<presence><status>Here</status></presence>");
        assert_eq!(scenario.take(CARL).is_empty(), is_restricted);
    }
}

#[test]
fn removal_keeps_a_restriction_also_before_the_upgrade_is_finished() {
    let mut scenario = Scenario::online(&[ANNA, BERT, CARL]);
    scenario.hosts_mut().level = stentor_engine::FormatLevel::PREVIOUS;
    scenario.reconfigures();
    sets(&mut scenario, "pupils", false, &[ANNA, BERT]);
    restricts(&mut scenario, "pupils", true);
    edits(&mut scenario, "pupils", GroupEdit::Remove(vec!["anna".to_owned()]));
    restricts(&mut scenario, "pupils", false);
    assert!(!reaches(&mut scenario, CARL, ANNA) && reaches(&mut scenario, CARL, BERT));
}

#[test]
fn members_of_a_deleted_restricted_group_see_each_other_go_offline() {
    let mut scenario = Scenario::online(&[ANNA, BERT]);
    sets(&mut scenario, "pupils", false, &[ANNA, BERT]);
    restricts(&mut scenario, "pupils", true);
    scenario.clear();
    edits(&mut scenario, "pupils", GroupEdit::Delete);
    for (client, contact) in [(ANNA, BERT), (BERT, ANNA)] {
        let received = scenario.take(client);
        let is_withdrawal = |stanza: &&String| stanza.contains("unavailable") && stanza.contains(contact);
        assert_eq!(received.iter().filter(is_withdrawal).count(), 1, "{received:?}");
    }
}

#[test]
fn restricted_person_gets_the_notice_of_a_joined_room_unless_they_block_it() {
    for (blocked, expected) in [("other@rooms.a.example", 1), (ROOM, 0)] {
        let mut scenario = Scenario::online(&[ANNA, BERT]);
        let block = format!("<block xmlns='urn:xmpp:blocking'><item jid='{blocked}'/></block>");
        exchange(&mut scenario, BERT, &format!("<iq type='set' id='b'>{block}</iq>"));
        sets(&mut scenario, "pupils", false, &[BERT]);
        restricts(&mut scenario, "pupils", true);
        sets(&mut scenario, "sales", true, &[ANNA]);
        scenario.clear();
        sets(&mut scenario, "sales", true, &[ANNA, BERT]);
        let received = scenario.take(BERT).concat();
        assert_eq!(received.matches("You are now a member").count(), expected, "{received}");
        assert!(!received.contains("urn:stentor:"), "{received}");
    }
}

#[test]
fn client_is_told_that_it_has_left_other_rooms() {
    let mut scenario = Scenario::federated(&[ANNA]);
    for room in ["own@rooms.a.example", "chat@far.example"] {
        scenario.sends(
            ANNA,
            &format!("<presence to='{room}/anna'><x xmlns='http://jabber.org/protocol/muc'/></presence>"),
        );
    }
    scenario.reaches("far.example");
    sets(&mut scenario, "pupils", false, &[ANNA]);
    scenario.clear();
    restricts(&mut scenario, "pupils", true);
    let received = scenario.take(ANNA);
    for room in ["own@rooms.a.example", "chat@far.example"] {
        let is_removal = |stanza: &String| {
            [room, "type='unavailable'", "code='110'"].iter().all(|part| stanza.contains(part))
        };
        assert!(received.iter().any(is_removal), "{room}: {received:?}");
    }
}

#[test]
fn restricted_account_keeps_its_services_and_cannot_invite_or_federate() {
    let mut scenario = Scenario::federated(&[ANNA, BERT]);
    sets(&mut scenario, "sales", true, &[ANNA, BERT]);
    restricts(&mut scenario, "sales", true);
    assert!(bookmarks(&mut scenario, ANNA).contains(ROOM) && enters(&mut scenario, ANNA));
    let command = |to: &str, node: &str| {
        format!(
            "<iq type='set' id='c' to='{to}'><command xmlns='http://jabber.org/protocol/commands' node='{node}'/></iq>"
        )
    };
    for refused in [
        command("a.example", "urn:xmpp:invite#invite"),
        command("far.example", "other"),
        format!("<message to='{BERT}'><x xmlns='jabber:x:conference' jid='{ROOM}'/></message>"),
        "<message type='chat' to='remy@far.example'><body>Hello</body></message>".to_owned(),
        "<presence to='new@rooms.a.example/anna'><x xmlns='http://jabber.org/protocol/muc'/></presence>"
            .to_owned(),
    ] {
        assert!(exchange(&mut scenario, ANNA, &refused).contains("<forbidden"), "{refused}");
    }
    let slot = "<request xmlns='urn:xmpp:http:upload:0' filename='a.png' size='10'/>";
    scenario.changes_profile(|profile| profile.uploads.file_bytes_max = 1_000);
    scenario.reconfigures();
    let response =
        exchange(&mut scenario, ANNA, &format!("<iq type='get' id='u' to='upload.a.example'>{slot}</iq>"));
    assert!(response.contains("<put "), "{response}");

    scenario.sends(ANNA, &command("far.example", "register-push-fcm"));
    scenario.reaches("far.example");
    let sent = scenario.sent_to_remote().concat();
    assert!(
        sent.contains("register-push-fcm") && !sent.contains("Hello") && !sent.contains("'other'"),
        "{sent}"
    );
    scenario.arrives(&format!("<iq type='result' id='c' from='far.example' to='{ANNA}'/>"));
    assert!(scenario.take(ANNA).concat().contains("type='result'"));
}

#[test]
fn chat_of_another_room_returns_after_the_restriction() {
    let mut scenario = Scenario::archiving();
    scenario.come_online(&[ANNA, CARL]);
    let room = "chess@rooms.a.example";
    for (client, nick) in [(CARL, "carl"), (ANNA, "anna")] {
        let event = "<event node='urn:xmpp:mucsub:nodes:messages'/>";
        let subscribe = format!("<subscribe xmlns='urn:xmpp:mucsub:0' nick='{nick}'>{event}</subscribe>");
        scenario.sends(client, &format!("<iq type='set' id='s' to='{room}'>{subscribe}</iq>"));
    }
    let is_listed = |scenario: &mut Scenario| {
        scenario.clear();
        exchange(scenario, ANNA, "<iq type='get' id='l'><inbox xmlns='urn:xmpp:inbox:1'/></iq>")
            .contains(room)
    };
    assert!(is_listed(&mut scenario));
    sets(&mut scenario, "pupils", false, &[ANNA]);
    restricts(&mut scenario, "pupils", true);
    scenario
        .sends(CARL, &format!("<message to='{room}' type='groupchat' id='m'><body>Check</body></message>"));
    for is_restricted in [true, false, true] {
        restricts(&mut scenario, "pupils", is_restricted);
        assert_eq!(is_listed(&mut scenario), !is_restricted);
    }
}

#[test]
fn account_that_misses_updates_tells_a_lifting_from_a_new_group_with_the_same_id() {
    for is_lifted in [true, false] {
        let mut scenario = Scenario::new();
        scenario.account("anna@a.example");
        sets(&mut scenario, "pupils", false, &[ANNA]);
        restricts(&mut scenario, "pupils", true);
        scenario.advance_time(20);
        scenario.drops_idle();
        scenario.sets_unloadable(&key(ANNA), "state", true);
        if is_lifted {
            restricts(&mut scenario, "pupils", false);
            sets(&mut scenario, "pupils", false, &[]);
        } else {
            edits(&mut scenario, "pupils", GroupEdit::Delete);
            sets(&mut scenario, "pupils", false, &[ANNA]);
        }
        scenario.sets_unloadable(&key(ANNA), "state", false);
        scenario.advance_time(60);
        scenario.come_online(&[ANNA, CARL]);
        assert_eq!(reaches(&mut scenario, CARL, ANNA), is_lifted);
    }
}

#[test]
fn kept_restriction_is_exported_and_imported() {
    let mut scenario = Scenario::online(&[ANNA, CARL]);
    sets(&mut scenario, "pupils", false, &[ANNA]);
    restricts(&mut scenario, "pupils", true);
    edits(&mut scenario, "pupils", GroupEdit::Delete);
    let (mut pieces, _) = scenario.exports("anna@a.example");
    pieces.retain(|record| matches!(record, TransferRecord::Restricted));
    let batch = ImportBatch { source: "export".to_owned(), pieces, is_last: true, ..ImportBatch::default() };
    scenario.command(BERT, transfer::request(&batch));
    scenario.connects(BERT);
    assert!(!reaches(&mut scenario, CARL, BERT));
    scenario.reloads(BERT);
    assert!(!reaches(&mut scenario, CARL, BERT));
}
