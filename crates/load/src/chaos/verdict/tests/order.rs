//! Messages out of order, and those that have no fixed position.

use super::*;

#[test]
fn offline_notifications_keep_their_order() {
    check(&[InvariantCheck::OutOfOrder], |history| {
        let stream = history.begin_stream(BOB_PHONE, 25, 25);
        miss(history, ITEM, BOB_PHONE);
        arrive(history, ITEM, stream);
    });
}

#[test]
fn stored_chats_reach_a_new_login_in_order() {
    for (order, first_to, ready, is_wrong) in [
        ([0, 1, 2], None, 26, false),
        ([1, 0, 2], None, 26, true),
        ([1, 0, 2], Some(BOB_PHONE), 26, true),
        ([1, 0, 2], Some(BOB_LAPTOP), 26, false),
        ([1, 0, 2], None, 3_025, false),
    ] {
        let mut history = valid_history();
        history.messages[CHAT].to =
            MessageDestination::Chat(RecipientAddress { account: BOB, device: first_to });
        let stream = history.begin_stream(BOB_PHONE, 25, 25);
        history.streams[stream].ready = Some(ready);
        for message in order.map(|index| CHAT + index) {
            miss(&mut history, message, BOB_LAPTOP);
            miss(&mut history, message, BOB_PHONE);
            arrive(&mut history, message, stream);
        }
        let failed = failed(&history, &VerdictThresholds::default());
        assert_eq!(failed.contains(&InvariantCheck::OutOfOrder), is_wrong, "{order:?} {first_to:?} {ready}");
    }
}

/// Seed 123081: a private message from another server is refused, and its retransmission is accepted.
#[test]
fn second_copy_of_a_refused_private_message_is_not_out_of_order() {
    for is_refused in [false, true] {
        let mut history = valid_history();
        history.reconnections = Some(vec![20]);
        for message in &mut history.messages[INCOMING..INCOMING + 3] {
            message.to = MessageDestination::Occupant { room: 0, device: BOB_LAPTOP };
        }
        let entries = &mut history.archives[BOB].entries;
        let first = entries.iter().position(|(number, _)| *number == INCOMING).unwrap();
        entries[first..].rotate_left(1);
        if is_refused {
            reject(&mut history, INCOMING);
        }
        let failed = failed(&history, &VerdictThresholds::default());
        assert_eq!(failed.contains(&InvariantCheck::OutOfOrder), !is_refused);
    }
}

#[test]
fn node_has_each_publication_once_and_in_order() {
    for (items, expected) in [
        (&[0, 1, 2][..], &[][..]),
        (&[1, 2], &[InvariantCheck::Archive]),
        (&[0, 1, 1, 2], &[InvariantCheck::Doubled]),
        (&[1, 0, 2], &[InvariantCheck::OutOfOrder]),
    ] {
        let entries = items.iter().map(|item| (ITEM + item, item.to_string())).collect();
        check(expected, |history| {
            history.archives.push(ArchiveSnapshot { owner: ArchiveOwner::Node(0), read: 1_000, entries })
        });
    }
}

#[test]
fn subscriber_gets_each_message_in_order() {
    let check = |expected: &[InvariantCheck], inject: fn(&mut RunHistory)| {
        check(expected, |history| {
            history.topology.rooms[0].subscribers = vec![ANN, BOB];
            history.occupant_sessions = vec![];
            history.occupant_lists = vec![];
            for arrival in history.messages.iter_mut().flat_map(|message| &mut message.arrivals) {
                arrival.occupant_session = None;
            }
            let counts =
                |room| [("ann".to_owned(), 3), ("eve".to_owned(), 3), ("room".to_owned(), room)].into();
            history.unread.insert(BOB, counts(3));
            inject(history);
        });
    };
    check(&[], |_| {});
    check(&[InvariantCheck::Lost], |history| miss(history, GROUPCHAT + 2, BOB_LAPTOP));
    check(&[InvariantCheck::Lost], |history| {
        arrive(history, GROUPCHAT, BOB_PHONE);
        arrive(history, GROUPCHAT + 2, BOB_PHONE);
    });
    check(&[InvariantCheck::OutOfOrder], |history| delay(history, GROUPCHAT, BOB_LAPTOP));
    check(&[InvariantCheck::Doubled], |history| arrive(history, GROUPCHAT + 2, BOB_LAPTOP));
    check(&[InvariantCheck::Unread], |history| {
        history.unread.entry(BOB).or_default().retain(|chat, _| chat != "room")
    });
    check(&[InvariantCheck::Unread], |history| {
        history.unread.entry(ANN).or_default().extend([("bob".to_owned(), 1)])
    });
}

#[test]
fn wrong_order_is_found() {
    for (message, stream) in
        [(CHAT, BOB_PHONE), (INCOMING, BOB_PHONE), (GROUPCHAT, BOB_LAPTOP), (ITEM, BOB_PHONE)]
    {
        check(&[InvariantCheck::OutOfOrder], |history| delay(history, message, stream));
    }
    check(&[InvariantCheck::OutOfOrder], |history| history.archives[BOB].entries.swap(0, 1));
    // Two senders, whose order only the room decides.
    check(&[InvariantCheck::OutOfOrder], |history| {
        history.messages[GROUPCHAT].stream = BOB_LAPTOP;
        delay(history, GROUPCHAT, BOB_LAPTOP);
    });
}

#[test]
fn duplicate_in_a_later_occupant_session_is_not_out_of_order() {
    check(&[InvariantCheck::Doubled], |history| {
        for arrival in history.messages[GROUPCHAT].arrivals.iter_mut() {
            arrival.occupant_session = None;
        }
        arrive(history, GROUPCHAT, BOB_LAPTOP);
    });
}

#[test]
fn retransmission_for_an_earlier_remote_stream_is_not_out_of_order() {
    for (began, is_delayed, is_wrong) in [(15, true, false), (15, false, true), (0, true, true)] {
        let mut history = valid_history();
        history.streams[REMOTE_LAPTOP].began = began;
        history.streams[REMOTE_LAPTOP].ready = Some(20);
        history.occupant_sessions.push(OccupancyRecord {
            device: REMOTE_LAPTOP,
            room: 0,
            entered: 25,
            ended: None,
            removal: None,
        });
        for message in [GROUPCHAT + 2, GROUPCHAT + 1] {
            arrive(&mut history, message, REMOTE_LAPTOP);
        }
        history.messages[GROUPCHAT + 1].arrivals.last_mut().unwrap().is_delayed = is_delayed;
        assert_eq!(
            failed(&history, &VerdictThresholds::default()).contains(&InvariantCheck::OutOfOrder),
            is_wrong
        );
    }
}

#[test]
fn message_archived_twice_in_a_room_is_not_out_of_order() {
    let mut history = valid_history();
    delay(&mut history, GROUPCHAT, BOB_LAPTOP);
    history.messages[GROUPCHAT].arrivals.last_mut().unwrap().archive_id = Some("again".to_owned());
    history.archives[ROOM_ARCHIVE].entries.push((GROUPCHAT, "again".to_owned()));
    let failed = failed(&history, &VerdictThresholds::default());
    assert!(
        failed.contains(&InvariantCheck::Doubled) && !failed.contains(&InvariantCheck::OutOfOrder),
        "{failed:?}"
    );
}
