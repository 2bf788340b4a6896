//! XEP-0163 with the requests of XEP-0060: publishing, notifications, and permission to read.

use stentor_scenarios::{Scenario, error};

pub(crate) const JULIET: &str = "juliet@a.example/balcony";
const CHAMBER: &str = "juliet@a.example/chamber";
pub(crate) const ROMEO: &str = "romeo@b.example/orchard";
pub(crate) const PARIS: &str = "paris@b.example/tomb";

pub(crate) const PUBSUB: &str = "http://jabber.org/protocol/pubsub";
const TUNE: &str = "http://jabber.org/protocol/tune";

/// The payload of XEP-0163's first example, shortened.
fn tune(title: &str) -> String {
    format!("<tune xmlns='{TUNE}'><title>{title}</title></tune>")
}

pub(crate) fn publish(node: &str, id: &str, payload: &str, options: &[(&str, &str)]) -> String {
    let field =
        |(name, value): &(&str, &str)| format!("<field var='pubsub#{name}'><value>{value}</value></field>");
    let fields: String = options.iter().map(field).collect();
    let options = match fields.as_str() {
        "" => String::new(),
        fields => format!(
            "<publish-options><x xmlns='jabber:x:data' type='submit'><field var='FORM_TYPE' type='hidden'>\
            <value>{PUBSUB}#publish-options</value></field>{fields}</x></publish-options>"
        ),
    };
    format!(
        "<iq type='set' id='p'><pubsub xmlns='{PUBSUB}'><publish node='{node}'><item id='{id}'>{payload}</item>\
        </publish>{options}</pubsub></iq>"
    )
}

fn items(to: &str, node: &str) -> String {
    format!("<iq type='get' id='g' to='{to}'><pubsub xmlns='{PUBSUB}'><items node='{node}'/></pubsub></iq>")
}

fn by_owner(verb: &str) -> String {
    format!("<iq type='set' id='o'><pubsub xmlns='{PUBSUB}#owner'>{verb}</pubsub></iq>")
}

/// The events that the client received, without responses and presence.
pub(crate) fn events(scenario: &mut Scenario, client: &str) -> Vec<String> {
    let event = |stanza: String| {
        let (_, event) = stanza.split_once("#event'>")?;
        Some(event.split_once("</event>")?.0.to_owned())
    };
    scenario.take(client).into_iter().filter_map(event).collect()
}

pub(crate) fn is_result(scenario: &mut Scenario, client: &str) -> bool {
    scenario.take(client).iter().any(|stanza| stanza.starts_with("<iq ") && stanza.contains("type='result'"))
}

/// The client comes online again, and asks for notifications of these nodes.
pub(crate) fn comes_online_with_interests(scenario: &mut Scenario, client: &str, nodes: &[&str]) {
    scenario.come_online(&[client]);
    let hash = format!("hash of {nodes:?}");
    scenario.sends(client, "<presence type='unavailable'/>");
    scenario.clear();
    scenario.sends(
        client,
        &format!("<presence><c xmlns='http://jabber.org/protocol/caps' hash='sha-1' node='n' ver='{hash}'/></presence>"),
    );
    let request = scenario.take(client).into_iter().find(|stanza| stanza.contains("disco#info"));
    let request = request.expect("the client is asked what it can do");
    let id = request.split_once("id='").unwrap().1.split('\'').next().unwrap();
    let features: String = nodes.iter().map(|node| format!("<feature var='{node}+notify'/>")).collect();
    let info = format!("<query xmlns='http://jabber.org/protocol/disco#info'>{features}</query>");
    scenario.sends(client, &format!("<iq type='result' id='{id}'>{info}</iq>"));
}

pub(crate) fn contacts_scenario() -> Scenario {
    let mut scenario = Scenario::online(&[JULIET, ROMEO, PARIS]);
    scenario.befriends("juliet@a.example", "romeo@b.example");
    scenario
}

/// XEP-0163 1.2: notifications go to every client that may read the node and has asked for them, and to no other.
#[test]
fn interested_clients_are_notified_of_items() {
    let mut scenario = contacts_scenario();
    comes_online_with_interests(&mut scenario, JULIET, &[TUNE]);
    comes_online_with_interests(&mut scenario, CHAMBER, &["other"]);
    comes_online_with_interests(&mut scenario, ROMEO, &[TUNE, "other"]);
    comes_online_with_interests(&mut scenario, PARIS, &[TUNE]);
    scenario.clear();
    scenario.sends(JULIET, &publish(TUNE, "1", &tune("Allegro"), &[]));
    let expected = format!("<items node='{TUNE}'><item id='1'>{}</item></items>", tune("Allegro"));
    scenario.assert_received(
        JULIET,
        &[
            &format!("<message to='{JULIET}' from='juliet@a.example' type='headline' id='…'><event xmlns='{PUBSUB}#event'>{expected}</event></message>"),
            &format!("<iq to='{JULIET}' type='result' id='p'><pubsub xmlns='{PUBSUB}'><publish node='{TUNE}'><item id='1'/></publish></pubsub></iq>"),
        ],
    );
    assert_eq!(events(&mut scenario, ROMEO), [expected]);
    scenario.assert_received(CHAMBER, &[]);
    scenario.assert_received(PARIS, &[]);
}

/// XEP-0163 4.3.4.
#[test]
fn last_item_is_sent_on_presence() {
    let mut scenario = contacts_scenario();
    scenario.sends(JULIET, &publish(TUNE, "1", &tune("Allegro"), &[]));
    scenario.sends(JULIET, &publish(TUNE, "2", &tune("Largo"), &[]));
    scenario.sends(JULIET, &publish("private", "1", "<p xmlns='p'/>", &[("access_model", "whitelist")]));
    let last = format!("<items node='{TUNE}'><item id='2'>{}</item></items>", tune("Largo"));
    // The item is sent even when no client of the owner is connected.
    scenario.closes(JULIET);
    comes_online_with_interests(&mut scenario, ROMEO, &[TUNE, "private"]);
    assert_eq!(events(&mut scenario, ROMEO), std::slice::from_ref(&last));
    comes_online_with_interests(&mut scenario, CHAMBER, &[TUNE, "private"]);
    assert_eq!(events(&mut scenario, CHAMBER).len(), 2, "the owner sees all");
    // Later presence brings no further item.
    scenario.sends(ROMEO, "<presence><show>away</show></presence>");
    assert_eq!(events(&mut scenario, ROMEO), Vec::<String>::new());
    // A new contact gets the item as soon as it is subscribed.
    comes_online_with_interests(&mut scenario, PARIS, &[TUNE]);
    assert_eq!(events(&mut scenario, PARIS), Vec::<String>::new());
    scenario.sends(PARIS, "<presence type='subscribe' to='juliet@a.example'/>");
    scenario.sends(CHAMBER, "<presence type='subscribed' to='paris@b.example'/>");
    assert_eq!(events(&mut scenario, PARIS), [last]);
}

/// XEP-0060 7.1.5: options are compared by their meaning, not by their text.
#[test]
fn publish_options_create_node_or_must_match() {
    let mut scenario = Scenario::online(&[JULIET]);
    let node = "eu.siacs.conversations.axolotl.devicelist";
    let list = "<list xmlns='eu.siacs.conversations.axolotl'/>";
    for options in
        [&[("access_model", "open"), ("persist_items", "true")][..], &[("persist_items", "1")], &[]]
    {
        scenario.sends(JULIET, &publish(node, "current", list, options));
        assert!(is_result(&mut scenario, JULIET), "{options:?}");
    }
    scenario.sends(JULIET, &publish(node, "current", list, &[("access_model", "presence")]));
    let refused = format!(
        "<iq to='{JULIET}' type='error' id='p'><error type='cancel'><conflict xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/>\
        <precondition-not-met xmlns='{PUBSUB}#errors'/></error></iq>"
    );
    scenario.assert_received(JULIET, &[&refused]);
    // The client then configures the node, and publishes again.
    let form = "<x xmlns='jabber:x:data' type='submit'><field var='pubsub#access_model'><value>presence</value></field></x>";
    scenario.sends(JULIET, &by_owner(&format!("<configure node='{node}'>{form}</configure>")));
    assert!(is_result(&mut scenario, JULIET));
    scenario.sends(JULIET, &publish(node, "current", list, &[("access_model", "presence")]));
    assert!(is_result(&mut scenario, JULIET));
}

#[test]
fn access_model_decides_who_reads_a_node() {
    let mut scenario = contacts_scenario();
    for model in ["open", "presence", "whitelist"] {
        scenario.sends(JULIET, &publish(model, "1", "<e xmlns='e'/>", &[("access_model", model)]));
    }
    scenario.clear();
    let mut check = |who: &str, node: &str, expected: Result<(), (&str, &str)>| {
        scenario.sends(who, &items("juliet@a.example", node));
        let got = scenario.take(who).join("");
        match expected {
            Ok(()) => assert!(got.contains("<item id='1'><e xmlns='e'/></item>"), "{who} {node}: {got}"),
            Err((kind, condition)) => {
                let expected = error("<iq>", kind, condition);
                let expected = expected.trim_start_matches("<iq>").split("</error>").next().unwrap();
                assert!(got.contains(expected), "{who} {node}: {got}");
            }
        }
    };
    let unknown = Err(("cancel", "service-unavailable"));
    for node in ["open", "presence", "whitelist"] {
        check(JULIET, node, Ok(()));
    }
    check(ROMEO, "open", Ok(()));
    check(ROMEO, "presence", Ok(()));
    check(ROMEO, "whitelist", Err(("cancel", "not-allowed")));
    check(ROMEO, "none", Err(("cancel", "item-not-found")));
    // To a non-contact, a closed node, a missing node and a missing account all look the same.
    check(PARIS, "open", Ok(()));
    check(PARIS, "presence", unknown);
    check(PARIS, "none", unknown);
    scenario.sends(PARIS, &items("nobody@a.example", "open"));
    assert!(scenario.take(PARIS).join("").contains("service-unavailable"));
}

/// XEP-0402 5.2: all bookmarks are stored, even if the client does not set the options for that. Only the owner can
/// read them.
#[test]
fn all_bookmarks_are_stored() {
    let mut scenario = contacts_scenario();
    let node = "urn:xmpp:bookmarks:1";
    for number in 0..300 {
        let payload = "<conference xmlns='urn:xmpp:bookmarks:1' autojoin='true'/>";
        scenario.sends(JULIET, &publish(node, &format!("room{number}@conference.a.example"), payload, &[]));
    }
    scenario.clear();
    scenario.restarts();
    scenario.come_online(&[JULIET, ROMEO]);
    scenario.sends(JULIET, &items("juliet@a.example", node));
    assert_eq!(scenario.take(JULIET).join("").matches("<item ").count(), 300);
    scenario.sends(ROMEO, &items("juliet@a.example", node));
    assert!(scenario.take(ROMEO).join("").contains("closed-node"));
}

#[test]
fn simultaneous_publications_respect_the_item_limit() {
    let mut scenario = Scenario::online(&[JULIET]);
    let options = [("max_items", "3")];
    let together: Vec<String> =
        (0..8).map(|number| publish("n", &number.to_string(), "<e xmlns='e'/>", &options)).collect();
    scenario.sends_together(JULIET, &together);
    assert_eq!(scenario.take(JULIET).len(), 8);
    scenario.sends(JULIET, &items("juliet@a.example", "n"));
    let got = scenario.take(JULIET).join("");
    let expected = "<item id='5'><e xmlns='e'/></item><item id='6'><e xmlns='e'/></item><item id='7'><e xmlns='e'/></item>";
    assert!(got.contains(&format!("<items node='n'>{expected}</items>")), "{got}");
}

/// XEP-0060 7.2, 8.4 and 8.5.
#[test]
fn removal_of_items_is_notified() {
    let mut scenario = contacts_scenario();
    comes_online_with_interests(&mut scenario, ROMEO, &["n"]);
    let many = [("max_items", "max")];
    for id in ["1", "2", "3"] {
        scenario.sends(JULIET, &publish("n", id, "<e xmlns='e'/>", &many));
    }
    scenario.clear();
    let retract = |id: &str| {
        format!(
            "<iq type='set' id='o'><pubsub xmlns='{PUBSUB}'><retract node='n' notify='1'><item id='{id}'/></retract></pubsub></iq>"
        )
    };
    scenario.sends(JULIET, &retract("3"));
    scenario.assert_received(JULIET, &[&format!("<iq to='{JULIET}' type='result' id='o'/>")]);
    assert_eq!(events(&mut scenario, ROMEO), ["<items node='n'><retract id='3'/></items>"]);
    scenario.sends(JULIET, &retract("3"));
    assert!(scenario.take(JULIET).join("").contains("item-not-found"));
    // The last of the remaining items.
    comes_online_with_interests(&mut scenario, ROMEO, &["n"]);
    assert_eq!(events(&mut scenario, ROMEO), ["<items node='n'><item id='2'><e xmlns='e'/></item></items>"]);
    scenario.sends(JULIET, &by_owner("<purge node='n'/>"));
    assert_eq!(events(&mut scenario, ROMEO), ["<purge node='n'/>"]);
    scenario.clear();
    scenario.sends(JULIET, &items("juliet@a.example", "n"));
    assert!(scenario.take(JULIET).join("").contains("<items node='n'/>"));
    scenario.sends(JULIET, &by_owner("<delete node='n'/>"));
    assert_eq!(events(&mut scenario, ROMEO), ["<delete node='n'/>"]);
    scenario.clear();
    scenario.sends(JULIET, &items("juliet@a.example", "n"));
    assert!(scenario.take(JULIET).join("").contains("item-not-found"));
}

/// XEP-0163 6.1 and 6.2.
#[test]
fn discovery_lists_only_readable_nodes() {
    let mut scenario = contacts_scenario();
    scenario.sends(JULIET, &publish(TUNE, "1", &tune("Allegro"), &[]));
    scenario.sends(JULIET, &publish("private", "1", "<p xmlns='p'/>", &[("access_model", "whitelist")]));
    scenario.clear();
    let disco = |what: &str| {
        format!(
            "<iq type='get' id='d' to='juliet@a.example'><query xmlns='http://jabber.org/protocol/disco#{what}'/></iq>"
        )
    };
    scenario.sends(ROMEO, &disco("info"));
    let info = scenario.take(ROMEO).join("");
    assert!(info.contains("<identity category='pubsub' type='pep'/>"), "{info}");
    assert!(info.contains("<feature var='http://jabber.org/protocol/pubsub#publish-options'/>"), "{info}");
    let item = |node: &str| format!("<item jid='juliet@a.example' node='{node}'/>");
    scenario.sends(ROMEO, &disco("items"));
    assert!(scenario.take(ROMEO).join("").contains(&format!("#items'>{}</query>", item(TUNE))));
    scenario.sends(JULIET, &disco("items"));
    assert!(scenario.take(JULIET).join("").contains(&format!(
        "#items'>{}{}</query>",
        item(TUNE),
        item("private")
    )));
}

/// XEP-0402 5.3: clients see the same rooms in the new form and in both old ones.
#[test]
fn bookmarks_appear_in_three_forms() {
    let mut scenario = Scenario::online(&[JULIET]);
    comes_online_with_interests(&mut scenario, JULIET, &["urn:xmpp:bookmarks:1"]);
    comes_online_with_interests(&mut scenario, CHAMBER, &["storage:bookmarks"]);
    let room =
        "<conference xmlns='urn:xmpp:bookmarks:1' name='Play' autojoin='1'><nick>JC</nick></conference>";
    let list = "<storage xmlns='storage:bookmarks'>\
        <conference jid='play@c.example' name='Play' autojoin='1'><nick>JC</nick></conference></storage>";
    scenario.clear();
    scenario.sends(JULIET, &publish("urn:xmpp:bookmarks:1", "play@c.example", room, &[]));
    assert!(is_result(&mut scenario, JULIET));
    let event = format!("<items node='storage:bookmarks'><item id='current'>{list}</item></items>");
    assert_eq!(events(&mut scenario, CHAMBER), [event]);
    let private = |kind, content| {
        format!("<iq type='{kind}' id='s'><query xmlns='jabber:iq:private'>{content}</query></iq>")
    };
    scenario.sends(CHAMBER, &private("get", "<storage xmlns='storage:bookmarks'/>"));
    let got = scenario.take(CHAMBER).join("");
    assert!(got.contains(&format!("<query xmlns='jabber:iq:private'>{list}</query>")), "{got}");
    // A client that only knows the old list removes the room. It adds another one, and a web address.
    let other = "<storage xmlns='storage:bookmarks'><conference jid='new@c.example'/><url url='https://a.example/'/></storage>";
    scenario.sends(CHAMBER, &private("set", other));
    let node = "urn:xmpp:bookmarks:1";
    let expected = [
        format!("<items node='{node}'><item id='new@c.example'><conference xmlns='{node}'/></item></items>"),
        format!("<items node='{node}'><retract id='play@c.example'/></items>"),
    ];
    assert_eq!(events(&mut scenario, JULIET), expected);
    scenario.sends(JULIET, &items("juliet@a.example", "storage:bookmarks"));
    let got = scenario.take(JULIET).join("");
    assert!(got.contains(&format!("<item id='current'>{other}</item>")), "{got}");
    for (kind, node, expected) in [
        ("items", "", "node='storage:bookmarks'"),
        ("items", " node='storage:bookmarks'", "name='current'"),
        ("info", " node='storage:bookmarks'", "type='leaf'"),
    ] {
        let query = format!("<query xmlns='http://jabber.org/protocol/disco#{kind}'{node}/>");
        scenario.sends(JULIET, &format!("<iq type='get' id='d' to='juliet@a.example'>{query}</iq>"));
        let got = scenario.take(JULIET).join("");
        assert!(got.contains(expected), "{query}: {got}");
    }
}

/// XEP-0163 4.3.4 for the list of XEP-0048, which only the owner may read.
#[test]
fn legacy_bookmarks_are_a_last_item() {
    const NODE: &str = "storage:bookmarks";
    let mut scenario = contacts_scenario();
    let list = "<storage xmlns='storage:bookmarks'><conference jid='play@c.example'/></storage>";
    scenario.sends(JULIET, &publish(NODE, "current", list, &[("access_model", "whitelist")]));
    comes_online_with_interests(&mut scenario, CHAMBER, &[NODE]);
    let last = format!("<items node='{NODE}'><item id='current'>{list}</item></items>");
    assert_eq!(events(&mut scenario, CHAMBER), [last]);
    comes_online_with_interests(&mut scenario, ROMEO, &[NODE]);
    assert_eq!(events(&mut scenario, ROMEO), Vec::<String>::new());

    let field = "<field var='pubsub#send_last_published_item'><value>never</value></field>";
    let form = format!("<x xmlns='jabber:x:data' type='submit'>{field}</x>");
    scenario.sends(JULIET, &by_owner(&format!("<configure node='{NODE}'>{form}</configure>")));
    assert!(is_result(&mut scenario, JULIET));
    comes_online_with_interests(&mut scenario, JULIET, &[NODE]);
    assert_eq!(events(&mut scenario, JULIET), Vec::<String>::new());
}

/// XEP-0490 3.5: the user's own clients get the displayed marker. It is removed from the message.
#[test]
fn displayed_marker_is_removed_from_the_message() {
    let mut scenario = contacts_scenario();
    comes_online_with_interests(&mut scenario, CHAMBER, &["urn:xmpp:mds:displayed:0"]);
    scenario.clear();
    let marker = "<displayed xmlns='urn:xmpp:mds:displayed:0'><stanza-id xmlns='urn:xmpp:sid:0' by='juliet@a.example' id='7'/></displayed>";
    scenario
        .sends(JULIET, &format!("<message to='romeo@b.example' id='m'><body>Aye</body>{marker}</message>"));
    let event =
        format!("<items node='urn:xmpp:mds:displayed:0'><item id='romeo@b.example'>{marker}</item></items>");
    assert_eq!(events(&mut scenario, CHAMBER), [event]);
    let got = scenario.take(ROMEO).join("");
    assert!(got.contains("<body>Aye</body>") && !got.contains("displayed"), "{got}");
    scenario.assert_received(JULIET, &[]);
}
