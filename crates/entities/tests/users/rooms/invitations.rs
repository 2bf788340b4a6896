//! Mediated invitations (XEP-0045 7.8.2): their ids, and recipients who refuse strangers.

use super::{A, B, C, R, configures, join, room};
use crate::Scene;

fn mediated(addresses: &str, id: &str, content: &str) -> String {
    format!(
        "<message {addresses} id='{id}'><x xmlns='http://jabber.org/protocol/muc#user'>{content}</x></message>"
    )
}

#[test]
fn invitation_and_decline_keep_their_ids() {
    let (mut scene, to) = (room(&[], &[]), format!("to='{R}'"));
    scene.sends(A, &mediated(&to, "inv1", "<invite to='bob@b.example'/>"));
    scene.gets(B, &["<message …id='inv1'>…<invite …"]);
    scene.sends(B, &mediated(&to, "no1", &format!("<decline to='{R}/ann'/>")));
    scene.gets(A, &["<message …id='no1'>…<decline …"]);
}

#[test]
fn decline_beside_an_invitation_is_refused() {
    let mut scene = room(&[], &[(B, "bob")]);
    let both = format!("<invite to='carol@a.example'/><decline to='{R}/ann'/>");
    scene.sends(B, &mediated(&format!("to='{R}'"), "1", &both));
    scene.gets(B, &["<message …<bad-request …"]);
    scene.gets(C, &[]);
}

#[test]
fn contact_invites_through_a_room_of_his_server() {
    let mut scene = Scene::federated(&[]);
    scene.hosts_mut().federation.as_mut().unwrap().takes_strangers = false;
    scene.come_online(&[A]);
    scene.sends(A, "<presence type='subscribe' to='romeo@there.example'/>");
    scene.arrives("<presence type='subscribed' from='romeo@there.example' to='alice@a.example'/>");
    let table = [
        ("rooms.there.example", "romeo@there.example/x", true),
        ("rooms.there.example", "tybalt@there.example", false),
        ("nothere.example", "romeo@there.example", false),
    ];
    for (service, inviter, arrives) in table {
        let addresses = format!("from='family@{service}' to='alice@a.example'");
        scene.arrives(&mediated(&addresses, "1", &format!("<invite from='{inviter}'/>")));
        assert_eq!(scene.take(A).concat().contains("<invite "), arrives, "{service} {inviter}");
    }
}

#[test]
fn inviter_learns_of_another_servers_refusal() {
    let mut scene = Scene::federated(&[A]);
    scene.sends(A, &join("ann"));
    configures(&mut scene, A, &[]);
    scene.sends(A, &mediated(&format!("to='{R}'"), "inv1", "<invite to='romeo@there.example'/>"));
    scene.reaches("there.example");
    scene.sent_away();
    scene.clear();
    let error =
        "<error type='cancel'><service-unavailable xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error>";
    for (from, errors) in [("tybalt", 0), ("romeo", 1), ("romeo", 0)] {
        scene.arrives(&format!(
            "<message type='error' id='inv1' from='{from}@there.example' to='{R}'>{error}</message>"
        ));
        scene.gets(A, &["<message …type='error' id='inv1'>…<item-not-found …"][..errors]);
    }
}
