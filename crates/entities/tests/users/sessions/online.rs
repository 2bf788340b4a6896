//! Clients that were available when their member died. Contacts are notified once that they have gone.

use crate::scene::Scene;

const A: &str = "alice@a.example/x";
const A2: &str = "alice@a.example/y";
const B: &str = "bob@b.example/x";
const ALICE: &str = "alice@a.example";
const BOB: &str = "bob@b.example";
const NO_ROOM: &str =
    "<error type='wait'><resource-constraint xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error>";
const GONE: &str = "<presence …from='alice@a.example/x' …type='unavailable'/>";

fn friends() -> Scene {
    let mut scene = Scene::clustered(&[A, A2, B]);
    scene.befriends(ALICE, BOB);
    scene
}

#[test]
fn contacts_learn_which_clients_were_lost() {
    let mut scene = friends();
    scene.moves(ALICE);
    scene.attaches(A2);
    scene.gets(B, &[]);
    scene.gathered(ALICE);
    scene.gets(B, &[GONE]);
    scene.gets(A2, &[GONE]);
    // Contacts are not notified a second time.
    scene.passes(121);
    scene.clear();
    scene.moves(ALICE);
    scene.attaches(A2);
    scene.gathered(ALICE);
    scene.gets(B, &[]);
    scene.gets(A2, &[]);
}

#[test]
fn second_takeover_repeats_only_missed_notices() {
    let mut scene = friends();
    scene.passes(5);
    let dies = |scene: &mut Scene| {
        scene.moves(ALICE);
        scene.attaches(A2);
        scene.gathered(ALICE);
    };
    dies(&mut scene);
    scene.gets(B, &[GONE]);
    dies(&mut scene);
    scene.gets(B, &[]);
    // Simulates that the notice was lost: Bob's new user does not know of it.
    scene.moves(BOB);
    scene.attaches(B);
    scene.gathered(BOB);
    dies(&mut scene);
    scene.gets(B, &[GONE]);
}

#[test]
fn takeover_does_not_repeat_old_departures() {
    let mut scene = friends();
    for client in [A, A2] {
        scene.closes(client);
    }
    scene.passes(121);
    scene.clear();
    scene.moves(BOB);
    scene.attaches(B);
    scene.gathered(BOB);
    scene.passes(5);
    scene.gets(B, &[]);
}

#[test]
fn planned_move_repeats_no_unavailable() {
    let mut scene = friends();
    scene.moves(ALICE);
    scene.attaches(A2);
    scene.gathered(ALICE);
    scene.passes(5);
    scene.gets(B, &[GONE, "<presence …from='alice@a.example/y'/>"]);
    scene.clear();
    for (user, client) in [(ALICE, A2), (BOB, B)] {
        scene.is_given(user);
        scene.attaches(client);
        scene.gathered(user);
    }
    scene.passes(5);
    for client in [A2, B] {
        let told = scene.take(client);
        assert!(told.iter().all(|presence| !presence.contains("unavailable")), "{client}: {told:?}");
    }
    // When Alice's user is lost now, the notice is repeated to contacts whose users do not know it.
    scene.moves(ALICE);
    scene.attaches(A2);
    scene.gathered(ALICE);
    scene.gets(B, &[GONE]);
    scene.passes(121);
    scene.clear();
    // The record of the first client has been deleted. The second one does not return, and has a record.
    scene.is_given(ALICE);
    scene.gathered(ALICE);
    scene.gets(B, &["<presence …from='alice@a.example/y' …type='unavailable'/>"]);
}

#[test]
fn departure_just_before_a_move_is_repeated() {
    let mut scene = friends();
    scene.closes(A);
    scene.gets(B, &[GONE]);
    scene.passes(2);
    // A contact may have had no room for the notice. It then tells the next owner.
    for (user, client) in [(BOB, B), (ALICE, A2)] {
        scene.is_given(user);
        scene.attaches(client);
        scene.gathered(user);
    }
    scene.gets(B, &[GONE]);
}

/// An owner may give the slot away before it has asked which notices its users missed.
#[test]
fn missed_departure_is_requested_before_the_next_move() {
    let mut scene = friends();
    scene.closes(A);
    // The notice was lost together with the owner.
    scene.clear();
    for is_given in [false, true] {
        if is_given {
            scene.is_given(BOB)
        } else {
            scene.moves(BOB)
        }
        scene.attaches(B);
        scene.gathered(BOB);
    }
    let told = scene.take(B);
    let is_gone = |presence: &&String| presence.contains(" from='alice@a.example/x' type='unavailable'");
    assert_eq!(told.iter().filter(is_gone).count(), 1, "{told:?}");
    scene.passes(5);
    let told = scene.take(B);
    assert!(told.iter().all(|presence| !presence.contains("unavailable")), "{told:?}");
}

/// An owner that gives a slot away tells contacts that it has not accepted notices that waited for the slot. If this
/// owner is lost at once, that answer is lost too.
#[test]
fn missed_departure_is_requested_if_the_giver_dies() {
    for lost_after in [None, Some(0), Some(20)] {
        let mut scene = friends();
        scene.closes(A);
        // The notice waited for the slot. The answer that it was not accepted reached nobody.
        scene.clear();
        scene.is_given(BOB);
        scene.attaches(B);
        if lost_after == Some(0) {
            scene.giver_is_lost(BOB);
        }
        scene.gathered(BOB);
        if let Some(seconds) = lost_after.filter(|seconds| *seconds > 0) {
            scene.passes(seconds);
            scene.giver_is_lost(BOB);
        }
        scene.passes(5);
        let told = scene.take(B);
        let is_gone = |presence: &&String| presence.contains(" from='alice@a.example/x' type='unavailable'");
        let expected = usize::from(lost_after.is_some());
        assert_eq!(told.iter().filter(is_gone).count(), expected, "{lost_after:?}: {told:?}");
    }
}

#[test]
fn late_session_learns_of_missed_departures() {
    let mut scene = friends();
    // Bob's session does not attach in time.
    scene.moves(BOB);
    scene.gathered(BOB);
    scene.closes(A);
    scene.passes(10);
    scene.is_given(BOB);
    scene.attaches(B);
    scene.gathered(BOB);
    scene.passes(5);
    scene.gets(B, &["<presence …from='alice@a.example/y'/>", GONE]);
}

#[test]
fn late_session_learns_of_its_accounts_other_clients() {
    let mut scene = friends();
    scene.moves(ALICE);
    scene.attaches(A2);
    scene.gathered(ALICE);
    scene.sends(A2, "<presence><show>away</show></presence>");
    scene.clear();
    scene.attaches(A);
    assert!(scene.take(A).iter().any(|got| got.contains(&format!("from='{A2}'><show>away<"))));
}

/// The presence was on its way to the other client's session when the account's member died.
#[test]
fn own_clients_learn_of_each_other_after_takeover() {
    let mut scene = friends();
    scene.while_cut_off(A, |scene| scene.sends(A2, "<presence><show>away</show></presence>"));
    scene.moves(ALICE);
    scene.attaches(A);
    scene.attaches(A2);
    scene.gathered(ALICE);
    scene.passes(5);
    assert!(scene.take(A).iter().any(|got| got.contains(&format!("from='{A2}'><show>away<"))));
}

/// The same holds if a contact had no room for a notice.
#[test]
fn refused_notice_is_repeated_before_the_next_move() {
    let mut scene = friends();
    scene.closes(A);
    // The notice reached the owner, but not the client.
    scene.clear();
    let moves = |scene: &mut Scene| {
        scene.is_given(BOB);
        scene.attaches(B);
        scene.gathered(BOB);
    };
    moves(&mut scene);
    scene.passes(5);
    scene.gets(B, &["<presence …from='alice@a.example/y'/>"]);
    scene.sends(A2, &format!("<presence type='error' to='{BOB}'>{NO_ROOM}</presence>"));
    moves(&mut scene);
    let told = scene.take(B);
    let is_gone = |presence: &String| presence.contains(" from='alice@a.example/x' type='unavailable'");
    assert!(told.iter().any(is_gone), "{told:?}");
}

/// The limit on records applies to clients whose contacts have been notified. They do not displace a client whose
/// contact may have missed the notice.
#[test]
fn known_departures_do_not_displace_a_missed_one() {
    let others: Vec<_> = (0..8).map(|number| format!("{ALICE}/z{number}")).collect();
    let mut clients = vec![A, A2, B];
    clients.extend(others.iter().map(String::as_str));
    let mut scene = Scene::clustered(&clients);
    scene.befriends(ALICE, BOB);
    others.iter().for_each(|client| scene.closes(client));
    scene.passes(6);
    scene.clear();
    scene.is_given(ALICE);
    scene.attaches(A2);
    scene.gathered(ALICE);
    scene.passes(5);
    scene.gets(B, &[GONE, "<presence …from='alice@a.example/y'/>"]);
    // Simulates that the notice was lost: Bob's new user does not know of it.
    scene.is_given(BOB);
    scene.attaches(B);
    scene.gathered(BOB);
    scene.passes(5);
    scene.gets(B, &["<presence …from='alice@a.example/y'/>"]);
    scene.sends(B, &format!("<presence type='error' to='{A}'>{NO_ROOM}</presence>"));
    scene.passes(5);
    let told = scene.take(B);
    let is_gone = |presence: &String| presence.contains(" from='alice@a.example/x' type='unavailable'");
    assert!(told.iter().any(is_gone), "{told:?}");
}

/// The contact reports that it had no room. By then another owner has the slot, and its record says that all contacts
/// were notified.
#[test]
fn next_owner_repeats_a_refused_notice() {
    let mut scene = friends();
    scene.closes(A);
    scene.gets(B, &[GONE]);
    scene.passes(6);
    for (user, client) in [(ALICE, A2), (BOB, B)] {
        scene.is_given(user);
        scene.attaches(client);
        scene.gathered(user);
    }
    scene.passes(5);
    scene.clear();
    scene.sends(B, &format!("<presence type='error' to='{A}'>{NO_ROOM}</presence>"));
    scene.passes(5);
    scene.gets(B, &["<presence …from='alice@a.example/y'/>", GONE]);
}

#[test]
fn normal_logout_deletes_the_presence_record() {
    let mut scene = friends();
    let rows = scene.rows(ALICE);
    scene.closes(A);
    scene.gets(B, &[GONE]);
    scene.passes(121);
    scene.sends(A2, "<presence type='unavailable'/>");
    scene.passes(121);
    // One record was added: the time since which he has been away.
    assert_eq!(scene.rows(ALICE), rows - 2 + 1);
    scene.clear();
    scene.moves(ALICE);
    scene.attaches(A2);
    scene.gathered(ALICE);
    scene.gets(B, &[]);
}

#[test]
fn returning_resource_keeps_its_record() {
    let mut scene = friends();
    scene.sends(A, "<presence type='unavailable'/>");
    scene.passes(3);
    scene.sends(A, "<presence/>");
    scene.passes(121);
    scene.clear();
    scene.moves(ALICE);
    scene.attaches(A2);
    scene.gathered(ALICE);
    scene.gets(B, &[GONE]);
}

#[test]
fn late_loading_still_reports_lost_clients() {
    let mut scene = friends();
    scene.forgets(ALICE);
    scene.sends(B, &format!("<presence type='probe' to='{ALICE}'/>"));
    let mut got = scene.take(B);
    got.sort();
    assert_eq!(got.len(), 3, "both are gone, and nobody is there: {got:?}");
    assert!(got.iter().all(|presence| presence.contains("type='unavailable'")), "{got:?}");
}

#[test]
fn directed_presence_is_taken_back_after_takeover() {
    let mut scene = Scene::clustered(&[A, B]);
    scene.sends(A, &format!("<presence to='{BOB}'/>"));
    scene.clear();
    scene.moves(ALICE);
    scene.attaches(A);
    scene.gathered(ALICE);
    scene.gets(B, &[]);
    scene.moves(ALICE);
    scene.gathered(ALICE);
    scene.gets(B, &[GONE]);
}

#[test]
fn missed_presence_of_contacts_is_requested() {
    let mut scene = friends();
    scene.moves(ALICE);
    scene.attaches(A);
    scene.attaches(A2);
    scene.gathered(ALICE);
    scene.passes(5);
    scene.gets(A, &["<presence …from='alice@a.example/y'/>", "<presence …from='bob@b.example/x'/>"]);
    scene.closes(B);
    scene.clear();
    scene.moves(ALICE);
    scene.attaches(A);
    scene.gathered(ALICE);
    scene.passes(5);
    // The notice that Bob has gone went to the owner before, and comes again.
    let got = scene.take(A);
    assert!(
        got.iter().any(|presence| presence.contains("'bob@b.example/x' type='unavailable'")
            || presence.contains("from='bob@b.example/x'") && presence.contains("type='unavailable'")),
        "{got:?}"
    );
}

#[test]
fn departure_after_a_takeover_is_reported_once() {
    let mut scene = friends();
    scene.moves(BOB);
    scene.attaches(B);
    scene.gathered(BOB);
    scene.closes(A);
    scene.gets(B, &[GONE]);
    scene.passes(5);
    let here = "<presence …from='alice@a.example/y'/>";
    // Each of them sends presence, because the other's user asked for it.
    scene.gets(B, &[here]);
    scene.gets(A2, &[GONE, "<presence …from='bob@b.example/x'/>"]);
}

#[test]
fn refused_presence_is_sent_again_later() {
    let mut scene = friends();
    scene.sends(A2, "<presence type='unavailable'/>");
    scene.clear();
    scene.sends(B, &format!("<presence type='error' to='{ALICE}'>{NO_ROOM}</presence>"));
    scene.gets(B, &[]);
    scene.passes(5);
    scene.gets(A, &["<presence …from='bob@b.example/x'/>"]);
    // Bob has already been notified that the other client has gone.
    scene.gets(B, &["<presence …from='alice@a.example/x'/>"]);
    scene.passes(10);
    scene.gets(B, &[]);
}

#[test]
fn single_server_keeps_no_presence_records() {
    let alone = Scene::online(&[A]);
    let clustered = Scene::clustered(&[A]);
    assert_eq!(alone.rows(ALICE) + 1, clustered.rows(ALICE));
}

/// RFC 6121 8.5.2.1.2, 8.5.3.1: only the repeats of the server itself are dropped.
#[test]
fn every_unavailable_of_a_client_is_delivered() {
    let mut scene = friends();
    for to in [BOB, BOB, B, B] {
        scene.sends(A, &format!("<presence to='{to}' type='unavailable'/>"));
        scene.gets(B, &[&format!("<presence to='{to}' from='{A}' type='unavailable'/>")]);
    }
}
