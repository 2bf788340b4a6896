//! Nodes with so many subscribers that relays notify most of them.

use super::*;
use stentor_engine::{Collection, Command, FormatLevel, Key, Reply};
use stentor_entities::protocol::{Internal, accounts::Disable};
use stentor_entities::{RemovalStep, State, UserLimits, erasure};

const RELAY: &str = "princely_musings+000@pubsub.a.example";

fn relay() -> Key {
    Key::Node(crate::scene::bare(RELAY))
}

/// Hamlet subscribes these people.
fn enrols(scene: &mut Scene, people: impl Iterator<Item = String>) -> String {
    let list: String =
        people.map(|jid| format!("<subscription jid='{jid}' subscription='subscribed'/>")).collect();
    set(scene, HAMLET, "#owner", &format!("<subscriptions node='{NODE}'>{list}</subscriptions>")).concat()
}

/// The node has its 1,000 subscribers, who are clients of five accounts. Francisco and Horatio come behind them.
fn large(mut scene: Scene, kind: &str) -> Scene {
    creates_at(&mut scene, SERVICE, &[("notification_type", kind)]);
    (0..5).for_each(|number| scene.account(&format!("crowd{number}@a.example")));
    enrols(&mut scene, (0..1_000).map(|number| format!("crowd{}@a.example/{number}", number % 5)));
    subscribes(&mut scene, FRANCISCO);
    subscribes(&mut scene, HORATIO);
    scene.clear();
    scene
}

fn relayed(scene: &Scene) -> usize {
    scene.records_of(&relay(), Collection("subscribers"))
}

fn items(scene: &mut Scene, client: &str) -> String {
    let got = scene.take(client);
    assert!(got.iter().all(|got| !got.contains("urn:stentor")), "{got:#?}");
    got.iter().filter_map(|got| got.split("<item id='").nth(1)?.split('\'').next()).collect()
}

#[test]
fn relay_passes_on_each_kind_of_notification() {
    for kind in ["headline", "normal"] {
        let mut scene = large(court(), kind);
        assert_eq!(relayed(&scene), 2);
        let pause = form("subscribe_options", &[("deliver", "0")]);
        set(
            &mut scene,
            HORATIO,
            "",
            &format!("<options node='{NODE}' jid='horatio@a.example'>{pause}</options>"),
        );
        set(&mut scene, FRANCISCO, "", &format!("<subscribe node='{NODE}' jid='{FRANCISCO}'/>"));
        publishes(&mut scene, HAMLET, "a", "a");
        assert_eq!([FRANCISCO, HORATIO].map(|client| items(&mut scene, client)), ["aa", ""], "{kind}");
        set(&mut scene, HAMLET, "#owner", &format!("<delete node='{NODE}'/>"));
        assert!(scene.take(HORATIO).concat().contains("<delete "), "{kind}");
        assert_eq!(relayed(&scene), 0);
    }
}

#[test]
fn crash_of_a_relay_loses_and_doubles_nothing() {
    let mut scene = large(court(), "normal");
    scene.is_deaf = Some(crate::scene::key(HORATIO));
    ["a", "b"].into_iter().for_each(|id| drop(publishes(&mut scene, HAMLET, id, id)));
    assert_eq!([FRANCISCO, HORATIO].map(|client| items(&mut scene, client)), ["a", ""]);
    scene.dies(&relay());
    scene.is_deaf = None;
    publishes(&mut scene, HAMLET, "c", "c");
    scene.passes(20);
    assert_eq!([FRANCISCO, HORATIO].map(|client| items(&mut scene, client)), ["bc", "abc"]);
    assert_eq!(scene.log_of(&Key::Node(crate::scene::bare("princely_musings@pubsub.a.example"))), [""; 0]);
}

#[test]
fn ban_does_not_wait_for_earlier_items() {
    let mut scene = large(court(), "normal");
    scene.is_deaf = Some(crate::scene::key(HORATIO));
    ["a", "b"].into_iter().for_each(|id| drop(publishes(&mut scene, HAMLET, id, id)));
    let ban = "<affiliation jid='francisco@b.example' affiliation='outcast'/>";
    set(&mut scene, HAMLET, "#owner", &format!("<affiliations node='{NODE}'>{ban}</affiliations>"));
    scene.is_deaf = None;
    scene.passes(20);
    assert_eq!([FRANCISCO, HORATIO].map(|client| items(&mut scene, client)), ["a", "ab"]);
    assert_eq!(relayed(&scene), 1);
}

#[test]
fn relay_tells_a_full_account_of_its_gap() {
    let mut scene = Scene::with(UserLimits { offline_messages_max: 2, ..UserLimits::default() });
    scene.come_online(&[HAMLET, FRANCISCO, HORATIO]);
    let mut scene = large(scene, "normal");
    scene.closes(FRANCISCO);
    ["a", "b", "c"].into_iter().for_each(|id| drop(publishes(&mut scene, HAMLET, id, id)));
    scene.dies(&relay());
    scene.come_online(&[FRANCISCO]);
    learns_of_a_gap_once(&mut scene);
}

#[test]
fn subscriber_of_a_tenant_who_goes_holds_up_no_relay() {
    const ANNA: &str = "anna@t.example/x";
    let endings: [fn(&mut Scene); 3] = [
        |scene| drop(scene.command(ANNA, Command::Request(Disable { reason: None }.to_iq()))),
        |scene| assert_eq!(scene.command(ANNA, Command::RemoveAccount), Reply::Done),
        |scene| {
            scene.stores_domain("t.example", State::Removing(RemovalStep::Accounts));
            assert!((0..10).any(|_| scene.command(ANNA, erasure::all()) == Reply::Done));
            scene.stores_domain("t.example", State::Removed);
        },
    ];
    for (number, ends) in endings.into_iter().enumerate() {
        let mut scene = large(court(), "normal");
        scene.stores_domain("t.example", State::Open);
        scene.come_online(&[ANNA]);
        subscribes(&mut scene, ANNA);
        publishes(&mut scene, HAMLET, "a", "a");
        assert_eq!((relayed(&scene), &*items(&mut scene, ANNA)), (3, "a"));
        ends(&mut scene);
        ["b", "c"].into_iter().for_each(|id| drop(publishes(&mut scene, HAMLET, id, id)));
        scene.passes(20);
        assert_eq!([ANNA, HORATIO].map(|client| items(&mut scene, client)), ["", "abc"], "{number}");
        assert_eq!(
            scene.log_of(&Key::Node(crate::scene::bare("princely_musings@pubsub.a.example"))),
            [""; 0]
        );
    }
}

#[test]
fn relays_wait_for_the_format_level() {
    let mut scene = court();
    scene.hosts_mut().level = FormatLevel::V2;
    scene.reconfigures();
    let mut scene = large(scene, "headline");
    publishes(&mut scene, HAMLET, "a", "a");
    assert_eq!((relayed(&scene), &*items(&mut scene, FRANCISCO)), (0, "a"));
}

#[test]
fn owner_reads_a_long_list_in_pages() {
    let mut scene = with_node(&[]);
    scene.fills_node("princely_musings@pubsub.a.example", 10_002);
    let mut page = |set: &str| {
        let got = get(&mut scene, HAMLET, "#owner", &format!("<subscriptions node='{NODE}'/>{set}")).concat();
        assert!(got.contains("<count>10002</count>"), "{}", &got[got.len() - 300..]);
        (
            got.matches("<subscription ").count(),
            got.split("<last>").nth(1).unwrap().split('<').next().unwrap().to_owned(),
        )
    };
    let (count, last) = page("");
    let rest = page(&format!("<set xmlns='http://jabber.org/protocol/rsm'><after>{last}</after></set>"));
    assert_eq!((count, rest.0), (10_000, 2));
}

#[test]
fn publication_costs_the_same_in_large_nodes() {
    const ADDRESS: &str = "princely_musings@pubsub.a.example";
    let [few, many] = [2_000, 50_000].map(|subscribers| {
        let mut scene = with_node(&[("notification_type", "normal")]);
        scene.fills_node(ADDRESS, subscribers);
        scene.cost_of(&Key::Node(crate::scene::bare(ADDRESS)), |number| {
            let item = format!("<publish node='{NODE}'><item>{}</item></publish>", entry("a"));
            format!("<iq type='set' id='{number}' from='{HAMLET}' to='{SERVICE}'><pubsub xmlns='{NS}'>{item}</pubsub></iq>")
        })
    });
    println!("a node with 2,000 subscribers: {few:?}; with 50,000: {many:?}");
    assert!(many.effects * 10 < few.effects * 11 && many.allocations * 10 < few.allocations * 12);
}
