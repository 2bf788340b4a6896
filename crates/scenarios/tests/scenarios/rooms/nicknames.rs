//! Nicknames are prepared like addresses. A client learns if that changes its nickname (XEP-0045 7.2.2, 7.6).

use super::{A, B, C, R, administers, done, join, refused, room};
use stentor_scenarios::Scenario;
use stentor_xml::{Framer, XmlFrame, XmlLimits};
use stentor_xmpp::{Stanza, ns};

/// Sends a stanza as a session on another member does: it is read from the stream, and written for the link.
fn writes(scenario: &mut Scenario, client: &str, xml: &str) {
    let mut framer = Framer::fragments(XmlLimits::CLIENT, ns::CLIENT);
    let mut input = xml.as_bytes();
    let Ok(Some(XmlFrame::Element(raw))) = framer.next(&mut input) else { panic!("{xml}") };
    let bytes = Stanza::from_raw(&raw, ns::CLIENT).unwrap().to_bytes();
    scenario.sends(client, std::str::from_utf8(&bytes).unwrap());
}

#[test]
fn prepared_nickname_has_status_210() {
    let mut scenario = room(&[], &[]);
    let table = [
        (join("Bob \u{2764}\u{FE0F}"), 1),
        (join("Bob \u{2764}\u{FE0F}"), 1),
        (format!("<presence to='{R}/\u{1F469}\u{200D}\u{1F4BB}'/>"), 1),
        (format!("<presence to='{R}/Bob \u{2764}'/>"), 0),
        (join("Bob &amp; Co"), 0),
    ];
    for (presence, count) in table {
        writes(&mut scenario, B, &presence);
        let counts = [B, A].map(|client| scenario.take(client).concat().matches("code='210'").count());
        assert_eq!(counts, [count, 0], "{presence}");
    }
    writes(&mut scenario, B, "<presence to='alice@a.example/x\u{FE0F}'/>");
    scenario.assert_received(A, &[&format!("<presence to='{A}' from='{B}'/>")]);
}

#[test]
fn admin_reserves_a_prepared_nickname_for_one_person() {
    let mut scenario = room(&[], &[]);
    let item = |jid: &str, nick: &str| format!("<item affiliation='member' jid='{jid}' nick='{nick}'/>");
    administers(&mut scenario, A, "set", &item(B, &"x".repeat(1_024)));
    scenario.assert_received(A, &[&refused(A, "bad-request")]);
    administers(&mut scenario, A, "set", &[item(B, "bob"), item(C, "Bob")].concat());
    scenario.assert_received(A, &[&refused(A, "conflict")]);

    administers(&mut scenario, A, "set", &item(B, "Bob \u{2764}\u{FE0F}"));
    scenario.clear();
    scenario.sends(C, &join("Bob \u{2764}\u{FE0F}"));
    scenario.assert_received(C, &["<presence …type='error'…<conflict …"]);
}

#[test]
fn invisible_characters_make_no_new_nickname() {
    let mut scenario = room(&[], &[]);
    scenario.sends(B, &join("ann\u{3164}"));
    scenario.assert_received(B, &["<presence …type='error'…<conflict …"]);
    scenario.sends(B, &join("\u{3164}"));
    scenario.assert_received(B, &["<presence …type='error'…<not-acceptable …"]);
}

#[test]
fn occupant_is_found_by_a_similar_nickname() {
    let mut scenario = room(&[], &[(B, "Bob")]);
    for nick in ["bob", "BOB"] {
        scenario.sends(A, &format!("<message type='chat' to='{R}/{nick}'><body>psst</body></message>"));
        scenario.assert_received(B, &["<message …<body>psst</body>…"]);
    }
    scenario.clear();
    administers(&mut scenario, A, "set", "<item nick='bob' role='none'/>");
    scenario.assert_received(A, &[&done(A), "<presence …/Bob'…code='307'…"]);
}

#[test]
fn address_in_the_room_stands_for_the_occupant() {
    let mut scenario = room(&[], &[(B, "bob")]);
    let ban = |nick: &str| format!("<item affiliation='outcast' jid='{R}/{nick}'/>");
    administers(&mut scenario, A, "set", &ban("nobody"));
    scenario.assert_received(A, &[&refused(A, "item-not-found")]);
    administers(&mut scenario, A, "set", &ban("bob"));
    let got = scenario.take(B).concat();
    assert!(got.contains("code='301'"), "{got}");
}
