//! Contacts on another server that was lost and can be reached again (RFC 6121 4.3).

use crate::scene::{Scene, bare};
use stentor_engine::{Command, Lost, PeerNews, Reply};
use stentor_xmpp::Condition;

const A: &str = "alice@a.example/x";
const THERE: &str = "there.example";

/// Alice sees two clients of Romeo. Then his server is lost, and returns.
fn returned() -> Scene {
    let mut scene = Scene::federated(&[]);
    scene.account("alice@a.example");
    let contact = Command::AddContact { jid: bare("romeo@there.example"), name: String::new() };
    assert_eq!(scene.command(A, contact), Reply::Done);
    scene.come_online(&[A]);
    let link = scene.reaches(THERE);
    scene.sent_away();
    for client in ["phone", "desk"] {
        scene.arrives(&format!("<presence from='romeo@there.example/{client}' to='alice@a.example'/>"));
    }
    assert_eq!(scene.take(A).len(), 2);
    scene.hears(THERE, PeerNews::Lost(link, Lost::Cut(Condition::RemoteServerTimeout.into())));
    scene.reaches(THERE);
    scene.passes(5);
    let sent = scene.sent_away();
    let is_probe = |sent: &&String| sent.contains("type='probe'");
    assert_eq!((sent.len(), sent.iter().filter(is_probe).count()), (2, 1), "{sent:?}");
    scene.gets(A, &[]);
    scene
}

#[test]
fn contact_who_did_not_return_is_shown_offline() {
    let mut scene = returned();
    scene.arrives("<presence type='unavailable' from='romeo@there.example' to='alice@a.example/x'/>");
    let got = scene.take(A).concat();
    for from in ["romeo@there.example/phone", "romeo@there.example/desk", "romeo@there.example"] {
        assert!(got.contains(&format!("from='{from}' type='unavailable'")), "{from}: {got}");
    }
}

/// The server has restarted, and does not know the client of before.
#[test]
fn client_that_did_not_return_is_shown_offline() {
    let mut scene = returned();
    scene.arrives("<presence from='romeo@there.example/desk' to='alice@a.example/x'/>");
    scene.gets(A, &["<presence …/desk'/>"]);
    scene.passes(31);
    scene.gets(A, &["<presence …/phone' type='unavailable'/>"]);
    scene.passes(60);
    scene.gets(A, &[]);
}
