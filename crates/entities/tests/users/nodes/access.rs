//! Permission to read, subscribe and publish (XEP-0060 4.1, 4.5, 16.4.4).

use super::*;

/// 4.5: the error for a friend of the owner, for a contact in no group, and for a stranger. An empty text stands for
/// success.
#[test]
fn access_model_decides_who_may_read() {
    let cases = [
        ("open", ["", "", ""]),
        ("presence", ["", "", "presence-subscription-required"]),
        ("roster", ["", "not-in-roster-group", "not-in-roster-group"]),
        ("whitelist", ["closed-node"; 3]),
    ];
    for (model, expected) in cases {
        let mut scene = with_node(&[("access_model", model), ("roster_groups_allowed", "Friends")]);
        scene.befriends(HAMLET, HORATIO);
        scene.come_online(&["yorick@a.example/grave"]);
        scene.befriends(HAMLET, "yorick@a.example");
        let group = "<item jid='horatio@a.example'><group>Friends</group></item>";
        scene.sends(
            HAMLET,
            &format!("<iq type='set' id='g'><query xmlns='jabber:iq:roster'>{group}</query></iq>"),
        );
        scene.clear();
        for (who, expected) in [HORATIO, "yorick@a.example/grave", FRANCISCO].into_iter().zip(expected) {
            let read = get(&mut scene, who, "", &format!("<items node='{NODE}'/>"));
            let subscribed = subscribes(&mut scene, who);
            for got in [read, subscribed] {
                let [got] = got.as_slice() else { panic!("{model} {who}: {got:?}") };
                assert_eq!(got.contains("type='result'"), expected.is_empty(), "{model} {who}: {got}");
                assert!(got.contains(expected), "{model} {who}: {got}");
            }
        }
    }
}

#[test]
fn owner_approves_a_subscription() {
    let mut scene = with_node(&[("access_model", "authorize")]);
    publishes(&mut scene, HAMLET, "a", "Soliloquy");
    // 6.1.4, 8.6.
    let jid = "francisco@b.example";
    let pending = format!("<subscription node='{NODE}' jid='{jid}' subscription='pending'/>");
    assert_eq!(subscribes(&mut scene, FRANCISCO), [answer(FRANCISCO, "", &pending)]);
    refused(&subscribes(&mut scene, FRANCISCO), "not-authorized", "pending-subscription");
    refused(
        &get(&mut scene, FRANCISCO, "", &format!("<items node='{NODE}'/>")),
        "not-authorized",
        "not-subscribed",
    );
    let asked = scene.take(HAMLET).remove(0);
    assert!(
        asked.contains(&format!("<value>{jid}</value>")) && asked.contains("subscribe_authorization"),
        "{asked}"
    );
    let allow = |allow| {
        let fields = [("node", NODE), ("subscriber_jid", jid), ("allow", allow)];
        format!(
            "<message to='{SERVICE}' id='approve1'>{}</message>",
            form("subscribe_authorization", &fields)
        )
    };
    scene.sends(HORATIO, &allow("true"));
    scene.gets(HORATIO, &["<message …type='error'…<forbidden …"]);
    scene.gets(FRANCISCO, &[]);
    scene.sends(HAMLET, &allow("true"));
    let got = scene.take(FRANCISCO);
    let approved = format!(
        "<message to='{jid}' from='{SERVICE}' id='…'><event xmlns='{NS}#event'>\
         <subscription node='{NODE}' jid='{jid}' subscription='subscribed'/></event>…"
    );
    are(&got[..1], &[approved]);
    assert!(got[1].contains("Soliloquy") && got[1].contains("<delay "), "{got:?}");
    let own = format!(
        "<subscriptions><subscription node='{NODE}' jid='{jid}' subscription='subscribed'/></subscriptions>"
    );
    assert_eq!(get(&mut scene, FRANCISCO, "", "<subscriptions/>"), [answer(FRANCISCO, "", &own)]);
}

/// 4.1, 16.4.4: permission to publish, for a publisher, a publish-only person, a member, a subscriber and anybody
/// else.
#[test]
fn publish_model_decides_who_may_publish() {
    let cases = [("publishers", "yyn nn"), ("subscribers", "yyn yn"), ("open", "yyy yy")];
    for (model, expected) in cases {
        let mut scene = with_node(&[("publish_model", model)]);
        let people = ["publisher", "publish-only", "member", "subscriber", "none"];
        let client = |name: &str| format!("{name}@a.example/x");
        let clients: Vec<String> = people.iter().map(|name| client(name)).collect();
        scene.come_online(&clients.iter().map(String::as_str).collect::<Vec<_>>());
        let named = |name| format!("<affiliation jid='{name}@a.example' affiliation='{name}'/>");
        let named: String = people[..3].iter().map(named).collect();
        let affiliate = format!("<affiliations node='{NODE}'>{named}</affiliations>");
        assert_eq!(set(&mut scene, HAMLET, "#owner", &affiliate), [done(HAMLET)]);
        subscribes(&mut scene, &client("subscriber"));
        let may = |scene: &mut Scene, client: &String| {
            let got =
                publishes(scene, client, client, "a").into_iter().find(|got| got.starts_with("<iq")).unwrap();
            if got.contains("type='result'") { 'y' } else { 'n' }
        };
        let may: String = clients.iter().map(|client| may(&mut scene, client)).collect();
        assert_eq!(may, expected.replace(' ', ""), "{model}");
    }
}

#[test]
fn publisher_can_retract_only_own_items() {
    let mut scene = with_node(&[("publish_model", "open")]);
    publishes(&mut scene, HAMLET, "a", "a");
    publishes(&mut scene, FRANCISCO, "b", "b");
    let retract = |id| format!("<retract node='{NODE}'><item id='{id}'/></retract>");
    refused(&set(&mut scene, FRANCISCO, "", &retract("a")), "forbidden", "");
    assert_eq!(set(&mut scene, FRANCISCO, "", &retract("b")), [done(FRANCISCO)]);
    assert_eq!(set(&mut scene, HAMLET, "", &retract("a")), [done(HAMLET)]);
}

/// Only the service passes on requests to create a node. It checks the sender and the limits. Other requests go
/// directly to the node, and must not create it.
#[test]
fn only_a_request_to_create_makes_a_node() {
    let mut scene = court();
    let disco = "http://jabber.org/protocol/disco#info";
    let query = format!("<query xmlns='{disco}' node='{NODE}'><create/></query>");
    scene.sends(FRANCISCO, &format!("<iq type='get' id='1' to='{SERVICE}'>{query}</iq>"));
    refused(&scene.take(FRANCISCO), "item-not-found", "");
    let command = "http://jabber.org/protocol/pubsub#get-pending";
    let named = form("subscribe_authorization", &[("node", NODE)]);
    let content = format!("<create xmlns='{NS}'/>{named}");
    let command =
        format!("<command xmlns='http://jabber.org/protocol/commands' node='{command}'>{content}</command>");
    scene.sends(FRANCISCO, &format!("<iq type='set' id='1' to='{SERVICE}'>{command}</iq>"));
    refused(&scene.take(FRANCISCO), "item-not-found", "");
    assert_eq!(set(&mut scene, HAMLET, "", &format!("<create node='{NODE}'/>")), [done(HAMLET)]);
}

/// 8.7: an owner asks for the list of his nodes, and then gets the open requests of one.
#[test]
fn owner_asks_for_pending_subscriptions() {
    const COMMAND: &str = "http://jabber.org/protocol/pubsub#get-pending";
    let mut scene = with_node(&[("access_model", "authorize")]);
    let command = |scene: &mut Scene, client: &str, content: &str| {
        let command = format!(
            "<command xmlns='http://jabber.org/protocol/commands' node='{COMMAND}' action='execute'>{content}</command>"
        );
        scene.sends(client, &format!("<iq type='set' id='pending1' to='{SERVICE}'>{command}</iq>"));
        scene.take(client)
    };
    subscribes(&mut scene, FRANCISCO);
    scene.clear();
    let got = command(&mut scene, HAMLET, "");
    let asked = format!(
        "<field var='pubsub#node' type='list-single' label='Node'><required/><option><value>{NODE}</value>"
    );
    assert!(got[0].contains("status='executing'") && got[0].contains(&asked), "{got:?}");
    let named = form("subscribe_authorization", &[("node", NODE)]);
    let got = command(&mut scene, HAMLET, &named);
    let is_form = |got: &String| got.contains("<value>francisco@b.example</value>");
    assert!(got.iter().any(|got| got.contains("status='completed'")) && got.iter().any(is_form), "{got:?}");
    // 8.7.3.3, 8.7.3.4.
    refused(&command(&mut scene, HORATIO, ""), "forbidden", "");
    refused(&command(&mut scene, HORATIO, &named), "forbidden", "");
    let unknown = form("subscribe_authorization", &[("node", "none")]);
    refused(&command(&mut scene, HAMLET, &unknown), "item-not-found", "");
    let asks = |scene: &mut Scene, what: &str| {
        let query = format!(
            "<query xmlns='http://jabber.org/protocol/disco#{what}' node='http://jabber.org/protocol/commands'/>"
        );
        scene.sends(HAMLET, &format!("<iq type='get' id='1' to='{SERVICE}'>{query}</iq>"));
        scene.take(HAMLET).remove(0)
    };
    assert!(asks(&mut scene, "items").contains(&format!("node='{COMMAND}'")));
    assert!(asks(&mut scene, "info").contains("type='command-list'"));
}

/// 4.1, table 2; 8.9.2.4.
#[test]
fn affiliations_change_as_the_table_has_it() {
    let mut scene = with_node(&[]);
    let change = |scene: &mut Scene, affiliation: &str| {
        let change = format!("<affiliation jid='horatio@a.example' affiliation='{affiliation}'/>");
        let got =
            set(scene, HAMLET, "#owner", &format!("<affiliations node='{NODE}'>{change}</affiliations>"));
        got[0].contains("type='result'")
    };
    let steps = [
        ("member", true),
        ("publisher", true),
        ("member", false),
        ("owner", true),
        ("outcast", false),
        ("publisher", false),
        ("none", true),
        ("outcast", true),
        ("owner", true),
    ];
    for (place, (affiliation, is_taken)) in steps.into_iter().enumerate() {
        assert_eq!(change(&mut scene, affiliation), is_taken, "{place}: {affiliation}");
    }
}
