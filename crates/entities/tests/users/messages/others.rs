//! Messages from and to users of other servers.

use crate::scene::Scene;
use stentor_engine::PeerNews;
use stentor_entities::Federation;

const A: &str = "alice@a.example/x";
const ALICE: &str = "alice@a.example";
const THERE: &str = "there.example";

#[test]
fn message_stays_until_the_other_server_confirms() {
    let mut scene = Scene::federated(&[A]);
    scene.sends(A, "<message to='romeo@there.example' type='chat' id='1'><body>Hi</body></message>");
    assert_eq!(scene.log(ALICE).len(), 1);
    let link = scene.reaches(THERE);
    let sent = scene.sent_unacknowledged();
    assert!(matches!(sent.as_slice(), [one] if one.contains("<body>Hi</body>")), "{sent:?}");
    assert_eq!(scene.log(ALICE).len(), 1);
    // Without this confirmation, a restart would send the message again.
    scene.hears(THERE, PeerNews::Handled(link, 1));
    assert_eq!(scene.log(ALICE), [""; 0]);
    scene.gets(A, &[]);
}

/// The other server has forgotten the message, so nobody else would tell its sender.
#[test]
fn error_for_another_server_survives_a_crash() {
    let mut scene = Scene::federated(&[A]);
    scene.sends(
        A,
        "<iq type='set' id='b'><block xmlns='urn:xmpp:blocking'><item jid='romeo@there.example'/></block></iq>",
    );
    scene.arrives(
        "<message from='romeo@there.example/x' to='alice@a.example' type='chat' id='1'><body>Hi</body></message>",
    );
    scene.restarts();
    scene.sent_away();
    scene.wakes_all();
    scene.reaches(THERE);
    let sent = scene.sent_away().concat();
    assert!(sent.contains(" type='error' id='1'") && sent.contains("<service-unavailable "), "{sent}");
    assert_eq!(scene.log(ALICE), [""; 0], "it has arrived");
}

/// Full rooms, full queues and bridges send such late errors. By then, the client that sent the message no longer
/// exists.
#[test]
fn what_another_server_refuses_later_is_kept_once() {
    const LATER: &str = "alice@a.example/later";
    for is_taken_first in [true, false] {
        let mut scene = Scene::federated(&[A]);
        scene.sends(A, "<message to='romeo@there.example' type='chat' id='1'><body>Hi</body></message>");
        let link = scene.reaches(THERE);
        scene.closes(A);
        if is_taken_first {
            scene.hears(THERE, PeerNews::Handled(link, 1));
            scene.restarts();
        }
        let ids: &[&str] = if is_taken_first { &["1", "1", "2"] } else { &["1", "2"] };
        for id in ids {
            scene.arrives(&format!(
                "<message from='romeo@there.example' to='{A}' type='error' id='{id}'><error type='wait'>\
                 <resource-constraint xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></message>"
            ));
        }
        scene.connects(LATER);
        scene.sends(LATER, "<presence/>");
        let got = scene.take(LATER).concat();
        assert_eq!(got.matches("type='error'").count(), 1, "{got}");
        assert!(got.contains("id='1'"), "{got}");
    }
}

#[test]
fn remote_message_is_stored_for_absent_user() {
    let mut scene = Scene::federated(&[A]);
    scene.closes(A);
    let message =
        "<message from='romeo@there.example/y' to='alice@a.example' type='chat'><body>Hi</body></message>";
    scene.delivers(ALICE, message);
    scene.restarts();
    scene.connects(A);
    scene.clear();
    scene.sends(A, "<presence/>");
    let got = scene.take(A);
    assert!(
        got.iter().any(|got| got.contains("<body>Hi</body>") && got.contains("romeo@there.example/y")),
        "{got:?}"
    );
}

#[test]
fn remote_strangers_can_be_refused() {
    let mut scene = Scene::new();
    let federation = Federation { wait_milliseconds_max: 600_000, takes_strangers: false };
    scene.hosts_mut().federation = Some(federation);
    scene.come_online(&[A]);
    let comes = |scene: &mut Scene, from: &str| {
        let message = format!("<message from='{from}' to='{ALICE}' type='chat'><body>Hi</body></message>");
        scene.delivers(ALICE, &message);
        scene.take(A).concat().contains("<body>Hi</body>")
    };
    assert!(!comes(&mut scene, "romeo@there.example/y"));
    assert!(comes(&mut scene, "bob@b.example/y"));
    scene.sends(A, "<presence to='hall@rooms.there.example/alice'/>");
    scene.sends(
        A,
        "<iq type='set' id='1'><query xmlns='jabber:iq:roster'><item jid='romeo@there.example'/></query></iq>",
    );
    scene.clear();
    assert!(comes(&mut scene, "romeo@there.example/y"), "a contact");
    assert!(comes(&mut scene, "hall@rooms.there.example/romeo"), "somebody in a room");
}
