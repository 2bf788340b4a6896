//! The rule of the shell, tested with an entity that follows a script.

use bytes::Bytes;
use proptest::prelude::*;
use stentor_engine::{
    Ask, Collection, Effects, Entity, Epoch, Event, FromSession, Key, MemberId, Now, Output, Query, Reply,
    Retirement, Rows, Sent, SessionKey, Shell, ToSession, Write,
};
use stentor_xmpp::{BareJid, StreamCondition};

/// An entity that follows the event's token. Bit 0 says whether it writes. The other bits are the number of sends.
struct Scripted {
    events: u64,
}

impl Entity for Scripted {
    type Context = ();

    fn new(_: Key, _: Epoch, (): &()) -> (Self, Vec<Query>) {
        (Self { events: 0 }, vec![Query::Tail])
    }

    fn loaded(&mut self, _: Now, _: Vec<Rows>, _: &mut Effects) {}

    fn handle(&mut self, _: Now, event: Event, effects: &mut Effects) {
        let script = match event {
            Event::Timer(script) => script,
            Event::Session(session, FromSession::Gone) => {
                effects.put(Collection("c"), "k", Bytes::new());
                effects.session(session, ToSession::Confirmed { attachment: 1, inbound: 1 });
                return effects.session(session, ToSession::Confirmed { attachment: 1, inbound: 2 });
            }
            Event::Session(session, _) => {
                return effects.session(session, ToSession::End(StreamCondition::Conflict.into()));
            }
            // After a reload, the entity uses the same tokens again, from 1.
            Event::Gathered => return effects.query(1, vec![Query::Tail]),
            Event::Rows(token, _) => return effects.reply(Ask(token), Reply::Done),
            _ => return,
        };
        self.events += 1;
        if script & 1 == 1 {
            effects.put(Collection("c"), "k", Bytes::new());
        }
        for _ in 0..script >> 1 {
            effects.reply(Ask(self.events), Reply::Done);
        }
    }

    fn reconfigure(&mut self, _: &Self::Context) {}

    fn abandon(self, _: &mut Effects) {}

    fn hand_over(self, effects: &mut Effects) -> Vec<Event> {
        effects.session(session(9), ToSession::Reattach);
        vec![Event::Timer(2)]
    }

    fn retire(&mut self, _: Now, _: Retirement, effects: &mut Effects) {
        effects.put(Collection("c"), "retired", Bytes::new());
    }

    fn is_idle(&self) -> bool {
        true
    }
}

fn shell(outputs: &mut Vec<Output>) -> Shell<Scripted> {
    Shell::new(Key::User(BareJid::parse("a@example.org").expect("an address")), Epoch(1), &(), outputs)
}

fn session(serial: u64) -> SessionKey {
    SessionKey { member: MemberId(1), arbiter: 0, serial }
}

fn told(outputs: &[Output]) -> Vec<(u64, bool)> {
    let told = |output: &Output| match output {
        Output::Sent(Sent::Session(session, ToSession::Reattach)) => Some((session.serial, true)),
        Output::Sent(Sent::Session(session, ToSession::End(_))) => Some((session.serial, false)),
        _ => None,
    };
    outputs.iter().filter_map(told).collect()
}

fn asks(outputs: &[Output]) -> Vec<u64> {
    let ask = |output: &Output| match output {
        Output::Sent(Sent::Reply(ask, _)) => Some(ask.0),
        _ => None,
    };
    outputs.iter().filter_map(ask).collect()
}

#[test]
fn events_wait_until_the_entity_is_loaded() {
    let mut outputs = Vec::new();
    let mut shell = shell(&mut outputs);
    assert!(matches!(outputs.as_slice(), [Output::Load(_)]));
    outputs.clear();
    shell.handle(Now::default(), Event::Timer(2), &mut outputs);
    shell.handle(Now::default(), Event::Timer(2), &mut outputs);
    assert!(outputs.is_empty() && !shell.may_stop());
    shell.loaded(Now::default(), vec![], &mut outputs);
    assert_eq!(asks(&outputs), [1, 2]);
    assert!(shell.may_stop());
}

#[test]
fn later_sends_wait_behind_earlier_ones() {
    let mut outputs = Vec::new();
    let mut shell = shell(&mut outputs);
    shell.loaded(Now::default(), vec![], &mut outputs);
    for script in [3, 2, 3] {
        shell.handle(Now::default(), Event::Timer(script), &mut outputs);
    }
    assert_eq!(asks(&outputs), [] as [u64; 0]);
    assert!(!shell.may_stop());
    shell.committed(1, &mut outputs);
    // The second event wrote nothing. Its answer only waited for the first.
    assert_eq!(asks(&outputs), [1, 2]);
    shell.committed(2, &mut outputs);
    assert_eq!(asks(&outputs), [1, 2, 3]);
}

#[test]
fn sessions_reattach_when_their_entity_is_lost() {
    let mut outputs = Vec::new();
    let mut lost = shell(&mut outputs);
    lost.loaded(Now::default(), vec![], &mut outputs);
    lost.handle(Now::default(), Event::Session(session(1), FromSession::Gone), &mut outputs);
    lost.handle(Now::default(), Event::Session(session(2), FromSession::Gone), &mut outputs);
    lost.handle(
        Now::default(),
        Event::Session(session(2), FromSession::Request { attachment: 1 }),
        &mut outputs,
    );
    lost.handle(Now::default(), Event::Timer(2), &mut outputs);
    outputs.clear();
    lost.reload(&(), &mut outputs);
    // Each session is asked once to attach again. The session that was to end does end.
    assert_eq!(told(&outputs), [(2, false), (1, true), (9, true)]);
    assert!(matches!(
        outputs.iter().find(|o| matches!(o, Output::Sent(Sent::Reply(..)))),
        Some(Output::Sent(Sent::Reply(_, Reply::Failed)))
    ));
    outputs.clear();
    lost.loaded(Now::default(), vec![], &mut outputs);
    assert_eq!(asks(&outputs), [1], "what the lost one left is handled first");
}

#[test]
fn reloaded_entity_ignores_answers_for_the_lost_one() {
    let mut outputs = Vec::new();
    let mut shell = shell(&mut outputs);
    let mut asked = Vec::new();
    for _ in 0..2 {
        shell.reload(&(), &mut outputs);
        shell.loaded(Now::default(), vec![], &mut outputs);
        outputs.clear();
        shell.handle(Now::default(), Event::Gathered, &mut outputs);
        assert!(!shell.is_quiet());
        asked.extend(outputs.iter().filter_map(|output| match output {
            Output::Sent(Sent::Query(number, _)) => Some(*number),
            _ => None,
        }));
    }
    outputs.clear();
    for (number, expected) in asked.into_iter().zip([&[][..], &[1]]) {
        shell.handle(Now::default(), Event::Rows(number, vec![]), &mut outputs);
        assert_eq!(asks(&outputs), expected);
        assert_eq!(shell.is_quiet(), !expected.is_empty());
    }
}

/// The events that waited for the entity may cause writes that must happen before another member takes it.
#[test]
fn entity_retires_after_it_is_loaded() {
    let retires = |write: &Write| matches!(write, Write::Put { key, .. } if &**key == "retired");
    let is_retired = |output: &Output| matches!(output, Output::Write(set) if set.writes.iter().any(retires));
    let retired = |outputs: &[Output]| outputs.iter().map(is_retired).collect::<Vec<_>>();
    let mut outputs = Vec::new();
    let mut shell = shell(&mut outputs);
    shell.handle(Now::default(), Event::Timer(2), &mut outputs);
    outputs.clear();
    shell.retire(Now::default(), Retirement::Move, &mut outputs);
    assert!(outputs.is_empty());
    shell.loaded(Now::default(), vec![], &mut outputs);
    assert_eq!(retired(&outputs), [false, true], "after what waited");
    outputs.clear();
    shell.handle(Now::default(), Event::Timer(0), &mut outputs);
    assert_eq!(retired(&outputs), [true], "what comes then is settled too");
    shell.reload(&(), &mut outputs);
    outputs.clear();
    shell.loaded(Now::default(), vec![], &mut outputs);
    assert_eq!(retired(&outputs), [false, true], "so does the one in its place");
}

#[test]
fn abandoned_entity_ends_its_sessions() {
    let mut outputs = Vec::new();
    let mut shell = shell(&mut outputs);
    shell.handle(Now::default(), Event::Session(session(1), FromSession::Gone), &mut outputs);
    outputs.clear();
    shell.abandon(&mut outputs);
    assert_eq!(told(&outputs), [(1, false)]);
}

proptest! {
    /// For any order of events and commits, sends leave in order, and none leaves before the writes that it depends
    /// on.
    #[test]
    fn effects_never_leave_before_their_writes(steps in prop::collection::vec((0_u64..8, any::<bool>()), 1..60)) {
        let mut outputs = Vec::new();
        let mut shell = shell(&mut outputs);
        shell.loaded(Now::default(), vec![], &mut outputs);
        let (mut event, mut issued, mut durable) = (0, 0, 0);
        // For each event: the write that its sends wait for, and the number of sends.
        let mut depends = Vec::new();
        for (script, is_commit) in steps {
            let before = outputs.len();
            if is_commit && durable < issued {
                durable += 1;
                shell.committed(durable, &mut outputs);
            } else {
                event += 1;
                issued += script & 1;
                depends.push((issued, script >> 1));
                shell.handle(Now::default(), Event::Timer(script), &mut outputs);
            }
            for ask in asks(&outputs[before..]) {
                prop_assert!(depends[ask as usize - 1].0 <= durable, "event {ask} left too early");
            }
        }
        shell.committed(issued, &mut outputs);
        let sent = asks(&outputs);
        prop_assert!(sent.is_sorted());
        prop_assert_eq!(sent.len() as u64, depends.iter().map(|(_, sends)| sends).sum::<u64>());
        prop_assert_eq!(shell.issued(), issued);
        prop_assert_eq!(event as usize, depends.len());
        prop_assert!(shell.may_stop());
    }
}
