//! The directory of nodes, the relations of people, and the expiry of items (XEP-0060).

use super::*;
use stentor_engine::{EntityCommand, ForwardedStanza, LogId, OutboxEntryId, RequestId};

const BOB: &str = "bob@a.example";

fn service() -> EntityKey {
    EntityKey::Service(jid("pubsub.a.example"))
}

fn node(name: &str) -> EntityKey {
    EntityKey::Node(jid(&format!("{name}@pubsub.a.example")))
}

fn pubsub(inner: &str) -> String {
    format!("<pubsub xmlns='http://jabber.org/protocol/pubsub'>{inner}</pubsub>")
}

/// A store of an earlier version, with the directory of hidden nodes `h…` and public nodes `p…`. Each creator has 100.
/// The first 2,000 have an owner.
fn stored(hidden: usize, public: usize) -> DirectoryHarness {
    let mut harness = DirectoryHarness::new();
    let all = || (0..hidden).map(|n| ('h', n)).chain((0..public).map(|n| ('p', n)));
    let names = || all().map(|(kind, n)| (format!("{kind}{n:06}"), format!("{kind}{}@a.example", n / 100)));
    let listing = |(name, by): (String, String)| {
        let value =
            format!(r#"{{"by":"{by}","expires":false,"is_public":{},"title":""}}"#, name.starts_with('p'));
        (name, value)
    };
    harness.stores(&service(), "listed", names().map(listing));
    let owner =
        |(name, by)| (format!("{by}\u{1}{name}"), r#"{"affiliation":"owner","subscriptions":[]}"#.to_owned());
    harness.stores(&service(), "people", names().take(2_000).map(owner));
    Arc::make_mut(&mut harness.hosts).nodes.nodes_per_account_max = 100;
    harness
}

/// Adds a node of Alice as an earlier version stored it. It has an item that expires after a day.
fn stores_node(harness: &mut DirectoryHarness, name: &str) {
    let at = harness.now.unix;
    let config = r#"{"access_model":["open"],"max_items":["1000"],"item_expire":["86400"]}"#;
    let records = [
        ("founded".to_owned(), format!(r#"{{"at":{at},"by":"{ALICE}","v":1}}"#)),
        ("node".to_owned(), format!(r#"{{"v":1,"config":{config},"affiliations":{{"{ALICE}":"owner"}}}}"#)),
    ];
    harness.stores(&node(name), "node", records);
    let item = format!(r#"{{"v":1,"n":1,"at":{at},"xml":"<a xmlns='urn:example'/>"}}"#);
    harness.stores(&node(name), "items", [(format!("{name}\u{1}one"), item)]);
    let listing = format!(r#"{{"by":"{ALICE}","expires":true,"is_public":true,"title":""}}"#);
    harness.stores(&service(), "listed", [(name.to_owned(), listing)]);
    let owner = r#"{"affiliation":"owner","subscriptions":[]}"#.to_owned();
    harness.stores(&service(), "people", [(format!("{ALICE}\u{1}{name}"), owner)]);
}

/// A member loads the service, as it does at its start.
fn starts(harness: &mut DirectoryHarness) {
    harness.crashes();
    harness.events.push_back((service(), EntityEvent::Command(RequestId(1), EntityCommand::Flush)));
    harness.run();
}

fn creates(harness: &mut DirectoryHarness, who: &str, name: &str) -> bool {
    let response = harness.request(who, &service(), "set", &pubsub(&format!("<create node='{name}'/>")));
    assert!(response.contains("type='result'") || response.contains("An account can have"), "{response}");
    response.contains("type='result'")
}

fn subscribes(harness: &mut DirectoryHarness, who: &str, name: &str) {
    harness.sends(who, &node(name), "set", &pubsub(&format!("<subscribe node='{name}' jid='{who}'/>")));
    harness.run();
}

/// The nodes in the response to a request.
fn nodes(harness: &mut DirectoryHarness, who: &str, payload: &str) -> String {
    all_after(&harness.request(who, &service(), "get", payload), " node='", '\'').join(" ")
}

#[test]
fn cost_does_not_depend_on_the_size() {
    let [small, large] = [(500, 500), (100_000, 1_000)].map(|(hidden, public)| {
        let mut harness = stored(hidden, public);
        starts(&mut harness);
        let last = format!("p{:06}", public - 1);
        let count = format!("<count>{public}</count>");
        let work: [&dyn Fn(&mut DirectoryHarness); 7] = [
            &|harness| assert_eq!(nodes(harness, BOB, &items("<max>2</max>")), "p000000 p000001"),
            &|harness| assert_eq!(nodes(harness, BOB, &items("<max>1</max><before/>")), last),
            &|harness| {
                assert!(harness.request(BOB, &service(), "get", &items("<max>0</max>")).contains(&count))
            },
            &|harness| assert!(!creates(harness, "h1@a.example", "more")),
            &|harness| assert!(creates(harness, BOB, "more")),
            &|harness| assert_eq!(nodes(harness, BOB, &pubsub("<affiliations/>")), "more"),
            &|harness| {
                assert_eq!(nodes(harness, "h1@a.example", &pubsub("<affiliations/>")).split(' ').count(), 100)
            },
        ];
        work.map(|work| harness.cost(work))
    });
    assert_eq!(small, large);
    assert!(small[..6].iter().all(|rows| *rows < 10) && small[6] < 110, "{small:?}");
}

#[test]
fn node_limit_holds_during_index_build() {
    let mut harness = stored(1_000, 1_000);
    assert_eq!(nodes(&mut harness, BOB, &items("<max>1</max>")), "p000000");
    harness.crashes();
    assert!(harness.records("directory")[0].contains(r#""is_built":false"#));
    assert!(!creates(&mut harness, "p9@a.example", "more"));
    let counts = harness.records("created");
    assert!(counts.len() == 20 && counts.iter().all(|count| count.contains(r#""nodes":100,"#)), "{counts:?}");
}

#[test]
fn limit_holds_in_a_burst() {
    let mut harness = stored(0, 0);
    for name in 0..300 {
        harness.sends(BOB, &service(), "set", &pubsub(&format!("<create node='n{name}'/>")));
    }
    harness.run();
    assert_eq!(harness.responses.iter().filter(|response| response.contains("type='result'")).count(), 100);
    assert_eq!(harness.records("created"), [r#"bob@a.example={"nodes":100,"v":1}"#]);
    assert!(harness.commits[&service()] < 10, "{} commits", harness.commits[&service()]);
}

#[test]
fn subscriptions_are_not_written_by_the_service() {
    let mut harness = DirectoryHarness::new();
    creates(&mut harness, ALICE, "news");
    harness.run();
    harness.commits.clear();
    for n in 0..200 {
        subscribes(&mut harness, &format!("u{n}@a.example"), "news");
    }
    let parts = harness.commits.keys().filter(|key| matches!(key, EntityKey::Service(_))).count();
    assert!(parts > 32 && !harness.commits.contains_key(&service()), "{:?}", harness.commits);
    assert_eq!(nodes(&mut harness, "u7@a.example", &pubsub("<subscriptions/>")), "news");
}

/// After a crash, the report in the node's log must still be routed to the right part of the service.
#[test]
fn subscription_is_listed_after_a_crash() {
    let mut harness = DirectoryHarness::new();
    creates(&mut harness, ALICE, "news");
    harness.run();
    harness.request(BOB, &node("news"), "set", &pubsub(&format!("<subscribe node='news' jid='{BOB}'/>")));
    harness.crashes();
    harness.events.push_back((node("news"), EntityEvent::Command(RequestId(1), EntityCommand::Flush)));
    harness.commits.clear();
    harness.advance_time(10);
    assert_eq!(nodes(&mut harness, BOB, &pubsub("<subscriptions/>")), "news");
    assert!(!harness.commits.contains_key(&service()), "{:?}", harness.commits);
}

#[test]
fn legacy_and_new_nodes_form_one_list() {
    let mut harness = DirectoryHarness::new();
    for name in ["a", "c"] {
        stores_node(&mut harness, name);
    }
    assert!(creates(&mut harness, ALICE, "b") && creates(&mut harness, ALICE, "d"));
    for name in ["a", "b", "c", "d"] {
        subscribes(&mut harness, BOB, name);
    }
    let page = |inner| pubsub(&format!("<subscriptions/>{}", set(inner)));
    for (inner, expected) in
        [("", "a b c d"), ("<max>3</max>", "a b c"), ("<max>2</max><after>a</after>", "b c")]
    {
        assert_eq!(nodes(&mut harness, BOB, &page(inner)), expected, "{inner}");
    }
    let stanza = Stanza::parse("<message><removed xmlns='urn:stentor:nodes:1'/></message>").unwrap();
    let name = OutboxEntryId { sender: EntityKey::User(jid(BOB)), id: LogId(1) };
    harness
        .events
        .push_back((service(), EntityEvent::Forward(ForwardedStanza { name, previous: None, stanza })));
    harness.advance_time(20);
    assert_eq!(harness.others.iter().filter(|event| matches!(event, EntityEvent::Confirm(_))).count(), 1);
    assert_eq!(nodes(&mut harness, BOB, &page("")), "");
    assert_eq!((harness.records("subscribers").len(), harness.records("leaving").len()), (0, 0));
}

#[test]
fn only_due_nodes_are_loaded() {
    let mut harness = DirectoryHarness::new();
    for n in 0..150 {
        stores_node(&mut harness, &format!("early{n}"));
    }
    harness.advance_time(12 * 3_600);
    for n in 0..150 {
        stores_node(&mut harness, &format!("late{n}"));
    }
    // Each node that the earlier version stored is queried once.
    starts(&mut harness);
    harness.advance_time(10);
    assert_eq!((harness.nodes_loaded, harness.records("due").len()), (300, 300));
    harness.nodes_loaded = 0;
    assert!(harness.cost(starts) < 10);
    harness.advance_time(11 * 3_600);
    assert_eq!((harness.nodes_loaded, harness.records("items").len()), (0, 300));
    // All are woken in the same second.
    harness.advance_time(3_600 - 9);
    assert_eq!(
        (harness.nodes_loaded, harness.records("items").len(), harness.records("due").len()),
        (150, 150, 150)
    );
}

#[test]
fn node_is_woken_again_if_it_does_not_respond() {
    let mut harness = DirectoryHarness::new();
    stores_node(&mut harness, "a");
    harness.now.unix += 2 * 86_400_000;
    harness.events.push_back((service(), EntityEvent::Command(RequestId(1), EntityCommand::Flush)));
    harness.run();
    // The message that wakes the node is lost.
    let ((_, _), (key, token)) = harness.timers.pop_first().unwrap();
    harness.events.push_back((key, EntityEvent::Timer(token)));
    while harness.step() {
        harness.events.retain(|(to, _)| *to != node("a"));
    }
    assert_eq!(harness.records("items").len(), 1);
    harness.advance_time(70);
    assert_eq!((harness.records("items").len(), harness.records("due").len()), (0, 0));
}

#[test]
fn loaded_node_shows_no_expired_item() {
    let mut harness = DirectoryHarness::new();
    stores_node(&mut harness, "a");
    let has_item = |harness: &mut DirectoryHarness| {
        harness.request(BOB, &node("a"), "get", &pubsub("<items node='a'/>")).contains("'one'")
    };
    assert!(has_item(&mut harness));
    harness.now.unix += 86_400_000;
    assert!(!has_item(&mut harness));
}
