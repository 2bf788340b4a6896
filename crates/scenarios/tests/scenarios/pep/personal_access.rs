//! Tests who may read an account's nodes, and which features these nodes do not have (XEP-0163, XEP-0060).

use super::personal_nodes::{
    JULIET, PARIS, PUBSUB, ROMEO, comes_online_with_interests, contacts_scenario, events, is_result, publish,
};

/// XEP-0163 4.3.4, 5: somebody who does not see the owner's presence can subscribe to open nodes, and gets the last
/// item at once.
#[test]
fn non_contact_subscribes_to_an_open_node() {
    let mut scenario = contacts_scenario();
    scenario.sends(JULIET, &publish("open", "1", "<e xmlns='e'/>", &[("access_model", "open")]));
    let request = |verb: &str, jid: &str| {
        format!(
            "<iq type='set' id='s' to='juliet@a.example'><pubsub xmlns='{PUBSUB}'><{verb} node='open' jid='{jid}'/></pubsub></iq>"
        )
    };
    scenario.sends(PARIS, &request("subscribe", "paris@b.example"));
    let last = "<items node='open'><item id='1'><e xmlns='e'/></item></items>";
    assert_eq!(events(&mut scenario, PARIS), [last]);
    scenario.sends(JULIET, &publish("open", "1", "<f xmlns='e'/>", &[]));
    assert_eq!(events(&mut scenario, PARIS).len(), 1);
    // XEP-0060 6.2.3.3.
    scenario.sends(PARIS, &request("unsubscribe", "romeo@b.example"));
    assert!(scenario.take(PARIS).join("").contains("<forbidden "));
    scenario.sends(PARIS, &request("unsubscribe", "paris@b.example"));
    assert!(is_result(&mut scenario, PARIS));
    scenario.sends(JULIET, &publish("open", "1", "<g xmlns='e'/>", &[]));
    scenario.assert_received(PARIS, &[]);
}

/// XEP-0060 5.6, 5.7, 6.3.4.6, 8.2.3.2, 8.9.2.3: the errors for features that an account's nodes do not have, and for
/// people who may not use a feature.
#[test]
fn missing_features_are_named() {
    let mut scenario = contacts_scenario();
    scenario.sends(JULIET, &publish("n", "1", "<e xmlns='e'/>", &[]));
    scenario.clear();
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
        scenario.sends(who, &format!("<iq type='{kind}' id='m' to='juliet@a.example'>{pubsub}</iq>"));
        let got = scenario.take(who).join("");
        assert!(got.contains(expected), "{who} {verb}: {got}");
    }
}

/// XEP-0402 5.2, XEP-0490 5.2, XEP-0223: nodes for a client's private data are private even if the client does not
/// ask for it.
#[test]
fn private_nodes_do_not_notify_contacts() {
    let mut scenario = contacts_scenario();
    let open = ["urn:xmpp:avatar:metadata", "urn:xmpp:omemo:2:devices", "http://jabber.org/protocol/mood"];
    let private = ["urn:xmpp:bookmarks:1", "urn:xmpp:mds:displayed:0", "storage:notes", "urn:xmpp:contacts"];
    let all: Vec<&str> = open.iter().chain(&private).copied().collect();
    comes_online_with_interests(&mut scenario, ROMEO, &all);
    for (nodes, count) in [(&open[..], 1), (&private[..], 0)] {
        for node in nodes {
            scenario.sends(JULIET, &publish(node, "1", "<e xmlns='e'/>", &[]));
            assert_eq!(events(&mut scenario, ROMEO).len(), count, "{node}");
        }
    }
}

/// XEP-0163 7.1: access to nodes begins and ends with the presence subscription.
#[test]
fn access_follows_presence() {
    let mut scenario = contacts_scenario();
    comes_online_with_interests(&mut scenario, ROMEO, &["n"]);
    scenario.sends(JULIET, &publish("n", "1", "<e xmlns='e'/>", &[]));
    assert_eq!(events(&mut scenario, ROMEO).len(), 1);
    scenario.sends(JULIET, "<presence type='unsubscribed' to='romeo@b.example'/>");
    scenario.clear();
    scenario.sends(JULIET, &publish("n", "2", "<e xmlns='e'/>", &[]));
    assert_eq!(events(&mut scenario, ROMEO).len(), 0);
}

/// XEP-0060 5.5. For other nodes, the response is that of an account that does not exist (XEP-0030 8).
#[test]
fn non_contact_discovers_only_the_items_of_an_open_node() {
    const DISCO_ITEMS: &str = "http://jabber.org/protocol/disco#items";
    let mut scenario = contacts_scenario();
    scenario.sends(JULIET, &publish("open", "post", "<e xmlns='e'/>", &[("access_model", "open")]));
    scenario.sends(JULIET, &publish("closed", "post", "<e xmlns='e'/>", &[]));
    scenario.clear();
    let empty = format!("<query xmlns='{DISCO_ITEMS}'/>");
    for (node, expected) in [("open", "name='post'"), ("closed", empty.as_str()), ("missing", empty.as_str())]
    {
        let query = format!("<query xmlns='{DISCO_ITEMS}' node='{node}'/>");
        scenario.sends(PARIS, &format!("<iq type='get' id='d' to='juliet@a.example'>{query}</iq>"));
        let got = scenario.take(PARIS).concat();
        assert!(got.contains("type='result'") && got.contains(expected), "{node}: {got}");
    }
}
