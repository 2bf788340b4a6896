//! XEP-0175: clients without an account, on a host that allows guests.

use crate::Scene;
use stentor_engine::{Command, Reply};

const GUEST: &str = "guest-00112233445566778899aabbccddeeff@a.example/x";
const BARE: &str = "guest-00112233445566778899aabbccddeeff@a.example";
const A: &str = "alice@a.example/x";

fn with_guest() -> Scene {
    let mut scene = Scene::federated(&[A]);
    scene.lets_in_guests();
    scene.connects(GUEST);
    scene.sends(GUEST, "<presence/>");
    scene.clear();
    scene
}

#[test]
fn guest_chats_here_and_nowhere_else() {
    let mut scene = with_guest();
    scene.sends(GUEST, "<message to='alice@a.example' type='chat' id='1'><body>hello</body></message>");
    scene.gets(A, &["<message …<body>hello</body>…"]);
    scene.sends(A, &format!("<message to='{GUEST}' type='chat' id='2'><body>good morning</body></message>"));
    scene.gets(GUEST, &["<message …<body>good morning</body>…"]);
    let refused = [
        "<message to='bob@elsewhere.example' type='chat' id='3'><body>hello</body></message>",
        "<iq to='elsewhere.example' type='get' id='3'><ping xmlns='urn:xmpp:ping'/></iq>",
        "<iq type='set' id='3'><query xmlns='jabber:iq:register'><username>a</username><password>b</password></query></iq>",
        "<iq to='upload.memory.example' type='get' id='3'><request xmlns='urn:xmpp:http:upload:0'/></iq>",
        "<iq to='pubsub.a.example' type='set' id='3'><pubsub xmlns='http://jabber.org/protocol/pubsub'><create/></pubsub></iq>",
    ];
    for stanza in refused {
        scene.sends(GUEST, stanza);
        scene.gets(GUEST, &["<… type='error'…<forbidden …"]);
    }
    scene.sends(
        A,
        &format!(
            "<iq to='{BARE}' type='get' id='4'><query xmlns='http://jabber.org/protocol/disco#info'/></iq>"
        ),
    );
    scene.gets(A, &["<iq …<identity category='account' type='anonymous'/>…"]);
}

#[test]
fn guest_account_is_deleted_on_logout() {
    let mut scene = with_guest();
    assert_ne!(scene.rows(BARE), 0);
    scene.closes(GUEST);
    assert_eq!(scene.rows(BARE), 0);
    scene.sends(A, &format!("<message to='{BARE}' type='chat' id='1'><body>hello?</body></message>"));
    scene.gets(A, &["<message …type='error'…<service-unavailable …"]);
    // A guest that was left behind by a crash is removed as soon as it is loaded.
    scene.connects(GUEST);
    scene.restarts();
    assert_ne!(scene.rows(BARE), 0);
    assert_eq!(scene.command(BARE, Command::Settle), Reply::Done);
    assert_eq!(scene.rows(BARE), 0);
}

#[test]
fn host_without_guests_refuses_them() {
    let mut scene = Scene::new();
    scene.connects(GUEST);
    scene.gets(GUEST, &["no resource: not-allowed"]);
    assert_eq!(scene.command(BARE, Command::CreateAccount("{}".into())), Reply::Exists);
}
