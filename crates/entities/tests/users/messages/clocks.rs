//! A clock that was ahead, and is right again, loses no message and changes no time.

use crate::scene::Scene;
use stentor_engine::{Command, Reply};

const A: &str = "alice@a.example/x";
const B: &str = "bob@b.example/x";
const HOUR: u64 = 3_600_000;

fn says(scene: &mut Scene, body: &str) {
    scene.sends(A, &format!("<message to='bob@b.example' type='chat'><body>{body}</body></message>"));
}

fn search(scene: &mut Scene, field: &str, time: &str) -> String {
    let form = format!(
        "<x xmlns='jabber:x:data' type='submit'><field var='{field}'><value>{time}</value></field></x>"
    );
    scene.clear();
    scene.sends(A, &format!("<iq type='set' id='q'><query xmlns='urn:xmpp:mam:2'>{form}</query></iq>"));
    scene.take(A).concat()
}

#[test]
fn archive_keeps_the_time_of_each_message() {
    let mut scene = Scene::archiving();
    scene.come_online(&[A, B]);
    scene.now.unix += HOUR;
    says(&mut scene, "ahead");
    scene.now.unix -= HOUR;
    says(&mut scene, "now");
    scene.restarts();
    scene.come_online(&[A]);
    let before = search(&mut scene, "end", "2023-11-14T22:20:00Z");
    assert!(before.contains("<body>now<") && !before.contains("<body>ahead<"), "{before}");
    assert!(before.contains("stamp='2023-11-14T22:13:20"), "{before}");
    let after = search(&mut scene, "start", "2023-11-14T22:20:00Z");
    assert!(after.contains("<body>ahead<") && !after.contains("<body>now<"), "{after}");
    scene.sends(A, "<iq type='get' id='m'><metadata xmlns='urn:xmpp:mam:2'/></iq>");
    scene.gets(A, &["<iq …<start …timestamp='2023-11-14T23:13:20…<end …timestamp='2023-11-14T22:13:20…"]);
}

#[test]
fn account_that_is_made_again_reaches_earlier_contacts() {
    let mut scene = Scene::online(&[A, B]);
    scene.now.unix += HOUR;
    says(&mut scene, "ahead");
    // The second account sends nothing, and must still pass the last id on.
    for _ in 0..2 {
        assert_eq!(scene.command(A, Command::RemoveAccount), Reply::Done);
        scene.restarts();
        scene.now.unix -= HOUR;
        scene.account("alice@a.example");
    }
    scene.come_online(&[A, B]);
    says(&mut scene, "now");
    scene.gets(B, &["<message …<body>now<…"]);
}
