//! Clients that were available when their cluster member died. Contacts get their unavailable presence once.

use stentor_scenarios::Scenario;

const A: &str = "alice@a.example/x";
const A2: &str = "alice@a.example/y";
const B: &str = "bob@b.example/x";
const ALICE: &str = "alice@a.example";
const BOB: &str = "bob@b.example";
const NO_ROOM: &str =
    "<error type='wait'><resource-constraint xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error>";
const GONE: &str = "<presence …from='alice@a.example/x' …type='unavailable'/>";

fn friends() -> Scenario {
    let mut scenario = Scenario::clustered(&[A, A2, B]);
    scenario.befriends(ALICE, BOB);
    scenario
}

#[test]
fn contacts_learn_which_clients_were_lost() {
    let mut scenario = friends();
    scenario.moves(ALICE);
    scenario.attaches(A2);
    scenario.assert_received(B, &[]);
    scenario.gathered(ALICE);
    scenario.assert_received(B, &[GONE]);
    scenario.assert_received(A2, &[GONE]);
    // Contacts are not notified a second time.
    scenario.advance_time(121);
    scenario.clear();
    scenario.moves(ALICE);
    scenario.attaches(A2);
    scenario.gathered(ALICE);
    scenario.assert_received(B, &[]);
    scenario.assert_received(A2, &[]);
}

#[test]
fn second_takeover_resends_only_missed_unavailable_presence() {
    let mut scenario = friends();
    scenario.advance_time(5);
    let dies = |scenario: &mut Scenario| {
        scenario.moves(ALICE);
        scenario.attaches(A2);
        scenario.gathered(ALICE);
    };
    dies(&mut scenario);
    scenario.assert_received(B, &[GONE]);
    dies(&mut scenario);
    scenario.assert_received(B, &[]);
    // Simulates a lost notification: Bob's new user entity does not know of it.
    scenario.moves(BOB);
    scenario.attaches(B);
    scenario.gathered(BOB);
    dies(&mut scenario);
    scenario.assert_received(B, &[GONE]);
}

#[test]
fn takeover_does_not_resend_old_unavailable_presence() {
    let mut scenario = friends();
    for client in [A, A2] {
        scenario.closes(client);
    }
    scenario.advance_time(121);
    scenario.clear();
    scenario.moves(BOB);
    scenario.attaches(B);
    scenario.gathered(BOB);
    scenario.advance_time(5);
    scenario.assert_received(B, &[]);
}

#[test]
fn planned_move_does_not_resend_unavailable_presence() {
    let mut scenario = friends();
    scenario.moves(ALICE);
    scenario.attaches(A2);
    scenario.gathered(ALICE);
    scenario.advance_time(5);
    scenario.assert_received(B, &[GONE, "<presence …from='alice@a.example/y'/>"]);
    scenario.clear();
    for (user, client) in [(ALICE, A2), (BOB, B)] {
        scenario.hands_over(user);
        scenario.attaches(client);
        scenario.gathered(user);
    }
    scenario.advance_time(5);
    for client in [A2, B] {
        let received = scenario.take(client);
        assert!(received.iter().all(|presence| !presence.contains("unavailable")), "{client}: {received:?}");
    }
    // If Alice's entity is lost now, the notification is resent to contacts whose entities do not know of it.
    scenario.moves(ALICE);
    scenario.attaches(A2);
    scenario.gathered(ALICE);
    scenario.assert_received(B, &[GONE]);
    scenario.advance_time(121);
    scenario.clear();
    // The record of the first client has been deleted. The second one does not return, and has a record.
    scenario.hands_over(ALICE);
    scenario.gathered(ALICE);
    scenario.assert_received(B, &["<presence …from='alice@a.example/y' …type='unavailable'/>"]);
}

#[test]
fn unavailable_presence_just_before_a_move_is_resent() {
    let mut scenario = friends();
    scenario.closes(A);
    scenario.assert_received(B, &[GONE]);
    scenario.advance_time(2);
    // A contact may have had no capacity for the notification. It then reports this to the next owner.
    for (user, client) in [(BOB, B), (ALICE, A2)] {
        scenario.hands_over(user);
        scenario.attaches(client);
        scenario.gathered(user);
    }
    scenario.assert_received(B, &[GONE]);
}

/// An owner may hand the slot over before it has requested the notifications that its users missed.
#[test]
fn missed_departure_is_requested_before_the_next_move() {
    let mut scenario = friends();
    scenario.closes(A);
    // The notification was lost together with the owner.
    scenario.clear();
    scenario.moves(BOB);
    scenario.attaches(B);
    scenario.gathered(BOB);
    scenario.hands_over(BOB);
    scenario.attaches(B);
    scenario.gathered(BOB);
    let received = scenario.take(B);
    let is_gone = |presence: &&String| presence.contains(" from='alice@a.example/x' type='unavailable'");
    assert_eq!(received.iter().filter(is_gone).count(), 1, "{received:?}");
    scenario.advance_time(5);
    let received = scenario.take(B);
    assert!(received.iter().all(|presence| !presence.contains("unavailable")), "{received:?}");
}

/// An owner that hands a slot over reports to contacts that it has not accepted the notifications that were queued for
/// the slot. If this owner dies immediately, that response is lost too.
#[test]
fn missed_departure_is_requested_if_the_previous_owner_dies() {
    for lost_after in [None, Some(0), Some(20)] {
        let mut scenario = friends();
        scenario.closes(A);
        // The notification was queued for the slot. The response that it was not accepted reached nobody.
        scenario.clear();
        scenario.hands_over(BOB);
        scenario.attaches(B);
        if lost_after == Some(0) {
            scenario.previous_owner_dies(BOB);
        }
        scenario.gathered(BOB);
        if let Some(seconds) = lost_after.filter(|seconds| *seconds > 0) {
            scenario.advance_time(seconds);
            scenario.previous_owner_dies(BOB);
        }
        scenario.advance_time(5);
        let received = scenario.take(B);
        let is_gone = |presence: &&String| presence.contains(" from='alice@a.example/x' type='unavailable'");
        let expected = usize::from(lost_after.is_some());
        assert_eq!(received.iter().filter(is_gone).count(), expected, "{lost_after:?}: {received:?}");
    }
}

#[test]
fn late_session_learns_of_missed_departures() {
    let mut scenario = friends();
    // Bob's session does not attach in time.
    scenario.moves(BOB);
    scenario.gathered(BOB);
    scenario.closes(A);
    scenario.advance_time(10);
    scenario.hands_over(BOB);
    scenario.attaches(B);
    scenario.gathered(BOB);
    scenario.advance_time(5);
    scenario.assert_received(B, &["<presence …from='alice@a.example/y'/>", GONE]);
}

#[test]
fn late_session_learns_of_its_accounts_other_clients() {
    let mut scenario = friends();
    scenario.moves(ALICE);
    scenario.attaches(A2);
    scenario.gathered(ALICE);
    scenario.sends(A2, "<presence><show>away</show></presence>");
    scenario.clear();
    scenario.attaches(A);
    assert!(scenario.take(A).iter().any(|got| got.contains(&format!("from='{A2}'><show>away<"))));
}

/// The presence was in flight to the other client's session when the account's cluster member died.
#[test]
fn own_clients_learn_of_each_other_after_takeover() {
    let mut scenario = friends();
    scenario.while_cut_off(A, |scenario| scenario.sends(A2, "<presence><show>away</show></presence>"));
    scenario.moves(ALICE);
    scenario.attaches(A);
    scenario.attaches(A2);
    scenario.gathered(ALICE);
    scenario.advance_time(5);
    assert!(scenario.take(A).iter().any(|got| got.contains(&format!("from='{A2}'><show>away<"))));
}

/// A notification that a contact rejected for lack of capacity is recovered even if the slot moves again.
#[test]
fn rejected_notification_is_resent_before_the_next_move() {
    let mut scenario = friends();
    scenario.closes(A);
    // The notification reached the owner, but not the client.
    scenario.clear();
    let moves = |scenario: &mut Scenario| {
        scenario.hands_over(BOB);
        scenario.attaches(B);
        scenario.gathered(BOB);
    };
    moves(&mut scenario);
    scenario.advance_time(5);
    scenario.assert_received(B, &["<presence …from='alice@a.example/y'/>"]);
    scenario.sends(A2, &format!("<presence type='error' to='{BOB}'>{NO_ROOM}</presence>"));
    moves(&mut scenario);
    let received = scenario.take(B);
    let is_gone = |presence: &String| presence.contains(" from='alice@a.example/x' type='unavailable'");
    assert!(received.iter().any(is_gone), "{received:?}");
}

/// The limit on records applies to clients whose contacts have been notified. They do not displace a client whose
/// contact may have missed the notification.
#[test]
fn known_departures_do_not_displace_a_missed_one() {
    let others: Vec<_> = (0..8).map(|number| format!("{ALICE}/z{number}")).collect();
    let mut clients = vec![A, A2, B];
    clients.extend(others.iter().map(String::as_str));
    let mut scenario = Scenario::clustered(&clients);
    scenario.befriends(ALICE, BOB);
    for client in others.iter() {
        scenario.closes(client);
    }
    scenario.advance_time(6);
    scenario.clear();
    scenario.hands_over(ALICE);
    scenario.attaches(A2);
    scenario.gathered(ALICE);
    scenario.advance_time(5);
    scenario.assert_received(B, &[GONE, "<presence …from='alice@a.example/y'/>"]);
    // Simulates a lost notification: Bob's new user entity does not know of it.
    scenario.hands_over(BOB);
    scenario.attaches(B);
    scenario.gathered(BOB);
    scenario.advance_time(5);
    scenario.assert_received(B, &["<presence …from='alice@a.example/y'/>"]);
    scenario.sends(B, &format!("<presence type='error' to='{A}'>{NO_ROOM}</presence>"));
    scenario.advance_time(5);
    let received = scenario.take(B);
    let is_gone = |presence: &String| presence.contains(" from='alice@a.example/x' type='unavailable'");
    assert!(received.iter().any(is_gone), "{received:?}");
}

/// The contact reports that it had no capacity. By then another owner has the slot, and its record says that all
/// contacts were notified.
#[test]
fn next_owner_resends_a_rejected_notification() {
    let mut scenario = friends();
    scenario.closes(A);
    scenario.assert_received(B, &[GONE]);
    scenario.advance_time(6);
    for (user, client) in [(ALICE, A2), (BOB, B)] {
        scenario.hands_over(user);
        scenario.attaches(client);
        scenario.gathered(user);
    }
    scenario.advance_time(5);
    scenario.clear();
    scenario.sends(B, &format!("<presence type='error' to='{A}'>{NO_ROOM}</presence>"));
    scenario.advance_time(5);
    scenario.assert_received(B, &["<presence …from='alice@a.example/y'/>", GONE]);
}

#[test]
fn normal_logout_deletes_the_presence_record() {
    let mut scenario = friends();
    let rows = scenario.rows(ALICE);
    scenario.closes(A);
    scenario.assert_received(B, &[GONE]);
    scenario.advance_time(121);
    scenario.sends(A2, "<presence type='unavailable'/>");
    scenario.advance_time(121);
    // One record was added: the time since which the user has been offline.
    assert_eq!(scenario.rows(ALICE), rows - 2 + 1);
    scenario.clear();
    scenario.moves(ALICE);
    scenario.attaches(A2);
    scenario.gathered(ALICE);
    scenario.assert_received(B, &[]);
}

#[test]
fn returning_resource_keeps_its_record() {
    let mut scenario = friends();
    scenario.sends(A, "<presence type='unavailable'/>");
    scenario.advance_time(3);
    scenario.sends(A, "<presence/>");
    scenario.advance_time(121);
    scenario.clear();
    scenario.moves(ALICE);
    scenario.attaches(A2);
    scenario.gathered(ALICE);
    scenario.assert_received(B, &[GONE]);
}

#[test]
fn late_loading_still_reports_lost_clients() {
    let mut scenario = friends();
    scenario.forgets(ALICE);
    scenario.sends(B, &format!("<presence type='probe' to='{ALICE}'/>"));
    let mut got = scenario.take(B);
    got.sort();
    assert_eq!(got.len(), 3, "both are gone, and nobody is there: {got:?}");
    assert!(got.iter().all(|presence| presence.contains("type='unavailable'")), "{got:?}");
}

#[test]
fn directed_presence_is_retracted_after_takeover() {
    let mut scenario = Scenario::clustered(&[A, B]);
    scenario.sends(A, &format!("<presence to='{BOB}'/>"));
    scenario.clear();
    scenario.moves(ALICE);
    scenario.attaches(A);
    scenario.gathered(ALICE);
    scenario.assert_received(B, &[]);
    scenario.moves(ALICE);
    scenario.gathered(ALICE);
    scenario.assert_received(B, &[GONE]);
}

#[test]
fn missed_presence_of_contacts_is_requested() {
    let mut scenario = friends();
    scenario.moves(ALICE);
    scenario.attaches(A);
    scenario.attaches(A2);
    scenario.gathered(ALICE);
    scenario.advance_time(5);
    scenario.assert_received(
        A,
        &["<presence …from='alice@a.example/y'/>", "<presence …from='bob@b.example/x'/>"],
    );
    scenario.closes(B);
    scenario.clear();
    scenario.moves(ALICE);
    scenario.attaches(A);
    scenario.gathered(ALICE);
    scenario.advance_time(5);
    // Bob's unavailable presence was sent to the previous owner, and is sent again.
    let got = scenario.take(A);
    assert!(
        got.iter().any(|presence| presence.contains("'bob@b.example/x' type='unavailable'")
            || presence.contains("from='bob@b.example/x'") && presence.contains("type='unavailable'")),
        "{got:?}"
    );
}

#[test]
fn departure_after_a_takeover_is_reported_once() {
    let mut scenario = friends();
    scenario.moves(BOB);
    scenario.attaches(B);
    scenario.gathered(BOB);
    scenario.closes(A);
    scenario.assert_received(B, &[GONE]);
    scenario.advance_time(5);
    let here = "<presence …from='alice@a.example/y'/>";
    // Each of them sends presence, because the other's user entity requested it.
    scenario.assert_received(B, &[here]);
    scenario.assert_received(A2, &[GONE, "<presence …from='bob@b.example/x'/>"]);
}

#[test]
fn refused_presence_is_sent_again_later() {
    let mut scenario = friends();
    scenario.sends(A2, "<presence type='unavailable'/>");
    scenario.clear();
    scenario.sends(B, &format!("<presence type='error' to='{ALICE}'>{NO_ROOM}</presence>"));
    scenario.assert_received(B, &[]);
    scenario.advance_time(5);
    scenario.assert_received(A, &["<presence …from='bob@b.example/x'/>"]);
    // Bob has already been notified that the other client has gone.
    scenario.assert_received(B, &["<presence …from='alice@a.example/x'/>"]);
    scenario.advance_time(10);
    scenario.assert_received(B, &[]);
}

#[test]
fn single_server_keeps_no_presence_records() {
    let alone = Scenario::online(&[A]);
    let clustered = Scenario::clustered(&[A]);
    assert_eq!(alone.rows(ALICE) + 1, clustered.rows(ALICE));
}

/// RFC 6121 8.5.2.1.2, 8.5.3.1: only duplicates that the server itself generates are dropped.
#[test]
fn every_unavailable_of_a_client_is_delivered() {
    let mut scenario = friends();
    for to in [BOB, BOB, B, B] {
        scenario.sends(A, &format!("<presence to='{to}' type='unavailable'/>"));
        scenario.assert_received(B, &[&format!("<presence to='{to}' from='{A}' type='unavailable'/>")]);
    }
}
