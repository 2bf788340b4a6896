//! Duplicates, and the repeats that the promise permits.

use super::*;

#[test]
fn duplicates_are_found() {
    for (message, stream) in
        [(CHAT, BOB_PHONE), (INCOMING, BOB_PHONE), (GROUPCHAT, BOB_LAPTOP), (ITEM, BOB_PHONE)]
    {
        check(&[InvariantCheck::Doubled], |history| arrive(history, message, stream));
    }
    check(&[InvariantCheck::Doubled], |history| {
        history.archives[BOB].entries.push((CHAT, "other".to_owned()))
    });
    check(&[InvariantCheck::Doubled], |history| {
        lose(history, CHAT);
        reject(history, CHAT);
        reject(history, CHAT);
    });
}

#[test]
fn new_stream_may_get_the_same_id_again() {
    for (id, expected) in [("id0", &[][..]), ("other", &[InvariantCheck::Doubled, InvariantCheck::Archive])] {
        check(expected, |history| {
            let stream = history.begin_stream(BOB_PHONE, 50, 50);
            history.record_arrival(
                CHAT,
                MessageArrival { stream, archive_id: Some(id.to_owned()), ..MessageArrival::default() },
            );
        });
    }
}

#[test]
fn acknowledged_message_may_be_redelivered_only_after_a_fault() {
    for (has_fault, expected) in [(false, &[InvariantCheck::Doubled][..]), (true, &[])] {
        check(expected, |history| {
            history.streams[BOB_PHONE].acknowledged = history.arrivals;
            let stream = history.begin_stream(BOB_PHONE, 25, 25);
            arrive(history, CHAT, stream);
            if has_fault {
                kill(history);
            }
        });
    }
}

#[test]
fn servers_may_retransmit_after_a_fault_or_reconnection() {
    check(&[], |history| {
        kill(history);
        arrive(history, OUTGOING, REMOTE_LAPTOP);
    });
    for (reconnections, expected) in
        [(Some(vec![25]), &[][..]), (Some(vec![5, 35]), &[InvariantCheck::Doubled]), (None, &[])]
    {
        for (message, stream) in [(INCOMING, BOB_PHONE), (OUTGOING, REMOTE_LAPTOP)] {
            check(expected, |history| {
                history.reconnections.clone_from(&reconnections);
                arrive(history, message, stream);
            });
        }
    }
}

/// The error arrives, but the acknowledgement of the other server's stream does not.
#[test]
fn refused_message_may_be_accepted_after_a_later_reconnection() {
    for (reconnection, expected) in [(25, &[][..]), (35, &[InvariantCheck::DeliveredAndRefused])] {
        check(expected, |history| {
            kill(history);
            history.reconnections = Some(vec![reconnection]);
            let to = MessageDestination::Occupant { room: 0, device: BOB_LAPTOP };
            let number = history.record_sent(REMOTE_LAPTOP, to, 10);
            let condition = "item-not-found".to_owned();
            history.messages[number].errors.push(MessageRejection {
                at: 20,
                stream: Some(REMOTE_LAPTOP),
                condition,
            });
            arrive(history, number, BOB_LAPTOP);
        });
    }
}
