//! RFC 6121 2: rosters.

use std::assert_matches;
use stentor_engine::EntityCommand;
use stentor_entity_core::UserLimits;
use stentor_scenarios::{Scenario, error, error_with_text, matches};

const X: &str = "alice@a.example/x";
const Y: &str = "alice@a.example/y";
/// The version of a new account's roster. Each change adds one while the clock stands still.
const VERSION: u64 = 1_700_000_000_000;

fn set(scenario: &mut Scenario, item: &str) {
    scenario.sends(X, &format!("<iq type='set' id='s'><query xmlns='jabber:iq:roster'>{item}</query></iq>"));
}

fn push(resource: &str, version: u64, item: &str) -> String {
    format!(
        "<iq to='alice@a.example/{resource}' type='set' id='…'>\
         <query xmlns='jabber:iq:roster' ver='{version}'>{item}</query></iq>"
    )
}

fn roster(ver: &str, version: u64, items: &str) -> (String, String) {
    let query = if items.is_empty() {
        format!("<query xmlns='jabber:iq:roster' ver='{version}'/>")
    } else {
        format!("<query xmlns='jabber:iq:roster' ver='{version}'>{items}</query>")
    };
    (
        format!("<iq type='get' id='g'><query xmlns='jabber:iq:roster'{ver}/></iq>"),
        format!("<iq to='alice@a.example/x' type='result' id='g'>{query}</iq>"),
    )
}

const DONE: &str = "<iq to='alice@a.example/x' type='result' id='s'/>";

/// 2.1.4, 2.3 to 2.5: every interested resource gets the push. The one that made the change also gets a result, in
/// either order. A resource that did not ask for the roster gets no push (2.2).
#[test]
fn roster_changes_are_pushed_and_stored() {
    let mut scenario = Scenario::online(&[X, Y]);
    scenario.connects("alice@a.example/z");
    scenario.sends("alice@a.example/z", "<presence/>");
    scenario.clear();
    let steps: &[(&str, &str)] = &[
        (
            "<item jid='bob@b.example' name='Bob'><group>F</group></item>",
            "<item jid='bob@b.example' name='Bob' subscription='none'><group>F</group></item>",
        ),
        // 2.4.1: the item is stored as given. 2.1.2.5: `ask`, `approved` and subscriptions other than `remove` are
        // ignored.
        (
            "<item jid='BOB@b.example' name='B' subscription='both' ask='subscribe' approved='true'>\
             <group>F</group><group>G&amp;</group></item>",
            "<item jid='bob@b.example' name='B' subscription='none'><group>F</group><group>G&amp;</group></item>",
        ),
        // 2.4.1: an empty name counts as no name.
        ("<item jid='bob@b.example' name=''/>", "<item jid='bob@b.example' subscription='none'/>"),
        // A contact may be on a domain that this server does not serve.
        ("<item jid='carol@c.example'/>", "<item jid='carol@c.example' subscription='none'/>"),
        (
            "<item jid='bob@b.example' subscription='remove'/>",
            "<item jid='bob@b.example' subscription='remove'/>",
        ),
    ];
    for (version, (given, pushed)) in (VERSION + 1..).zip(steps) {
        set(&mut scenario, given);
        scenario.assert_received(X, &[&push("x", version, pushed), DONE]);
        scenario.assert_received(Y, &[&push("y", version, pushed)]);
        scenario.assert_received("alice@a.example/z", &[]);
    }
    let (get, result) = roster("", VERSION + 5, "<item jid='carol@c.example' subscription='none'/>");
    scenario.sends(X, &get);
    scenario.assert_received(X, &[&result]);
    scenario.restarts();
    scenario.connects(X);
    scenario.sends(X, &get);
    scenario.assert_received(X, &[&result]);
}

/// 2.3.3, 2.5.3, 2.1.5.
#[test]
fn invalid_roster_set_is_rejected() {
    let long = "n".repeat(1_024);
    let many: String = (0..65).map(|n| format!("<group>{n}</group>")).collect();
    let rows: &[(&str, String, &str, &str)] = &[
        ("two items", "<item jid='b@b.example'/><item jid='c@b.example'/>".into(), "modify", "bad-request"),
        ("no item", String::new(), "modify", "bad-request"),
        ("no address", "<item/>".into(), "modify", "bad-request"),
        ("another element", "<other jid='b@b.example'/>".into(), "modify", "bad-request"),
        ("no valid address", "<item jid='b@@b'/>".into(), "modify", "jid-malformed"),
        (
            "a group twice",
            "<item jid='b@b.example'><group>F</group><group>F</group></item>".into(),
            "modify",
            "bad-request",
        ),
        ("an empty group", "<item jid='b@b.example'><group/></item>".into(), "modify", "not-acceptable"),
        (
            "a long group",
            format!("<item jid='b@b.example'><group>{long}</group></item>"),
            "modify",
            "not-acceptable",
        ),
        ("many groups", format!("<item jid='b@b.example'>{many}</item>"), "modify", "not-acceptable"),
        ("a long name", format!("<item jid='b@b.example' name='{long}'/>"), "modify", "not-acceptable"),
        ("oneself", "<item jid='alice@a.example'/>".into(), "cancel", "not-allowed"),
        (
            "remove what is not there",
            "<item jid='b@b.example' subscription='remove'/>".into(),
            "cancel",
            "item-not-found",
        ),
    ];
    let mut scenario = Scenario::online(&[X, Y]);
    for (row, item, kind, condition) in rows {
        set(&mut scenario, item);
        let head = "<iq to='alice@a.example/x' type='error' id='s'>";
        let got = scenario.take(X);
        let expected = match *condition {
            "not-acceptable" => error_with_text(head, kind, condition, " "),
            _ => error(head, kind, condition),
        };
        assert_matches!(&*got, [got] if matches(got, &expected), "RFC 6121 2.3.3: {row}: {got:?}");
        scenario.assert_received(Y, &[]);
    }
    let (get, empty) = roster("", VERSION, "");
    scenario.sends(X, &get);
    scenario.assert_received(X, &[&empty]);
}

/// S101: nobody can read or change another person's roster, or get its pushes. A set is always forbidden (2.1.5),
/// whether the account exists or not. A non-contact's get has the same response as for a missing account.
#[test]
fn roster_of_another_account_is_inaccessible() {
    const BOB: &str = "bob@b.example/x";
    for is_contact in [true, false] {
        let mut scenario = Scenario::online(&[X, BOB]);
        if is_contact {
            scenario.befriends("alice@a.example", "bob@b.example");
        }
        for iq_type in ["get", "set"] {
            let query = "<query xmlns='jabber:iq:roster'><item jid='eve@b.example'/></query>";
            scenario.sends(BOB, &format!("<iq to='alice@a.example' type='{iq_type}' id='1'>{query}</iq>"));
            let head = "<iq to='bob@b.example/x' from='alice@a.example' type='error' id='1'>";
            let expected_error = |is_known: bool| match is_known || iq_type == "set" {
                true => ("auth", "forbidden"),
                false => ("cancel", "service-unavailable"),
            };
            let (kind, condition) = expected_error(is_contact);
            scenario.assert_received(BOB, &[&error(head, kind, condition)]);
            scenario.sends(BOB, &format!("<iq to='alice@a.example/x' type='{iq_type}' id='2'>{query}</iq>"));
            let head = "<iq to='bob@b.example/x' from='alice@a.example/x' type='error' id='2'>";
            scenario.assert_received(BOB, &[&error(head, "cancel", "service-unavailable")]);
            scenario.sends(BOB, &format!("<iq to='nobody@a.example' type='{iq_type}' id='3'>{query}</iq>"));
            let head = "<iq to='bob@b.example/x' from='nobody@a.example' type='error' id='3'>";
            let (kind, condition) = expected_error(false);
            scenario.assert_received(BOB, &[&error(head, kind, condition)]);
            scenario.assert_received(X, &[]);
        }
    }
}

/// 2.6: the version of a cached roster. 2.6.2: a client without a cache sends an empty version.
#[test]
fn roster_is_resent_only_if_version_differs() {
    let mut scenario = Scenario::online(&[X]);
    set(&mut scenario, "<item jid='bob@b.example'/>");
    scenario.clear();
    let item = "<item jid='bob@b.example' subscription='none'/>";
    for ver in ["", " ver=''", " ver='0'", &format!(" ver='{VERSION}'"), " ver='x'"] {
        let (get, whole) = roster(ver, VERSION + 1, item);
        scenario.sends(X, &get);
        scenario.assert_received(X, &[&whole]);
    }
    let (get, _) = roster(&format!(" ver='{}'", VERSION + 1), 0, "");
    scenario.sends(X, &get);
    scenario.assert_received(X, &["<iq to='alice@a.example/x' type='result' id='g'/>"]);
    // 2.6.3: a change that clients do not see gives no new version.
    scenario.come_online(&["bob@b.example/x"]);
    scenario.sends("bob@b.example/x", "<presence to='alice@a.example' type='subscribe'/>");
    scenario.clear();
    scenario.sends(X, &get);
    scenario.assert_received(X, &["<iq to='alice@a.example/x' type='result' id='g'/>"]);
}

/// An account is removed and created again. A version of the old roster never matches the new one.
#[test]
fn recreated_account_gets_new_roster_versions() {
    let mut scenario = Scenario::online(&[X]);
    set(&mut scenario, "<item jid='bob@b.example'/>");
    scenario.command("alice@a.example", EntityCommand::RemoveAccount);
    scenario.advance_time(60);
    scenario.come_online(&[X]);
    set(&mut scenario, "<item jid='carol@b.example'/>");
    scenario.clear();
    let (get, _) = roster(&format!(" ver='{}'", VERSION + 1), 0, "");
    scenario.sends(X, &get);
    scenario.assert_received(X, &["…<item jid='carol@b.example' subscription='none'/></query></iq>"]);
}

/// The second scenario is the first one after a restore of a backup from before the change.
#[test]
fn restored_roster_does_not_repeat_a_lost_version() {
    let mut lost = Scenario::online(&[X]);
    set(&mut lost, "<item jid='bob@b.example'/>");
    let bob = "<item jid='bob@b.example' subscription='none'/>";
    lost.assert_received(X, &[&push("x", VERSION + 1, bob), DONE]);

    let mut restored = Scenario::online(&[X]);
    restored.advance_time(1);
    set(&mut restored, "<item jid='carol@b.example'/>");
    restored.clear();
    let carol = "<item jid='carol@b.example' subscription='none'/>";
    let (get, whole) = roster(&format!(" ver='{}'", VERSION + 1), VERSION + 1_000, carol);
    restored.sends(X, &get);
    restored.assert_received(X, &[&whole]);
}

#[test]
fn items_are_limited() {
    let refusal = |head| {
        let error = error_with_text(head, "wait", "resource-constraint", "2 contacts");
        error.replace("</error>", "<quota xmlns='urn:stentor:errors:0'/></error>")
    };
    let mut scenario = Scenario::with_limits(UserLimits { roster_items_max: 2, ..UserLimits::default() });
    scenario.come_online(&[X, "c@b.example/x", "d@b.example/x", "e@b.example/x"]);
    // Subscription requests from others do not count towards the limit.
    for client in ["c@b.example/x", "d@b.example/x", "e@b.example/x"] {
        scenario.sends(client, "<presence to='alice@a.example' type='subscribe'/>");
    }
    set(&mut scenario, "<item jid='one@b.example'/>");
    scenario.sends(X, "<presence to='two@b.example' type='subscribe'/>");
    scenario.clear();
    set(&mut scenario, "<item jid='three@b.example'/>");
    let head = "<iq to='alice@a.example/x' type='error' id='s'>";
    scenario.assert_received(X, &[&refusal(head)]);
    for kind in ["subscribe", "subscribed"] {
        scenario.sends(X, &format!("<presence to='three@b.example' type='{kind}' id='4'/>"));
        let head = "<presence to='alice@a.example/x' from='three@b.example' type='error' id='4'>";
        scenario.assert_received(X, &[&refusal(head)]);
    }
    set(&mut scenario, "<item jid='one@b.example' name='1'/>");
    scenario.assert_received(
        X,
        &["<iq …ver='…'><item jid='one@b.example' name='1' subscription='none'/></query></iq>", DONE],
    );
}

/// The settings allow 100,000 contacts.
#[test]
fn very_large_roster_is_loaded_whole() {
    const CLIENT: &str = "many@a.example/x";
    let mut scenario = Scenario::new();
    scenario.account("many@a.example");
    for number in 0..20_100 {
        let jid = stentor_scenarios::bare(&format!("{number}@far.example"));
        scenario.command("many@a.example", EntityCommand::AddContact { jid, name: String::new() });
    }
    scenario.restarts();
    scenario.connects(CLIENT);
    scenario.sends(CLIENT, "<iq type='get' id='r'><query xmlns='jabber:iq:roster'/></iq>");
    assert_eq!(scenario.take(CLIENT).concat().matches("<item ").count(), 20_100);
}

#[test]
fn befriended_people_see_each_other_at_once_and_keep_their_own_names() {
    let [ann, ben] = ["ann@a.example/x", "ben@a.example/x"];
    let mut scenario = Scenario::online(&[ann, ben]);
    let item = "<query xmlns='jabber:iq:roster'><item jid='ben@a.example' name='Mine'/></query>";
    scenario.sends(ann, &format!("<iq type='set' id='s'>{item}</iq>"));
    scenario.clear();
    for (client, other) in [(ann, ben), (ben, ann)] {
        let jid = stentor_scenarios::bare(other);
        scenario.command(client, EntityCommand::AddContact { jid, name: "Given".to_owned() });
    }
    scenario.assert_received(
        ann,
        &["<iq …name='Mine' subscription='both'…", "<presence …from='ben@a.example/x'…"],
    );
    scenario.assert_received(
        ben,
        &["<iq …name='Given' subscription='both'…", "<presence …from='ann@a.example/x'…"],
    );
}

/// Ben has left their group and returned, faster than Ann's account has learned of it.
#[test]
fn contact_that_is_introduced_again_gets_presence_again() {
    let [ann, ben] = ["ann@a.example/x", "ben@a.example/x"];
    let mut scenario = Scenario::online(&[ann, ben]);
    scenario.befriends("ann@a.example", "ben@a.example");
    let probe = "<presence type='probe' id='grouped' from='ben@a.example' to='ann@a.example'/>";
    for _ in 0..2 {
        scenario.clear();
        let probe = stentor_xmpp::Stanza::parse(probe).unwrap();
        scenario.dispatch(stentor_scenarios::key(ann), stentor_engine::EntityEvent::Relay(probe));
        scenario.assert_received(ben, &["<presence …from='ann@a.example/x'…"]);
    }
}
