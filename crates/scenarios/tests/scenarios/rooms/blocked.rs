//! Rules about senders also apply to the stanzas that a room sends on their behalf.

use super::subscribers::{request, texts};
use super::{A, B, C, R, administers, configures, join, room, says};
use stentor_scenarios::Scenario;

fn blocks(scenario: &mut Scenario, client: &str, jid: &str) {
    let block = format!("<block xmlns='urn:xmpp:blocking'><item jid='{jid}'/></block>");
    scenario.sends(client, &format!("<iq type='set' id='b'>{block}</iq>"));
    scenario.clear();
}

fn invitation(head: &str, invite: &str) -> String {
    let x = "<x xmlns='http://jabber.org/protocol/muc#user'>";
    format!("<message {head}>{x}<invite {invite}><reason>come</reason></invite></x></message>")
}

/// Bob gets nothing. Carol gets the text, and no internal element.
fn only_carol_gets(scenario: &mut Scenario, text: &str) {
    let [bob, carol] = [B, C].map(|client| scenario.take(client).concat());
    assert!(!bob.contains(text), "{bob}");
    assert!(carol.contains(text) && !carol.contains("urn:stentor"), "{carol}");
}

#[test]
fn invitation_of_blocked_person_is_refused() {
    for whois in ["anyone", "moderators"] {
        let mut scenario = room(&[("whois", whois)], &[]);
        blocks(&mut scenario, B, "alice@a.example");
        for to in ["bob@b.example", "carol@a.example"] {
            scenario.sends(A, &invitation(&format!("to='{R}'"), &format!("to='{to}'")));
        }
        only_carol_gets(&mut scenario, "come");
        scenario.assert_received(A, &["<message …type='error'…"]);
    }
}

#[test]
fn blocked_person_cannot_subscribe_or_add_somebody() {
    type Action = fn(&mut Scenario, &str);
    fn adds(scenario: &mut Scenario, person: &str) {
        administers(scenario, A, "set", &format!("<item jid='{person}' affiliation='member'/>"));
    }
    let cases: [(&[(&str, &str)], Action); 5] = [
        (&[], |scenario, person| {
            scenario.sends(A, &request(&format!("nick='{person}' jid='{person}'"), &["messages"]))
        }),
        (&[("membersonly", "1")], adds),
        (&[], adds),
        (&[("subscribemembers", "1")], adds),
        (&[], |scenario, person| {
            configures(scenario, A, &[("subscribemembers", "0")]);
            adds(scenario, person);
            configures(scenario, A, &[("subscribemembers", "1")]);
        }),
    ];
    for (config, action) in cases {
        let mut scenario = room(config, &[]);
        blocks(&mut scenario, B, "alice@a.example");
        action(&mut scenario, "bob@b.example");
        action(&mut scenario, "carol@a.example");
        scenario.sends(A, &says("insult"));
        scenario.sends(A, &format!("<iq type='set' id='d' to='{R}'><query xmlns='http://jabber.org/protocol/muc#owner'><destroy/></query></iq>"));
        scenario.advance_time(30);
        scenario.assert_received(B, &[]);
        let carol = scenario.take(C).concat();
        assert!(carol.contains("was destroyed") && !carol.contains("urn:stentor"), "{config:?}: {carol}");
    }
}

#[test]
fn blocked_creator_cannot_subscribe_members_by_letting_the_room_unlock() {
    let mut scenario = Scenario::online(&[A, B, C]);
    let mut rules = stentor_entity_core::HostRules::empty("a.example");
    rules.room_defaults.insert("subscribemembers".to_owned(), "1".to_owned());
    scenario.hosts_mut().domains.set_rules(&rules);
    blocks(&mut scenario, B, "alice@a.example");
    scenario.sends(A, &join("ann"));
    for person in ["bob@b.example", "carol@a.example"] {
        administers(&mut scenario, A, "set", &format!("<item jid='{person}' affiliation='member'/>"));
    }
    scenario.advance_time(121);
    scenario.sends(A, &says("1"));
    assert_eq!([B, C].map(|client| texts(&mut scenario, client)), ["", "[1]"]);
}

#[test]
fn remote_rooms_invitation_of_blocked_person_is_dropped() {
    let mut scenario = Scenario::federated(&[B, C]);
    blocks(&mut scenario, B, "tybalt@there.example");
    for to in ["bob@b.example", "carol@a.example"] {
        let head = format!("from='den@rooms.there.example' to='{to}'");
        scenario.arrives(&invitation(&head, "from='tybalt@there.example/x'"));
    }
    only_carol_gets(&mut scenario, "come");
}

#[test]
fn blocked_person_cannot_send_private_message_or_mention() {
    for whois in ["anyone", "moderators"] {
        check_private_message_and_mention(room(&[("whois", whois)], &[]));
    }
}

fn check_private_message_and_mention(mut scenario: Scenario) {
    blocks(&mut scenario, B, "alice@a.example");
    for person in ["bob@b.example", "carol@a.example"] {
        administers(&mut scenario, A, "set", &format!("<item jid='{person}' affiliation='member'/>"));
        let mention = format!("<reference xmlns='urn:xmpp:reference:0' type='mention' uri='xmpp:{person}'/>");
        scenario
            .sends(A, &format!("<message to='{R}' type='groupchat'><body>look</body>{mention}</message>"));
    }
    only_carol_gets(&mut scenario, "look");
    for (client, nick) in [(B, "bob"), (C, "carol")] {
        scenario.sends(client, &join(nick));
        scenario.sends(A, &format!("<message to='{R}/{nick}' type='chat'><body>psst</body></message>"));
    }
    only_carol_gets(&mut scenario, "psst");
}

#[test]
fn rejected_non_contact_cannot_invite_through_a_room() {
    let mut scenario = Scenario::federated(&[]);
    scenario.hosts_mut().federation.as_mut().unwrap().accepts_non_contacts = false;
    scenario.come_online(&[A, B]);
    scenario.sends(A, &join("ann"));
    configures(&mut scenario, A, &[]);
    let from = "from='tybalt@there.example/x'";
    scenario.arrives(&join("tybalt").replace("<presence ", &format!("<presence {from} ")));
    scenario.arrives(&invitation(&format!("{from} to='{R}'"), "to='bob@b.example'"));
    scenario.assert_received(B, &[]);
    scenario.sends(A, &invitation(&format!("to='{R}'"), "to='bob@b.example'"));
    scenario.assert_received(B, &["<message …come…"]);
}

#[test]
fn blocked_person_cannot_call_through_a_room() {
    let mut scenario = room(&[], &[(B, "bob"), (C, "carol")]);
    blocks(&mut scenario, B, "alice@a.example");
    for nick in ["bob", "carol"] {
        let call = "<jingle xmlns='urn:xmpp:jingle:1' action='session-initiate' sid='ring'/>";
        scenario.sends(A, &format!("<iq type='set' id='j' to='{R}/{nick}'>{call}</iq>"));
    }
    only_carol_gets(&mut scenario, "ring");
    scenario.assert_received(A, &["<iq …/bob' type='error' id='j'>…<service-unavailable …"]);
}
