//! Deliveries that are due, and those that are not.

use super::*;

#[test]
fn losses_are_found() {
    for message in [CHAT, OUTGOING, GROUPCHAT, ITEM] {
        check(&[InvariantCheck::Lost], |history| lose(history, message));
    }
    for (message, stream) in [(CHAT + 2, BOB_PHONE), (CHAT + 2, ANN_PHONE), (GROUPCHAT + 2, BOB_LAPTOP)] {
        check(&[InvariantCheck::Lost], |history| miss(history, message, stream));
    }
}

#[test]
fn violations_that_the_xeps_permit_are_counted_separately() {
    let mut history = valid_history();
    lose(&mut history, CHAT);
    history.messages[CHAT + 1].arrivals.clear();
    miss(&mut history, CHAT + 2, ANN_PHONE);
    miss(&mut history, GROUPCHAT, BOB_LAPTOP);
    for message in [INCOMING, INCOMING + 1] {
        arrive(&mut history, message, BOB_PHONE);
    }
    history.record_resend(INCOMING, 15);
    let verdict = evaluate(&history, &VerdictThresholds::default());
    assert_eq!((verdict.checks[0].violations, verdict.lost_but_archived), (4, 3));
    assert_eq!((verdict.checks[1].violations, verdict.doubled_by_sender), (2, 1));
}

#[test]
fn refused_or_unacknowledged_message_is_not_lost() {
    check(&[], |history| {
        lose(history, CHAT);
        reject(history, CHAT);
        lose(history, GROUPCHAT);
        history.messages[GROUPCHAT].acknowledged = None;
    });
}

#[test]
fn ended_stream_or_occupant_session_may_lack_only_its_last_messages() {
    for (offset, expected) in [(1, &[InvariantCheck::Lost][..]), (2, &[])] {
        check(expected, |history| {
            history.end_stream(BOB_PHONE, 50);
            miss(history, CHAT + offset, BOB_PHONE);
        });
        check(expected, |history| {
            history.occupant_lists.clear();
            history.occupant_sessions[OCCUPANT_SESSION].ended = Some(50);
            miss(history, GROUPCHAT + offset, BOB_LAPTOP);
        });
    }
}

/// The occupant sessions end after the run has waited for the last messages. The room has one more message, without an
/// acknowledgement.
#[test]
fn ended_occupant_session_may_lack_only_a_later_message() {
    for (arrival, expected) in
        [(Some(960), &[][..]), (Some(940), &[InvariantCheck::Lost]), (None, &[InvariantCheck::Lost])]
    {
        check(expected, |history| {
            history.occupant_lists.clear();
            for occupant_session in history.occupant_sessions.iter_mut() {
                occupant_session.ended = Some(950);
            }
            miss(history, GROUPCHAT + 2, BOB_LAPTOP);
            let message = &mut history.messages[GROUPCHAT + 2];
            message.acknowledged = None;
            match arrival {
                Some(at) => message.arrivals[0].at = at,
                None => message.arrivals.clear(),
            }
        });
    }
}

#[test]
fn archive_page_counts_as_delivery() {
    check(&[], |history| {
        for stream in [BOB_LAPTOP, BOB_PHONE] {
            miss(history, CHAT, stream);
            history.messages[CHAT].pages.push((30, stream));
        }
    });
}

#[test]
fn messages_before_login_or_join_are_not_due() {
    check(&[], |history| {
        history.streams[BOB_PHONE].ready = Some(10);
        miss(history, CHAT, BOB_PHONE);
        delay(history, CHAT + 1, BOB_PHONE);
        history.occupant_sessions[OCCUPANT_SESSION].entered = 10;
        miss(history, GROUPCHAT, BOB_LAPTOP);
    });
}
