//! What a spammer has sent is removed, and nothing else.

use super::{ALICE, BOB, ROOM, SPAMMER, configures, enters, returns, writes};
use crate::Scene;
use stentor_entities::chores::Order;
use stentor_entities::chores::purge::{Purge, Purged, Withheld};

/// Removes all portions. Returns the numbers of waiting messages, archived messages and requests.
fn purges(scene: &mut Scene, jid: &str, sender: &str, since: u64, is_dry: bool) -> [u64; 3] {
    let sender = sender.trim_end_matches("/x").to_owned();
    let (mut order, mut sums) = (Purge { sender, since, before: None, retractions: 3, is_dry }, [0; 3]);
    loop {
        let purged: Purged = scene.orders(jid, Order::Purge(order.clone())).unwrap();
        sums = [sums[0] + purged.waiting, sums[1] + purged.archived, sums[2] + purged.requests];
        (order.before, order.retractions) = (purged.next, order.retractions.saturating_sub(purged.archived));
        if purged.next.is_none() {
            return sums;
        }
    }
}

#[test]
fn waiting_and_archived_spam_is_removed() {
    for (mut scene, archived) in [(Scene::archiving(), 120), (Scene::new(), 0)] {
        scene.come_online(&[ALICE, BOB, SPAMMER]);
        writes(&mut scene, SPAMMER, BOB, "before");
        scene.passes(5);
        let since = scene.now.unix;
        (0..120).for_each(|number| writes(&mut scene, SPAMMER, BOB, &format!("spam{number}")));
        writes(&mut scene, BOB, SPAMMER, "stop");
        scene.closes(BOB);
        (0..130).for_each(|number| writes(&mut scene, SPAMMER, BOB, &format!("spam-{number}")));
        writes(&mut scene, ALICE, BOB, "honest");
        scene
            .sends(SPAMMER, "<presence to='bob@b.example' type='subscribe'><status>spam</status></presence>");
        assert!(scene.is_asked_about(BOB, SPAMMER) && !scene.is_asked_about(ALICE, SPAMMER));
        for is_dry in [true, false] {
            assert_eq!(purges(&mut scene, BOB, SPAMMER, since, is_dry), [130, archived, 1], "dry: {is_dry}");
        }
        assert_eq!(purges(&mut scene, BOB, SPAMMER, since, false), [0; 3], "a repeat");
        scene.passes(20);
        scene.restarts();
        let (log, got) = (scene.log(BOB).concat(), returns(&mut scene, BOB));
        assert!(got.contains("text of honest") && !got.contains("spam"), "{got}");
        assert!(!log.contains("text of spam"), "{log}");
        assert_eq!(["text of before", "text of stop"].map(|text| log.contains(text)), [archived > 0; 2]);
    }
}

#[test]
fn resumed_stream_brings_no_spam() {
    let mut scene = Scene::federated(&[BOB]);
    scene.enables(BOB, true);
    scene.drops(BOB);
    for from in ["x@spam.example/bot", "y@spam.example/desk"] {
        scene.arrives(&format!(
            "<message from='{from}' to='{BOB}' type='chat'><body>of {from}</body></message>"
        ));
    }
    assert!(scene.is_asked_about(BOB, "x@spam.example") && !scene.is_asked_about(BOB, "x@other.example"));
    assert_eq!(purges(&mut scene, BOB, "x@spam.example", 0, false), [1, 0, 0]);
    scene.clear();
    scene.resumes(BOB, 0);
    let got = scene.take(BOB).concat();
    assert!(got.contains("of y@spam") && !got.contains("of x@spam"), "{got}");
}

#[test]
fn spam_for_other_servers_is_not_sent() {
    let mut scene = Scene::federated(&[SPAMMER]);
    writes(&mut scene, SPAMMER, "victim@far.example", "spam");
    scene.fails_to_reach("far.example");
    for (is_dry, dropped) in [(true, 1), (false, 1), (false, 0)] {
        let withheld = scene.orders(SPAMMER, Order::Withhold { since: 0, is_dry });
        let domains = (dropped > 0).then(|| "far.example".to_owned()).into_iter().collect();
        assert_eq!(withheld, Some(Withheld { dropped, domains, under_way: 0 }));
    }
    assert_eq!(purges(&mut scene, "far.example", SPAMMER, 0, false), [1, 0, 0], "the copy in line");
    assert_eq!(scene.log(SPAMMER), [""; 0]);
    scene.passes(70);
    scene.reaches_if_asked("far.example");
    assert!(!scene.sent_away().concat().contains("text of spam"));
}

#[test]
fn room_forgets_spam_with_and_without_archive() {
    for is_archived in [1, 0] {
        let mut scene = Scene::archiving();
        scene.come_online(&[ALICE, BOB, SPAMMER]);
        enters(&mut scene, ALICE);
        let archiving =
            format!("<field var='muc#roomconfig_enablearchiving'><value>{is_archived}</value></field>");
        configures(&mut scene, ALICE, &archiving);
        enters(&mut scene, SPAMMER);
        assert!(scene.is_asked_about(ROOM, SPAMMER) && !scene.is_asked_about(ROOM, BOB));
        // With an archive, some of the spam is older than all that the room has in memory.
        let count = if is_archived == 1 { 1_100 } else { 150 };
        (0..count).for_each(|number| writes(&mut scene, SPAMMER, ROOM, &format!("spam{number}")));
        let hidden = "<body>text of spam</body><no-permanent-store xmlns='urn:xmpp:hints'/>";
        scene.sends(SPAMMER, &format!("<message to='{ROOM}' type='groupchat'>{hidden}</message>"));
        writes(&mut scene, ALICE, ROOM, "honest");
        scene.clear();
        assert_eq!(purges(&mut scene, ROOM, SPAMMER, 0, true), [0, count + 1, 0]);
        scene.gets(ALICE, &[]);
        assert_eq!(purges(&mut scene, ROOM, SPAMMER, 0, false), [0, count + 1, 0]);
        assert_eq!(purges(&mut scene, ROOM, SPAMMER, 0, false), [0; 3], "a repeat");
        let got = scene.take(ALICE).concat();
        assert_eq!(
            got.matches("<moderated xmlns='urn:xmpp:message-moderate:1' by='coven@rooms.a.example'").count(),
            3,
            "{got}"
        );
        assert!(
            got.contains("from='coven@rooms.a.example/spam' type='unavailable'") && got.contains("'307'"),
            "{got}"
        );
        assert!(!scene.log_of_room(ROOM).concat().contains("text of spam"));
        enters(&mut scene, BOB);
        let got = scene.take(BOB).concat();
        assert!(got.contains("text of honest") && !got.contains("text of spam"), "{got}");
    }
}

#[test]
fn room_says_who_owns_it_alone() {
    let mut scene = Scene::online(&[ALICE, SPAMMER]);
    let asks = |scene: &mut Scene, sender: &str| {
        let order = Purge { sender: sender.to_owned(), since: 0, before: None, retractions: 0, is_dry: true };
        scene.orders::<Purged>(ROOM, Order::Purge(order)).map(|purged| purged.is_sole_owner)
    };
    assert_eq!(asks(&mut scene, "spam@a.example"), None);
    enters(&mut scene, SPAMMER);
    assert_eq!(
        ["spam@a.example", "alice@a.example"].map(|it| asks(&mut scene, it)),
        [Some(true), Some(false)]
    );
}
