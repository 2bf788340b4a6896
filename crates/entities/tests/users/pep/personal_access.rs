//! Tests who may read an account's nodes, and which features these nodes do not have (XEP-0163, XEP-0060).

use super::personal_nodes::{JULIET, PARIS, PUBSUB, ROMEO, comes_for, events, is_result, lovers, publish};

/// XEP-0163 4.3.4, 5: somebody who does not see the owner's presence can subscribe to open nodes, and gets the last
/// item at once.
#[test]
fn stranger_subscribes_to_an_open_node() {
    let mut scene = lovers();
    scene.sends(JULIET, &publish("open", "1", "<e xmlns='e'/>", &[("access_model", "open")]));
    let ask = |verb: &str, jid: &str| {
        format!(
            "<iq type='set' id='s' to='juliet@a.example'><pubsub xmlns='{PUBSUB}'><{verb} node='open' jid='{jid}'/></pubsub></iq>"
        )
    };
    scene.sends(PARIS, &ask("subscribe", "paris@b.example"));
    let last = "<items node='open'><item id='1'><e xmlns='e'/></item></items>";
    assert_eq!(events(&mut scene, PARIS), [last]);
    scene.sends(JULIET, &publish("open", "1", "<f xmlns='e'/>", &[]));
    assert_eq!(events(&mut scene, PARIS).len(), 1);
    // XEP-0060 6.2.3.3.
    scene.sends(PARIS, &ask("unsubscribe", "romeo@b.example"));
    assert!(scene.take(PARIS).join("").contains("<forbidden "));
    scene.sends(PARIS, &ask("unsubscribe", "paris@b.example"));
    assert!(is_result(&mut scene, PARIS));
    scene.sends(JULIET, &publish("open", "1", "<g xmlns='e'/>", &[]));
    scene.gets(PARIS, &[]);
}

/// XEP-0060 5.6, 5.7, 6.3.4.6, 8.2.3.2, 8.9.2.3: the errors for features that an account's nodes do not have, and for
/// people who may not use a feature.
#[test]
fn missing_features_are_named() {
    let mut scene = lovers();
    scene.sends(JULIET, &publish("n", "1", "<e xmlns='e'/>", &[]));
    scene.clear();
    let member = |what: &str| {
        format!(
            "<affiliations node='n'><affiliation jid='romeo@b.example' affiliation='{what}'/></affiliations>"
        )
    };
    let cases = [
        (ROMEO, "get", "", "<subscriptions/>".to_owned(), "feature='retrieve-subscriptions'"),
        (ROMEO, "get", "", "<affiliations/>".to_owned(), "feature='retrieve-affiliations'"),
        (
            ROMEO,
            "get",
            "",
            "<options node='n' jid='romeo@b.example'/>".to_owned(),
            "feature='subscription-options'",
        ),
        (JULIET, "get", "", "<default/>".to_owned(), "feature='subscription-options'"),
        (ROMEO, "get", "#owner", "<configure node='n'/>".to_owned(), "<forbidden "),
        (PARIS, "get", "#owner", "<configure node='n'/>".to_owned(), "<service-unavailable "),
        (JULIET, "set", "#owner", member("publisher"), "feature='publisher-affiliation'"),
        (JULIET, "set", "#owner", member("publish-only"), "feature='publish-only-affiliation'"),
        (JULIET, "set", "#owner", member("prince"), "<bad-request "),
        (JULIET, "set", "#owner", member("member"), "type='result'"),
    ];
    for (who, kind, of, verb, expected) in cases {
        let pubsub = format!("<pubsub xmlns='{PUBSUB}{of}'>{verb}</pubsub>");
        scene.sends(who, &format!("<iq type='{kind}' id='m' to='juliet@a.example'>{pubsub}</iq>"));
        let got = scene.take(who).join("");
        assert!(got.contains(expected), "{who} {verb}: {got}");
    }
}

/// XEP-0402 5.2, XEP-0490 5.2, XEP-0223: nodes for a client's private data are private even if the client does not
/// ask for it.
#[test]
fn private_nodes_are_told_to_nobody_else() {
    let mut scene = lovers();
    let open = ["urn:xmpp:avatar:metadata", "urn:xmpp:omemo:2:devices", "http://jabber.org/protocol/mood"];
    let private = ["urn:xmpp:bookmarks:1", "urn:xmpp:mds:displayed:0", "storage:notes", "urn:xmpp:contacts"];
    let all: Vec<&str> = open.iter().chain(&private).copied().collect();
    comes_for(&mut scene, ROMEO, &all);
    for (nodes, count) in [(&open[..], 1), (&private[..], 0)] {
        for node in nodes {
            scene.sends(JULIET, &publish(node, "1", "<e xmlns='e'/>", &[]));
            assert_eq!(events(&mut scene, ROMEO).len(), count, "{node}");
        }
    }
}

/// XEP-0163 7.1: access to nodes begins and ends with the presence subscription.
#[test]
fn access_follows_presence() {
    let mut scene = lovers();
    comes_for(&mut scene, ROMEO, &["n"]);
    scene.sends(JULIET, &publish("n", "1", "<e xmlns='e'/>", &[]));
    assert_eq!(events(&mut scene, ROMEO).len(), 1);
    scene.sends(JULIET, "<presence type='unsubscribed' to='romeo@b.example'/>");
    scene.clear();
    scene.sends(JULIET, &publish("n", "2", "<e xmlns='e'/>", &[]));
    assert_eq!(events(&mut scene, ROMEO).len(), 0);
}
