//! A small history without a violation, and each kind of violation injected into it.

mod duplicates;
mod losses;
mod monitoring;
mod order;

use super::*;
use crate::chaos::history::*;

/// Accounts. Each has two devices, and each device begins with the stream of its own number.
const ANN: usize = 0;
const BOB: usize = 1;
const REMOTE: usize = 2;
const ANN_LAPTOP: usize = 0;
const ANN_PHONE: usize = 1;
const BOB_LAPTOP: usize = 2;
const BOB_PHONE: usize = 3;
const REMOTE_LAPTOP: usize = 4;

/// The first of three messages of each kind.
const CHAT: usize = 0;
const INCOMING: usize = 3;
const OUTGOING: usize = 6;
const GROUPCHAT: usize = 9;
const ITEM: usize = 12;
/// The index of the room's archive. The archives of accounts have the numbers of their accounts.
const ROOM_ARCHIVE: usize = 3;
/// The occupant session of Bob's laptop.
const OCCUPANT_SESSION: usize = 1;

fn topology() -> TrafficTopology {
    let mut topology = TrafficTopology::default();
    for (name, site) in
        [("ann", HostingSite::Cluster), ("bob", HostingSite::Cluster), ("eve", HostingSite::OtherServer)]
    {
        for resource in ["laptop", "phone"] {
            let jid = format!("{name}/{resource}");
            let nickname = format!("{name}-{resource}");
            topology.devices.push(ChaosDevice { jid, account: topology.accounts.len(), nickname });
        }
        topology.accounts.push(ChaosAccount { jid: name.to_owned(), site });
    }
    topology.rooms.push(ChaosRoom {
        jid: "room".to_owned(),
        site: HostingSite::Cluster,
        subscribers: Vec::new(),
    });
    let subscribers = vec![RecipientAddress { account: BOB, device: Some(BOB_PHONE) }];
    topology.nodes.push(ChaosNode { name: "node".to_owned(), subscribers });
    topology
}

fn valid_history() -> RunHistory {
    let mut history = RunHistory {
        topology: topology(),
        reconnections: Some(Vec::new()),
        drained: Some(900),
        ..RunHistory::default()
    };
    history.streams = (0..6)
        .map(|device| StreamRecord {
            device,
            login_began: 0,
            began: 0,
            ready: Some(1),
            acknowledged: 0,
            ended: None,
        })
        .collect();
    for device in [ANN_LAPTOP, BOB_LAPTOP] {
        history.occupant_sessions.push(OccupancyRecord {
            device,
            room: 0,
            entered: 2,
            ended: None,
            removal: None,
        });
        history.occupant_lists.push(OccupantListSnapshot {
            device,
            room: 0,
            nicknames: ["ann-laptop", "bob-laptop"].map(str::to_owned).into(),
        });
    }
    let owners = [
        ArchiveOwner::Account(ANN),
        ArchiveOwner::Account(BOB),
        ArchiveOwner::Account(REMOTE),
        ArchiveOwner::Room(0),
    ];
    history.archives = owners.map(|owner| ArchiveSnapshot { owner, read: 1_000, entries: Vec::new() }).into();
    let chat = |account| MessageDestination::Chat(RecipientAddress { account, device: None });
    let script: [(usize, MessageDestination, &[usize], &[usize]); 5] = [
        (ANN_LAPTOP, chat(BOB), &[ANN_PHONE, BOB_LAPTOP, BOB_PHONE], &[ANN, BOB]),
        (REMOTE_LAPTOP, chat(BOB), &[5, BOB_LAPTOP, BOB_PHONE], &[REMOTE, BOB]),
        (ANN_LAPTOP, chat(REMOTE), &[ANN_PHONE, REMOTE_LAPTOP, 5], &[ANN, REMOTE]),
        (ANN_LAPTOP, MessageDestination::Room(0), &[ANN_LAPTOP, BOB_LAPTOP], &[ROOM_ARCHIVE]),
        (ANN_LAPTOP, MessageDestination::Node(0), &[BOB_PHONE], &[]),
    ];
    for (sender, to, readers, archives) in script.into_iter().flat_map(|line| [line; 3]) {
        let number = history.record_sent(sender, to, 10);
        history.record_ack(number, 20);
        for stream in readers.iter() {
            arrive(&mut history, number, *stream);
        }
        for archive in archives.iter() {
            history.archives[*archive].entries.push((number, format!("id{number}")));
        }
    }
    history
}

fn arrive(history: &mut RunHistory, message: usize, stream: usize) {
    let is_groupchat = matches!(history.messages[message].to, MessageDestination::Room(_));
    let occupant_session = history
        .occupant_sessions
        .iter()
        .position(|occupant_session| is_groupchat && occupant_session.device == stream);
    let archive_id = Some(format!("id{message}"));
    history.record_arrival(
        message,
        MessageArrival { at: 30, stream, occupant_session, archive_id, ..MessageArrival::default() },
    );
}

fn miss(history: &mut RunHistory, message: usize, stream: usize) {
    history.messages[message].arrivals.retain(|arrival| arrival.stream != stream);
}

/// Makes the message arrive after all others.
fn delay(history: &mut RunHistory, message: usize, stream: usize) {
    miss(history, message, stream);
    arrive(history, message, stream);
}

/// Removes the message from all arrivals, and from all archives but the sender's.
fn lose(history: &mut RunHistory, message: usize) {
    history.messages[message].arrivals.clear();
    let mut archives = history.archives.iter_mut();
    // The sender's archive keeps it.
    archives.next();
    for archive in archives {
        archive.entries.retain(|(number, _)| *number != message);
    }
}

/// Adds a fault: a member dies while the messages are in flight.
fn kill(history: &mut RunHistory) {
    history.faults.push(FaultRecord {
        name: "kill".to_owned(),
        is_client_fault: false,
        from: 15,
        until: None,
    });
}

/// Makes the message be refused because of a fault.
fn reject(history: &mut RunHistory, message: usize) {
    kill(history);
    let message = &mut history.messages[message];
    message.errors.push(MessageRejection {
        at: 40,
        stream: Some(message.stream),
        condition: "gone".to_owned(),
    });
}

fn failed(history: &RunHistory, thresholds: &VerdictThresholds) -> Vec<InvariantCheck> {
    let verdict = evaluate(history, thresholds);
    let failed: Vec<_> =
        verdict.checks.iter().filter(|outcome| outcome.violations > 0).map(|outcome| outcome.check).collect();
    assert_eq!(verdict.passed, failed.is_empty());
    failed
}

#[track_caller]
fn check(expected: &[InvariantCheck], inject: impl FnOnce(&mut RunHistory)) {
    let mut history = valid_history();
    inject(&mut history);
    assert_eq!(failed(&history, &VerdictThresholds::default()), expected);
}

#[test]
fn valid_history_passes() {
    check(&[], |_| {});
    assert_eq!((missing_deliveries(&valid_history()), wrong_occupants(&valid_history())), (0, 0));
}

/// Checks the valid history with all its events, after `inject` has changed them.
#[track_caller]
fn check_events(expected: &[InvariantCheck], inject: impl FnOnce(&mut Vec<WebhookRecord>)) {
    let due = [
        (CHAT, "message.sent", Some("ann")),
        (CHAT, "message.received", Some("bob")),
        (INCOMING, "message.received", Some("bob")),
        (OUTGOING, "message.sent", Some("ann")),
        (GROUPCHAT, "room.message", None),
        (ITEM, "item.published", None),
    ];
    let events = due.into_iter().flat_map(|(first, kind, account)| {
        (first..first + 3).map(move |message| WebhookRecord {
            at: 30,
            id: format!("{kind} {message}"),
            kind: kind.to_owned(),
            account: account.map(str::to_owned),
            message: Some(message),
            is_signed: true,
        })
    });
    check(expected, |history| inject(history.events.insert(events.collect())));
}

#[test]
fn wrong_events_are_found() {
    check_events(&[], |_| {});
    check_events(&[], |events| events.extend(events.clone()));
    check_events(&[InvariantCheck::Events, InvariantCheck::Evidence], Vec::clear);
    for at in (0..18).step_by(3) {
        check_events(&[InvariantCheck::Events], |events| drop(events.remove(at)));
        check_events(&[InvariantCheck::Events], |events| events.swap(at, at + 1));
        check_events(&[InvariantCheck::Events], |events| events[at].is_signed = false);
        check_events(&[InvariantCheck::Events], |events| events[at].id = events[at + 1].id.clone());
        check_events(&[InvariantCheck::Events], |events| {
            events.push(WebhookRecord { id: "new".to_owned(), ..events[at].clone() })
        });
    }
}

#[test]
fn chat_wakes_a_sleeping_phone() {
    let sleep = SleepInterval { device: BOB_PHONE, from: 5, until: 25_000, is_woken: false };
    check(&[InvariantCheck::Pushes], |history| history.sleeps.push(sleep));
    let woken = SleepInterval { is_woken: true, ..sleep };
    let short = SleepInterval { until: 9_000, ..sleep };
    let later = SleepInterval { from: 10, ..sleep };
    check(&[], |history| {
        history.sleeps = vec![woken, short, later, SleepInterval { device: ANN_PHONE, ..sleep }]
    });
}

#[test]
fn error_needs_a_cause() {
    for (message, has_left, expected) in [
        (CHAT, true, &[InvariantCheck::Refused][..]),
        (GROUPCHAT, false, &[InvariantCheck::Refused]),
        (GROUPCHAT, true, &[]),
    ] {
        check(expected, |history| {
            lose(history, message);
            reject(history, message);
            history.faults[0].is_client_fault = true;
            history.occupant_lists.clear();
            history.occupant_sessions[0].ended = has_left.then_some(35);
        });
    }
}

#[test]
fn wrong_recipients_are_found() {
    check(&[InvariantCheck::Misdelivered, InvariantCheck::Archive], |history| {
        arrive(history, CHAT, REMOTE_LAPTOP)
    });
    for (message, stream) in [(GROUPCHAT, BOB_PHONE), (ITEM, BOB_LAPTOP)] {
        check(&[InvariantCheck::Misdelivered], |history| arrive(history, message, stream));
    }
}

#[test]
fn delivery_with_an_error_is_found() {
    for message in [CHAT, OUTGOING, GROUPCHAT] {
        check(&[InvariantCheck::DeliveredAndRefused], |history| reject(history, message));
    }
}

#[test]
fn archives_that_differ_are_found() {
    for archive in [ANN, BOB, ROOM_ARCHIVE] {
        check(&[InvariantCheck::Archive], |history| drop(history.archives[archive].entries.remove(0)));
        check(&[InvariantCheck::Archive], |history| history.archives[archive].entries[0].1.push('x'));
    }
}

#[test]
fn wrong_occupants_are_found() {
    check(&[InvariantCheck::Ghosts], |history| {
        assert!(history.occupant_lists[0].nicknames.insert("eve-phone".to_owned()))
    });
    check(&[InvariantCheck::Ghosts], |history| {
        assert!(history.occupant_lists[0].nicknames.remove("bob-laptop"))
    });
    check(&[InvariantCheck::ThrownOut], |history| {
        history.occupant_lists.clear();
        history.occupant_sessions[OCCUPANT_SESSION].ended = Some(50);
        history.occupant_sessions[OCCUPANT_SESSION].removal = Some("the status codes 333".to_owned());
    });
}

#[test]
fn recovery_time_is_checked_only_with_a_limit() {
    check(&[InvariantCheck::Recovery], |history| history.unserved.push((BOB_PHONE, "a login".to_owned())));
    let mut history = valid_history();
    history.faults.push(FaultRecord {
        name: "kill".to_owned(),
        is_client_fault: false,
        from: 1_000,
        until: Some(3_000),
    });
    history.waits =
        vec![WaitInterval { from: 1_200, until: 5_000 }, WaitInterval { from: 6_000, until: 20_000 }];
    for (recovery_max, expected) in
        [(None, &[][..]), (Some(4_000), &[]), (Some(3_999), &[InvariantCheck::Recovery])]
    {
        assert_eq!(
            failed(&history, &VerdictThresholds { recovery_max, ..VerdictThresholds::default() }),
            expected
        );
    }
}

#[test]
fn run_with_too_little_traffic_fails() {
    for (acknowledged_min, expected) in [(15, &[][..]), (16, &[InvariantCheck::Evidence])] {
        assert_eq!(
            failed(&valid_history(), &VerdictThresholds { acknowledged_min, ..VerdictThresholds::default() }),
            expected
        );
    }
    check(&[InvariantCheck::Evidence], |history| {
        for count in 0..20 {
            let number = history.record_sent(
                ANN_LAPTOP,
                MessageDestination::Occupant { room: 0, device: BOB_LAPTOP },
                10,
            );
            if count < 9 { arrive(history, number, BOB_LAPTOP) } else { reject(history, number) }
        }
    });
}

#[test]
fn violation_shows_the_trace_of_its_message() {
    let mut history = valid_history();
    kill(&mut history);
    lose(&mut history, CHAT);
    let expected = [
        "   0.010 s  ann/laptop (stream 0) sends message 0 to bob",
        "   0.015 s  -- fault: kill",
        "   0.020 s  the server acknowledges it",
        "   1.000 s  the archive of ann has it, with the id id0",
    ];
    let life = &evaluate(&history, &VerdictThresholds::default()).checks[0].examples[0].life;
    assert_eq!(life.iter().filter(|line| !line.ends_with("begins")).collect::<Vec<_>>(), expected);
}

#[test]
fn script_messages_must_arrive_once_and_in_order() {
    use ScriptMessageSource::{Archive, Stream};
    for (records, expected) in [
        (&[(13, "a", Stream(0)), (13, "a", Archive), (33, "b", Archive)][..], None),
        (&[(13, "a", Archive)], Some(InvariantCheck::Lost)),
        (&[(13, "a", Stream(0)), (13, "a", Stream(0)), (33, "b", Archive)], Some(InvariantCheck::Doubled)),
        (&[(13, "a", Stream(0)), (13, "c", Stream(1)), (33, "b", Archive)], Some(InvariantCheck::Doubled)),
        (&[(33, "b", Archive), (13, "a", Archive)], Some(InvariantCheck::OutOfOrder)),
    ] {
        let mut history = RunHistory { has_script: true, messages: Vec::new(), ..valid_history() };
        for _ in 0..40 {
            let to = MessageDestination::Chat(RecipientAddress { account: BOB, device: None });
            let number = history.record_sent(ANN_LAPTOP, to, 10);
            history.record_ack(number, 20);
        }
        for (message, id, source) in records.iter().copied() {
            history.script_messages.push(ScriptMessageRecord {
                message,
                archive_id: Some(id.to_owned()),
                source,
            });
        }
        let mut findings = CheckFindings::default();
        scripts::check_due(&history, &mut findings);
        scripts::check_arrivals(&history, &mut findings);
        assert_eq!(findings.violations.first().map(|(check, ..)| *check), expected, "{records:?}");
    }
}
