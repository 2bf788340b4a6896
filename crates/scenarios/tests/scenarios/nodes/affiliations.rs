//! Subscriptions and affiliations, as seen by the people concerned and by owners (XEP-0060 5.6, 5.7, 6.3, 8.8, 8.9).

use super::*;
use stentor_engine::{CommandReply, EntityCommand};

#[test]
fn subscriber_without_notifications_gets_no_last_item() {
    let mut scenario = with_node(&[]);
    publishes(&mut scenario, HAMLET, "a", "a");
    let options = form("subscribe_options", &[("deliver", "0")]);
    let subscribe =
        format!("<subscribe node='{NODE}' jid='francisco@b.example'/><options>{options}</options>");
    let got = set(&mut scenario, FRANCISCO, "", &subscribe).concat();
    assert!(got.contains("subscription='subscribed'") && !got.contains("<item "), "{got}");
}

#[test]
fn owner_cannot_subscribe_somebody_who_may_not_read() {
    for affiliation in ["outcast", "publish-only"] {
        let mut scenario = with_node(&[]);
        let change = format!("<affiliation jid='francisco@b.example' affiliation='{affiliation}'/>");
        set(&mut scenario, HAMLET, "#owner", &format!("<affiliations node='{NODE}'>{change}</affiliations>"));
        let change = "<subscription jid='francisco@b.example' subscription='subscribed'/>";
        let request = format!("<subscriptions node='{NODE}'>{change}</subscriptions>");
        let got = set(&mut scenario, HAMLET, "#owner", &request).concat();
        assert!(got.contains("type='error'"), "{affiliation}: {got}");
        scenario.clear();
        publishes(&mut scenario, HAMLET, "a", "a");
        scenario.assert_received(FRANCISCO, &[]);
    }
}

#[test]
fn subscriber_turns_notifications_off() {
    let mut scenario = with_node(&[]);
    let jid = "francisco@b.example";
    let options = form("subscribe_options", &[("deliver", "0"), ("digest", "0")]);
    let subscribe = format!("<subscribe node='{NODE}' jid='{jid}'/><options>{options}</options>");
    let got = set(&mut scenario, FRANCISCO, "", &subscribe).remove(0);
    assert!(got.contains("subscription='subscribed'") && got.contains("<value>0</value>"), "{got}");
    publishes(&mut scenario, HAMLET, "a", "a");
    scenario.assert_received(FRANCISCO, &[]);
    let options = form("subscribe_options", &[("deliver", "true")]);
    let submit = format!("<options node='{NODE}' jid='{jid}'>{options}</options>");
    assert_rejected(&set(&mut scenario, HORATIO, "", &submit), "forbidden", "");
    assert_eq!(set(&mut scenario, FRANCISCO, "", &submit), [empty_result(FRANCISCO)]);
    let options_form =
        get(&mut scenario, FRANCISCO, "", &format!("<options node='{NODE}' jid='{jid}'/>")).remove(0);
    assert!(
        options_form.contains("type='form'") && options_form.contains("<value>1</value>"),
        "{options_form}"
    );
    publishes(&mut scenario, HAMLET, "b", "b");
    scenario.assert_received(FRANCISCO, &[&published(FRANCISCO, "b", "b")]);
}

#[test]
fn last_owner_cannot_be_removed() {
    let mut scenario = with_node(&[]);
    subscribes(&mut scenario, FRANCISCO);
    let named = |people: &[(&str, &str)]| {
        let one = |(who, what): &(&str, &str)| format!("<affiliation jid='{who}' affiliation='{what}'/>");
        format!("<affiliations node='{NODE}'>{}</affiliations>", people.iter().map(one).collect::<String>())
    };
    // 8.9.2.4: one change is refused, and the others are made.
    let change = named(&[("hamlet@a.example", "none"), ("horatio@a.example", "publisher")]);
    let got = set(&mut scenario, HAMLET, "#owner", &change);
    assert_rejected(&got, "not-acceptable", "");
    assert!(got[0].contains("<affiliation jid='hamlet@a.example' affiliation='owner'/>"), "{got:?}");
    let all = named(&[("hamlet@a.example", "owner"), ("horatio@a.example", "publisher")]);
    assert_eq!(
        get(&mut scenario, HAMLET, "#owner", &format!("<affiliations node='{NODE}'/>")),
        [result_iq(HAMLET, "#owner", &all)]
    );
    assert_rejected(
        &get(&mut scenario, HORATIO, "#owner", &format!("<affiliations node='{NODE}'/>")),
        "forbidden",
        "",
    );
    let own = format!("<affiliations><affiliation node='{NODE}' affiliation='publisher'/></affiliations>");
    assert_eq!(get(&mut scenario, HORATIO, "", "<affiliations/>"), [result_iq(HORATIO, "", &own)]);
    // A person who becomes an outcast loses the subscription, and is notified.
    scenario.clear();
    assert_eq!(
        set(&mut scenario, HAMLET, "#owner", &named(&[("francisco@b.example", "outcast")])),
        [empty_result(HAMLET)]
    );
    scenario.assert_received(
        FRANCISCO,
        &["<message …<subscription node='princely_musings' jid='francisco@b.example' subscription='none'/>…"],
    );
    assert_rejected(&subscribes(&mut scenario, FRANCISCO), "forbidden", "");
    assert_eq!(
        get(&mut scenario, FRANCISCO, "", "<subscriptions/>"),
        [result_iq(FRANCISCO, "", "<subscriptions/>")]
    );
}

#[test]
fn owner_subscribes_others() {
    let mut scenario = with_node(&[("access_model", "whitelist")]);
    let change = |state| {
        format!(
            "<subscriptions node='{NODE}'><subscription jid='horatio@a.example' subscription='{state}'/></subscriptions>"
        )
    };
    assert_eq!(set(&mut scenario, HAMLET, "#owner", &change("subscribed")), [empty_result(HAMLET)]);
    scenario.assert_received(HORATIO, &["<message …subscription='subscribed'/>…"]);
    assert_eq!(
        get(&mut scenario, HAMLET, "#owner", &format!("<subscriptions node='{NODE}'/>")),
        [result_iq(HAMLET, "#owner", &change("subscribed"))]
    );
    publishes(&mut scenario, HAMLET, "a", "a");
    scenario.assert_received(HORATIO, &[&published(HORATIO, "a", "a")]);
    assert_eq!(set(&mut scenario, HAMLET, "#owner", &change("none")), [empty_result(HAMLET)]);
    scenario.assert_received(HORATIO, &["<message …subscription='none'/>…"]);
    publishes(&mut scenario, HAMLET, "b", "b");
    scenario.assert_received(HORATIO, &[]);
}

/// A new account gets nothing of a removed account with the same name.
#[test]
fn removed_account_is_forgotten() {
    let mut scenario = with_node(&[("access_model", "whitelist")]);
    let of_horatio = "<create node='questions'/>";
    assert_eq!(set(&mut scenario, HORATIO, "", of_horatio), [empty_result(HORATIO)]);
    let named = "<affiliation jid='horatio@a.example' affiliation='publisher'/>";
    set(&mut scenario, HAMLET, "#owner", &format!("<affiliations node='{NODE}'>{named}</affiliations>"));
    subscribes(&mut scenario, HORATIO);
    assert_eq!(scenario.command("horatio@a.example", EntityCommand::RemoveAccount), CommandReply::Done);
    scenario.advance_time(20);
    scenario.come_online(&[HORATIO]);
    for verb in ["affiliations", "subscriptions"] {
        let none = format!("<{verb}/>");
        assert_eq!(get(&mut scenario, HORATIO, "", &none), [result_iq(HORATIO, "", &none)]);
    }
    assert_rejected(&publishes(&mut scenario, HORATIO, "a", "a"), "forbidden", "");
    publishes(&mut scenario, HAMLET, "a", "a");
    scenario.assert_received(HORATIO, &[]);
    // The node is deleted with its last owner.
    assert_eq!(set(&mut scenario, HAMLET, "", of_horatio), [empty_result(HAMLET)]);
    let own = format!(
        "<affiliations node='{NODE}'><affiliation jid='hamlet@a.example' affiliation='owner'/></affiliations>"
    );
    assert_eq!(
        get(&mut scenario, HAMLET, "#owner", &format!("<affiliations node='{NODE}'/>")),
        [result_iq(HAMLET, "#owner", &own)]
    );
}
