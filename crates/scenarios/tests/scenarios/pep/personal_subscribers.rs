//! XEP-0163 4.3: explicit subscriptions to an account's nodes, and bookmark notifications for old clients.

use super::personal_nodes::{
    JULIET, PARIS, PUBSUB, ROMEO, comes_online_with_interests, contacts_scenario, events, is_result, publish,
};
use stentor_scenarios::Scenario;

const CHAMBER: &str = "juliet@a.example/chamber";
const PHONE: &str = "romeo@b.example/phone";

fn subscribes(scenario: &mut Scenario, client: &str, jid: &str) {
    let subscribe = format!("<subscribe node='n' jid='{jid}'/>");
    let pubsub = format!("<pubsub xmlns='{PUBSUB}'>{subscribe}</pubsub>");
    scenario.sends(client, &format!("<iq type='set' id='s' to='juliet@a.example'>{pubsub}</iq>"));
}

/// The addresses to which the client got events.
fn addresses(scenario: &mut Scenario, client: &str) -> Vec<String> {
    let events = scenario.take(client).into_iter().filter(|got| got.contains("#event'"));
    events.map(|got| got.split_once(" to='").unwrap().1.split_once('\'').unwrap().0.to_owned()).collect()
}

/// The phone has not asked for notifications by its capabilities, and the other client has.
#[test]
fn subscribed_client_gets_each_item_once() {
    for (owner, interested, phone) in [(false, ROMEO, PHONE), (true, JULIET, CHAMBER)] {
        println!("owner: {owner}");
        let mut scenario = contacts_scenario();
        comes_online_with_interests(&mut scenario, interested, &["n"]);
        scenario.come_online(&[phone]);
        scenario.sends(JULIET, &publish("n", "1", "<e xmlns='e'/>", &[]));
        scenario.clear();
        subscribes(&mut scenario, phone, phone);
        assert_eq!(addresses(&mut scenario, phone), [phone], "the last item");
        subscribes(&mut scenario, interested, interested);
        assert_eq!(addresses(&mut scenario, interested), [""; 0], "it has the last item");
        scenario.sends(JULIET, &publish("n", "2", "<e xmlns='e'/>", &[]));
        assert_eq!(addresses(&mut scenario, phone), [phone]);
        assert_eq!(addresses(&mut scenario, interested), [interested]);
    }
}

/// 4.3.2: a subscription of the bare JID counts if no client has asked by its capabilities.
#[test]
fn subscribed_account_gets_each_item_once() {
    let mut scenario = contacts_scenario();
    scenario.sends(JULIET, &publish("n", "1", "<e xmlns='e'/>", &[]));
    scenario.clear();
    subscribes(&mut scenario, ROMEO, "romeo@b.example");
    assert_eq!(addresses(&mut scenario, ROMEO), ["romeo@b.example"], "the last item");
    scenario.sends(JULIET, &publish("n", "2", "<e xmlns='e'/>", &[]));
    let got = scenario.take(ROMEO);
    assert_eq!(got.len(), 1, "{got:?}");
    assert!(!got[0].contains("urn:stentor"), "{got:?}");
    comes_online_with_interests(&mut scenario, PHONE, &["n"]);
    scenario.clear();
    scenario.sends(JULIET, &publish("n", "3", "<e xmlns='e'/>", &[]));
    assert_eq!(addresses(&mut scenario, PHONE), [PHONE]);
    assert_eq!(addresses(&mut scenario, ROMEO), [""; 0]);
    // A subscriber without read access gets nothing.
    scenario.sends(JULIET, "<presence type='unsubscribed' to='romeo@b.example'/>");
    scenario.clear();
    scenario.sends(JULIET, &publish("n", "4", "<e xmlns='e'/>", &[]));
    assert_eq!((addresses(&mut scenario, PHONE), addresses(&mut scenario, ROMEO)), (Vec::new(), Vec::new()));
}

/// XEP-0402 5.3: an old client saves the complete list. If it did not know that a room was removed, the room would come
/// back.
#[test]
fn old_client_is_notified_of_removed_bookmarks() {
    const NODE: &str = "urn:xmpp:bookmarks:1";
    let mut scenario = Scenario::online(&[JULIET]);
    comes_online_with_interests(&mut scenario, CHAMBER, &["storage:bookmarks"]);
    let list = |rooms: &[&str]| {
        let rooms: String =
            rooms.iter().map(|room| format!("<conference jid='{room}@c.example'/>")).collect();
        let list = match rooms.as_str() {
            "" => "<storage xmlns='storage:bookmarks'/>".to_owned(),
            rooms => format!("<storage xmlns='storage:bookmarks'>{rooms}</storage>"),
        };
        [format!("<items node='storage:bookmarks'><item id='current'>{list}</item></items>")]
    };
    let add = |scenario: &mut Scenario, room: &str| {
        scenario.sends(
            JULIET,
            &publish(NODE, &format!("{room}@c.example"), &format!("<conference xmlns='{NODE}'/>"), &[]),
        );
    };
    for room in ["a", "b"] {
        add(&mut scenario, room);
    }
    scenario.clear();
    let removals = [
        ("", format!("<retract node='{NODE}'><item id='a@c.example'/></retract>"), &["b"][..]),
        ("#owner", format!("<purge node='{NODE}'/>"), &[]),
        ("#owner", format!("<delete node='{NODE}'/>"), &[]),
    ];
    for (of, verb, left) in removals {
        scenario.sends(
            JULIET,
            &format!("<iq type='set' id='r'><pubsub xmlns='{PUBSUB}{of}'>{verb}</pubsub></iq>"),
        );
        assert!(is_result(&mut scenario, JULIET), "{verb}");
        assert_eq!(events(&mut scenario, CHAMBER), list(left), "{verb}");
        if left.is_empty() {
            add(&mut scenario, "c");
            scenario.clear();
        }
    }
}

/// Some clients store all bookmarks at once, and do not wait for the responses.
#[test]
fn many_bookmarks_are_stored_at_once() {
    let mut scenario = Scenario::online(&[JULIET]);
    let room = |number: usize| {
        let id = format!("room{number}@c.example");
        publish("urn:xmpp:bookmarks:1", &id, "<conference xmlns='urn:xmpp:bookmarks:1'/>", &[])
    };
    scenario.sends_together(JULIET, &(0..1_000).map(room).collect::<Vec<_>>());
    let refused = scenario.take(JULIET).into_iter().filter(|got| !got.contains("type='result'"));
    assert_eq!(refused.collect::<Vec<_>>(), [""; 0]);
}

/// XEP-0060 14.3
#[test]
fn subscriber_without_access_loses_the_subscription() {
    let by_owner = |kind: &str, verb: &str| {
        format!("<iq type='{kind}' id='o'><pubsub xmlns='{PUBSUB}#owner'>{verb}</pubsub></iq>")
    };
    let in_group = |group: &str| {
        let item = format!("<item jid='romeo@b.example'><group>{group}</group></item>");
        format!("<iq type='set' id='g'><query xmlns='jabber:iq:roster'>{item}</query></iq>")
    };
    let outcast =
        "<affiliations node='n'><affiliation jid='romeo@b.example' affiliation='outcast'/></affiliations>";
    let whitelist = "<configure node='n'><x xmlns='jabber:x:data' type='submit'>\
        <field var='FORM_TYPE' type='hidden'><value>http://jabber.org/protocol/pubsub#node_config</value></field>\
        <field var='pubsub#access_model'><value>whitelist</value></field></x></configure>";
    let changes = [
        (by_owner("set", outcast), true),
        (by_owner("set", whitelist), true),
        (in_group("Enemies"), true),
        ("<presence type='unsubscribed' to='romeo@b.example'/>".to_owned(), true),
        (in_group("Family"), false),
    ];
    for (change, is_ended) in changes {
        let mut scenario = contacts_scenario();
        scenario.sends(JULIET, &in_group("Friends"));
        let options = [("access_model", "roster"), ("roster_groups_allowed", "Friends</value><value>Family")];
        scenario.sends(JULIET, &publish("n", "1", "<e xmlns='e'/>", &options));
        subscribes(&mut scenario, ROMEO, "romeo@b.example");
        scenario.clear();
        scenario.sends(JULIET, &change);
        let got = events(&mut scenario, ROMEO).concat();
        assert_eq!(got.contains("subscription='none'"), is_ended, "{change}: {got}");
        scenario.sends(JULIET, &by_owner("get", "<subscriptions node='n'/>"));
        let got = scenario.take(JULIET).concat();
        assert_eq!(got.contains("subscription='subscribed'"), !is_ended, "{change}: {got}");
    }
}

/// XEP-0060 8.2: for a contact, a non-contact and the owner, with and without capabilities.
#[test]
fn subscriber_who_comes_online_gets_the_last_item_once() {
    for (when, count) in [("on_sub_and_presence", 1), ("on_sub", 0)] {
        for client in [ROMEO, PARIS, JULIET] {
            let mut scenario = contacts_scenario();
            let options = [("access_model", "open"), ("send_last_published_item", when)];
            scenario.sends(JULIET, &publish("n", "1", "<e xmlns='e'/>", &options));
            let account = stentor_scenarios::bare(client);
            subscribes(&mut scenario, client, account.as_str());
            scenario.sends(client, "<presence type='unavailable'/>");
            scenario.clear();
            scenario.sends(client, "<presence/>");
            assert_eq!(events(&mut scenario, client).len(), count, "{client} {when}");
            for interest in ["n", "other"] {
                let device = format!("{account}/{interest}");
                comes_online_with_interests(&mut scenario, &device, &[interest]);
                assert_eq!(events(&mut scenario, &device).len(), count, "{device} {when}");
            }
        }
    }
}

#[test]
fn blocked_subscriber_gets_no_error_at_login() {
    let mut scenario = contacts_scenario();
    scenario.sends(JULIET, &publish("n", "1", "<e xmlns='e'/>", &[("access_model", "open")]));
    subscribes(&mut scenario, PARIS, "paris@b.example");
    let block = "<block xmlns='urn:xmpp:blocking'><item jid='paris@b.example'/></block>";
    scenario.sends(JULIET, &format!("<iq type='set' id='b'>{block}</iq>"));
    scenario.sends(PARIS, "<presence type='unavailable'/>");
    scenario.clear();
    scenario.sends(PARIS, "<presence/>");
    let got = scenario.take(PARIS);
    assert!(got.iter().all(|stanza| stanza.starts_with("<presence")), "{got:?}");
}
