//! Mediated invitations (XEP-0045 7.8.2): their ids, and recipients who reject non-contacts.

use super::{A, B, C, R, configures, join, room};
use stentor_scenarios::Scenario;

fn mediated(addresses: &str, id: &str, content: &str) -> String {
    format!(
        "<message {addresses} id='{id}'><x xmlns='http://jabber.org/protocol/muc#user'>{content}</x></message>"
    )
}

#[test]
fn invitation_and_decline_keep_their_ids() {
    let mut scenario = room(&[], &[]);
    let to = format!("to='{R}'");
    scenario.sends(A, &mediated(&to, "inv1", "<invite to='bob@b.example'/>"));
    scenario.assert_received(B, &["<message …id='inv1'>…<invite …"]);
    scenario.sends(B, &mediated(&to, "no1", &format!("<decline to='{R}/ann'/>")));
    scenario.assert_received(A, &["<message …id='no1'>…<decline …"]);
}

#[test]
fn decline_beside_an_invitation_is_refused() {
    let mut scenario = room(&[], &[(B, "bob")]);
    let both = format!("<invite to='carol@a.example'/><decline to='{R}/ann'/>");
    scenario.sends(B, &mediated(&format!("to='{R}'"), "1", &both));
    scenario.assert_received(B, &["<message …<bad-request …"]);
    scenario.assert_received(C, &[]);
}

#[test]
fn contact_invites_through_a_room_of_his_server() {
    let mut scenario = Scenario::federated(&[]);
    scenario.hosts_mut().federation.as_mut().unwrap().accepts_non_contacts = false;
    scenario.come_online(&[A]);
    scenario.sends(A, "<presence type='subscribe' to='romeo@there.example'/>");
    scenario.arrives("<presence type='subscribed' from='romeo@there.example' to='alice@a.example'/>");
    let table = [
        ("rooms.there.example", "romeo@there.example/x", true),
        ("rooms.there.example", "tybalt@there.example", false),
        ("nothere.example", "romeo@there.example", false),
    ];
    for (service, inviter, arrives) in table {
        let addresses = format!("from='family@{service}' to='alice@a.example'");
        scenario.arrives(&mediated(&addresses, "1", &format!("<invite from='{inviter}'/>")));
        assert_eq!(scenario.take(A).concat().contains("<invite "), arrives, "{service} {inviter}");
    }
}

#[test]
fn inviter_learns_of_another_servers_refusal() {
    let mut scenario = Scenario::federated(&[A]);
    scenario.sends(A, &join("ann"));
    configures(&mut scenario, A, &[]);
    scenario.sends(A, &mediated(&format!("to='{R}'"), "inv1", "<invite to='romeo@there.example'/>"));
    scenario.reaches("there.example");
    scenario.sent_to_remote();
    scenario.clear();
    let error =
        "<error type='cancel'><service-unavailable xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error>";
    for (from, errors) in [("tybalt", 0), ("romeo", 1), ("romeo", 0)] {
        scenario.arrives(&format!(
            "<message type='error' id='inv1' from='{from}@there.example' to='{R}'>{error}</message>"
        ));
        scenario.assert_received(A, &["<message …type='error' id='inv1'>…<item-not-found …"][..errors]);
    }
}
