//! Nodes with so many subscribers that relays notify most of them.

use super::*;
use stentor_engine::{Collection, CommandReply, EntityCommand, EntityKey};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::accounts::DisableAccount;
use stentor_entity_core::{DomainState, RemovalStep, UserLimits, erasure};

const RELAY: &str = "princely_musings+000@pubsub.a.example";

fn relay() -> EntityKey {
    EntityKey::Node(stentor_scenarios::bare(RELAY))
}

/// Hamlet subscribes these people.
fn enrols(scenario: &mut Scenario, people: impl Iterator<Item = String>) -> String {
    let list: String =
        people.map(|jid| format!("<subscription jid='{jid}' subscription='subscribed'/>")).collect();
    set(scenario, HAMLET, "#owner", &format!("<subscriptions node='{NODE}'>{list}</subscriptions>")).concat()
}

/// Creates the node with 1,000 subscribers, who are clients of five accounts. Then Francisco and Horatio subscribe.
fn large(mut scenario: Scenario, kind: &str) -> Scenario {
    creates_at(&mut scenario, SERVICE, &[("notification_type", kind)]);
    for number in 0..5 {
        scenario.account(&format!("crowd{number}@a.example"));
    }
    enrols(&mut scenario, (0..1_000).map(|number| format!("crowd{}@a.example/{number}", number % 5)));
    subscribes(&mut scenario, FRANCISCO);
    subscribes(&mut scenario, HORATIO);
    scenario.clear();
    scenario
}

fn relayed(scenario: &Scenario) -> usize {
    scenario.records_of(&relay(), Collection("subscribers"))
}

fn items(scenario: &mut Scenario, client: &str) -> String {
    let got = scenario.take(client);
    assert!(got.iter().all(|got| !got.contains("urn:stentor")), "{got:#?}");
    got.iter().filter_map(|got| got.split("<item id='").nth(1)?.split('\'').next()).collect()
}

#[test]
fn relay_passes_on_each_kind_of_notification() {
    for kind in ["headline", "normal"] {
        let mut scenario = large(online_scenario(), kind);
        assert_eq!(relayed(&scenario), 2);
        let pause = form("subscribe_options", &[("deliver", "0")]);
        set(
            &mut scenario,
            HORATIO,
            "",
            &format!("<options node='{NODE}' jid='horatio@a.example'>{pause}</options>"),
        );
        set(&mut scenario, FRANCISCO, "", &format!("<subscribe node='{NODE}' jid='{FRANCISCO}'/>"));
        publishes(&mut scenario, HAMLET, "a", "a");
        assert_eq!([FRANCISCO, HORATIO].map(|client| items(&mut scenario, client)), ["aa", ""], "{kind}");
        set(&mut scenario, HAMLET, "#owner", &format!("<delete node='{NODE}'/>"));
        assert!(scenario.take(HORATIO).concat().contains("<delete "), "{kind}");
        assert_eq!(relayed(&scenario), 0);
    }
}

#[test]
fn relay_crash_loses_and_duplicates_nothing() {
    let mut scenario = large(online_scenario(), "normal");
    scenario.unreachable = Some(stentor_scenarios::key(HORATIO));
    for id in ["a", "b"] {
        publishes(&mut scenario, HAMLET, id, id);
    }
    assert_eq!([FRANCISCO, HORATIO].map(|client| items(&mut scenario, client)), ["a", ""]);
    scenario.dies(&relay());
    scenario.unreachable = None;
    publishes(&mut scenario, HAMLET, "c", "c");
    scenario.advance_time(20);
    assert_eq!([FRANCISCO, HORATIO].map(|client| items(&mut scenario, client)), ["bc", "abc"]);
    assert_eq!(
        scenario.log_of(&EntityKey::Node(stentor_scenarios::bare("princely_musings@pubsub.a.example"))),
        [""; 0]
    );
}

#[test]
fn ban_does_not_wait_for_earlier_items() {
    let mut scenario = large(online_scenario(), "normal");
    scenario.unreachable = Some(stentor_scenarios::key(HORATIO));
    for id in ["a", "b"] {
        publishes(&mut scenario, HAMLET, id, id);
    }
    let ban = "<affiliation jid='francisco@b.example' affiliation='outcast'/>";
    set(&mut scenario, HAMLET, "#owner", &format!("<affiliations node='{NODE}'>{ban}</affiliations>"));
    scenario.unreachable = None;
    scenario.advance_time(20);
    assert_eq!([FRANCISCO, HORATIO].map(|client| items(&mut scenario, client)), ["a", "ab"]);
    assert_eq!(relayed(&scenario), 1);
}

#[test]
fn relay_reports_gap_to_full_account() {
    let mut scenario = Scenario::with_limits(UserLimits { offline_messages_max: 2, ..UserLimits::default() });
    scenario.come_online(&[HAMLET, FRANCISCO, HORATIO]);
    let mut scenario = large(scenario, "normal");
    scenario.closes(FRANCISCO);
    for id in ["a", "b", "c"] {
        publishes(&mut scenario, HAMLET, id, id);
    }
    scenario.dies(&relay());
    scenario.connects(FRANCISCO);
    scenario.sends(FRANCISCO, "<presence/>");
    let got = scenario.take(FRANCISCO).concat();
    assert_eq!(
        ["<item id='a'", "<item id='b'", "<item id='c'", "Gap-Node"].map(|part| got.matches(part).count()),
        [0, 1, 1, 1]
    );
    assert!(scenario.limits_reached.concat().contains("queued for francisco@b.example"));
}

/// A durable node that notifies two subscribers itself. Francisco and Horatio fill its relay.
fn with_small_relay(mut scenario: Scenario) -> Scenario {
    scenario.hosts_mut().relay_subscriptions_max = 2;
    scenario.reconfigures();
    creates_at(&mut scenario, SERVICE, &[("notification_type", "normal")]);
    scenario.account("crowd0@a.example");
    enrols(&mut scenario, (0..2).map(|number| format!("crowd0@a.example/{number}")));
    subscribes(&mut scenario, FRANCISCO);
    subscribes(&mut scenario, HORATIO);
    assert_eq!(relayed(&scenario), 2);
    scenario.clear();
    scenario
}

fn unsubscribes(scenario: &mut Scenario, client: &str) {
    let bare = stentor_scenarios::bare(client);
    set(scenario, client, "", &format!("<unsubscribe node='{NODE}' jid='{bare}'/>"));
}

/// Publishes an item for each of these characters.
fn publishes_all(scenario: &mut Scenario, ids: &str) {
    for id in ids.chars() {
        publishes(scenario, HAMLET, &id.to_string(), "a");
    }
}

/// A direct subscription becomes free meanwhile, which must not let the new item overtake.
#[test]
fn renewed_subscription_gets_earlier_items_first() {
    for node_dies in [false, true] {
        let mut scenario = with_small_relay(online_scenario());
        scenario.unreachable = Some(relay());
        publishes_all(&mut scenario, "ab");
        unsubscribes(&mut scenario, FRANCISCO);
        let end = "<subscription jid='crowd0@a.example/0' subscription='none'/>";
        set(&mut scenario, HAMLET, "#owner", &format!("<subscriptions node='{NODE}'>{end}</subscriptions>"));
        if node_dies {
            scenario.dies(&EntityKey::Node(stentor_scenarios::bare("princely_musings@pubsub.a.example")));
        }
        subscribes(&mut scenario, FRANCISCO);
        publishes_all(&mut scenario, "c");
        scenario.unreachable = None;
        scenario.advance_time(20);
        assert_eq!(items(&mut scenario, FRANCISCO), "abc");
    }
}

/// Francisco is the last subscriber whom the node notifies itself. The forwards before his are never confirmed.
#[test]
fn silent_account_delays_no_other_subscriber_of_a_large_node() {
    for node_dies in [false, true] {
        let mut scenario = online_scenario();
        scenario.hosts_mut().relay_subscriptions_max = 10;
        scenario.reconfigures();
        creates_at(&mut scenario, SERVICE, &[("notification_type", "normal")]);
        scenario.account("crowd0@a.example");
        enrols(&mut scenario, (0..9).map(|number| format!("crowd0@a.example/{number}")));
        subscribes(&mut scenario, FRANCISCO);
        subscribes(&mut scenario, HORATIO);
        scenario.clear();
        scenario.unreachable = Some(stentor_scenarios::key("crowd0@a.example/0"));
        publishes_all(&mut scenario, "ab");
        assert_eq!([FRANCISCO, HORATIO].map(|client| items(&mut scenario, client)), ["ab", "ab"]);
        if node_dies {
            scenario.dies(&EntityKey::Node(stentor_scenarios::bare("princely_musings@pubsub.a.example")));
        }
        publishes_all(&mut scenario, "c");
        scenario.advance_time(20);
        assert_eq!([FRANCISCO, HORATIO].map(|client| items(&mut scenario, client)), ["c", "c"]);
    }
}

#[test]
fn unsubscription_waits_for_earlier_items() {
    let mut scenario = with_small_relay(online_scenario());
    scenario.unreachable = Some(stentor_scenarios::key(FRANCISCO));
    publishes_all(&mut scenario, "ab");
    unsubscribes(&mut scenario, FRANCISCO);
    publishes_all(&mut scenario, "c");
    scenario.unreachable = None;
    scenario.advance_time(20);
    assert_eq!(items(&mut scenario, FRANCISCO), "ab");
}

#[test]
fn last_item_does_not_overtake_earlier_ones() {
    // The notifications wait in the node's outbox, in the relay's round, and in the relay's backlog.
    for (is_large, seconds, expected) in [(false, 0, "abb"), (true, 0, "abb"), (true, 20, "ab")] {
        let mut scenario = if is_large {
            with_small_relay(online_scenario())
        } else {
            with_node(&[("notification_type", "normal")])
        };
        subscribes(&mut scenario, FRANCISCO);
        scenario.unreachable = Some(stentor_scenarios::key(FRANCISCO));
        publishes_all(&mut scenario, "ab");
        scenario.advance_time(seconds);
        assert_eq!(subscribes(&mut scenario, FRANCISCO).len(), 1, "only the result arrives");
        scenario.unreachable = None;
        scenario.advance_time(20);
        assert_eq!(items(&mut scenario, FRANCISCO), expected, "{is_large} {seconds}");
    }
}

#[test]
fn unloadable_account_does_not_block_its_relay_and_loses_nothing() {
    let mut scenario = with_small_relay(online_scenario());
    scenario.closes(HORATIO);
    scenario.sets_unloadable(&stentor_scenarios::key(HORATIO), "state", true);
    publishes_all(&mut scenario, "ab");
    scenario.advance_time(20);
    publishes_all(&mut scenario, "c");
    assert_eq!(items(&mut scenario, FRANCISCO), "abc");
    scenario.crashes();
    scenario.sets_unloadable(&stentor_scenarios::key(HORATIO), "state", false);
    scenario.advance_time(10);
    scenario.connects(HORATIO);
    scenario.sends(HORATIO, "<presence/>");
    assert_eq!(items(&mut scenario, HORATIO), "abc");
    assert_eq!(
        (scenario.log_of(&relay()).len(), scenario.records_of(&relay(), Collection("backlog"))),
        (0, 0)
    );
}

#[test]
fn full_backlog_drops_the_oldest_and_reports_the_gap() {
    let mut scenario = with_small_relay(online_scenario());
    for number in 0..2 {
        let end = format!("<subscription jid='crowd0@a.example/{number}' subscription='none'/>");
        set(&mut scenario, HAMLET, "#owner", &format!("<subscriptions node='{NODE}'>{end}</subscriptions>"));
    }
    unsubscribes(&mut scenario, HORATIO);
    scenario.unreachable = Some(stentor_scenarios::key(FRANCISCO));
    publishes_all(&mut scenario, "a");
    scenario.advance_time(400);
    for number in 0..300 {
        let text = format!("{number}{}", "x".repeat(60_000));
        assert!(publishes(&mut scenario, HAMLET, "b", &text).concat().contains("type='result'"));
    }
    assert!(scenario.log_of(&relay()).len() < 300);
    assert!(scenario.limits_reached.concat().contains("queued for francisco@b.example"));
    scenario.unreachable = None;
    scenario.advance_time(5);
    let got = scenario.take(FRANCISCO);
    assert!(got[0].contains("type='headline'") && got[0].contains("Gap-Node"), "{}", got[0]);
    assert!(got[1].contains("<item id='b'") && !got[2].contains("Gap-Node"));
}

#[test]
fn disabled_or_removed_subscriber_does_not_block_relay() {
    const ANNA: &str = "anna@t.example/x";
    let endings: [fn(&mut Scenario); 3] = [
        |scenario| {
            scenario
                .command(ANNA, EntityCommand::Request(DisableAccount { reason: None, cause: None }.to_iq()));
        },
        |scenario| assert_eq!(scenario.command(ANNA, EntityCommand::RemoveAccount), CommandReply::Done),
        |scenario| {
            scenario.stores_domain("t.example", DomainState::Removing(RemovalStep::Accounts));
            assert!(
                (0..10).any(|_| scenario.command(ANNA, erasure::erase_all_command()) == CommandReply::Done)
            );
            scenario.stores_domain("t.example", DomainState::Removed);
        },
    ];
    for (number, ends) in endings.into_iter().enumerate() {
        let mut scenario = large(online_scenario(), "normal");
        scenario.stores_domain("t.example", DomainState::Open);
        scenario.come_online(&[ANNA]);
        subscribes(&mut scenario, ANNA);
        publishes(&mut scenario, HAMLET, "a", "a");
        assert_eq!((relayed(&scenario), &*items(&mut scenario, ANNA)), (3, "a"));
        ends(&mut scenario);
        for id in ["b", "c"] {
            publishes(&mut scenario, HAMLET, id, id);
        }
        scenario.advance_time(20);
        assert_eq!([ANNA, HORATIO].map(|client| items(&mut scenario, client)), ["", "abc"], "{number}");
        assert_eq!(
            scenario.log_of(&EntityKey::Node(stentor_scenarios::bare("princely_musings@pubsub.a.example"))),
            [""; 0]
        );
    }
}

#[test]
fn owner_reads_a_long_list_in_pages() {
    let mut scenario = with_node(&[]);
    scenario.fills_node("princely_musings@pubsub.a.example", 10_002);
    let mut page = |set: &str| {
        let got =
            get(&mut scenario, HAMLET, "#owner", &format!("<subscriptions node='{NODE}'/>{set}")).concat();
        assert!(got.contains("<count>10002</count>"), "{}", &got[got.len() - 300..]);
        assert!(got.len() <= RESPONSE_BYTES_MAX, "{}", got.len());
        (
            got.matches("<subscription ").count(),
            got.split("<last>").nth(1).unwrap().split('<').next().unwrap().to_owned(),
        )
    };
    let (count, last) = page("");
    let rest = page(&format!("<set xmlns='http://jabber.org/protocol/rsm'><after>{last}</after></set>"));
    assert_eq!(count + rest.0, 10_002);
}

#[test]
fn publication_costs_the_same_in_large_nodes() {
    const ADDRESS: &str = "princely_musings@pubsub.a.example";
    let [few, many] = [2_000, 50_000].map(|subscribers| {
        let mut scenario = with_node(&[("notification_type", "normal")]);
        scenario.fills_node(ADDRESS, subscribers);
        scenario.cost_of(&EntityKey::Node(stentor_scenarios::bare(ADDRESS)), |number| {
            let item = format!("<publish node='{NODE}'><item>{}</item></publish>", entry("a"));
            format!("<iq type='set' id='{number}' from='{HAMLET}' to='{SERVICE}'><pubsub xmlns='{NS}'>{item}</pubsub></iq>")
        })
    });
    println!("a node with 2,000 subscribers: {few:?}; with 50,000: {many:?}");
    assert!(many.effects * 10 < few.effects * 11 && many.allocations * 10 < few.allocations * 12);
}
