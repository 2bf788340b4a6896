//! A host with `direct_chats = false`: people meet only in rooms.

use super::{A, C, R, join, said, says};
use stentor_scenarios::Scenario;

const CAROL: &str = "carol@a.example";

fn sets_direct_chats(scenario: &mut Scenario, has_direct_chats: bool) {
    scenario.changes_profile(|profile| profile.has_direct_chats = has_direct_chats);
    scenario.reconfigures();
}

/// Alice and Carol are in a room.
fn in_room() -> Scenario {
    let mut scenario = Scenario::online(&[A, C]);
    sets_direct_chats(&mut scenario, false);
    scenario.sends(A, &join("Alice"));
    scenario.sends(A, &says("welcome"));
    scenario.sends(C, &join("Carol"));
    scenario.clear();
    scenario
}

#[test]
fn each_way_to_one_person_is_refused_until_direct_chats_are_on() {
    let call = "<jingle xmlns='urn:xmpp:jingle:1' action='session-initiate' sid='s'/>";
    let invitation = format!("<x xmlns='http://jabber.org/protocol/muc#user'><invite to='{CAROL}'/></x>");
    let ways = [
        format!("<message to='{CAROL}' type='chat' id='1'><body>hello</body></message>"),
        format!("<message to='{C}' type='groupchat' id='1'><body>hello</body></message>"),
        format!("<message to='{C}' type='headline' id='1'><body>hello</body></message>"),
        format!("<message to='{R}/Carol' type='chat' id='1'><body>hello</body></message>"),
        format!("<message to='{R}' id='1'>{invitation}</message>"),
        format!("<presence to='{CAROL}' type='subscribe' id='1'/>"),
        format!("<presence to='{C}' id='1'><status>hello</status></presence>"),
        format!("<iq to='{C}' type='set' id='1'>{call}</iq>"),
        format!("<iq to='{R}/Carol' type='set' id='1'>{call}</iq>"),
        format!("<iq to='{C}' type='get' id='1'><data xmlns='urn:example'>hello</data></iq>"),
        format!("<iq to='{C}' type='get' id='1'><data xmlns='urn:example' text='hello'/></iq>"),
        format!("<iq to='{R}/Carol' type='get' id='1'><ping xmlns='urn:xmpp:ping'><hello/></ping></iq>"),
    ];
    for stanza in ways {
        let mut scenario = in_room();
        scenario.sends(A, &stanza);
        scenario.assert_received(A, &["<…type='error'…<forbidden …Your account can write only in rooms.…"]);
        scenario.assert_received(C, &[]);
        sets_direct_chats(&mut scenario, true);
        scenario.sends(A, &stanza.replace("id='1'", "id='2'"));
        assert_ne!(scenario.take(C), [""; 0], "{stanza}");
    }
}

#[test]
fn text_that_would_bypass_the_archive_is_refused() {
    for hint in ["no-store", "no-permanent-store"] {
        let mut scenario = in_room();
        let hint = format!("</body><{hint} xmlns='urn:xmpp:hints'/>");
        scenario.sends(A, &says("secret").replace("</body>", &hint));
        scenario.assert_received(A, &["<message …type='error'…<forbidden …does not archive…"]);
        scenario.assert_received(C, &[]);
    }
}

#[test]
fn rooms_markers_and_own_devices_still_work() {
    let mut scenario = in_room();
    scenario.sends(A, &says("hello"));
    scenario.assert_received(C, &[&said(C, "Alice", "hello")]);
    scenario.clear();
    let marker = "<displayed xmlns='urn:xmpp:chat-markers:0' id='1'/>";
    scenario.sends(A, &format!("<message to='{CAROL}' type='chat' id='2'>{marker}</message>"));
    scenario.assert_received(C, &["<message …<displayed …"]);
    scenario.sends(A, "<message to='alice@a.example' type='chat' id='3'><body>a note</body></message>");
    scenario.assert_received(A, &["<message …<body>a note</body>…"]);
}

#[test]
fn empty_query_passes_and_gets_one_response() {
    for to in [C.to_owned(), format!("{R}/Carol")] {
        let mut scenario = in_room();
        let query = "<query xmlns='http://jabber.org/protocol/disco#info' node='caps'";
        scenario.sends(A, &format!("<iq to='{to}' type='get' id='1'>{query}/></iq>"));
        let request = stentor_xmpp::Stanza::parse(&scenario.take(C).concat()).unwrap();
        let head = format!("to='{}' id='{}'", request.from().unwrap(), request.id().unwrap());
        scenario.sends(C, &format!("<iq {head} type='result'>{query}><feature var='first'/></query></iq>"));
        scenario.assert_received(A, &["<iq …type='result'…var='first'…"]);
        scenario.sends(C, &format!("<iq {head} type='result'><data xmlns='urn:example'>hello</data></iq>"));
        scenario.sends(C, &format!("<iq {head} type='error'><error type='cancel'>hello</error></iq>"));
        scenario.assert_received(A, &[]);
    }
}

#[test]
fn response_passes_once_after_a_takeover() {
    let mut scenario = Scenario::clustered(&[A, C]);
    sets_direct_chats(&mut scenario, false);
    let query = "<query xmlns='http://jabber.org/protocol/disco#info'";
    scenario.sends(A, &format!("<iq to='{C}' type='get' id='1'>{query}/></iq>"));
    scenario.moves(CAROL);
    scenario.attaches(C);
    scenario.gathered(CAROL);
    scenario.clear();
    let response = format!("<iq to='{A}' id='1' type='result'>{query}><feature var='first'/></query></iq>");
    scenario.sends(C, &response);
    scenario.assert_received(A, &["<iq …type='result'…var='first'…"]);
    scenario.sends(C, &response);
    scenario.assert_received(A, &[]);
}
