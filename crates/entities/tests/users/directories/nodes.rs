//! The directory of nodes, the relations of people, and the expiry of items (XEP-0060).

use super::*;
use stentor_engine::{Ask, Command, Forward, ForwardName, LogId};

const BOB: &str = "bob@a.example";

fn service() -> Key {
    Key::Service(jid("pubsub.a.example"))
}

fn node(name: &str) -> Key {
    Key::Node(jid(&format!("{name}@pubsub.a.example")))
}

fn pubsub(inner: &str) -> String {
    format!("<pubsub xmlns='http://jabber.org/protocol/pubsub'>{inner}</pubsub>")
}

/// A store of an earlier version, with the directory of hidden nodes `h…` and public nodes `p…`. Each creator has 100.
/// The first 2,000 have an owner.
fn stored(hidden: usize, public: usize) -> Bench {
    let mut bench = Bench::new();
    let all = || (0..hidden).map(|n| ('h', n)).chain((0..public).map(|n| ('p', n)));
    let names = || all().map(|(kind, n)| (format!("{kind}{n:06}"), format!("{kind}{}@a.example", n / 100)));
    let listing = |(name, by): (String, String)| {
        let value =
            format!(r#"{{"by":"{by}","expires":false,"is_public":{},"title":""}}"#, name.starts_with('p'));
        (name, value)
    };
    bench.stores(&service(), "listed", names().map(listing));
    let owner =
        |(name, by)| (format!("{by}\u{1}{name}"), r#"{"affiliation":"owner","subscriptions":[]}"#.to_owned());
    bench.stores(&service(), "people", names().take(2_000).map(owner));
    Arc::make_mut(&mut bench.hosts).nodes.nodes_per_account_max = 100;
    bench
}

/// Adds a node of Alice as an earlier version stored it. It has an item that expires after a day.
fn stores_node(bench: &mut Bench, name: &str) {
    let at = bench.now.unix;
    let config = r#"{"access_model":["open"],"max_items":["1000"],"item_expire":["86400"]}"#;
    let records = [
        ("founded".to_owned(), format!(r#"{{"at":{at},"by":"{ALICE}","v":1}}"#)),
        ("node".to_owned(), format!(r#"{{"v":1,"config":{config},"affiliations":{{"{ALICE}":"owner"}}}}"#)),
    ];
    bench.stores(&node(name), "node", records);
    let item = format!(r#"{{"v":1,"n":1,"at":{at},"xml":"<a xmlns='urn:example'/>"}}"#);
    bench.stores(&node(name), "items", [(format!("{name}\u{1}one"), item)]);
    let listing = format!(r#"{{"by":"{ALICE}","expires":true,"is_public":true,"title":""}}"#);
    bench.stores(&service(), "listed", [(name.to_owned(), listing)]);
    let owner = r#"{"affiliation":"owner","subscriptions":[]}"#.to_owned();
    bench.stores(&service(), "people", [(format!("{ALICE}\u{1}{name}"), owner)]);
}

/// A member loads the service, as it does at its start.
fn starts(bench: &mut Bench) {
    bench.crashes();
    bench.events.push_back((service(), Event::Command(Ask(1), Command::Settle)));
    bench.run();
}

fn creates(bench: &mut Bench, who: &str, name: &str) -> bool {
    let answer = bench.asks(who, &service(), "set", &pubsub(&format!("<create node='{name}'/>")));
    assert!(answer.contains("type='result'") || answer.contains("An account can have"), "{answer}");
    answer.contains("type='result'")
}

fn subscribes(bench: &mut Bench, who: &str, name: &str) {
    bench.sends(who, &node(name), "set", &pubsub(&format!("<subscribe node='{name}' jid='{who}'/>")));
    bench.run();
}

/// The nodes in the answer to a request.
fn nodes(bench: &mut Bench, who: &str, payload: &str) -> String {
    all_after(&bench.asks(who, &service(), "get", payload), " node='", '\'').join(" ")
}

#[test]
fn cost_does_not_depend_on_the_size() {
    let [small, large] = [(500, 500), (100_000, 1_000)].map(|(hidden, public)| {
        let mut bench = stored(hidden, public);
        starts(&mut bench);
        let (last, count) = (format!("p{:06}", public - 1), format!("<count>{public}</count>"));
        let work: [&dyn Fn(&mut Bench); 7] = [
            &|bench| assert_eq!(nodes(bench, BOB, &items("<max>2</max>")), "p000000 p000001"),
            &|bench| assert_eq!(nodes(bench, BOB, &items("<max>1</max><before/>")), last),
            &|bench| assert!(bench.asks(BOB, &service(), "get", &items("<max>0</max>")).contains(&count)),
            &|bench| assert!(!creates(bench, "h1@a.example", "more")),
            &|bench| assert!(creates(bench, BOB, "more")),
            &|bench| assert_eq!(nodes(bench, BOB, &pubsub("<affiliations/>")), "more"),
            &|bench| {
                assert_eq!(nodes(bench, "h1@a.example", &pubsub("<affiliations/>")).split(' ').count(), 100)
            },
        ];
        work.map(|work| bench.cost(work))
    });
    assert_eq!(small, large);
    assert!(small[..6].iter().all(|rows| *rows < 10) && small[6] < 110, "{small:?}");
}

#[test]
fn limit_holds_during_the_build() {
    let mut bench = stored(1_000, 1_000);
    assert_eq!(nodes(&mut bench, BOB, &items("<max>1</max>")), "p000000");
    bench.crashes();
    assert!(bench.records("directory")[0].contains(r#""is_built":false"#));
    assert!(!creates(&mut bench, "p9@a.example", "more"));
    let counts = bench.records("created");
    assert!(counts.len() == 20 && counts.iter().all(|count| count.contains(r#""nodes":100,"#)), "{counts:?}");
}

#[test]
fn limit_holds_in_a_burst() {
    let mut bench = stored(0, 0);
    for name in 0..300 {
        bench.sends(BOB, &service(), "set", &pubsub(&format!("<create node='n{name}'/>")));
    }
    bench.run();
    assert_eq!(bench.answers.iter().filter(|answer| answer.contains("type='result'")).count(), 100);
    assert_eq!(bench.records("created"), [r#"bob@a.example={"nodes":100,"v":1}"#]);
    assert!(bench.commits[&service()] < 10, "{} commits", bench.commits[&service()]);
}

#[test]
fn subscriptions_are_not_written_by_the_service() {
    let mut bench = Bench::new();
    creates(&mut bench, ALICE, "news");
    bench.run();
    bench.commits.clear();
    (0..200).for_each(|n| subscribes(&mut bench, &format!("u{n}@a.example"), "news"));
    let parts = bench.commits.keys().filter(|key| matches!(key, Key::Service(_))).count();
    assert!(parts > 32 && !bench.commits.contains_key(&service()), "{:?}", bench.commits);
    assert_eq!(nodes(&mut bench, "u7@a.example", &pubsub("<subscriptions/>")), "news");
}

/// The report must find its part again from the node's log.
#[test]
fn subscription_is_listed_after_a_crash() {
    let mut bench = Bench::new();
    creates(&mut bench, ALICE, "news");
    bench.run();
    bench.asks(BOB, &node("news"), "set", &pubsub(&format!("<subscribe node='news' jid='{BOB}'/>")));
    bench.crashes();
    bench.events.push_back((node("news"), Event::Command(Ask(1), Command::Settle)));
    bench.commits.clear();
    bench.passes(10);
    assert_eq!(nodes(&mut bench, BOB, &pubsub("<subscriptions/>")), "news");
    assert!(!bench.commits.contains_key(&service()), "{:?}", bench.commits);
}

#[test]
fn earlier_and_new_nodes_make_one_list() {
    let mut bench = Bench::new();
    ["a", "c"].iter().for_each(|name| stores_node(&mut bench, name));
    assert!(creates(&mut bench, ALICE, "b") && creates(&mut bench, ALICE, "d"));
    ["a", "b", "c", "d"].iter().for_each(|name| subscribes(&mut bench, BOB, name));
    let page = |inner| pubsub(&format!("<subscriptions/>{}", set(inner)));
    for (inner, expected) in
        [("", "a b c d"), ("<max>3</max>", "a b c"), ("<max>2</max><after>a</after>", "b c")]
    {
        assert_eq!(nodes(&mut bench, BOB, &page(inner)), expected, "{inner}");
    }
    let stanza = Stanza::parse("<message><removed xmlns='urn:stentor:nodes:1'/></message>").unwrap();
    let name = ForwardName { sender: Key::User(jid(BOB)), id: LogId(1) };
    bench.events.push_back((service(), Event::Forward(Forward { name, previous: None, stanza })));
    bench.passes(20);
    assert_eq!(bench.others.iter().filter(|event| matches!(event, Event::Confirm(_))).count(), 1);
    assert_eq!(nodes(&mut bench, BOB, &page("")), "");
    assert_eq!((bench.records("subscribers").len(), bench.records("leaving").len()), (0, 0));
}

#[test]
fn only_due_nodes_are_loaded() {
    let mut bench = Bench::new();
    (0..150).for_each(|n| stores_node(&mut bench, &format!("early{n}")));
    bench.passes(12 * 3_600);
    (0..150).for_each(|n| stores_node(&mut bench, &format!("late{n}")));
    // Each node of the earlier version is asked once.
    starts(&mut bench);
    bench.passes(10);
    assert_eq!((bench.nodes_loaded, bench.records("due").len()), (300, 300));
    bench.nodes_loaded = 0;
    assert!(bench.cost(starts) < 10);
    bench.passes(11 * 3_600);
    assert_eq!((bench.nodes_loaded, bench.records("items").len()), (0, 300));
    // All are woken in the same second.
    bench.passes(3_600 - 9);
    assert_eq!(
        (bench.nodes_loaded, bench.records("items").len(), bench.records("due").len()),
        (150, 150, 150)
    );
}

#[test]
fn node_is_woken_again_if_it_does_not_answer() {
    let mut bench = Bench::new();
    stores_node(&mut bench, "a");
    bench.now.unix += 2 * 86_400_000;
    bench.events.push_back((service(), Event::Command(Ask(1), Command::Settle)));
    bench.run();
    // The message that wakes the node is lost.
    let ((_, _), (key, token)) = bench.timers.pop_first().unwrap();
    bench.events.push_back((key, Event::Timer(token)));
    while bench.step() {
        bench.events.retain(|(to, _)| *to != node("a"));
    }
    assert_eq!(bench.records("items").len(), 1);
    bench.passes(70);
    assert_eq!((bench.records("items").len(), bench.records("due").len()), (0, 0));
}

#[test]
fn loaded_node_shows_no_expired_item() {
    let mut bench = Bench::new();
    stores_node(&mut bench, "a");
    let has_item = |bench: &mut Bench| {
        bench.asks(BOB, &node("a"), "get", &pubsub("<items node='a'/>")).contains("'one'")
    };
    assert!(has_item(&mut bench));
    bench.now.unix += 86_400_000;
    assert!(!has_item(&mut bench));
}
