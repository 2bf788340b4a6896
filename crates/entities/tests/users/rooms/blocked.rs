//! Rules about senders also apply to the stanzas that a room sends on their behalf.

use super::{A, B, C, R, administers, configures, join, room};
use crate::Scenario;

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
    let mut scenario = room(&[("whois", "anyone")], &[]);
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
