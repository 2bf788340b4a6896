//! Messages that wait for a stream without a connection, and the account's other clients.

use crate::Scene;

const ACCOUNT: &str = "alice@a.example";
const PHONE: &str = "alice@a.example/phone";
const LAPTOP: &str = "alice@a.example/laptop";
const BOB: &str = "bob@b.example/x";

fn writes(scene: &mut Scene, to: &str, text: &str) {
    scene.sends(BOB, &format!("<message to='{to}' type='chat' id='{text}'><body>{text}</body></message>"));
}

fn bodies(scene: &mut Scene, client: &str) -> Vec<String> {
    let got = scene.take(client);
    got.iter().filter_map(|it| Some(it.split("<body>").nth(1)?.split('<').next()?.to_owned())).collect()
}

/// The phone has a stream that can be resumed, and has not acknowledged two messages.
fn scene() -> Scene {
    let mut scene = Scene::online(&[PHONE, BOB]);
    scene.enables(PHONE, true);
    writes(&mut scene, ACCOUNT, "bare");
    writes(&mut scene, PHONE, "full");
    scene.clear();
    scene
}

fn logs_in(scene: &mut Scene) -> Vec<String> {
    scene.connects(LAPTOP);
    scene.enables(LAPTOP, true);
    scene.sends(LAPTOP, "<presence/>");
    bodies(scene, LAPTOP)
}

#[test]
fn device_that_logs_in_gets_stranded_messages() {
    let mut scene = scene();
    scene.drops(PHONE);
    assert_eq!(logs_in(&mut scene), ["bare", "full"]);
    scene.closes(LAPTOP);
    assert_eq!(logs_in(&mut scene), ["bare", "full"], "it had not acknowledged them");
    scene.resumes(PHONE, 0);
    assert_eq!(bodies(&mut scene, PHONE), ["bare", "full"], "the stream has kept them");
    scene.drops(PHONE);
    scene.passes(601);
    assert!(bodies(&mut scene, LAPTOP).is_empty(), "once in a stream");
}

#[test]
fn login_beside_a_dead_connection_keeps_the_order() {
    let mut scene = scene();
    assert_eq!(logs_in(&mut scene), ["bare"], "the phone seems connected");
    writes(&mut scene, ACCOUNT, "later");
    scene.drops(PHONE);
    assert_eq!(bodies(&mut scene, LAPTOP), ["later"]);
    scene.passes(601);
    assert_eq!(bodies(&mut scene, LAPTOP), ["full"]);
}

#[test]
fn resumed_stream_gets_no_stranded_message_twice() {
    let mut scene = scene();
    scene.connects(LAPTOP);
    scene.drops(PHONE);
    scene.resumes(PHONE, 0);
    scene.closes(LAPTOP);
    assert_eq!(bodies(&mut scene, PHONE), ["bare", "full"]);
}

#[test]
fn client_that_is_available_again_gets_nothing_twice() {
    let mut scene = scene();
    scene.sends(PHONE, "<presence type='unavailable'/>");
    scene.sends(PHONE, "<presence/>");
    assert_eq!(bodies(&mut scene, PHONE), [""; 0]);
}
