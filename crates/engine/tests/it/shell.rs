//! The rule of the shell, tested with an entity that follows a script.

use bytes::Bytes;
use proptest::prelude::*;
use std::assert_matches;
use stentor_engine::{
    ClusterMemberId, Collection, CommandReply, Effects, Entity, EntityEvent, EntityKey, Epoch, FromSession,
    Now, OutgoingEffect, QueryResult, RequestId, RetireReason, SessionKey, Shell, ShellOutput, StoreQuery,
    StoreWrite, ToSession,
};
use stentor_xmpp::{BareJid, StreamCondition};

/// An entity that follows the event's token. Bit 0 says whether it writes. The other bits are the number of sends.
struct ScriptedEntity {
    events: u64,
}

impl Entity for ScriptedEntity {
    type Context = ();

    fn new(_: EntityKey, _: Epoch, (): &()) -> (Self, Vec<StoreQuery>) {
        (Self { events: 0 }, vec![StoreQuery::Tail])
    }

    fn on_loaded(&mut self, _: Now, _: Vec<QueryResult>, _: &mut Effects) {}

    fn handle(&mut self, _: Now, event: EntityEvent, effects: &mut Effects) {
        let script = match event {
            EntityEvent::Timer(script) => script,
            EntityEvent::Session(session, FromSession::Aborted) => {
                effects.put(Collection("c"), "k", Bytes::new());
                effects.send_to_session(session, ToSession::Confirmed { attachment: 1, inbound: 1 });
                effects.send_to_session(session, ToSession::Confirmed { attachment: 1, inbound: 2 });
                return;
            }
            EntityEvent::Session(session, _) => {
                effects.send_to_session(session, ToSession::End(StreamCondition::Conflict.into()));
                return;
            }
            // After a reload, the entity uses the same tokens again, from 1.
            EntityEvent::ReattachComplete { .. } => {
                effects.query(1, vec![StoreQuery::Tail]);
                return;
            }
            EntityEvent::Rows(token, _) => {
                effects.reply(RequestId(token), CommandReply::Done);
                return;
            }
            _ => return,
        };
        self.events += 1;
        if script & 1 == 1 {
            effects.put(Collection("c"), "k", Bytes::new());
        }
        for _ in 0..script >> 1 {
            effects.reply(RequestId(self.events), CommandReply::Done);
        }
    }

    fn reconfigure(&mut self, _: &Self::Context) {}

    fn abandon(self, _: &mut Effects) {}

    fn hand_over(self, effects: &mut Effects) -> Vec<EntityEvent> {
        effects.send_to_session(session(9), ToSession::Reattach);
        vec![EntityEvent::Timer(2)]
    }

    fn retire(&mut self, _: Now, _: RetireReason, effects: &mut Effects) {
        effects.put(Collection("c"), "retired", Bytes::new());
    }

    fn is_idle(&self) -> bool {
        true
    }
}

fn shell(outputs: &mut Vec<ShellOutput>) -> Shell<ScriptedEntity> {
    Shell::new(EntityKey::User(BareJid::parse("a@example.org").expect("an address")), Epoch(1), &(), outputs)
}

fn session(serial: u64) -> SessionKey {
    SessionKey { member: ClusterMemberId(1), arbiter: 0, serial }
}

fn session_messages(outputs: &[ShellOutput]) -> Vec<(u64, bool)> {
    let session_messages = |output: &ShellOutput| match output {
        ShellOutput::Send(OutgoingEffect::Session(session, ToSession::Reattach)) => {
            Some((session.serial, true))
        }
        ShellOutput::Send(OutgoingEffect::Session(session, ToSession::End(_))) => {
            Some((session.serial, false))
        }
        _ => None,
    };
    outputs.iter().filter_map(session_messages).collect()
}

fn replied_ids(outputs: &[ShellOutput]) -> Vec<u64> {
    let request_id = |output: &ShellOutput| match output {
        ShellOutput::Send(OutgoingEffect::Reply(request_id, _)) => Some(request_id.0),
        _ => None,
    };
    outputs.iter().filter_map(request_id).collect()
}

#[test]
fn events_wait_until_the_entity_is_loaded() {
    let mut outputs = Vec::new();
    let mut shell = shell(&mut outputs);
    assert_matches!(outputs.as_slice(), [ShellOutput::Load(_)]);
    outputs.clear();
    shell.handle(Now::default(), EntityEvent::Timer(2), &mut outputs);
    shell.handle(Now::default(), EntityEvent::Timer(2), &mut outputs);
    assert!(outputs.is_empty() && !shell.may_stop());
    shell.on_loaded(Now::default(), vec![], &mut outputs);
    assert_eq!(replied_ids(&outputs), [1, 2]);
    assert!(shell.may_stop());
}

#[test]
fn later_sends_wait_behind_earlier_ones() {
    let mut outputs = Vec::new();
    let mut shell = shell(&mut outputs);
    shell.on_loaded(Now::default(), vec![], &mut outputs);
    for script in [3, 2, 3] {
        shell.handle(Now::default(), EntityEvent::Timer(script), &mut outputs);
    }
    assert_eq!(replied_ids(&outputs), [] as [u64; 0]);
    assert!(!shell.may_stop());
    shell.on_committed(1, &mut outputs);
    // The second event wrote nothing. Its reply only waited for the first.
    assert_eq!(replied_ids(&outputs), [1, 2]);
    shell.on_committed(2, &mut outputs);
    assert_eq!(replied_ids(&outputs), [1, 2, 3]);
}

#[test]
fn sessions_reattach_when_their_entity_is_lost() {
    let mut outputs = Vec::new();
    let mut lost = shell(&mut outputs);
    lost.on_loaded(Now::default(), vec![], &mut outputs);
    lost.handle(Now::default(), EntityEvent::Session(session(1), FromSession::Aborted), &mut outputs);
    lost.handle(Now::default(), EntityEvent::Session(session(2), FromSession::Aborted), &mut outputs);
    lost.handle(
        Now::default(),
        EntityEvent::Session(session(2), FromSession::AckRequest { attachment: 1 }),
        &mut outputs,
    );
    lost.handle(Now::default(), EntityEvent::Timer(2), &mut outputs);
    outputs.clear();
    lost.reload(&(), &mut outputs);
    // Each session is asked once to attach again. The session that was to end does end.
    assert_eq!(session_messages(&outputs), [(2, false), (1, true), (9, true)]);
    assert_matches!(
        outputs.iter().find(|o| matches!(o, ShellOutput::Send(OutgoingEffect::Reply(..)))),
        Some(ShellOutput::Send(OutgoingEffect::Reply(_, CommandReply::Failed)))
    );
    outputs.clear();
    lost.on_loaded(Now::default(), vec![], &mut outputs);
    assert_eq!(replied_ids(&outputs), [1], "what the lost one left is handled first");
}

#[test]
fn reloaded_entity_ignores_query_results_of_its_predecessor() {
    let mut outputs = Vec::new();
    let mut shell = shell(&mut outputs);
    let mut query_numbers = Vec::new();
    for _ in 0..2 {
        shell.reload(&(), &mut outputs);
        shell.on_loaded(Now::default(), vec![], &mut outputs);
        outputs.clear();
        shell.handle(
            Now::default(),
            EntityEvent::ReattachComplete { has_missed_members: false },
            &mut outputs,
        );
        assert!(!shell.is_drained());
        query_numbers.extend(outputs.iter().filter_map(|output| match output {
            ShellOutput::Send(OutgoingEffect::Query(number, _)) => Some(*number),
            _ => None,
        }));
    }
    outputs.clear();
    for (number, expected) in query_numbers.into_iter().zip([&[][..], &[1]]) {
        shell.handle(Now::default(), EntityEvent::Rows(number, vec![]), &mut outputs);
        assert_eq!(replied_ids(&outputs), expected);
        assert_eq!(shell.is_drained(), !expected.is_empty());
    }
}

/// The events that waited for the entity may cause writes that must happen before another member takes it.
#[test]
fn entity_retires_after_it_is_loaded() {
    let retires = |write: &StoreWrite| matches!(write, StoreWrite::Put { key, .. } if &**key == "retired");
    let is_retired =
        |output: &ShellOutput| matches!(output, ShellOutput::Write(set) if set.writes.iter().any(retires));
    let retired = |outputs: &[ShellOutput]| outputs.iter().map(is_retired).collect::<Vec<_>>();
    let mut outputs = Vec::new();
    let mut shell = shell(&mut outputs);
    shell.handle(Now::default(), EntityEvent::Timer(2), &mut outputs);
    outputs.clear();
    shell.retire(Now::default(), RetireReason::Move, &mut outputs);
    assert!(outputs.is_empty());
    shell.on_loaded(Now::default(), vec![], &mut outputs);
    assert_eq!(retired(&outputs), [false, true], "after what waited");
    outputs.clear();
    shell.handle(Now::default(), EntityEvent::Timer(0), &mut outputs);
    assert_eq!(retired(&outputs), [true], "what comes then is settled too");
    shell.reload(&(), &mut outputs);
    outputs.clear();
    shell.on_loaded(Now::default(), vec![], &mut outputs);
    assert_eq!(retired(&outputs), [false, true], "so does the one in its place");
}

#[test]
fn abandoned_entity_ends_its_sessions() {
    let mut outputs = Vec::new();
    let mut shell = shell(&mut outputs);
    shell.handle(Now::default(), EntityEvent::Session(session(1), FromSession::Aborted), &mut outputs);
    outputs.clear();
    shell.abandon(&mut outputs);
    assert_eq!(session_messages(&outputs), [(1, false)]);
}

proptest! {
    /// For any order of events and commits, sends leave in order, and none leaves before the writes that it depends
    /// on.
    #[test]
    fn effects_never_leave_before_their_writes(steps in prop::collection::vec((0_u64..8, any::<bool>()), 1..60)) {
        let mut outputs = Vec::new();
        let mut shell = shell(&mut outputs);
        shell.on_loaded(Now::default(), vec![], &mut outputs);
        let mut event = 0;
        let mut issued = 0;
        let mut durable = 0;
        // For each event: the write that its sends wait for, and the number of sends.
        let mut depends = Vec::new();
        for (script, is_commit) in steps {
            let before = outputs.len();
            if is_commit && durable < issued {
                durable += 1;
                shell.on_committed(durable, &mut outputs);
            } else {
                event += 1;
                issued += script & 1;
                depends.push((issued, script >> 1));
                shell.handle(Now::default(), EntityEvent::Timer(script), &mut outputs);
            }
            for request_id in replied_ids(&outputs[before..]) {
                prop_assert!(depends[request_id as usize - 1].0 <= durable, "event {request_id} left too early");
            }
        }
        shell.on_committed(issued, &mut outputs);
        let sent = replied_ids(&outputs);
        prop_assert!(sent.is_sorted());
        prop_assert_eq!(sent.len() as u64, depends.iter().map(|(_, sends)| sends).sum::<u64>());
        prop_assert_eq!(shell.issued(), issued);
        prop_assert_eq!(event as usize, depends.len());
        prop_assert!(shell.may_stop());
    }
}
