//! The rights of a removed account at nodes end with it, whatever is lost at that moment.

use super::*;
use stentor_engine::{Command, Reply};

const NAME: &str = "horatio@a.example";

/// Horatio may read a closed node of Hamlet, and has subscribed.
fn with_rights(home: &str) -> Scene {
    let mut scene = court();
    creates_at(&mut scene, home, &[("access_model", "whitelist")]);
    affiliates(&mut scene, home, NAME);
    let got =
        asks_at(&mut scene, (HORATIO, home), "set", "", &format!("<subscribe node='{NODE}' jid='{NAME}'/>"));
    assert!(got.contains("'subscribed'"), "{home}: {got}");
    scene
}

fn affiliates(scene: &mut Scene, home: &str, who: &str) {
    let member =
        format!("<affiliations node='{NODE}'><affiliation jid='{who}' affiliation='member'/></affiliations>");
    assert!(asks_at(scene, (HAMLET, home), "set", "#owner", &member).contains("type='result'"));
}

fn may_read(scene: &mut Scene, client: &str, home: &str) -> bool {
    asks_at(scene, (client, home), "get", "", &format!("<items node='{NODE}'/>")).contains("type='result'")
}

/// The operator gives the name to somebody else, who has no right until Hamlet gives one.
#[track_caller]
fn heir_has_nothing(scene: &mut Scene, home: &str) {
    scene.passes(60);
    scene.account(NAME);
    scene.come_online(&[HAMLET, HORATIO]);
    assert!(!may_read(scene, HORATIO, home), "{home}");
    affiliates(scene, home, NAME);
    scene.passes(60);
    assert!(may_read(scene, HORATIO, home), "{home}");
    publishes_at(scene, home, "a", "a", &[]);
    scene.gets(HORATIO, &[]);
}

#[test]
fn rights_end_although_the_server_dies() {
    for home in HOMES {
        // The account's mail is lost, or what the service sends to its nodes.
        for is_mail in [true, false] {
            let mut scene = with_rights(home);
            (scene.loses_forwards, scene.delayed) = (is_mail, Some(Vec::new()));
            assert_eq!(scene.command(NAME, Command::RemoveAccount), Reply::Done);
            scene.passes(20);
            (scene.loses_forwards, scene.delayed) = (false, None);
            scene.restarts();
            scene.wakes_all();
            heir_has_nothing(&mut scene, home);
        }
    }
}

#[test]
fn rights_of_a_blocked_account_end() {
    let mut scene = with_rights(HOMES[1]);
    let blocks = |scene: &mut Scene, verb: &str| {
        let change = format!("<{verb} xmlns='urn:xmpp:blocking'><item jid='{NAME}'/></{verb}>");
        scene.sends(HAMLET, &format!("<iq type='set' id='b'>{change}</iq>"));
    };
    blocks(&mut scene, "block");
    scene.command(NAME, Command::RemoveAccount);
    blocks(&mut scene, "unblock");
    heir_has_nothing(&mut scene, HOMES[1]);
}

/// An earlier version has stored the node, and told Horatio's account nothing.
#[test]
fn rights_from_an_earlier_version_end() {
    let (mut scene, home) = (court(), HOMES[1]);
    let node =
        r#"{"v":1,"config":{"access_model":["whitelist"]},"affiliations":{"horatio@a.example":"member"}}"#;
    scene.stores(home, ("nodes", NODE), node);
    scene.stores(home, ("state", "nodes"), r#"{"v":1,"nodes":1,"bytes":0}"#);
    scene.restarts();
    scene.come_online(&[HAMLET]);
    assert!(may_read(&mut scene, HAMLET, home));
    scene.command(NAME, Command::RemoveAccount);
    heir_has_nothing(&mut scene, home);
}

#[test]
fn removal_loads_only_the_services_with_rights() {
    const OTHER: &str = "francisco@b.example";
    // Each case describes the account by three flags. The first gives it a right at another host. The second makes it an
    // account of an earlier version. The third says that it existed when it got the right.
    let cases =
        [(false, false, true, 1), (true, false, true, 2), (true, false, false, 2), (true, true, true, 103)];
    for (has_right, is_old, existed, loaded) in cases {
        let mut scene = Scene::new();
        scene.adds_hosts((0..100).map(|number| format!("{number}.example")));
        scene.come_online(if existed { &[HAMLET, FRANCISCO] } else { &[HAMLET] });
        creates_at(&mut scene, SERVICE, &[("access_model", "whitelist")]);
        if has_right {
            affiliates(&mut scene, SERVICE, OTHER);
        }
        scene.passes(60);
        scene.restarts();
        scene.come_online(&[FRANCISCO]);
        assert_eq!(may_read(&mut scene, FRANCISCO, SERVICE), has_right);
        if is_old {
            scene.stores(OTHER, ("state", "created"), r#"{"v":1,"at":1}"#);
            scene.stores(OTHER, ("state", "rights"), r#"{"v":1,"grantors":[],"revoked":[]}"#);
        }
        scene.restarts();
        assert_eq!(scene.command(OTHER, Command::RemoveAccount), Reply::Done);
        assert_eq!(scene.loaded_node_services(), loaded, "{has_right} {is_old} {existed}");
        scene.passes(60);
        scene.come_online(&[FRANCISCO]);
        assert!(!may_read(&mut scene, FRANCISCO, SERVICE), "{has_right} {is_old} {existed}");
    }
}
