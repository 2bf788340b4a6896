//! A retracted message takes its other versions (XEP-0308) with it.

use super::{A, B, C, R, configures, entered, join};
use crate::Scene;

/// Says a text under an id, as a correction if `replaces` is not empty. Returns the id that the room gives it.
fn writes(scene: &mut Scene, client: &str, (id, replaces): (&str, &str), text: &str) -> String {
    let replace = format!("<replace xmlns='urn:xmpp:message-correct:0' id='{replaces}'/>");
    let content = format!("<body>{text}</body>{}", if replaces.is_empty() { "" } else { &replace });
    scene.clear();
    scene.sends(client, &format!("<message to='{R}' type='groupchat' id='{id}'>{content}</message>"));
    let got = scene.take(A).concat();
    let named = got.split("<stanza-id ").nth(1).and_then(|rest| rest.split("id='").nth(1));
    named.and_then(|rest| rest.split('\'').next()).expect("a stanza id").to_owned()
}

#[test]
fn retraction_of_one_version_removes_all() {
    let cases = [Scene::archiving as fn() -> Scene, Scene::new].into_iter();
    for (scene, version, is_own) in cases.flat_map(|it| (0..8).map(move |n| (it, n / 2, n % 2 == 0))) {
        let mut scene = scene();
        scene.come_online(&[A, B, C]);
        scene.sends(A, &join("ann"));
        configures(&mut scene, A, &[]);
        entered(&mut scene, &[(B, "bob")]);
        writes(&mut scene, B, ("1", ""), "stays earlier");
        // Some clients name the last correction, and not the first message.
        let versions = [("1", ""), ("2", "1"), ("3", "1"), ("4", "3")];
        let names = versions.map(|ids| writes(&mut scene, B, ids, "secret"));
        writes(&mut scene, A, ("5", "1"), "stays of another");
        writes(&mut scene, B, ("1", ""), "stays later");
        writes(&mut scene, B, ("6", "1"), "stays corrected");
        let (name, retract) = (&names[version], "<retract xmlns='urn:xmpp:message-retract:1'");
        if is_own {
            scene.sends(
                B,
                &format!("<message to='{R}' type='groupchat' id='r'>{retract} id='{name}'/></message>"),
            );
        } else {
            let moderate =
                format!("<moderate xmlns='urn:xmpp:message-moderate:1' id='{name}'>{retract}/></moderate>");
            scene.sends(A, &format!("<iq type='set' id='m' to='{R}'>{moderate}</iq>"));
        }
        scene.sends(C, &join("carol"));
        for text in [scene.take(C).concat(), scene.log_of_room(R).concat()] {
            let counts = ["secret", "<body>stays"].map(|part| text.matches(part).count());
            assert_eq!(counts, [0, 4], "version {version}, own: {is_own}: {text}");
        }
    }
}
