//! An account's nodes respond like the nodes of the service.

use super::{HAMLET, HOMES, HORATIO, NODE, creates_at, entry, online_scenario, publishes_at, requests_at};

/// 8.9.2.4
#[test]
fn refused_affiliation_is_returned() {
    let entry = |who: &str, what: &str| format!("<affiliation jid='{who}@a.example' affiliation='{what}'/>");
    let list =
        |entries: &[String]| format!("<affiliations node='{NODE}'>{}</affiliations>", entries.concat());
    for (home, what) in HOMES.into_iter().flat_map(|home| [(home, "none"), (home, "outcast")]) {
        let mut scenario = online_scenario();
        creates_at(&mut scenario, home, &[]);
        let mut request = |kind, entries: &[String]| {
            requests_at(&mut scenario, (HAMLET, home), kind, "#owner", &list(entries))
        };
        let got = request("set", &[entry("horatio", "member"), entry("hamlet", what)]);
        assert!(
            got.contains("<not-acceptable ") && got.contains(&list(&[entry("hamlet", "owner")])),
            "{got}"
        );
        let got = request("set", &[entry("horatio", "outcast"), entry("horatio", "none")]);
        assert!(got.contains("<bad-request "), "{got}");
        let got = request("get", &[]);
        assert!(got.contains(&list(&[entry("hamlet", "owner"), entry("horatio", "member")])), "{got}");
    }
}

/// 7.1.1
#[test]
fn two_items_are_refused_with_the_limit() {
    for home in HOMES {
        let mut scenario = online_scenario();
        creates_at(&mut scenario, home, &[]);
        let publish =
            format!("<publish node='{NODE}'>{}</publish>", "<item><a xmlns='x:y'/></item>".repeat(2));
        let got = requests_at(&mut scenario, (HAMLET, home), "set", "", &publish);
        assert!(
            got.contains("<bad-request ") && got.contains("one item") && !got.contains("item-required"),
            "{got}"
        );
    }
}

#[test]
fn new_subscriber_gets_the_newest_remaining_item() {
    for home in HOMES {
        let mut scenario = online_scenario();
        creates_at(&mut scenario, home, &[("max_items", "10"), ("access_model", "open")]);
        for id in ["a", "b", "c"] {
            publishes_at(&mut scenario, home, id, id, &[]);
        }
        let retract = format!("<retract node='{NODE}'><item id='c'/></retract>");
        requests_at(&mut scenario, (HAMLET, home), "set", "", &retract);
        let subscribe = format!("<subscribe node='{NODE}' jid='horatio@a.example'/>");
        let got = requests_at(&mut scenario, (HORATIO, home), "set", "", &subscribe);
        assert!(got.contains(&entry("b")) && !got.contains(&entry("a")), "{home}: {got}");
    }
}
