//! Occupants: entering, nicknames, several clients of one person, and clients that have gone.

use super::{A, B, C, R, entered, join, room, said, says};
use stentor_scenarios::Scenario;

const A2: &str = "alice@a.example/y";

#[test]
fn rejected_join_names_the_reason() {
    let mut scenario = room(&[], &[]);
    let mut check = |client: &str, nick: &str, kind: &str, condition: &str| {
        scenario.sends(client, &join(nick));
        let error = format!("<presence …type='error'><error type='{kind}'><{condition} …");
        scenario.assert_received(client, &[&error]);
    };
    check(B, "ann", "cancel", "conflict");
    check(B, "\u{3000}", "cancel", "not-acceptable");
    scenario.sends(B, &format!("<presence to='{R}'><x xmlns='http://jabber.org/protocol/muc'/></presence>"));
    scenario.assert_received(B, &["<presence …<error type='modify'><jid-malformed …"]);
    // 7.2.18: the client wrongly assumes that it is in the room.
    scenario.sends(B, &format!("<presence to='{R}/bob'/>"));
    scenario.assert_received(
        B,
        &["<presence …type='unavailable'>…code='110'/><status code='307'/><status code='333'/></x>…"],
    );
    let options = [("membersonly", "1"), ("passwordprotectedroom", "1"), ("roomsecret", "open")];
    for (count, condition) in [(1, "registration-required"), (3, "registration-required")] {
        super::configures(&mut scenario, A, &options[..count]);
        scenario.sends(B, &join("bob"));
        scenario.assert_received(B, &[&format!("<presence …type='error'><error type='auth'><{condition} …")]);
    }
    super::configures(&mut scenario, A, &[("membersonly", "0")]);
    scenario.sends(B, &join("bob"));
    scenario.assert_received(B, &["<presence …type='error'><error type='auth'><not-authorized …"]);
    let x = "<x xmlns='http://jabber.org/protocol/muc'><password>open</password></x>";
    scenario.sends(B, &format!("<presence to='{R}/bob'>{x}</presence>"));
    assert_eq!(scenario.take(B).len(), 3);
}

#[test]
fn clients_of_one_person_share_a_nickname() {
    let mut scenario = room(&[], &[(B, "bob")]);
    scenario.come_online(&[A2]);
    scenario.sends(A2, &join("ann"));
    assert_eq!(scenario.take(A2).len(), 3, "bob, itself, the subject");
    scenario.clear();
    scenario.sends(B, &says("1"));
    scenario.assert_received(A, &[&said(A, "bob", "1")]);
    scenario.assert_received(A2, &[&said(A2, "bob", "1")]);
    scenario.clear();
    // One of Alice's clients leaves. For the others, `ann` stays in the room.
    scenario.sends(A, &format!("<presence type='unavailable' to='{R}/ann'/>"));
    scenario.assert_received(A, &["<presence …type='unavailable'>…<status code='110'/></x>…"]);
    scenario.assert_received(B, &["<presence to='bob@b.example/x' from='coven@rooms.a.example/ann'>…"]);
    scenario.closes(A2);
    scenario.assert_received(
        B,
        &["<presence …from='coven@rooms.a.example/ann' type='unavailable'>…role='none'/>…"],
    );
}

/// XEP-0191: a person who blocks an occupant no longer sees him, and stays in the room.
#[test]
fn user_who_blocks_an_occupant_stays_in_room() {
    let mut scenario = room(&[], &[(B, "bob")]);
    let block = format!("<block xmlns='urn:xmpp:blocking'><item jid='{R}/bob'/></block>");
    scenario.sends(A, &format!("<iq type='set' id='b'>{block}</iq>"));
    scenario.clear();
    scenario.sends(B, &says("1"));
    let typing = "<composing xmlns='http://jabber.org/protocol/chatstates'/>";
    scenario.sends(B, &format!("<message to='{R}/ann' type='chat'>{typing}</message>"));
    scenario.assert_received(A, &[]);
    scenario.assert_received(B, &[&said(B, "bob", "1")]);
    scenario.sends(A, &says("2"));
    scenario.assert_received(A, &[&said(A, "ann", "2")]);
}

#[test]
fn user_who_blocks_a_room_leaves_it() {
    let mut scenario = room(&[], &[(B, "bob")]);
    let block = format!("<block xmlns='urn:xmpp:blocking'><item jid='{R}'/></block>");
    scenario.sends(B, &format!("<iq type='set' id='b'>{block}</iq>"));
    scenario.assert_received(A, &["<presence …from='coven@rooms.a.example/bob' type='unavailable'>…"]);
}

#[test]
fn everybody_sees_a_changed_nickname() {
    let mut scenario = room(&[], &[(B, "bob")]);
    scenario.sends(B, &format!("<presence to='{R}/rob'/>"));
    scenario.assert_received(
        B,
        &[
            "<presence …from='coven@rooms.a.example/bob' type='unavailable'>…nick='rob'/>\
             <status code='110'/><status code='303'/></x>…",
            "<presence …from='coven@rooms.a.example/rob'>…<status code='110'/></x>…",
        ],
    );
    scenario.assert_received(
        A,
        &[
            "<presence …from='coven@rooms.a.example/bob' type='unavailable'>…nick='rob'/><status code='303'/></x>…",
            "<presence …from='coven@rooms.a.example/rob'>…",
        ],
    );
    scenario.sends(B, &format!("<presence to='{R}/ann'/>"));
    scenario.assert_received(B, &["<presence …type='error'>…<conflict …"]);
}

/// 17.3: a client that is not sure about its state enters again.
#[test]
fn client_that_enters_again_gets_full_state() {
    let mut scenario = room(&[], &[(B, "bob")]);
    scenario.sends(A, &says("1"));
    scenario.clear();
    scenario.sends(B, &join("bob"));
    let got = scenario.take(B);
    assert_eq!(got.len(), 4, "ann, itself, the history, the subject: {got:#?}");
    assert!(got[1].contains("code='110'") && got[2].contains("<body>1<"), "{got:#?}");
    scenario.assert_received(A, &[]);
}

/// 16.1.2: a client is removed from the room when a message to it cannot be delivered.
#[test]
fn unreachable_occupant_is_removed() {
    let mut scenario = room(&[], &[(B, "bob"), (C, "carol")]);
    scenario.forgets("carol@a.example");
    scenario.sends(A, &says("1"));
    scenario.assert_received(
        A,
        &[&said(A, "ann", "1"), "<presence …/carol' type='unavailable'>…<status code='333'/></x>…"],
    );
    scenario.assert_received(
        B,
        &[&said(B, "ann", "1"), "<presence …/carol' type='unavailable'>…<status code='333'/></x>…"],
    );
}

/// The room's process dies. No occupant has to enter again. A client that left in the meantime is removed.
#[test]
fn occupants_survive_a_crash_of_the_room() {
    let mut scenario = room(&[], &[(B, "bob"), (C, "carol")]);
    scenario.room_dies(R);
    scenario.forgets("carol@a.example");
    scenario.sends(B, &says("1"));
    let of_carol = "<presence …/carol' type='unavailable'>…";
    for client in [A, B] {
        let got = scenario.take(client);
        assert!(got.iter().any(|got| got.contains("<body>1<")), "{got:#?}");
        assert!(got.iter().any(|got| got.contains("/carol' type='unavailable'")), "{of_carol}: {got:#?}");
        assert!(!got.iter().any(|got| got.contains("/ann' type='unavailable'")), "{got:#?}");
    }
    // A client that enters now gets the presence of the two others and its own.
    scenario.come_online(&[C]);
    entered(&mut scenario, &[]);
    scenario.sends(C, &join("carol"));
    assert_eq!(scenario.take(C).iter().filter(|got| got.starts_with("<presence")).count(), 3);
}

/// The link between members was full, or the slot of the receiver was moving.
#[test]
fn rejected_presence_is_resent() {
    let mut scenario = room(&[], &[(B, "bob")]);
    let condition = "<resource-constraint xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/>";
    for nick in ["ann", "carol"] {
        let error = format!("<error type='wait'>{condition}</error>");
        scenario.sends(B, &format!("<presence type='error' to='{R}/{nick}'>{error}</presence>"));
    }
    scenario.advance_time(3);
    scenario.assert_received(
        B,
        &[
            "<presence to='bob@b.example/x' from='coven@rooms.a.example/ann'>…",
            "<presence to='bob@b.example/x' from='coven@rooms.a.example/carol' type='unavailable'>…role='none'/>…",
        ],
    );
}

/// XEP-0410.
#[test]
fn self_ping_reports_whether_client_is_in_room() {
    let mut scenario = room(&[], &[(B, "bob")]);
    let ping =
        |nick: &str| format!("<iq type='get' id='p' to='{R}/{nick}'><ping xmlns='urn:xmpp:ping'/></iq>");
    scenario.sends(B, &ping("bob"));
    scenario.assert_received(
        B,
        &["<iq to='bob@b.example/x' from='coven@rooms.a.example/bob' type='result' id='p'/>"],
    );
    scenario.room_dies(R);
    scenario.sends(B, &ping("bob"));
    scenario.assert_received(
        B,
        &["<iq to='bob@b.example/x' from='coven@rooms.a.example/bob' type='result' id='p'/>"],
    );
    scenario.sends(C, &ping("carol"));
    scenario.assert_received(C, &["<iq …type='error' id='p'><error type='modify'><not-acceptable …"]);
}

/// XEP-0421: a person has the same id in presence, messages and history, at each visit.
#[test]
fn occupant_ids_stay_the_same_at_each_visit() {
    let mut scenario = room(&[], &[(B, "bob")]);
    let id = |text: &str| {
        let (_, rest) = text.split_once("occupant-id:0' id='").expect(text);
        rest.split('\'').next().expect(text).to_owned()
    };
    let forged = "<occupant-id xmlns='urn:xmpp:occupant-id:0' id='forged'/>";
    scenario
        .sends(B, &format!("<message to='{R}' type='groupchat'><body>1</body>{forged}{forged}</message>"));
    let live = scenario.take(A).pop().expect("the message");
    assert_eq!(live.matches("<occupant-id").count(), 1, "{live}");
    scenario.restarts();
    scenario.come_online(&[A, B, C]);
    scenario.sends(A, &join("ann"));
    let history = scenario.take(A).into_iter().find(|got| got.contains("<body>1<")).expect("history");
    scenario.sends(B, &join("rob"));
    let presence = scenario.take(A).pop().expect("presence");
    assert_eq!([id(&history), id(&presence)], [id(&live), id(&live)]);
}

/// A phone that sleeps stays in the room. When its resumption time expires, only this client is removed.
#[test]
fn a_sleeping_client_stays_in_the_room() {
    let mut scenario = room(&[], &[(B, "bob")]);
    scenario.come_online(&[A2]);
    scenario.enables_sm(A2, true);
    entered(&mut scenario, &[(A2, "ann")]);
    scenario.loses_connection(A2);
    scenario.advance_time(300);
    scenario.sends(B, &says("1"));
    scenario.assert_received(B, &[&said(B, "bob", "1")]);
    scenario.assert_received(A, &[&said(A, "bob", "1")]);
    scenario.advance_time(600);
    // The other client of the same person is still there.
    scenario.assert_received(B, &["<presence to='bob@b.example/x' from='coven@rooms.a.example/ann'>…"]);
    scenario.sends(B, &says("2"));
    scenario.clear();
    scenario.sends(A, &says("3"));
    scenario.assert_received(B, &[&said(B, "ann", "3")]);
}

/// Two messages with the same id are two messages.
#[test]
fn messages_with_equal_ids_are_both_delivered() {
    let mut scenario = room(&[], &[(B, "bob")]);
    for _ in 0..2 {
        scenario.sends(A, &says("again"));
        scenario.assert_received(B, &[&said(B, "ann", "again")]);
    }
}

/// A client that changes its nickname gets a confirmation, even if another client of the same person keeps the
/// old one.
#[test]
fn one_client_of_several_changes_its_nickname() {
    let mut scenario = room(&[], &[(B, "bob")]);
    scenario.come_online(&[A2]);
    entered(&mut scenario, &[(A2, "ann")]);
    // A nickname may contain any character that an address may contain.
    scenario.sends(A2, &format!("<presence to='{R}/Ann \u{1fad6}'/>"));
    let is_confirmed = |scenario: &mut Scenario, nick: &str| {
        let is_own = |got: &String| got.contains(&format!("/{nick}'><x")) && got.contains("code='110'");
        scenario.take(A2).iter().any(is_own)
    };
    assert!(is_confirmed(&mut scenario, "Ann \u{1fad6}"));
    let got = scenario.take(B);
    assert!(!got.iter().any(|got| got.contains("unavailable")), "ann is still there: {got:#?}");
    scenario.sends(B, &says("1"));
    assert!([A, A2].into_iter().all(|client| scenario.take(client).concat().contains("<body>1<")));
    // The client returns to the nickname that the other client has.
    scenario.sends(A2, &format!("<presence to='{R}/ann'/>"));
    assert!(is_confirmed(&mut scenario, "ann"));
    assert!(scenario.take(B).concat().contains("/Ann \u{1fad6}' type='unavailable'"));
}

/// 7.2.9: further clients of an occupant may enter a full room.
#[test]
fn full_room_admits_further_clients_of_occupants() {
    let mut scenario = room(&[("maxusers", "2")], &[(B, "bob")]);
    scenario.sends(C, &join("carol"));
    scenario.assert_received(C, &["<presence …type='error'><error type='wait'><service-unavailable …"]);
    let phone = "bob@b.example/phone";
    scenario.come_online(&[phone]);
    scenario.sends(phone, &join("bob"));
    let got = scenario.take(phone).concat();
    assert!(got.contains("<status code='110'/>") && !got.contains("type='error'"), "{got}");
}

/// An entering client gets the others' presence, its own, the history, and the subject, in this order. The
/// subject has the time when it was set. An empty subject means that it was removed.
#[test]
fn the_subject_ends_the_history() {
    let mut scenario = room(&[], &[(B, "bob")]);
    let sets = |subject: &str| format!("<message type='groupchat' id='s' to='{R}'>{subject}</message>");
    scenario.sends(B, &sets("<subject>Fire!</subject>"));
    scenario.assert_received(B, &["<message …type='error' id='s'>…<forbidden …"]);
    for subject in ["<subject>Fire!</subject>", "<subject/>"] {
        scenario.sends(A, &sets(subject));
        scenario.assert_received(B, &[&format!("<message …/ann' type='groupchat' id='s'>{subject}…")]);
        scenario.sends(A, &says("1"));
        scenario.room_dies(R);
        scenario.sends(C, &join("carol"));
        let got = scenario.take(C);
        let last = got.last().expect("the subject");
        assert!(
            last.contains(subject)
                && last.contains("<delay ")
                && last.contains("from='coven@rooms.a.example'")
        );
        assert!(got[got.len() - 2].contains("<body>1<"), "{got:#?}");
        scenario.sends(C, &format!("<presence type='unavailable' to='{R}/carol'/>"));
        scenario.clear();
    }
}

/// A client that requests another person's nickname is rejected at once. If the room is configured so, it gets a
/// similar nickname instead.
#[test]
fn nickname_conflict_can_assign_a_similar_one() {
    let mut scenario = room(&[], &[(B, "bob")]);
    scenario.sends(C, &join("bob"));
    scenario.assert_received(C, &["<presence …type='error'>…<conflict …"]);
    super::configures(&mut scenario, A, &[("findnickname", "1")]);
    scenario.clear();
    scenario.sends(C, &join("bob"));
    let got = scenario.take(C);
    assert!(
        got[2].contains("/bob 2'>") && got[2].contains("<status code='110'/><status code='210'/>"),
        "{got:#?}"
    );
    scenario.sends(C, &says("1"));
    scenario.assert_received(C, &[&said(C, "bob 2", "1")]);
}

/// RFC 8266: nobody can have a nickname that others would confuse with somebody else's. The person's own clients can.
#[test]
fn similar_nicknames_belong_to_one_person() {
    let mut scenario = room(&[], &[(B, "Bob \u{1fad6}")]);
    scenario.come_online(&[A2]);
    for (own, other) in
        [("Ann", "ann"), ("\u{ff21}nn", "Ann"), ("a  nn", "A nn"), ("Ann", "\u{ff21}\u{ff2e}N")]
    {
        scenario.sends(A, &format!("<presence to='{R}/{own}'/>"));
        scenario.clear();
        scenario.sends(C, &join(other));
        scenario.assert_received(C, &["<presence …type='error'>…<conflict …"]);
        scenario.sends(A2, &join(other));
        let got = scenario.take(A2).concat();
        assert!(got.contains(&format!("from='{R}/{other}'")) && got.contains("code='110'"), "{other}: {got}");
        scenario.sends(A2, &format!("<presence type='unavailable' to='{R}/{other}'/>"));
    }
    scenario.sends(A, &format!("<presence type='unavailable' to='{R}/Ann'/>"));
    scenario.clear();
    scenario.sends(C, &join("ANN"));
    assert!(scenario.take(C).concat().contains("code='110'"), "nobody has it any more");
    // A reserved nickname protects similar ones too.
    super::administers(
        &mut scenario,
        A,
        "set",
        "<item affiliation='member' nick='Zo\u{eb}' jid='alice@a.example'/>",
    );
    super::administers(
        &mut scenario,
        A,
        "set",
        "<item affiliation='member' nick='Zo\u{eb}' jid='bob@b.example'/>",
    );
    scenario.clear();
    scenario.sends(C, &format!("<presence to='{R}/ZOE\u{308}'/>"));
    scenario.assert_received(C, &["<presence …type='error'>…<conflict …"]);
}
