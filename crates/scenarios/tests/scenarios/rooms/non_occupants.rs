//! The information and the actions that are available to people outside a room.

use super::{A, B, C, R, administers, configures, discovers_room, join, room};
use stentor_scenarios::Scenario;

fn has(scenario: &mut Scenario, client: &str, request: &str, part: &str) -> bool {
    scenario.sends(client, request);
    scenario.take(client).concat().contains(part)
}

#[test]
fn another_server_cannot_lift_its_bans() {
    let mut scenario = Scenario::federated(&[A]);
    scenario.sends(A, &join("ann"));
    configures(&mut scenario, A, &[]);
    let banned = ["troll@there.example", "there.example"];
    for jid in banned {
        administers(&mut scenario, A, "set", &format!("<item jid='{jid}' affiliation='outcast'/>"));
        let removed = "<removed xmlns='urn:stentor:rooms:1'/>";
        scenario.arrives(&format!("<message from='{jid}' to='{R}'>{removed}</message>"));
    }
    scenario.clear();
    administers(&mut scenario, A, "get", "<item affiliation='outcast'/>");
    let list = scenario.take(A).concat();
    assert!(banned.iter().all(|jid| list.contains(&format!("jid='{jid}'"))), "{list}");
}

#[test]
fn only_readers_see_subject_and_picture() {
    let card = "<vCard xmlns='vcard-temp'><PHOTO><TYPE>image/png</TYPE><BINVAL>AAAA</BINVAL></PHOTO></vCard>";
    let card_request = format!("<iq type='get' id='v' to='{R}'><vCard xmlns='vcard-temp'/></iq>");
    let password = [("passwordprotectedroom", "1"), ("roomsecret", "sesame"), ("publicroom", "0")];
    // The configuration, and whether a non-occupant sees the subject and the picture.
    let table: [(&[_], _, _); 4] = [
        (&[("publicroom", "0")], true, true),
        (&[("membersonly", "1"), ("publicroom", "1")], false, true),
        (&[("membersonly", "1"), ("publicroom", "0")], false, false),
        (&password, false, false),
    ];
    for (config, subject, picture) in table {
        let mut scenario = room(config, &[]);
        scenario.sends(A, &format!("<message to='{R}' type='groupchat'><subject>4711</subject></message>"));
        scenario.sends(A, &format!("<iq type='set' id='v' to='{R}'>{card}</iq>"));
        administers(&mut scenario, A, "set", "<item jid='carol@a.example' affiliation='outcast'/>");
        scenario.clear();
        for (client, expected) in [(A, (true, true)), (B, (subject, picture)), (C, (false, false))] {
            let subject = has(&mut scenario, client, &discovers_room(), ">4711<");
            let picture = has(&mut scenario, client, &card_request, "AAAA");
            assert_eq!((subject, picture), expected, "{client} with {config:?}");
            assert_eq!(has(&mut scenario, client, &discovers_room(), "avatarhash"), picture);
        }
    }
}

#[test]
fn registration_needs_the_password() {
    let mut scenario = room(&[("passwordprotectedroom", "1"), ("roomsecret", "sesame")], &[]);
    let registers = format!(
        "<iq type='set' id='r' to='{R}'><query xmlns='jabber:iq:register'><x xmlns='jabber:x:data' type='submit'>\
         <field var='muc#register_roomnick'><value>bob</value></field></x></query></iq>"
    );
    assert!(has(&mut scenario, B, &registers, "<not-allowed "));
    scenario.sends(B, &join("bob").replace("muc'/>", "muc'><password>sesame</password></x>"));
    assert!(has(&mut scenario, B, &registers, "type='result' id='r'"));
}
