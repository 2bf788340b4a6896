//! Contacts on a remote server that was unreachable and is reachable again (RFC 6121 4.3).

use stentor_engine::{CommandReply, EntityCommand, PeerDisconnect, PeerEvent};
use stentor_scenarios::{Scenario, bare};
use stentor_xmpp::StanzaCondition;

const A: &str = "alice@a.example/x";
const THERE: &str = "there.example";

/// Alice sees two clients of Romeo. Then the connection to his server is lost and re-established.
fn after_reconnect() -> Scenario {
    let mut scenario = Scenario::federated(&[]);
    scenario.account("alice@a.example");
    let contact = EntityCommand::AddContact { jid: bare("romeo@there.example"), name: String::new() };
    assert_eq!(scenario.command(A, contact), CommandReply::Done);
    scenario.come_online(&[A]);
    let link = scenario.reaches(THERE);
    scenario.sent_to_remote();
    for client in ["phone", "desk"] {
        scenario.arrives(&format!("<presence from='romeo@there.example/{client}' to='alice@a.example'/>"));
    }
    assert_eq!(scenario.take(A).len(), 2);
    scenario.peer_event(
        THERE,
        PeerEvent::Disconnected(
            link,
            PeerDisconnect::Interrupted(StanzaCondition::RemoteServerTimeout.into()),
        ),
    );
    scenario.reaches(THERE);
    scenario.advance_time(5);
    let sent = scenario.sent_to_remote();
    let is_probe = |sent: &&String| sent.contains("type='probe'");
    assert_eq!((sent.len(), sent.iter().filter(is_probe).count()), (2, 1), "{sent:?}");
    scenario.assert_received(A, &[]);
    scenario
}

#[test]
fn contact_who_did_not_return_is_shown_offline() {
    let mut scenario = after_reconnect();
    scenario.arrives("<presence type='unavailable' from='romeo@there.example' to='alice@a.example/x'/>");
    let got = scenario.take(A).concat();
    for from in ["romeo@there.example/phone", "romeo@there.example/desk", "romeo@there.example"] {
        assert!(got.contains(&format!("from='{from}' type='unavailable'")), "{from}: {got}");
    }
}

/// The remote server has restarted, and no longer knows the earlier client.
#[test]
fn client_that_did_not_return_is_shown_offline() {
    let mut scenario = after_reconnect();
    scenario.arrives("<presence from='romeo@there.example/desk' to='alice@a.example/x'/>");
    scenario.assert_received(A, &["<presence …/desk'/>"]);
    scenario.advance_time(31);
    scenario.assert_received(A, &["<presence …/phone' type='unavailable'/>"]);
    scenario.advance_time(60);
    scenario.assert_received(A, &[]);
}
