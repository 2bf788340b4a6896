//! The directory of rooms: pages (XEP-0045 6.3, XEP-0059) and searches (XEP-0433).

use super::*;
use std::collections::BTreeSet;
use stentor_engine::{EntityCommand, ForwardedStanza, LogId, OutboxEntryId, RequestId};

fn service() -> EntityKey {
    EntityKey::Service(jid("rooms.a.example"))
}

fn listing(name: &str, is_public: bool, users: usize) -> String {
    format!(r#"{{"name":"{name}","is_public":{is_public},"users":{users}}}"#)
}

/// A store of an earlier version. The hidden rooms `h…` come before the public rooms `p…`.
fn stored(hidden: usize, public: usize) -> DirectoryHarness {
    let mut harness = DirectoryHarness::new();
    let hidden = (0..hidden).map(|n| (format!("h{n:06}@rooms.a.example"), listing("Chat", false, 0)));
    let name = |n| format!("Chat {} n{n:06}", if n % 4 == 0 { "chatter" } else { "" });
    let public = (0..public).map(|n| (format!("p{n:06}@rooms.a.example"), listing(&name(n), true, n % 7)));
    harness.stores(&service(), "listed", hidden.chain(public));
    harness
}

fn indexed(hidden: usize, public: usize) -> DirectoryHarness {
    let mut harness = stored(hidden, public);
    harness.events.push_back((service(), EntityEvent::Command(RequestId(1), EntityCommand::Flush)));
    harness.run();
    harness
}

/// Queues the report of a room. `listing` is empty if the room was destroyed.
fn reports(harness: &mut DirectoryHarness, room: &str, id: u64, listing: &str) {
    let xml = format!("<message><listing xmlns='urn:stentor:rooms:1'>{listing}</listing></message>");
    let name =
        OutboxEntryId { sender: EntityKey::Room(jid(&format!("{room}@rooms.a.example"))), id: LogId(id) };
    let stanza = ForwardedStanza { name, previous: None, stanza: Stanza::parse(&xml).unwrap() };
    harness.events.push_back((service(), EntityEvent::Forward(stanza)));
}

/// The localparts on a page, its position and the count.
fn page(harness: &mut DirectoryHarness, inner: &str) -> String {
    shown(&harness.request(ALICE, &service(), "get", &items(inner)))
}

fn shown(response: &str) -> String {
    let [rooms, index, count] = [("<item jid='", '@'), (" index='", '\''), ("<count>", '<')]
        .map(|(start, end)| all_after(response, start, end).join(" "));
    format!("{rooms} [{index}/{count}]")
}

fn operator_page(harness: &mut DirectoryHarness, inner: &str) -> String {
    let xml = format!("<iq type='get' id='1' to='rooms.a.example'>{}</iq>", items(inner));
    harness.events.push_back((
        service(),
        EntityEvent::Command(RequestId(1), EntityCommand::Request(Stanza::parse(&xml).unwrap())),
    ));
    harness.run();
    shown(&harness.responses.pop().unwrap())
}

fn search(field: &str, value: &str, inner: &str) -> String {
    let form = format!(
        "<x xmlns='jabber:x:data' type='submit'><field var='{field}'><value>{value}</value></field></x>"
    );
    format!("<search xmlns='urn:xmpp:channel-search:0:search'>{form}{}</search>", set(inner))
}

fn finds(harness: &mut DirectoryHarness, words: &str) -> String {
    all_after(&harness.request(ALICE, &service(), "get", &search("q", words, "")), "<item address='", '@')
        .join(" ")
}

/// The rooms on all pages of a search.
fn finds_all(harness: &mut DirectoryHarness, field: &str, value: &str) -> Vec<String> {
    let mut found = Vec::new();
    let mut after = String::new();
    loop {
        let response = harness.request(ALICE, &service(), "get", &search(field, value, &after));
        found.extend(all_after(&response, "<item address='", '@').into_iter().map(str::to_owned));
        let Some(last) = all_after(&response, "<last>", '<').pop() else { return found };
        after = format!("<after>{last}</after>");
    }
}

#[test]
fn cost_does_not_depend_on_the_size() {
    let [small, large] = [(300, 700), (100_000, 2_000)].map(|(hidden, public)| {
        let mut harness = indexed(hidden, public);
        let all = hidden + public;
        let last = format!("p{:06}", public - 1);
        let mut costs = Vec::new();
        let mut check = |work: &dyn Fn(&mut DirectoryHarness) -> String, expected: &str| {
            costs.push(harness.cost(|harness| assert_eq!(work(harness), expected)));
        };
        check(&|harness| page(harness, "<max>1</max>"), &format!("p000000 [0/{public}]"));
        check(
            &|harness| page(harness, "<max>1</max><before/>"),
            &format!("{last} [{}/{public}]", public - 1),
        );
        check(&|harness| page(harness, "<max>0</max>"), &format!(" [/{public}]"));
        check(&|harness| operator_page(harness, "<max>1</max>"), &format!("h000000 [0/{all}]"));
        check(
            &|harness| operator_page(harness, "<max>1</max><before/>"),
            &format!("{last} [{}/{all}]", all - 1),
        );
        // This room has no occupants, so it is not among the top-ranked rooms.
        check(&|harness| finds(harness, "chat n000693"), "p000693");
        check(&|harness| finds(harness, "p000693@rooms.a.example"), "p000693");
        check(&|harness| finds(harness, "nothing"), "");
        let renames = |harness: &mut DirectoryHarness| {
            reports(harness, "p000000", 1, &listing("Wine", true, 3));
            page(harness, "<max>1</max>")
        };
        check(&renames, &format!("p000000 [0/{public}]"));
        assert_eq!(finds(&mut harness, "wine"), "p000000");
        let common = harness.cost(|harness| assert_eq!(finds(harness, "chat").split(' ').count(), 100));
        assert!(common < 1_000, "{common} rows");
        costs
    });
    assert_eq!(small, large);
    assert!(small[0] < 10, "{small:?}");
}

#[test]
fn paging_works_in_both_directions() {
    let at = |n: usize| format!("p{n:06}@rooms.a.example");
    for (inner, expected) in [
        ("<max>2</max>".to_owned(), "p000000 p000001 [0/5]"),
        (format!("<max>2</max><after>{}</after>", at(1)), "p000002 p000003 [/5]"),
        (format!("<max>2</max><after>{}</after>", at(3)), "p000004 [4/5]"),
        (format!("<after>{}</after>", at(4)), " [/5]"),
        ("<max>2</max><before/>".to_owned(), "p000003 p000004 [3/5]"),
        (format!("<max>2</max><before>{}</before>", at(3)), "p000001 p000002 [/5]"),
        (format!("<max>2</max><before>{}</before>", at(1)), "p000000 [0/5]"),
        (format!("<after>{}</after><before>{}</before>", at(1), at(3)), "p000002 [/5]"),
    ] {
        assert_eq!(page(&mut indexed(3, 5), &inner), expected, "{inner}");
    }
}

/// Each room is returned once, although some have two words with the same prefix.
#[test]
fn search_reaches_every_room() {
    let mut harness = indexed(10, 1_200);
    for (field, value, count) in
        [("all", "1", 1_200), ("q", "chat", 1_200), ("q", "chatter n00", 300), ("q", "n0011", 100)]
    {
        let found = finds_all(&mut harness, field, value);
        let users = |room: &String| room[1..].parse::<usize>().unwrap() % 7;
        assert_eq!((found.len(), found.iter().collect::<BTreeSet<_>>().len()), (count, count), "{value}");
        assert!(found[..100].is_sorted_by_key(|room| 7 - users(room)), "{value}: {found:?}");
    }
    let mut refusal = |inner| harness.request(ALICE, &service(), "get", &search("q", "chat", inner));
    assert!(refusal("<before/>").contains("Too many rooms match to page backwards"));
    assert!(refusal("<after>word wine wine x</after>").contains("item-not-found"));
}

/// Rooms change on both sides of the index build's position. The server crashes every few batches.
#[test]
fn build_survives_crashes_and_changes() {
    let changes =
        [("a", listing("New", true, 1)), ("h000001", listing("Shown", true, 0)), ("p000001", String::new())];
    let changes = changes
        .into_iter()
        .chain([("p000590", listing("Wine", true, 2)), ("p000591", listing("", false, 0))]);
    let mut harness = stored(4_000, 600);
    let mut reference = indexed(4_000, 600);
    assert_eq!(page(&mut harness, "<max>1</max>"), "p000000 [0/]");
    harness.crashes();
    for (room, listing) in changes {
        for harness in [&mut harness, &mut reference] {
            reports(harness, room, 1, &listing);
            while harness.others.pop().is_none() {
                assert!(harness.step());
            }
            harness.crashes();
        }
    }
    assert!(
        harness.records("directory")[0].contains(r#""is_built":false"#),
        "{:?}",
        harness.records("directory")
    );
    harness.sends(ALICE, &service(), "get", &search("q", "wine", ""));
    assert!(page(&mut harness, "<max>3</max>").starts_with("a h000001 p000000 "));
    harness.run();
    assert_eq!(all_after(&harness.responses.concat(), "<item address='", '@'), ["p000590"]);
    for collection in ["listed", "public", "ranked", "words", "directory"] {
        assert_eq!(harness.records(collection), reference.records(collection), "{collection}");
    }
    assert_eq!(page(&mut harness, "<max>0</max>"), " [/600]");
}

#[test]
fn destroyed_room_stays_unlisted_after_duplicate_report() {
    let mut harness = DirectoryHarness::new();
    reports(&mut harness, "cave", 1, &listing("The Cave", true, 1));
    reports(&mut harness, "cave", 2, &listing("Grotto", true, 2));
    // The request is handled after the reports that precede it.
    assert_eq!(finds(&mut harness, "grotto"), "cave");
    reports(&mut harness, "cave", 3, "");
    harness.run();
    harness.crashes();
    reports(&mut harness, "cave", 2, &listing("Grotto", true, 2));
    assert_eq!(page(&mut harness, ""), " [/0]");
    assert_eq!(["listed", "public", "ranked", "words"].map(|name| harness.records(name).len()), [0; 4]);
}

#[test]
fn failed_store_gives_an_error_and_recovers() {
    let mut harness = stored(0, 300);
    harness.fails = true;
    reports(&mut harness, "cave", 1, &listing("", true, 1));
    assert!(harness.request(ALICE, &service(), "get", &items("")).contains("type='wait'"));
    harness.run();
    assert!(harness.others.is_empty(), "the report is not confirmed");
    harness.fails = false;
    harness.advance_time(60);
    assert_eq!(page(&mut harness, "<max>0</max>"), " [/300]");
}

/// S131
#[test]
fn search_flood_does_not_starve_other_users() {
    let mut harness = indexed(0, 1);
    for _ in 0..2_000 {
        harness.sends("mallory@a.example", &service(), "get", &search("q", "zz", ""));
    }
    harness.sends(ALICE, &service(), "get", &search("q", "chat", ""));
    harness.run();
    let count = |text| harness.responses.iter().filter(|response| response.contains(text)).count();
    assert_eq!((count("<rate-limit "), count("p000000")), (2_000 - 32, 1));
}

#[test]
fn index_zero_and_empty_max_give_the_first_page() {
    let mut harness = indexed(0, 3);
    assert_eq!(page(&mut harness, "<max>2</max><index>0</index>"), "p000000 p000001 [0/3]");
    assert_eq!(page(&mut harness, "<max/>"), "p000000 p000001 p000002 [0/3]");
}
