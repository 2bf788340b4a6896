//! An account that is away until its inbox is full.

use crate::Scene;

const JULIET: &str = "juliet@a.example/phone";
const ROMEO: &str = "romeo@b.example/x";
const STRANGER: &str = "paris@b.example/x";
const MARKER: &str = "<displayed xmlns='urn:xmpp:chat-markers:0' id='1'/>";
const MOST: usize = 100;

/// The inbox of Juliet, who is Romeo's contact, is full of messages with this content.
fn full(mut scene: Scene, content: &str) -> Scene {
    scene.hosts_mut().limits.offline_messages_max = MOST;
    scene.come_online(&[ROMEO, STRANGER]);
    scene.account("juliet@a.example");
    scene.befriends("juliet@a.example", "romeo@b.example");
    for number in 0..MOST {
        assert!(is_accepted(&mut scene, ROMEO, &format!("old{number}"), content));
    }
    scene
}

fn is_accepted(scene: &mut Scene, from: &str, id: &str, content: &str) -> bool {
    scene.sends(from, &format!("<message to='juliet@a.example' type='chat' id='{id}'>{content}</message>"));
    let errors = scene.take(from);
    assert!(errors.iter().all(|error| error.contains("at most 100 messages")), "{errors:?}");
    errors.is_empty()
}

/// The messages that Juliet gets at her next login.
fn waiting(scene: &mut Scene) -> Vec<String> {
    scene.connects(JULIET);
    scene.sends(JULIET, "<presence/>");
    scene.take(JULIET).into_iter().filter(|stanza| stanza.starts_with("<message")).collect()
}

#[test]
fn read_markers_give_way_to_texts() {
    for scene in [Scene::new(), Scene::archiving()] {
        let mut scene = full(scene, MARKER);
        for number in 0..MOST {
            assert!(is_accepted(&mut scene, STRANGER, &number.to_string(), "<body>hi</body>"));
        }
        assert!(!is_accepted(&mut scene, ROMEO, "marker", MARKER));
        let waiting = waiting(&mut scene);
        assert!(waiting.len() == MOST && waiting.iter().all(|message| message.contains("<body>")));
    }
}

#[test]
fn archive_makes_room_for_a_contacts_text() {
    let mut scene = full(Scene::archiving(), "<body>hi</body>");
    assert!(!is_accepted(&mut scene, STRANGER, "spam", "<body>hi</body>"));
    assert!(is_accepted(&mut scene, ROMEO, "new", "<body>Call me</body>"));
    let waiting = waiting(&mut scene);
    assert!(waiting[0].contains("id='old1'") && waiting[MOST - 1].contains("Call me"), "{waiting:?}");
    scene.passes(10);
    assert!(scene.log("juliet@a.example").concat().contains("id='old0'"), "the archive has it");
}

#[test]
fn text_without_archive_never_gives_way() {
    let mut scene = full(Scene::new(), "<body>hi</body>");
    assert!(!is_accepted(&mut scene, ROMEO, "new", "<body>Call me</body>"));
    let mut scene = full(Scene::archiving(), "<body>hi</body><no-permanent-store xmlns='urn:xmpp:hints'/>");
    assert!(!is_accepted(&mut scene, ROMEO, "new", "<body>Call me</body>"));
}
