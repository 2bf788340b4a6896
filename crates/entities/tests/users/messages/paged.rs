//! Messages that waited for an offline user, and that a client reads in a page of the archive (XEP-0313 6.1.1). They are
//! not delivered to it again. They are not lost either if the page does not arrive.

use crate::scene::Scene;

const FAY: &str = "fay@a.example/phone";
const DAVE: &str = "dave@b.example/desk";

/// Fay was offline when Dave wrote ten messages. Now she is connected, and has not sent presence.
fn scene(is_managed: bool) -> Scene {
    let mut scene = Scene::archiving();
    scene.come_online(&[FAY, DAVE]);
    scene.closes(FAY);
    for number in 0..10 {
        scene
            .sends(DAVE, &format!("<message to='fay@a.example' type='chat'><body>{number}</body></message>"));
    }
    scene.passes(20);
    connects(&mut scene, is_managed);
    scene
}

fn connects(scene: &mut Scene, is_managed: bool) {
    scene.connects(FAY);
    if is_managed {
        scene.enables(FAY, true);
    }
}

fn bodies(scene: &mut Scene) -> String {
    let got = scene.take(FAY);
    let bodies = got.iter().filter_map(|text| text.split_once("<body>")?.1.split_once('<'));
    bodies.map(|(body, _)| body).collect()
}

/// Reads the last page, which has five messages. With the answer, the client gets six stanzas.
fn reads_page(scene: &mut Scene) {
    let set = "<set xmlns='http://jabber.org/protocol/rsm'><max>5</max><before/></set>";
    scene.sends(FAY, &format!("<iq type='set' id='q'><query xmlns='urn:xmpp:mam:2'>{set}</query></iq>"));
    assert_eq!(bodies(scene), "56789");
}

fn appears(scene: &mut Scene) -> String {
    scene.sends(FAY, "<presence/>");
    bodies(scene)
}

#[test]
fn messages_of_a_page_are_not_delivered_again() {
    for (is_managed, is_acknowledged) in [(true, true), (true, false), (false, false)] {
        let mut scene = scene(is_managed);
        reads_page(&mut scene);
        if is_acknowledged {
            scene.acks(FAY, 6);
        }
        assert_eq!(appears(&mut scene), "01234", "managed: {is_managed}, acknowledged: {is_acknowledged}");
        if is_managed {
            // Six stanzas of the page, five messages, and her own presence.
            scene.acks(FAY, 12);
        }
        scene.closes(FAY);
        scene.passes(20);
        scene.restarts();
        connects(&mut scene, is_managed);
        assert_eq!(appears(&mut scene), "", "managed: {is_managed}, acknowledged: {is_acknowledged}");
        assert_eq!(scene.log(FAY).len(), 10, "the archive is complete");
    }
}

#[test]
fn messages_of_a_lost_page_are_delivered() {
    for is_managed in [true, false] {
        let mut scene = scene(is_managed);
        reads_page(&mut scene);
        scene.closes(FAY);
        connects(&mut scene, is_managed);
        assert_eq!(appears(&mut scene), "0123456789", "managed: {is_managed}");
    }
    let mut scene = scene(true);
    reads_page(&mut scene);
    scene.reloads(FAY);
    assert_eq!(appears(&mut scene), "0123456789", "the server lost the user");
}

/// Gajim closes its stream without a last acknowledgement. What another client has read by then does not come again.
#[test]
fn message_that_another_client_has_not_acknowledged_is_not_delivered_again() {
    const LAPTOP: &str = "fay@a.example/laptop";
    for is_managed in [true, false] {
        let mut scene = Scene::archiving();
        scene.come_online(&[LAPTOP, DAVE]);
        scene.enables(LAPTOP, true);
        for number in 0..10 {
            scene.sends(
                DAVE,
                &format!("<message to='fay@a.example' type='chat'><body>{number}</body></message>"),
            );
        }
        scene.take(LAPTOP);
        connects(&mut scene, is_managed);
        reads_page(&mut scene);
        assert_eq!(appears(&mut scene), "01234", "the page has the others");
        scene.closes(LAPTOP);
        scene.passes(20);
        assert_eq!(bodies(&mut scene), "", "managed: {is_managed}");
    }
}

#[test]
fn resumed_stream_repeats_the_page_only() {
    let mut scene = scene(true);
    reads_page(&mut scene);
    scene.drops(FAY);
    scene.resumes(FAY, 2);
    assert_eq!(bodies(&mut scene), "789");
    assert_eq!(appears(&mut scene), "01234");
}
