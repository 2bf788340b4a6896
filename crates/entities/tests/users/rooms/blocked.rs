//! Rules about senders also hold for what a room sends for them.

use super::{A, B, C, R, administers, configures, join, room};
use crate::Scene;

fn blocks(scene: &mut Scene, client: &str, jid: &str) {
    let block = format!("<block xmlns='urn:xmpp:blocking'><item jid='{jid}'/></block>");
    scene.sends(client, &format!("<iq type='set' id='b'>{block}</iq>"));
    scene.clear();
}

fn invitation(head: &str, invite: &str) -> String {
    let x = "<x xmlns='http://jabber.org/protocol/muc#user'>";
    format!("<message {head}>{x}<invite {invite}><reason>come</reason></invite></x></message>")
}

/// Bob gets nothing. Carol gets the text, and no internal element.
fn only_carol_gets(scene: &mut Scene, text: &str) {
    let [bob, carol] = [B, C].map(|client| scene.take(client).concat());
    assert!(!bob.contains(text), "{bob}");
    assert!(carol.contains(text) && !carol.contains("urn:stentor"), "{carol}");
}

#[test]
fn invitation_of_blocked_person_is_refused() {
    for whois in ["anyone", "moderators"] {
        let mut scene = room(&[("whois", whois)], &[]);
        blocks(&mut scene, B, "alice@a.example");
        for to in ["bob@b.example", "carol@a.example"] {
            scene.sends(A, &invitation(&format!("to='{R}'"), &format!("to='{to}'")));
        }
        only_carol_gets(&mut scene, "come");
        scene.gets(A, &["<message …type='error'…"]);
    }
}

#[test]
fn remote_rooms_invitation_of_blocked_person_is_dropped() {
    let mut scene = Scene::federated(&[B, C]);
    blocks(&mut scene, B, "tybalt@there.example");
    for to in ["bob@b.example", "carol@a.example"] {
        let head = format!("from='den@rooms.there.example' to='{to}'");
        scene.arrives(&invitation(&head, "from='tybalt@there.example/x'"));
    }
    only_carol_gets(&mut scene, "come");
}

#[test]
fn blocked_person_cannot_whisper_or_mention() {
    let mut scene = room(&[("whois", "anyone")], &[]);
    blocks(&mut scene, B, "alice@a.example");
    for person in ["bob@b.example", "carol@a.example"] {
        administers(&mut scene, A, "set", &format!("<item jid='{person}' affiliation='member'/>"));
        let mention = format!("<reference xmlns='urn:xmpp:reference:0' type='mention' uri='xmpp:{person}'/>");
        scene.sends(A, &format!("<message to='{R}' type='groupchat'><body>look</body>{mention}</message>"));
    }
    only_carol_gets(&mut scene, "look");
    for (client, nick) in [(B, "bob"), (C, "carol")] {
        scene.sends(client, &join(nick));
        scene.sends(A, &format!("<message to='{R}/{nick}' type='chat'><body>psst</body></message>"));
    }
    only_carol_gets(&mut scene, "psst");
}

#[test]
fn unwanted_stranger_cannot_invite_through_a_room() {
    let mut scene = Scene::federated(&[]);
    scene.hosts_mut().federation.as_mut().unwrap().takes_strangers = false;
    scene.come_online(&[A, B]);
    scene.sends(A, &join("ann"));
    configures(&mut scene, A, &[]);
    let from = "from='tybalt@there.example/x'";
    scene.arrives(&join("tybalt").replace("<presence ", &format!("<presence {from} ")));
    scene.arrives(&invitation(&format!("{from} to='{R}'"), "to='bob@b.example'"));
    scene.gets(B, &[]);
    scene.sends(A, &invitation(&format!("to='{R}'"), "to='bob@b.example'"));
    scene.gets(B, &["<message …come…"]);
}
