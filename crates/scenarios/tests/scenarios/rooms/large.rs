//! Tests large rooms: which occupants are shown, how an entering client gets the list, and the cost of both.

use super::{A, B, C, R, configures, join, room, said, says};
use std::collections::BTreeSet;
use stentor_engine::EntityKey;
use stentor_scenarios::{Scenario, count_allocations};
use stentor_xmpp::{Jid, Stanza, StanzaKind};

const D: &str = "dave@a.example/x";

/// The request of an entering client, as the room gets it.
fn enters(client: &str, nick: &str) -> String {
    join(nick).replacen("<presence ", &format!("<presence from='{client}' "), 1)
}

/// The nicknames in the stanzas to a client, in order.
fn nicks(stanzas: &[Stanza], client: &str) -> Vec<String> {
    let presences = stanzas.iter().filter(|stanza| {
        stanza.kind() == StanzaKind::Presence && stanza.to().map(Jid::as_str) == Some(client)
    });
    presences.filter_map(|stanza| stanza.from()?.resource().map(ToOwned::to_owned)).collect()
}

/// A large room shows moderators and a limited number of others. All occupants see the same list. When one of those
/// leaves, the next one is shown.
#[test]
fn a_large_room_shows_some_of_its_occupants() {
    let mut scenario = room(&[("presencemax", "1")], &[(B, "bob")]);
    scenario.come_online(&[D]);
    scenario.sends(C, &join("carol"));
    let got = scenario.take(C);
    assert!(
        got[0].contains("/ann'") && got[1].contains("/bob'") && got[2].contains("code='110'"),
        "{got:#?}"
    );
    assert_eq!((scenario.take(A), scenario.take(B)), (vec![], vec![]), "there is one already");
    // A moderator is shown even if the limit is reached.
    super::administers(&mut scenario, A, "set", "<item affiliation='admin' jid='dave@a.example'/>");
    scenario.clear();
    scenario.sends(D, &join("dave"));
    scenario.assert_received(B, &["<presence …/dave'>…role='moderator'/>…"]);
    scenario.clear();
    // An occupant who is not shown can still write and read.
    scenario.sends(C, &says("1"));
    scenario.assert_received(B, &[&said(B, "carol", "1")]);
    scenario.clear();
    scenario.room_dies(R);
    scenario.sends(C, &format!("<presence to='{R}/carol'><show>away</show></presence>"));
    scenario.assert_received(C, &["<presence …/carol'><show>away</show>…<status code='110'/>…"]);
    scenario.clear();
    scenario.sends(B, &format!("<presence type='unavailable' to='{R}/bob'/>"));
    scenario.assert_received(
        A,
        &["<presence …/bob' type='unavailable'>…", "<presence …/carol'><show>away</show>…"],
    );
    // Without a limit, everybody is shown.
    configures(&mut scenario, A, &[("presencemax", "0")]);
    scenario.clear();
    scenario.sends(B, &join("bob"));
    scenario.assert_received(C, &["<presence …/bob'>…"]);
}

#[test]
fn lower_limit_hides_occupants_who_are_shown() {
    let mut scenario = room(&[], &[(B, "bob"), (C, "carol")]);
    configures(&mut scenario, A, &[("presencemax", "1")]);
    let got = scenario.take(A).concat();
    assert!(got.contains("/bob' type='unavailable'"), "{got}");
    assert_eq!(got.matches("type='unavailable'").count(), 1, "{got}");
}

/// When a role is no longer shown, its occupants disappear for the others. When it is shown again, they come back.
#[test]
fn chosen_roles_are_shown() {
    let mut scenario = room(&[], &[(B, "bob"), (C, "carol")]);
    configures(&mut scenario, A, &[("presencebroadcast", "moderator")]);
    scenario.assert_received(B, &["<message …code='104'…", "<presence …/carol' type='unavailable'>…"]);
    scenario.clear();
    scenario.sends(B, &format!("<presence to='{R}/bob'><show>away</show></presence>"));
    scenario.assert_received(B, &["<presence …/bob'>…<status code='110'/>…"]);
    scenario.assert_received(A, &[]);
    configures(&mut scenario, A, &[("presencebroadcast", "participant")]);
    let got = scenario.take(C).concat();
    assert!(got.contains("/bob'><show>away") && got.contains("/ann' type='unavailable'"), "{got}");
}

/// An entity's queue and a client's unacknowledged stanzas are limited. So the list is sent in batches, and must be
/// complete.
#[test]
fn joining_a_large_room_delivers_the_whole_list() {
    let mut scenario = room(&[("presencemax", "0")], &[]);
    scenario.fills_room(R, 9_998);
    let batches = scenario.enters_large_room(R, B, &enters(B, "zoe"));
    assert!(batches.iter().all(|batch| nicks(batch, B).len() <= 101), "no more at a time than he takes");
    let list = nicks(&batches.concat(), B);
    let all: BTreeSet<&String> = list.iter().collect();
    assert_eq!((list.len(), all.len(), list.last().map(String::as_str)), (10_000, 10_000, Some("zoe")));
    let last = batches.last().expect("a portion");
    assert!(
        last.iter().any(|stanza| stanza.has_child("subject", "jabber:client")),
        "history and subject follow"
    );
}

/// Some apps request missed messages right after their join request.
#[test]
fn joining_client_can_read_the_archive() {
    let mut scenario = Scenario::archiving();
    scenario.come_online(&[A]);
    scenario.sends(A, &join("ann"));
    let secret = [("passwordprotectedroom", "1"), ("roomsecret", "x"), ("presencemax", "0")];
    configures(&mut scenario, A, &secret);
    scenario.fills_room(R, 150);
    let archive_query =
        format!("<iq type='get' id='q' from='{B}' to='{R}'><query xmlns='urn:xmpp:mam:2'/></iq>");
    assert!(scenario.send_to_room(R, &archive_query)[0].is_error(), "he has not said the password");
    scenario.send_to_room(R, &enters(B, "zoe").replace("muc'/>", "muc'><password>x</password></x>"));
    assert!(!scenario.send_to_room(R, &archive_query)[0].is_error());
}

/// An entering client is notified of changes to occupants that it has been shown. It gets the others as they are at
/// that time.
#[test]
fn occupant_list_reflects_changes_during_join() {
    let mut scenario = room(&[("presencemax", "0")], &[]);
    scenario.fills_room(R, 150);
    let first = scenario.send_to_room(R, &enters(B, "zoe"));
    assert_eq!(nicks(&first, B).len(), 100);
    let leaves = |number: usize| {
        format!(
            "<presence type='unavailable' from='person{number:04}@a.example/x' to='{R}/person{number:04}'/>"
        )
    };
    assert_eq!(nicks(&scenario.send_to_room(R, &leaves(7)), B), ["person0007"]);
    assert_eq!(nicks(&scenario.send_to_room(R, &leaves(120)), B), [""; 0]);
    // The client changes its presence while it enters, and pings itself to check that it is in the room. The room does
    // not respond with an error, because the client may be in the room a moment later.
    let away = format!("<presence from='{B}' to='{R}/zoe'><show>away</show></presence>");
    assert_eq!(scenario.send_to_room(R, &away).len(), 0);
    let ping = format!("<iq type='get' id='p' from='{B}' to='{R}/zoe'><ping xmlns='urn:xmpp:ping'/></iq>");
    assert!(!scenario.send_to_room(R, &ping)[0].is_error());
    let id = first.last().and_then(Stanza::id).expect("a question");
    let rest = scenario.send_to_room(R, &format!("<iq type='result' id='{id}' from='{B}' to='{R}'/>"));
    let list = nicks(&rest, B);
    assert_eq!((list.len(), list.contains(&"person0120".to_owned())), (51, false), "{list:?}");
    let shown = nicks(&rest, "person0001@a.example/x");
    assert_eq!(shown, ["zoe"], "others see him when he has the list");
    assert!(rest.iter().any(|stanza| stanza.child_text("show").as_deref() == Some("away")));
}

/// A link between members is full, and refuses presence to an entering client and the ping behind it. The list then
/// waits, and the client gets this presence a moment later.
#[test]
fn an_entering_client_gets_refused_presence_later() {
    let mut scenario = room(&[("presencemax", "0")], &[]);
    scenario.fills_room(R, 150);
    let first = scenario.send_to_room(R, &enters(B, "zoe"));
    let id = first.last().and_then(Stanza::id).expect("a question");
    let error =
        "<error type='wait'><resource-constraint xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error>";
    scenario.send_to_room(
        R,
        &format!("<presence type='error' from='{B}' to='{R}/person0007'>{error}</presence>"),
    );
    let next =
        scenario.send_to_room(R, &format!("<iq type='error' id='{id}' from='{B}' to='{R}'>{error}</iq>"));
    assert_eq!(next.len(), 0, "the next portion would be refused too");
    const PENDING_PRESENCE: u64 = 8;
    assert_eq!(nicks(&scenario.room_timer_expires(R, PENDING_PRESENCE), B), ["person0007"]);
    let rest = scenario.send_to_room(R, &format!("<iq type='result' id='{id}' from='{B}' to='{R}'/>"));
    assert_eq!(nicks(&rest, B).len(), 52);
}

/// The cost of each stanza to an entering client is the same in a room of 5,000 as in a room of 50.
#[test]
fn join_cost_per_stanza_does_not_depend_on_room_size() {
    let cost = |count: usize| {
        let mut scenario = room(&[("presencemax", "0")], &[]);
        scenario.fills_room(R, count);
        let (batches, allocations) =
            count_allocations(|| scenario.enters_large_room(R, B, &enters(B, "zoe")));
        let sent = batches.concat().len();
        assert!(sent >= 2 * count, "{sent}");
        allocations as f64 / sent as f64
    };
    let small = cost(50);
    let large = cost(5_000);
    assert!(large <= 2.0 * small, "{large} allocations for each, and {small} in a small room");
}

/// A message to all occupants is written only once. Stanzas that differ only in their recipients go to another member
/// as one frame.
#[test]
fn broadcast_message_is_serialized_once() {
    let mut scenario = room(&[("presencemax", "0")], &[]);
    scenario.fills_room(R, 1_000);
    let speaks = says("1").replacen("<message ", "<message from='person0500@a.example/x' ", 1);
    let sent = scenario.send_to_room(R, &speaks);
    assert_eq!(sent.len(), 1_001);
    assert!(sent.windows(2).all(|pair| pair[0].is_same_except_to(&pair[1])));
    // Presence has two texts: with addresses for moderators, and without for the others.
    let away =
        format!("<presence from='person0500@a.example/x' to='{R}/person0500'><show>away</show></presence>");
    let sent = scenario.send_to_room(R, &away);
    let changes = sent.windows(2).filter(|pair| !pair[0].is_same_except_to(&pair[1])).count();
    assert_eq!((sent.len(), changes), (1_001, 2), "one moderator, the others, himself");
}

#[test]
fn message_costs_the_same_in_large_rooms() {
    let [few, many] = [2_000, 50_000].map(|occupants| {
        let mut scenario = room(&[], &[]);
        scenario.fills_room(R, occupants);
        let says = |number: usize| {
            says(&number.to_string()).replacen("<message ", &format!("<message from='{A}' "), 1)
        };
        scenario.cost_of(&EntityKey::Room(stentor_scenarios::bare(R)), says)
    });
    println!("a room with 2,000 occupants: {few:?}; with 50,000: {many:?}");
    assert!(many.effects <= few.effects && many.allocations <= few.allocations + 2);
}

/// The responses to the probes must fit into the room's mailbox.
#[test]
fn reloaded_room_probes_occupants_in_batches() {
    let mut scenario = room(&[], &[]);
    scenario.fills_room(R, 3_000);
    scenario.room_dies(R);
    let ping = format!("<iq type='get' id='1' from='{A}' to='{R}'><ping xmlns='urn:xmpp:ping'/></iq>");
    let is_probe = |stanza: &Stanza| stanza.id().is_some_and(|id| id.starts_with("still-here-"));
    let mut probes: Vec<Stanza> = scenario.send_to_room(R, &ping).into_iter().filter(is_probe).collect();
    assert_eq!(probes.len(), 1_000);
    let mut probed = 0;
    while let Some(probe) = probes.pop() {
        let id = probe.id().unwrap();
        let from = probe.to().unwrap();
        let to = probe.from().unwrap();
        let sent = scenario.send_to_room(R, &format!("<presence id='{id}' from='{from}' to='{to}'/>"));
        probes.extend(sent.into_iter().filter(is_probe));
        probed += 1;
        assert!(probes.len() <= 1_000);
    }
    assert_eq!(probed, 3_001);
}

/// A client that does not acknowledge stanzas gets only as many as it may leave unacknowledged.
#[test]
fn a_slow_client_gets_the_list_at_its_pace() {
    let mut scenario = room(&[("presencemax", "0")], &[]);
    scenario.fills_room(R, 700);
    scenario.enables_sm(B, true);
    scenario.take(B);
    scenario.sends(B, &join("zoe"));
    let mut got = scenario.take(B).len();
    assert!((100..=400).contains(&got), "{got}");
    for _ in 0..20 {
        scenario.flushes(B, 10_000);
        scenario.acks(B, got as u32);
        got += scenario.take(B).len();
    }
    assert_eq!(got, 700 + 2 + 1, "everybody, the owner, itself, the subject");
}

/// Clients of remote servers also get a ping after each batch. If one does not respond, it still gets the rest.
#[test]
fn unresponsive_remote_client_gets_the_whole_list() {
    let mut scenario = Scenario::federated(&[A]);
    scenario.sends(A, &join("ann"));
    configures(&mut scenario, A, &[("presencemax", "0")]);
    scenario.fills_room(R, 250);
    scenario.arrives(&enters("romeo@there.example/x", "romeo"));
    scenario.reaches("there.example");
    let mut sent = scenario.sent_to_remote();
    assert_eq!(sent.len(), 101, "a portion, and a question");
    for _ in 0..4 {
        scenario.advance_time(10);
        sent.extend(scenario.sent_to_remote());
    }
    let shown = sent.iter().filter(|sent| sent.starts_with("<presence")).count();
    assert_eq!(shown, 252, "all of them, ann, and himself");
    assert!(sent.last().is_some_and(|last| last.contains("<subject/>")), "{:?}", sent.last());
}

/// If the room moves to another member, or its process ends, entering clients are in the room first. So the next
/// owner knows them.
#[test]
fn pending_join_completes_when_the_room_moves() {
    let mut scenario = room(&[("presencemax", "0")], &[]);
    scenario.fills_room(R, 250);
    assert_eq!(nicks(&scenario.send_to_room(R, &enters(B, "zoe")), B).len(), 100);
    let rest = nicks(&scenario.room_retires(R), B);
    assert_eq!((rest.len(), rest.last().map(String::as_str)), (152, Some("zoe")));
}

/// A reloaded room first waits for the responses of its occupants. A client that wants to enter waits as well.
/// Meanwhile it can change its presence, and it can leave.
#[test]
fn pending_join_can_be_cancelled() {
    for has_left in [false, true] {
        let mut scenario = room(&[], &[]);
        scenario.room_dies(R);
        scenario.send_to_room(R, &enters(B, "bob"));
        let away = format!("<presence from='{B}' to='{R}/bob'><show>away</show></presence>");
        assert_eq!(scenario.send_to_room(R, &away).len(), 0, "the room does not answer that he is not in it");
        if has_left {
            scenario.send_to_room(R, &format!("<presence type='unavailable' from='{B}' to='{R}/bob'/>"));
        }
        assert_eq!(nicks(&scenario.room_retires(R), B).is_empty(), has_left);
    }
}

/// If the room's process dies, the stored requests of entering clients are handled again.
#[test]
fn pending_join_survives_room_crash() {
    let mut scenario = room(&[("presencemax", "0")], &[]);
    scenario.fills_room(R, 400);
    scenario.enables_sm(B, true);
    scenario.take(B);
    scenario.sends(B, &join("zoe"));
    let mut got = scenario.take(B);
    assert!((100..400).contains(&got.len()), "{}", got.len());
    scenario.room_dies(R);
    scenario.wakes_room(R);
    for _ in 0..20 {
        scenario.advance_time(1);
        scenario.flushes(B, 10_000);
        scenario.acks(B, got.len() as u32);
        got.extend(scenario.take(B));
    }
    assert!(got.iter().any(|got| got.contains("/zoe'") && got.contains("code='110'")), "he is in");
}
