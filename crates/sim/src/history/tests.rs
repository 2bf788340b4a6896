//! Tests that each check fails when it should.

use super::inboxes::InboxModel;
use super::{MessageHistory, ObservedDelivery};
use crate::client::account;
use crate::context::SimMessageId;
use crate::coverage::Coverage;
use crate::presence::PresenceChecker;
use stentor_engine::{ClusterMemberId, EntityKey, LogId, SessionKey, UnconfirmedStanza};
use stentor_xmpp::Stanza;

const SENDER: usize = 0;
const RECEIVER: usize = 1;

/// Events for the messages of one client to another account. The values are the numbers of the messages.
enum ClientObservation {
    Got(u64),
    GotLate(u64),
    Error(u64),
}

/// The violation that these events cause.
fn check(observations: &[ClientObservation]) -> Option<String> {
    let mut history = MessageHistory::new(true, 1_000);
    let mut coverage = Coverage::default();
    for n in 1..=3 {
        let to = account(1).to_jid();
        history.send(SimMessageId { client: SENDER, n }, 1, account(0), to, Vec::new(), 0);
    }
    for observation in observations {
        let delivery = |client, n, is_delayed| {
            let id = SimMessageId { client: SENDER, n };
            ObservedDelivery { id, client, stream: 1, is_delayed }
        };
        match observation {
            ClientObservation::Got(n) => history.receive(delivery(RECEIVER, *n, false), &mut coverage),
            ClientObservation::GotLate(n) => history.receive(delivery(RECEIVER, *n, true), &mut coverage),
            ClientObservation::Error(n) => history.error(delivery(SENDER, *n, false), &mut coverage),
        }
    }
    history.violation().map(str::to_owned)
}

#[test]
fn ready_client_is_owed_a_message_unless_it_was_refused() {
    let missed = Some("client 1 was ready for m:0:1: and never got it");
    for (kind, violation) in [("chat", missed), ("error", None)] {
        let mut history = MessageHistory::new(true, 1_000);
        let id = SimMessageId { client: SENDER, n: 1 };
        history.send(id, 1, account(0), account(0).to_jid(), vec![(RECEIVER, 1)], 0);
        history.handed_over(format!("<message type='{kind}' id='{id}'/>").as_bytes(), 0);
        history.check_final(false, |_, _| true);
        assert_eq!(history.violation(), violation);
    }
}

#[test]
fn reordered_message_is_detected() {
    use ClientObservation::{Got, GotLate};
    assert_eq!(check(&[Got(1), Got(2), Got(3)]), None);
    assert_eq!(check(&[Got(1), Got(3), Got(2)]).as_deref(), Some("client 1 got m:0:2: after 3"));
    // A message may be late if it was returned, or waited for another client.
    assert_eq!(check(&[Got(1), Got(3), GotLate(2)]), None);
}

#[test]
fn duplicate_message_or_error_is_detected() {
    use ClientObservation::{Error, Got};
    assert_eq!(check(&[Got(1), Got(1)]).as_deref(), Some("client 1 got m:0:1: twice in stream 1"));
    assert_eq!(check(&[Error(1), Got(2)]), None);
    let both = check(&[Error(1), Got(1)]);
    assert_eq!(both.as_deref(), Some("client 1 got m:0:1:, and its sender got an error"));
    let both = check(&[Got(1), Error(1)]);
    assert_eq!(both.as_deref(), Some("m:0:1: has an error though somebody got it"));
    assert!(check(&[Error(1), Error(1)]).is_some_and(|violation| violation.contains("a second error")));
    assert!(check(&[Got(4)]).is_some_and(|violation| violation.contains("was never sent")));
}

#[test]
fn false_unavailable_presence_is_detected() {
    let mut presence = PresenceChecker::default();
    let mut coverage = Coverage::default();
    let period = presence.on_available(SENDER, 0);
    presence.on_unavailable_seen(7, (RECEIVER, 1), period, &mut coverage);
    assert_eq!(presence.check_still_bound(SENDER, 7), None, "its stream may have ended just then");
    assert!(presence.check_still_bound(SENDER, 8).is_some());
    presence.on_unavailable(SENDER);
    presence.on_unavailable_seen(9, (RECEIVER, 1), period, &mut coverage);
    assert_eq!(presence.check_final(), None, "it has gone");
}

#[test]
fn aborted_session_may_be_reported_offline_only_if_it_cannot_resume() {
    let session = |serial| SessionKey { member: ClusterMemberId(1), arbiter: 0, serial };
    let is_allowed = |attached: SessionKey, is_resumable: bool| {
        let mut presence = PresenceChecker::default();
        let mut coverage = Coverage::default();
        let period = presence.on_available(SENDER, 0);
        presence.on_session_aborted(session(1));
        presence.on_unavailable_seen(7, (RECEIVER, 1), period, &mut coverage);
        presence.on_attached(SENDER, attached, is_resumable);
        presence.on_unavailable_seen(9, (RECEIVER, 1), period, &mut coverage);
        presence.check_final().is_none()
    };
    assert!(is_allowed(session(1), false));
    assert!(!is_allowed(session(1), true), "its stream has to wait for resumption");
    assert!(!is_allowed(session(2), false), "another session was aborted");
}

#[test]
fn session_aborted_over_a_live_link_may_be_reported_offline_only_if_the_sender_is_removed() {
    let session = SessionKey { member: ClusterMemberId(1), arbiter: 0, serial: 1 };
    let sender = ClusterMemberId(2);
    let is_allowed = |removed: ClusterMemberId, is_resumable: bool| {
        let mut presence = PresenceChecker::default();
        let mut coverage = Coverage::default();
        let period = presence.on_available(SENDER, 0);
        presence.on_abort_queued(sender, session);
        presence.on_unavailable_seen(7, (RECEIVER, 1), period, &mut coverage);
        presence.on_member_removed(removed);
        presence.on_attached(SENDER, session, is_resumable);
        presence.check_final().is_none()
    };
    assert!(is_allowed(sender, false));
    assert!(!is_allowed(sender, true), "its stream has to wait for resumption");
    assert!(!is_allowed(ClusterMemberId(3), false), "a sender that is alive has to end the session");
}

#[test]
fn own_unavailable_presence_may_be_replayed_once_unless_it_is_stored_as_handled() {
    let session = SessionKey { member: ClusterMemberId(1), arbiter: 0, serial: 1 };
    let copy = |xml: &str| UnconfirmedStanza::Stanza(Stanza::from_bytes(xml.as_bytes()).unwrap());
    let is_allowed = |first: &str, handled: u64, reports: u64| {
        let mut presence = PresenceChecker::default();
        let mut coverage = Coverage::default();
        let period = presence.on_available(SENDER, 0);
        let available = format!("<presence><status>{period}</status></presence>");
        presence.on_handover(session, 19, &[copy(first), copy(&available)]);
        presence.on_replay(session, handled);
        for now in 0..reports {
            presence.on_unavailable_seen(now, (RECEIVER, 1), period, &mut coverage);
        }
        presence.check_final().is_none()
    };
    let unavailable = "<presence type='unavailable'/>";
    let directed = "<presence type='unavailable' to='hall@rooms.example.org/nick'/>";
    assert!(is_allowed(unavailable, 19, 1));
    assert!(!is_allowed(unavailable, 19, 2), "it was replayed only once");
    assert!(!is_allowed(unavailable, 20, 1), "the user entity knows that it was handled");
    assert!(!is_allowed(directed, 19, 1), "it was not sent to contacts");
}

#[test]
fn only_the_oldest_archived_messages_of_a_full_inbox_may_be_evicted() {
    let owner = EntityKey::User(account(1));
    let evicted = |limit, count| {
        let mut model = InboxModel::new(limit);
        for n in 1..=count {
            let archive = u8::from(n > 1);
            let entry = format!("<entry way='in' archive='{archive}'><body>m:0:{n}:</body></entry>");
            model.restore(&owner, LogId(n), entry.as_bytes());
        }
        Vec::from_iter(model.evict_excess(&owner).into_iter().map(|id| id.n))
    };
    assert!(evicted(1_000, 1_000).is_empty());
    assert_eq!(evicted(1_000, 1_002), [2, 3]);
    assert!(evicted(20, 21).is_empty());
}

#[test]
fn oldest_error_of_a_full_inbox_may_be_evicted_only_for_a_backend() {
    let owner = EntityKey::User(account(1));
    for (has_backend, expected) in [(false, &[2][..]), (true, &[2, 1])] {
        let mut model = InboxModel::new(100);
        model.has_backend = has_backend;
        for n in 1..=101 {
            let kind = if n % 50 == 1 { "error" } else { "chat" };
            let entry = format!("<entry way='in' archive='1'><message type='{kind}' id='m:0:{n}:'/></entry>");
            model.restore(&owner, LogId(n), entry.as_bytes());
        }
        assert_eq!(Vec::from_iter(model.evict_excess(&owner).into_iter().map(|id| id.n)), expected);
    }
}

#[test]
fn unstored_error_may_only_be_lost_with_its_stream() {
    // The last stream of the sender, when it sent its next acknowledged message, and whether the error is missed.
    for (stream, next_at, is_missed) in [(1, 10, true), (2, 10, false), (2, 60_000, true)] {
        let mut history = MessageHistory::new(false, 1_000);
        let [refused, next] = [1, 2].map(|n| SimMessageId { client: SENDER, n });
        history.send(refused, 1, account(0), account(1).to_jid(), Vec::new(), 0);
        history.send(next, 1, account(0), account(1).to_jid(), Vec::new(), next_at);
        history.acknowledge(refused);
        history.record_ack_read(next);
        let error = Stanza::parse(&format!("<message type='error' id='{refused}'/>")).unwrap();
        history.record_transient_error(&error, 5);
        history.record_stream(SENDER, stream);
        history.check_final(false, |_, _| false);
        assert_eq!(history.violation().is_some(), is_missed, "stream {stream}, next message at {next_at}");
    }
}

#[test]
fn duplicate_or_reordered_script_message_is_detected() {
    for (numbers, expected) in [([1, 2], None), ([1, 1], Some("twice")), ([2, 1], Some("after 2"))] {
        let mut history = MessageHistory::new(true, 1_000);
        for n in numbers {
            history.send(
                SimMessageId { client: SENDER, n },
                1,
                account(0),
                account(1).to_jid(),
                Vec::new(),
                0,
            );
            history.record_script_message(&EntityKey::User(account(1)), format!("<body>s:0:{n}:").as_bytes());
        }
        let ending = history.violation().and_then(|violation| violation.rsplit_once(": "));
        assert_eq!(ending.map(|(_, ending)| ending), expected);
    }
}

#[test]
fn stored_message_behind_a_later_one_is_detected() {
    const LOGIN: u64 = 10;
    let jid = account(1).with_resource("phone").unwrap();
    let other_device = account(1).with_resource("laptop").unwrap().to_jid();
    for (to, handed_over_at, is_violation) in [
        (account(1).to_jid(), None, true),
        (jid.to_jid(), None, true),
        (other_device, None, false),
        (account(1).to_jid(), Some(LOGIN), true),
        (account(1).to_jid(), Some(LOGIN - 1), false),
    ] {
        let mut history = MessageHistory::new(true, 1_000);
        let id = |n| SimMessageId { client: SENDER, n };
        history.send(id(1), 1, account(0), to.clone(), Vec::new(), 0);
        history.send(id(2), 1, account(0), jid.to_jid(), Vec::new(), 0);
        if let Some(at) = handed_over_at {
            history.handed_over(format!("<message id='{}'/>", id(1)).as_bytes(), at);
        }
        for n in [2, 1] {
            let delivery = ObservedDelivery { id: id(n), client: RECEIVER, stream: 1, is_delayed: true };
            history.check_position(delivery, &jid, LOGIN);
        }
        assert_eq!(history.violation().is_some(), is_violation, "{to} {handed_over_at:?}");
    }
}
