//! Stanzas that a backend submits with an idempotency key.

use crate::scene::Scene;
use stentor_engine::Reply;
use stentor_entities::submission::Submission;

const A: &str = "alice@a.example";
const B: &str = "bob@a.example/x";

/// Two members have both found no receipt.
#[test]
fn simultaneous_repeat_is_answered_without_a_write() {
    let mut scene = Scene::online(&[B]);
    scene.account(A);
    let submit = |scene: &mut Scene, key: &str| {
        let stanza = format!("<message type='chat' id='{key}' to='{B}'><body>once</body></message>");
        let receipt = Some((key.to_owned(), "digest".to_owned()));
        scene.command(A, Submission { stanza, receipt, expired: Vec::new() }.command())
    };
    assert!(matches!(submit(&mut scene, "k"), Reply::Answer(_)));
    assert!(matches!(submit(&mut scene, "k"), Reply::Exists));
    assert!(matches!(submit(&mut scene, "other"), Reply::Answer(_)));
    assert_eq!(scene.take(B).len(), 2);
}
