//! Messages that arrive while a client logs in, and logins at the same time.

use crate::scene::key;
use crate::{Scene, error};
use stentor_engine::{Event, FromSession, MemberId, SessionKey};
use stentor_entities::UserLimits;

const ALICE: &str = "alice@a.example/x";
const BOB: &str = "bob@b.example/x";

fn writes(scene: &mut Scene, to: &str, id: &str) {
    scene.sends(BOB, &format!("<message to='{to}' type='chat' id='{id}'><body>b</body></message>"));
}

/// The ids of the messages that the client got.
fn got(scene: &mut Scene, client: &str) -> Vec<String> {
    let messages = scene.take(client).into_iter().filter(|stanza| stanza.starts_with("<message "));
    messages.filter_map(|stanza| Some(stanza.split_once(" id='")?.1.split_once('\'')?.0.to_owned())).collect()
}

#[test]
fn message_to_a_silent_client_waits_for_the_next_login() {
    for resumable in [true, false] {
        let mut scene = Scene::online(&[BOB]);
        scene.account("alice@a.example");
        scene.connects(ALICE);
        writes(&mut scene, ALICE, "m");
        assert_eq!(got(&mut scene, ALICE), Vec::<String>::new(), "it has shown no life");
        if resumable {
            scene.drops(ALICE)
        } else {
            scene.closes(ALICE)
        }
        scene.connects(ALICE);
        scene.sends(ALICE, "<presence/>");
        assert_eq!(got(&mut scene, ALICE), ["m"]);
        scene.gets(BOB, &[]);
    }
}

/// RFC 6121 8.5.3.1.
#[test]
fn client_that_only_listens_gets_its_messages() {
    let mut scene = Scene::online(&[BOB]);
    scene.account("alice@a.example");
    writes(&mut scene, "alice@a.example", "stored");
    scene.connects(ALICE);
    writes(&mut scene, ALICE, "m");
    scene.passes(3);
    assert_eq!(got(&mut scene, ALICE), ["m"]);
    writes(&mut scene, ALICE, "n");
    assert_eq!(got(&mut scene, ALICE), ["n"]);
}

/// The client is silent because its connection hangs. Its `<enable/>` may still arrive after it has given up.
#[test]
fn silent_connection_loses_no_message() {
    type End = fn(&mut Scene);
    let ends: [(End, &[&str]); 4] = [
        (|scene| scene.drops(ALICE), &["m"]),
        (
            |scene| {
                scene.enables(ALICE, false);
                scene.sends(ALICE, "<presence/>");
                scene.drops(ALICE);
            },
            &["m"],
        ),
        (|scene| scene.closes(ALICE), &[]),
        (
            |scene| {
                scene.sends(ALICE, "<presence/>");
                scene.drops(ALICE);
            },
            &[],
        ),
    ];
    for (case, (end, again)) in ends.into_iter().enumerate() {
        let mut scene = Scene::online(&[BOB]);
        scene.account("alice@a.example");
        scene.connects(ALICE);
        writes(&mut scene, ALICE, "m");
        scene.passes(3);
        assert_eq!(got(&mut scene, ALICE), ["m"]);
        end(&mut scene);
        scene.connects(ALICE);
        scene.sends(ALICE, "<presence/>");
        assert_eq!(got(&mut scene, ALICE), again, "case {case}");
    }
}

#[test]
fn message_waits_until_the_client_sends_something() {
    let mut scene = Scene::online(&[BOB]);
    scene.account("alice@a.example");
    scene.connects(ALICE);
    writes(&mut scene, ALICE, "m");
    scene.enables(ALICE, true);
    writes(&mut scene, ALICE, "n");
    assert_eq!(got(&mut scene, ALICE), ["m", "n"]);
}

/// A message to the full address does not overtake stored messages. A client that never sends presence gets it all
/// the same.
#[test]
fn stored_messages_come_before_those_to_the_full_address() {
    for is_available in [true, false] {
        let mut scene = Scene::online(&[BOB]);
        scene.account("alice@a.example");
        writes(&mut scene, "alice@a.example", "stored");
        scene.connects(ALICE);
        scene.enables(ALICE, true);
        writes(&mut scene, ALICE, "named");
        assert_eq!(got(&mut scene, ALICE), Vec::<String>::new());
        if is_available {
            scene.sends(ALICE, "<presence/>");
            assert_eq!(got(&mut scene, ALICE), ["stored", "named"]);
        } else {
            scene.passes(3);
            assert_eq!(got(&mut scene, ALICE), ["named"]);
        }
    }
}

#[test]
fn login_of_a_gone_session_takes_no_resource() {
    let mut scene = Scene::online(&[ALICE]);
    let gone = SessionKey { member: MemberId(1), arbiter: 0, serial: 9_999 };
    let bind = FromSession::Bind { resource: "x".into(), peer: None };
    scene.give(key(ALICE), Event::Session(gone, bind));
    scene.give(key(ALICE), Event::Session(gone, FromSession::Gone));
    scene.gets(ALICE, &[]);
    // A client that is connected does take the resource (RFC 6120 7.7.2.2).
    scene.sends(ALICE, "<iq type='get' id='1'><ping xmlns='urn:xmpp:ping'/></iq>");
    scene.gets(ALICE, &["<iq to='alice@a.example/x' type='result' id='1'/>"]);
}

#[test]
fn lost_connections_make_room_for_a_login() {
    let mut scene = Scene::with(UserLimits { resources_max: 3, ..UserLimits::default() });
    scene.account("alice@a.example");
    for number in 0..5 {
        let client = format!("alice@a.example/{number}");
        scene.connects(&client);
        scene.enables(&client, true);
        scene.drops(&client);
        scene.gets(&client, &[]);
        scene.passes(1);
    }
    // The three latest streams can be resumed.
    scene.resumes("alice@a.example/2", 0);
    scene.gets("alice@a.example/2", &["resumed, handled 0, acknowledged 0"]);
    scene.resumes("alice@a.example/1", 0);
    scene.gets("alice@a.example/1", &["not resumed, handled 0"]);
    for client in ["alice@a.example/3", "alice@a.example/4"] {
        scene.resumes(client, 0);
        scene.take(client);
    }
    scene.connects("alice@a.example/5");
    scene.gets("alice@a.example/5", &["no resource: resource-constraint"]);
}

/// A client sends a message again, because it has not seen the error yet. It gets one error.
#[test]
fn repeated_refused_message_gets_one_error() {
    const MESSAGE: &str = "<message to='nobody@b.example' type='chat' id='m'><body>b</body>\
                           <origin-id xmlns='urn:xmpp:sid:0' id='o'/></message>";
    let refusal = |to: &str| {
        let head = format!("<message to='{to}' from='nobody@b.example' type='error' id='m'>");
        error(&head, "cancel", "service-unavailable")
    };
    let mut scene = Scene::new();
    scene.account("alice@a.example");
    scene.connects(ALICE);
    scene.enables(ALICE, true);
    scene.sends(ALICE, MESSAGE);
    assert_eq!(scene.take(ALICE).len(), 1);
    scene.drops(ALICE);
    for restarts in [false, true] {
        if restarts {
            scene.restarts();
        }
        scene.connects("alice@a.example/y");
        scene.sends("alice@a.example/y", MESSAGE);
        scene.gets("alice@a.example/y", &[]);
        scene.closes("alice@a.example/y");
    }
    scene.connects(ALICE);
    scene.sends(ALICE, "<presence/>");
    let delayed = refusal(ALICE).replace("</message>", "<delay …");
    scene.gets(ALICE, &["<presence to='alice@a.example' from='alice@a.example/x'/>", &delayed]);
    // The client has seen the error, and sends the message once more.
    scene.sends(ALICE, MESSAGE);
    scene.gets(ALICE, &[&refusal(ALICE)]);
}

#[test]
fn error_goes_to_the_sending_client_only() {
    const OTHER: &str = "alice@a.example/y";
    let mut scene = Scene::online(&[ALICE, OTHER]);
    scene.sends(ALICE, "<message to='nobody@b.example' id='m'><body>b</body></message>");
    assert_eq!(got(&mut scene, ALICE), ["m"]);
    scene.closes(ALICE);
    assert_eq!(got(&mut scene, OTHER), Vec::<String>::new());
}

#[test]
fn unstorable_message_to_offline_user_is_refused() {
    let mut scene = Scene::online(&[BOB]);
    scene.account("alice@a.example");
    let message =
        "<message to='alice@a.example' id='m'><body>b</body><no-store xmlns='urn:xmpp:hints'/></message>";
    scene.sends(BOB, message);
    let head = "<message to='bob@b.example/x' from='alice@a.example' type='error' id='m'>";
    scene.gets(BOB, &[&error(head, "cancel", "service-unavailable")]);
}
