//! A small history without a violation, and each kind of violation planted in it.

use super::*;
use crate::chaos::history::*;

/// Accounts. Each has two devices, and each device begins with the stream of its own number.
const ANN: usize = 0;
const BOB: usize = 1;
const ABROAD: usize = 2;
const ANN_LAPTOP: usize = 0;
const ANN_PHONE: usize = 1;
const BOB_LAPTOP: usize = 2;
const BOB_PHONE: usize = 3;
const ABROAD_LAPTOP: usize = 4;

/// The first of three messages of each kind.
const CHAT: usize = 0;
const INCOMING: usize = 3;
const OUTGOING: usize = 6;
const SAID: usize = 9;
const ITEM: usize = 12;
/// Archives, beside those with the numbers of their accounts.
const ROOM_ARCHIVE: usize = 3;
/// The stay of Bob's laptop.
const STAY: usize = 1;

fn cast() -> Cast {
    let mut cast = Cast::default();
    for (name, site) in [("ann", Site::Cluster), ("bob", Site::Cluster), ("eve", Site::OtherServer)] {
        for resource in ["laptop", "phone"] {
            let (jid, nickname) = (format!("{name}/{resource}"), format!("{name}-{resource}"));
            cast.devices.push(Device { jid, account: cast.accounts.len(), nickname });
        }
        cast.accounts.push(Account { jid: name.to_owned(), site });
    }
    cast.rooms.push(Room { jid: "room".to_owned(), site: Site::Cluster, subscribers: Vec::new() });
    let subscribers = vec![Recipient { account: BOB, device: Some(BOB_PHONE) }];
    cast.nodes.push(Node { name: "node".to_owned(), subscribers });
    cast
}

fn good() -> History {
    let mut history =
        History { cast: cast(), reconnections: Some(Vec::new()), drained: Some(900), ..History::default() };
    history.streams = (0..6)
        .map(|device| Stream { device, began: 0, ready: Some(1), acknowledged: 0, ended: None })
        .collect();
    for device in [ANN_LAPTOP, BOB_LAPTOP] {
        history.stays.push(Stay { device, room: 0, entered: 2, ended: None, removal: None });
        history.views.push(View {
            device,
            room: 0,
            nicknames: ["ann-laptop", "bob-laptop"].map(str::to_owned).into(),
        });
    }
    let owners = [Owner::Account(ANN), Owner::Account(BOB), Owner::Account(ABROAD), Owner::Room(0)];
    history.archives = owners.map(|owner| Archive { owner, read: 1_000, entries: Vec::new() }).into();
    let chat = |account| Address::Chat(Recipient { account, device: None });
    let script: [(usize, Address, &[usize], &[usize]); 5] = [
        (ANN_LAPTOP, chat(BOB), &[ANN_PHONE, BOB_LAPTOP, BOB_PHONE], &[ANN, BOB]),
        (ABROAD_LAPTOP, chat(BOB), &[5, BOB_LAPTOP, BOB_PHONE], &[ABROAD, BOB]),
        (ANN_LAPTOP, chat(ABROAD), &[ANN_PHONE, ABROAD_LAPTOP, 5], &[ANN, ABROAD]),
        (ANN_LAPTOP, Address::Room(0), &[ANN_LAPTOP, BOB_LAPTOP], &[ROOM_ARCHIVE]),
        (ANN_LAPTOP, Address::Node(0), &[BOB_PHONE], &[]),
    ];
    for (sender, to, readers, archives) in script.into_iter().flat_map(|line| [line; 3]) {
        let number = history.send(sender, to, 10);
        history.acknowledge(number, 20);
        readers.iter().for_each(|stream| arrive(&mut history, number, *stream));
        archives
            .iter()
            .for_each(|archive| history.archives[*archive].entries.push((number, format!("id{number}"))));
    }
    history
}

fn arrive(history: &mut History, message: usize, stream: usize) {
    let is_said = matches!(history.messages[message].to, Address::Room(_));
    let stay = history.stays.iter().position(|stay| is_said && stay.device == stream);
    let archive_id = Some(format!("id{message}"));
    history.arrive(message, Arrival { at: 30, stream, stay, archive_id, ..Arrival::default() });
}

fn miss(history: &mut History, message: usize, stream: usize) {
    history.messages[message].arrivals.retain(|arrival| arrival.stream != stream);
}

/// The message arrives behind all others.
fn delay(history: &mut History, message: usize, stream: usize) {
    miss(history, message, stream);
    arrive(history, message, stream);
}

/// The message leaves no trace.
fn lose(history: &mut History, message: usize) {
    history.messages[message].arrivals.clear();
    let mut archives = history.archives.iter_mut();
    // The sender's archive keeps it.
    archives.next();
    archives.for_each(|archive| archive.entries.retain(|(number, _)| *number != message));
}

/// A member dies while the messages are under way.
fn kill(history: &mut History) {
    history.faults.push(Episode { name: "kill".to_owned(), is_of_clients: false, from: 15, until: None });
}

/// The message is refused because of a fault.
fn refuse(history: &mut History, message: usize) {
    kill(history);
    let message = &mut history.messages[message];
    message.errors.push(Refusal { at: 40, stream: Some(message.stream), condition: "gone".to_owned() });
}

fn failed(history: &History, demands: &Demands) -> Vec<Check> {
    let verdict = judge(history, demands);
    let failed: Vec<_> =
        verdict.checks.iter().filter(|outcome| outcome.violations > 0).map(|outcome| outcome.check).collect();
    assert_eq!(verdict.passed, failed.is_empty());
    failed
}

#[track_caller]
fn check(expected: &[Check], plant: impl FnOnce(&mut History)) {
    let mut history = good();
    plant(&mut history);
    assert_eq!(failed(&history, &Demands::default()), expected);
}

#[test]
fn good_history_passes() {
    check(&[], |_| {});
    assert_eq!((missing_deliveries(&good()), wrong_occupants(&good())), (0, 0));
}

/// Checks the good history with all its events, after `plant` has changed them.
#[track_caller]
fn check_events(expected: &[Check], plant: impl FnOnce(&mut Vec<Event>)) {
    let due = [
        (CHAT, "message.sent", Some("ann")),
        (CHAT, "message.received", Some("bob")),
        (INCOMING, "message.received", Some("bob")),
        (OUTGOING, "message.sent", Some("ann")),
        (SAID, "room.message", None),
        (ITEM, "item.published", None),
    ];
    let events = due.into_iter().flat_map(|(first, kind, account)| {
        (first..first + 3).map(move |message| Event {
            at: 30,
            id: format!("{kind} {message}"),
            kind: kind.to_owned(),
            account: account.map(str::to_owned),
            message: Some(message),
            is_signed: true,
        })
    });
    check(expected, |history| plant(history.events.insert(events.collect())));
}

#[test]
fn wrong_events_are_found() {
    check_events(&[], |_| {});
    check_events(&[], |events| events.extend(events.clone()));
    check_events(&[Check::Events, Check::Evidence], Vec::clear);
    for at in (0..18).step_by(3) {
        check_events(&[Check::Events], |events| drop(events.remove(at)));
        check_events(&[Check::Events], |events| events.swap(at, at + 1));
        check_events(&[Check::Events], |events| events[at].is_signed = false);
        check_events(&[Check::Events], |events| events[at].id = events[at + 1].id.clone());
        check_events(&[Check::Events], |events| {
            events.push(Event { id: "new".to_owned(), ..events[at].clone() })
        });
    }
}

#[test]
fn losses_are_found() {
    for message in [CHAT, OUTGOING, SAID, ITEM] {
        check(&[Check::Lost], |history| lose(history, message));
    }
    for (message, stream) in [(CHAT + 2, BOB_PHONE), (CHAT + 2, ANN_PHONE), (SAID + 2, BOB_LAPTOP)] {
        check(&[Check::Lost], |history| miss(history, message, stream));
    }
}

#[test]
fn violations_that_the_xeps_permit_are_counted_apart() {
    let mut history = good();
    lose(&mut history, CHAT);
    history.messages[CHAT + 1].arrivals.clear();
    miss(&mut history, CHAT + 2, ANN_PHONE);
    miss(&mut history, SAID, BOB_LAPTOP);
    for message in [INCOMING, INCOMING + 1] {
        arrive(&mut history, message, BOB_PHONE);
    }
    history.repeat(INCOMING, 15);
    let verdict = judge(&history, &Demands::default());
    assert_eq!((verdict.checks[0].violations, verdict.lost_but_archived), (4, 3));
    assert_eq!((verdict.checks[1].violations, verdict.doubled_by_sender), (2, 1));
}

#[test]
fn refused_or_unacknowledged_message_is_not_lost() {
    check(&[], |history| {
        lose(history, CHAT);
        refuse(history, CHAT);
        lose(history, SAID);
        history.messages[SAID].acknowledged = None;
    });
}

#[test]
fn ended_stream_or_stay_may_lack_only_its_last_messages() {
    for (offset, expected) in [(1, &[Check::Lost][..]), (2, &[])] {
        check(expected, |history| {
            history.end_stream(BOB_PHONE, 50);
            miss(history, CHAT + offset, BOB_PHONE);
        });
        check(expected, |history| {
            history.views.clear();
            history.stays[STAY].ended = Some(50);
            miss(history, SAID + offset, BOB_LAPTOP);
        });
    }
}

/// The stays end after the run has waited for the last messages. The room has one more, without an acknowledgement.
#[test]
fn ended_stay_may_lack_only_a_later_message() {
    for (arrival, expected) in [(Some(960), &[][..]), (Some(940), &[Check::Lost]), (None, &[Check::Lost])] {
        check(expected, |history| {
            history.views.clear();
            history.stays.iter_mut().for_each(|stay| stay.ended = Some(950));
            miss(history, SAID + 2, BOB_LAPTOP);
            let message = &mut history.messages[SAID + 2];
            message.acknowledged = None;
            match arrival {
                Some(at) => message.arrivals[0].at = at,
                None => message.arrivals.clear(),
            }
        });
    }
}

#[test]
fn page_of_the_archive_delivers_a_message() {
    check(&[], |history| {
        for stream in [BOB_LAPTOP, BOB_PHONE] {
            miss(history, CHAT, stream);
            history.messages[CHAT].pages.push((30, stream));
        }
    });
}

#[test]
fn latecomer_misses_nothing() {
    check(&[], |history| {
        history.streams[BOB_PHONE].ready = Some(10);
        miss(history, CHAT, BOB_PHONE);
        delay(history, CHAT + 1, BOB_PHONE);
        history.stays[STAY].entered = 10;
        miss(history, SAID, BOB_LAPTOP);
    });
}

#[test]
fn doubles_are_found() {
    for (message, stream) in [(CHAT, BOB_PHONE), (INCOMING, BOB_PHONE), (SAID, BOB_LAPTOP), (ITEM, BOB_PHONE)]
    {
        check(&[Check::Doubled], |history| arrive(history, message, stream));
    }
    check(&[Check::Doubled], |history| history.archives[BOB].entries.push((CHAT, "other".to_owned())));
    check(&[Check::Doubled], |history| {
        lose(history, CHAT);
        refuse(history, CHAT);
        refuse(history, CHAT);
    });
}

#[test]
fn new_stream_may_get_the_same_id_again() {
    for (id, expected) in [("id0", &[][..]), ("other", &[Check::Doubled, Check::Archive])] {
        check(expected, |history| {
            let stream = history.begin_stream(BOB_PHONE, 50);
            history.arrive(CHAT, Arrival { stream, archive_id: Some(id.to_owned()), ..Arrival::default() });
        });
    }
}

#[test]
fn acknowledged_message_comes_again_only_after_a_fault() {
    for (has_fault, expected) in [(false, &[Check::Doubled][..]), (true, &[])] {
        check(expected, |history| {
            history.streams[BOB_PHONE].acknowledged = history.arrivals;
            let stream = history.begin_stream(BOB_PHONE, 25);
            arrive(history, CHAT, stream);
            has_fault.then(|| kill(history));
        });
    }
}

#[test]
fn notifications_that_waited_keep_their_order() {
    check(&[Check::OutOfOrder], |history| {
        let stream = history.begin_stream(BOB_PHONE, 25);
        miss(history, ITEM, BOB_PHONE);
        arrive(history, ITEM, stream);
    });
}

#[test]
fn node_has_each_publication_once_and_in_order() {
    for (items, expected) in [
        (&[0, 1, 2][..], &[][..]),
        (&[1, 2], &[Check::Archive]),
        (&[0, 1, 1, 2], &[Check::Doubled]),
        (&[1, 0, 2], &[Check::OutOfOrder]),
    ] {
        let entries = items.iter().map(|item| (ITEM + item, item.to_string())).collect();
        check(expected, |history| {
            history.archives.push(Archive { owner: Owner::Node(0), read: 1_000, entries })
        });
    }
}

#[test]
fn chat_wakes_a_sleeping_phone() {
    let sleep = Sleep { device: BOB_PHONE, from: 5, until: 25_000, is_woken: false };
    check(&[Check::Pushes], |history| history.sleeps.push(sleep));
    let (woken, short, later) =
        (Sleep { is_woken: true, ..sleep }, Sleep { until: 9_000, ..sleep }, Sleep { from: 10, ..sleep });
    check(&[], |history| history.sleeps = vec![woken, short, later, Sleep { device: ANN_PHONE, ..sleep }]);
}

#[test]
fn subscriber_gets_each_message_in_order() {
    let check = |expected: &[Check], plant: fn(&mut History)| {
        check(expected, |history| {
            (history.cast.rooms[0].subscribers, history.stays, history.views) =
                (vec![ANN, BOB], vec![], vec![]);
            history.messages.iter_mut().flat_map(|it| &mut it.arrivals).for_each(|it| it.stay = None);
            let counts =
                |room| [("ann".to_owned(), 3), ("eve".to_owned(), 3), ("room".to_owned(), room)].into();
            history.unread.insert(BOB, counts(3));
            plant(history);
        });
    };
    check(&[], |_| {});
    check(&[Check::Lost], |history| miss(history, SAID + 2, BOB_LAPTOP));
    check(&[Check::Lost], |history| {
        [SAID, SAID + 2].into_iter().for_each(|it| arrive(history, it, BOB_PHONE))
    });
    check(&[Check::OutOfOrder], |history| delay(history, SAID, BOB_LAPTOP));
    check(&[Check::Doubled], |history| arrive(history, SAID + 2, BOB_LAPTOP));
    check(&[Check::Unread], |history| {
        history.unread.entry(BOB).or_default().retain(|chat, _| chat != "room")
    });
    check(&[Check::Unread], |history| history.unread.entry(ANN).or_default().extend([("bob".to_owned(), 1)]));
}

#[test]
fn error_needs_a_cause() {
    for (message, has_left, expected) in
        [(CHAT, true, &[Check::Refused][..]), (SAID, false, &[Check::Refused]), (SAID, true, &[])]
    {
        check(expected, |history| {
            lose(history, message);
            refuse(history, message);
            history.faults[0].is_of_clients = true;
            history.views.clear();
            history.stays[0].ended = has_left.then_some(35);
        });
    }
}

#[test]
fn servers_may_repeat_as_the_manual_says() {
    check(&[], |history| {
        kill(history);
        arrive(history, OUTGOING, ABROAD_LAPTOP);
    });
    for (reconnections, expected) in
        [(Some(vec![25]), &[][..]), (Some(vec![5, 35]), &[Check::Doubled]), (None, &[])]
    {
        for (message, stream) in [(INCOMING, BOB_PHONE), (OUTGOING, ABROAD_LAPTOP)] {
            check(expected, |history| {
                history.reconnections.clone_from(&reconnections);
                arrive(history, message, stream);
            });
        }
    }
}

#[test]
fn wrong_order_is_found() {
    for (message, stream) in [(CHAT, BOB_PHONE), (INCOMING, BOB_PHONE), (SAID, BOB_LAPTOP), (ITEM, BOB_PHONE)]
    {
        check(&[Check::OutOfOrder], |history| delay(history, message, stream));
    }
    check(&[Check::OutOfOrder], |history| history.archives[BOB].entries.swap(0, 1));
    // Two senders, whose order only the room decides.
    check(&[Check::OutOfOrder], |history| {
        history.messages[SAID].stream = BOB_LAPTOP;
        delay(history, SAID, BOB_LAPTOP);
    });
}

#[test]
fn repeat_in_a_later_stay_has_no_order() {
    check(&[Check::Doubled], |history| {
        history.messages[SAID].arrivals.iter_mut().for_each(|arrival| arrival.stay = None);
        arrive(history, SAID, BOB_LAPTOP);
    });
}

#[test]
fn repeat_for_an_earlier_stream_abroad_has_no_order() {
    for (began, is_delayed, is_wrong) in [(15, true, false), (15, false, true), (0, true, true)] {
        let mut history = good();
        (history.streams[ABROAD_LAPTOP].began, history.streams[ABROAD_LAPTOP].ready) = (began, Some(20));
        history.stays.push(Stay { device: ABROAD_LAPTOP, room: 0, entered: 25, ended: None, removal: None });
        [SAID + 2, SAID + 1].into_iter().for_each(|message| arrive(&mut history, message, ABROAD_LAPTOP));
        history.messages[SAID + 1].arrivals.last_mut().unwrap().is_delayed = is_delayed;
        assert_eq!(failed(&history, &Demands::default()).contains(&Check::OutOfOrder), is_wrong);
    }
}

#[test]
fn message_twice_in_a_room_has_no_order() {
    let mut history = good();
    delay(&mut history, SAID, BOB_LAPTOP);
    history.messages[SAID].arrivals.last_mut().unwrap().archive_id = Some("again".to_owned());
    history.archives[ROOM_ARCHIVE].entries.push((SAID, "again".to_owned()));
    let failed = failed(&history, &Demands::default());
    assert!(failed.contains(&Check::Doubled) && !failed.contains(&Check::OutOfOrder), "{failed:?}");
}

#[test]
fn wrong_recipients_are_found() {
    check(&[Check::Misdelivered, Check::Archive], |history| arrive(history, CHAT, ABROAD_LAPTOP));
    for (message, stream) in [(SAID, BOB_PHONE), (ITEM, BOB_LAPTOP)] {
        check(&[Check::Misdelivered], |history| arrive(history, message, stream));
    }
}

#[test]
fn delivery_with_an_error_is_found() {
    for message in [CHAT, OUTGOING, SAID] {
        check(&[Check::DeliveredAndRefused], |history| refuse(history, message));
    }
}

#[test]
fn archives_that_differ_are_found() {
    for archive in [ANN, BOB, ROOM_ARCHIVE] {
        check(&[Check::Archive], |history| drop(history.archives[archive].entries.remove(0)));
        check(&[Check::Archive], |history| history.archives[archive].entries[0].1.push('x'));
    }
}

#[test]
fn wrong_occupants_are_found() {
    check(&[Check::Ghosts], |history| assert!(history.views[0].nicknames.insert("eve-phone".to_owned())));
    check(&[Check::Ghosts], |history| assert!(history.views[0].nicknames.remove("bob-laptop")));
    check(&[Check::ThrownOut], |history| {
        history.views.clear();
        (history.stays[STAY].ended, history.stays[STAY].removal) =
            (Some(50), Some("the status codes 333".to_owned()));
    });
}

#[test]
fn time_to_recover_is_judged_only_on_demand() {
    check(&[Check::Recovery], |history| history.unserved.push((BOB_PHONE, "a login".to_owned())));
    let mut history = good();
    history.faults.push(Episode {
        name: "kill".to_owned(),
        is_of_clients: false,
        from: 1_000,
        until: Some(3_000),
    });
    history.waits = vec![Wait { from: 1_200, until: 5_000 }, Wait { from: 6_000, until: 20_000 }];
    for (recovery_max, expected) in [(None, &[][..]), (Some(4_000), &[]), (Some(3_999), &[Check::Recovery])] {
        assert_eq!(failed(&history, &Demands { recovery_max, ..Demands::default() }), expected);
    }
}

#[test]
fn too_little_traffic_proves_nothing() {
    for (acknowledged_min, expected) in [(15, &[][..]), (16, &[Check::Evidence])] {
        assert_eq!(failed(&good(), &Demands { acknowledged_min, ..Demands::default() }), expected);
    }
    check(&[Check::Evidence], |history| {
        for count in 0..20 {
            let number = history.send(ANN_LAPTOP, Address::Occupant { room: 0, device: BOB_LAPTOP }, 10);
            if count < 9 { arrive(history, number, BOB_LAPTOP) } else { refuse(history, number) }
        }
    });
}

#[test]
fn violation_shows_the_life_of_its_message() {
    let mut history = good();
    kill(&mut history);
    lose(&mut history, CHAT);
    let expected = [
        "   0.010 s  ann/laptop (stream 0) sends message 0 to bob",
        "   0.015 s  -- fault: kill",
        "   0.020 s  the server acknowledges it",
        "   1.000 s  the archive of ann has it, with the id id0",
    ];
    let life = &judge(&history, &Demands::default()).checks[0].examples[0].life;
    assert_eq!(life.iter().filter(|line| !line.ends_with("begins")).collect::<Vec<_>>(), expected);
}
