//! A purge removes a spammer's stanzas, and nothing else.

use super::{ALICE, BOB, ROOM, SPAMMER, configures, enters, returns, writes};
use stentor_engine::EntityCommand;
use stentor_entity_core::admin_tasks::AdminCommand;
use stentor_entity_core::admin_tasks::purge::{PurgeCommand, PurgeResult, WithholdResult};
use stentor_scenarios::Scenario;

/// Purges batch by batch. Returns the numbers of offline messages, archived messages and requests.
fn purges(scenario: &mut Scenario, jid: &str, sender: &str, since: u64, is_dry: bool) -> [u64; 3] {
    let sender = sender.trim_end_matches("/x").to_owned();
    let mut admin_command = PurgeCommand { sender, since, before: None, retractions: 3, is_dry };
    let mut sums = [0; 3];
    loop {
        let purge_result: PurgeResult =
            scenario.admin_command(jid, AdminCommand::Purge(admin_command.clone())).unwrap();
        sums = [
            sums[0] + purge_result.waiting,
            sums[1] + purge_result.archived,
            sums[2] + purge_result.requests,
        ];
        admin_command.before = purge_result.next;
        admin_command.retractions = admin_command.retractions.saturating_sub(purge_result.archived);
        if purge_result.next.is_none() {
            return sums;
        }
    }
}

#[test]
fn offline_and_archived_spam_is_removed() {
    for (mut scenario, archived) in [(Scenario::archiving(), 120), (Scenario::new(), 0)] {
        scenario.come_online(&[ALICE, BOB, SPAMMER]);
        writes(&mut scenario, SPAMMER, BOB, "before");
        scenario.advance_time(5);
        let since = scenario.now.unix;
        for number in 0..120 {
            writes(&mut scenario, SPAMMER, BOB, &format!("spam{number}"));
        }
        writes(&mut scenario, BOB, SPAMMER, "stop");
        scenario.closes(BOB);
        for number in 0..130 {
            writes(&mut scenario, SPAMMER, BOB, &format!("spam-{number}"));
        }
        writes(&mut scenario, ALICE, BOB, "honest");
        scenario
            .sends(SPAMMER, "<presence to='bob@b.example' type='subscribe'><status>spam</status></presence>");
        assert!(scenario.is_probed_for(BOB, SPAMMER) && !scenario.is_probed_for(ALICE, SPAMMER));
        assert_eq!(purges(&mut scenario, BOB, SPAMMER, since, true), [130, archived, 1], "dry: true");
        assert_eq!(purges(&mut scenario, BOB, SPAMMER, since, false), [130, archived, 1], "dry: false");
        assert_eq!(purges(&mut scenario, BOB, SPAMMER, since, false), [0; 3], "a repeat");
        scenario.advance_time(20);
        scenario.restarts();
        let log = scenario.log(BOB).concat();
        let got = returns(&mut scenario, BOB);
        assert!(got.contains("text of honest") && !got.contains("spam"), "{got}");
        assert!(!log.contains("text of spam"), "{log}");
        assert_eq!(["text of before", "text of stop"].map(|text| log.contains(text)), [archived > 0; 2]);
    }
}

#[test]
fn resumed_stream_delivers_no_purged_spam() {
    let mut scenario = Scenario::federated(&[BOB]);
    scenario.enables_sm(BOB, true);
    scenario.loses_connection(BOB);
    for from in ["x@spam.example/bot", "y@spam.example/desk"] {
        scenario.arrives(&format!(
            "<message from='{from}' to='{BOB}' type='chat'><body>of {from}</body></message>"
        ));
    }
    assert!(scenario.is_probed_for(BOB, "x@spam.example") && !scenario.is_probed_for(BOB, "x@other.example"));
    assert_eq!(purges(&mut scenario, BOB, "x@spam.example", 0, false), [1, 0, 0]);
    scenario.clear();
    scenario.resumes(BOB, 0);
    let got = scenario.take(BOB).concat();
    assert!(got.contains("of y@spam") && !got.contains("of x@spam"), "{got}");
}

#[test]
fn sleeping_client_gets_no_purged_spam_that_another_client_has() {
    const SLEEPING: &str = "bob@b.example/sleeping";
    for mut scenario in [Scenario::archiving(), Scenario::new()] {
        scenario.come_online(&[BOB, SLEEPING, SPAMMER]);
        scenario.enables_sm(SLEEPING, true);
        scenario.loses_connection(SLEEPING);
        writes(&mut scenario, SPAMMER, "bob@b.example", "before");
        scenario.advance_time(5);
        let since = scenario.now.unix;
        writes(&mut scenario, SPAMMER, "bob@b.example", "pills");
        purges(&mut scenario, BOB, SPAMMER, since, false);
        scenario.clear();
        scenario.resumes(SLEEPING, 0);
        let got = scenario.take(SLEEPING).concat();
        assert!(got.contains("text of before") && !got.contains("pills"), "{got}");
    }
}

#[test]
fn purge_of_a_domain_removes_what_each_of_its_addresses_has_sent() {
    let mut scenario = Scenario::federated(&[BOB]);
    scenario.closes(BOB);
    for from in ["a@spam.example", "b@spam.example", "spam.example", "a@sub.spam.example"] {
        scenario.arrives(&format!("<presence from='{from}' to='bob@b.example' type='subscribe'/>"));
        let body = format!("<body>text of {from}</body>");
        scenario
            .arrives(&format!("<message from='{from}/x' to='bob@b.example' type='chat'>{body}</message>"));
    }
    assert_eq!(purges(&mut scenario, BOB, "spam.example", 0, false), [3, 0, 3]);
    let got = returns(&mut scenario, BOB);
    assert!(got.contains("text of a@sub.spam.example") && got.contains("type='subscribe'"), "{got}");
    assert!(!got.replace("sub.spam.example", "").contains("spam.example"), "{got}");
}

#[test]
fn archive_covers_the_time_after_its_last_gap() {
    let mut scenario = Scenario::archiving_for(1);
    scenario.come_online(&[BOB, SPAMMER]);
    let since = |scenario: &Scenario| {
        scenario.stored_record("spam@a.example", ("state", "coverage"))["since"].as_u64().unwrap()
    };
    writes(&mut scenario, SPAMMER, BOB, "first");
    let first = since(&scenario);
    scenario.advance_time(3_600);
    let written = scenario.now.unix;
    writes(&mut scenario, SPAMMER, BOB, "second");
    assert_eq!(since(&scenario), first);

    scenario.advance_time(3 * 86_400);
    scenario.command("spam@a.example", EntityCommand::Expire);
    assert!((written + 1..scenario.now.unix).contains(&since(&scenario)), "after the retention");

    scenario.come_online(&["spam@a.example/y"]);
    scenario.sends(
        "spam@a.example/y",
        &format!("<message to='{ROOM}/bob' type='chat'><body>hi</body></message>"),
    );
    assert!(since(&scenario) > scenario.now.unix, "after a private message through a room");
}

#[test]
fn spam_for_other_servers_is_not_sent() {
    let mut scenario = Scenario::federated(&[SPAMMER]);
    writes(&mut scenario, SPAMMER, "victim@far.example", "spam");
    scenario.fails_to_reach("far.example");
    for (is_dry, dropped) in [(true, 1), (false, 1), (false, 0)] {
        let result = scenario.admin_command(SPAMMER, AdminCommand::Withhold { since: 0, is_dry });
        let domains = (dropped > 0).then(|| "far.example".to_owned()).into_iter().collect();
        assert_eq!(result, Some(WithholdResult { dropped, domains, in_flight: 0 }));
    }
    assert_eq!(purges(&mut scenario, "far.example", SPAMMER, 0, false), [1, 0, 0], "the copy in line");
    assert_eq!(scenario.log(SPAMMER), [""; 0]);
    scenario.advance_time(70);
    scenario.reaches_if_asked("far.example");
    assert!(!scenario.sent_to_remote().concat().contains("text of spam"));
}

#[test]
fn room_forgets_spam_with_and_without_archive() {
    for is_archived in [1, 0] {
        let mut scenario = Scenario::archiving();
        scenario.come_online(&[ALICE, BOB, SPAMMER]);
        enters(&mut scenario, ALICE);
        let archiving =
            format!("<field var='muc#roomconfig_enablearchiving'><value>{is_archived}</value></field>");
        configures(&mut scenario, ALICE, &archiving);
        enters(&mut scenario, SPAMMER);
        assert!(scenario.is_probed_for(ROOM, SPAMMER) && !scenario.is_probed_for(ROOM, BOB));
        // With an archive, some of the spam is older than all that the room has in memory.
        let count = if is_archived == 1 { 1_100 } else { 150 };
        for number in 0..count {
            writes(&mut scenario, SPAMMER, ROOM, &format!("spam{number}"));
        }
        let hidden = "<body>text of spam</body><no-permanent-store xmlns='urn:xmpp:hints'/>";
        scenario.sends(SPAMMER, &format!("<message to='{ROOM}' type='groupchat'>{hidden}</message>"));
        writes(&mut scenario, ALICE, ROOM, "honest");
        scenario.clear();
        assert_eq!(purges(&mut scenario, ROOM, SPAMMER, 0, true), [0, count + 1, 0]);
        scenario.assert_received(ALICE, &[]);
        assert_eq!(purges(&mut scenario, ROOM, SPAMMER, 0, false), [0, count + 1, 0]);
        assert_eq!(purges(&mut scenario, ROOM, SPAMMER, 0, false), [0; 3], "a repeat");
        let got = scenario.take(ALICE).concat();
        assert_eq!(
            got.matches("<moderated xmlns='urn:xmpp:message-moderate:1' by='coven@rooms.a.example'").count(),
            3,
            "{got}"
        );
        assert!(
            got.contains("from='coven@rooms.a.example/spam' type='unavailable'") && got.contains("'307'"),
            "{got}"
        );
        assert!(!scenario.log_of_room(ROOM).concat().contains("text of spam"));
        enters(&mut scenario, BOB);
        let got = scenario.take(BOB).concat();
        assert!(got.contains("text of honest") && !got.contains("text of spam"), "{got}");
    }
}

#[test]
fn room_purge_reports_sole_owner() {
    let mut scenario = Scenario::online(&[ALICE, SPAMMER]);
    let is_sole_owner_of_room = |scenario: &mut Scenario, sender: &str| {
        let admin_command =
            PurgeCommand { sender: sender.to_owned(), since: 0, before: None, retractions: 0, is_dry: true };
        scenario
            .admin_command::<PurgeResult>(ROOM, AdminCommand::Purge(admin_command))
            .map(|purge_result| purge_result.is_sole_owner)
    };
    assert_eq!(is_sole_owner_of_room(&mut scenario, "spam@a.example"), None);
    enters(&mut scenario, SPAMMER);
    assert_eq!(
        ["spam@a.example", "alice@a.example"].map(|sender| is_sole_owner_of_room(&mut scenario, sender)),
        [Some(true), Some(false)]
    );
}
