//! A limit of nodes is named when it is reached.

use super::*;
use stentor_entities::UserLimits;

#[test]
fn refusal_names_its_limit() {
    for home in HOMES {
        let mut scene = court();
        let check = |got: String, text: &str| {
            assert!(got.contains("type='error'") && got.contains(text), "{home}: {got}")
        };
        check(
            creates_at(&mut scene, home, &[("title", &"я".repeat(1_025))]),
            "pubsub#title must be a text of at most 1024 characters.",
        );
        check(creates_at(&mut scene, home, &[("purge_offline", "1")]), "pubsub#purge_offline must be false.");
        let long = format!("<create node='{}'/>", "N".repeat(600));
        check(asks_at(&mut scene, (HAMLET, home), "set", "", &long), "The name of a node can have at most ");
        let title = "я".repeat(1_024);
        let config = [
            ("title", &*title),
            ("max_items", "1"),
            ("publish_node_full", "reject"),
            ("max_payload_size", "100"),
        ];
        assert!(creates_at(&mut scene, home, &config).contains("type='result'"), "{home}");
        check(
            publishes_at(&mut scene, home, &"i".repeat(513), "a", &[]),
            "The id of an item can have at most 512 bytes.",
        );
        check(publishes_at(&mut scene, home, "a", &"a".repeat(100), &[]), "can have at most 100 bytes.");
        publishes_at(&mut scene, home, "a", "a", &[]);
        check(publishes_at(&mut scene, home, "b", "b", &[]), "This node can hold 1 items.");
    }
}

#[test]
fn notification_behind_a_gap_says_so() {
    let mut scene = Scene::with(UserLimits { offline_messages_max: 2, ..UserLimits::default() });
    scene.come_online(&[HAMLET, FRANCISCO]);
    creates_at(&mut scene, SERVICE, &[("notification_type", "normal")]);
    subscribes(&mut scene, FRANCISCO);
    scene.closes(FRANCISCO);
    for id in ["a", "b", "c"] {
        publishes(&mut scene, HAMLET, id, id);
    }
    scene.restarts();
    scene.come_online(&[HAMLET, FRANCISCO]);
    scene.sends(FRANCISCO, "<presence/>");
    learns_of_a_gap_once(&mut scene);
}

#[test]
fn subscriber_abroad_learns_of_a_gap() {
    let mut scene = Scene::federated(&[HAMLET]);
    creates_at(&mut scene, SERVICE, &[("notification_type", "normal")]);
    let subscribe =
        format!("<pubsub xmlns='{NS}'><subscribe node='{NODE}' jid='bob@there.example'/></pubsub>");
    scene.arrives(&format!(
        "<iq type='set' id='1' from='bob@there.example/x' to='{SERVICE}'>{subscribe}</iq>"
    ));
    (0..550).for_each(|number| drop(publishes(&mut scene, HAMLET, &number.to_string(), "a")));
    scene.reaches("there.example");
    while !scene.sent_away().is_empty() {}
    for (id, is_told) in [("x", true), ("y", false)] {
        publishes(&mut scene, HAMLET, id, id);
        let got = scene.sent_away().concat();
        assert_eq!((got.contains(&entry(id)), got.contains("were left out")), (true, is_told), "{got}");
    }
}
