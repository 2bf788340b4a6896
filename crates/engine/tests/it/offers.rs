//! Offers, with real shells and lanes.

use bytes::Bytes;
use std::sync::Arc;
use stentor_engine::{
    Ask, Collection, CommitError, Effects, Entity, Epoch, Event, Forward, ForwardName, Key, Lanes, LogId,
    Now, Output, Query, Reply, Rows, Shell, WriteSet,
};
use stentor_xmpp::{BareJid, Stanza};

/// Writes and sends to Romeo at a timer. It answers a forward without a write, as for a repeat.
struct Account(Key);

impl Entity for Account {
    type Context = ();

    fn new(key: Key, _: Epoch, (): &()) -> (Self, Vec<Query>) {
        (Self(key), Vec::new())
    }

    fn loaded(&mut self, _: Now, _: Vec<Rows>, _: &mut Effects) {}

    fn handle(&mut self, _: Now, event: Event, effects: &mut Effects) {
        let Event::Timer(id) = event else { return effects.reply(Ask(0), Reply::Done) };
        effects.put(Collection("c"), "k", Bytes::new());
        let name = ForwardName { sender: self.0.clone(), id: LogId(id) };
        let stanza = Stanza::parse("<message/>").expect("a stanza");
        effects.send(key("romeo"), Event::Forward(Forward { name, previous: None, stanza }));
    }

    fn is_idle(&self) -> bool {
        true
    }
}

fn key(name: &str) -> Key {
    Key::User(BareJid::parse(&format!("{name}@example.org")).expect("an address"))
}

fn shell(name: &str) -> Shell<Account> {
    let mut shell = Shell::new(key(name), Epoch(1), &(), &mut Vec::new());
    shell.loaded(Now::default(), Vec::new(), &mut Vec::new());
    shell
}

/// The write set of a step. Nothing else may leave.
fn written(step: impl FnOnce(&mut Vec<Output>)) -> Option<WriteSet> {
    let mut out = Vec::new();
    step(&mut out);
    match out.as_slice() {
        [] => None,
        [Output::Write(set)] => Some(set.clone()),
        other => panic!("{other:?}"),
    }
}

fn send(shell: &mut Shell<Account>) -> WriteSet {
    written(|out| shell.handle(Now::default(), Event::Timer(1), out)).expect("a set")
}

fn offer(leader: &WriteSet, to: &mut Shell<Account>) -> Option<WriteSet> {
    written(|out| to.offered(Now::default(), Arc::clone(leader.leads().expect("an offer")), out))
}

fn released(shell: &mut Shell<Account>, ticket: u64) -> usize {
    let mut out = Vec::new();
    shell.committed(ticket, &mut out);
    out.len()
}

#[test]
fn forward_is_either_taken_or_sent() {
    let [mut juliet, mut romeo] = ["juliet", "romeo"].map(shell);
    let taken = send(&mut juliet);
    assert_eq!(send(&mut juliet).tie, None, "it could overtake the first");
    assert_eq!(offer(&taken, &mut romeo).map(|set| set.writes), Some(vec![]), "the answer waits");
    assert_eq!([released(&mut juliet, 1), released(&mut juliet, 2), released(&mut romeo, 1)], [0, 1, 1]);
    let late = send(&mut juliet);
    assert_eq!(released(&mut juliet, 3), 1);
    assert_eq!(offer(&late, &mut romeo), None);
}

#[test]
fn reloaded_entity_has_no_part_in_offers() {
    let [mut juliet, mut romeo] = ["juliet", "romeo"].map(shell);
    let leader = send(&mut juliet);
    for shell in [&mut juliet, &mut romeo] {
        shell.reload(&(), &mut Vec::new());
        shell.loaded(Now::default(), Vec::new(), &mut Vec::new());
    }
    assert_eq!((offer(&leader, &mut romeo), send(&mut juliet).tie), (None, None));
}

#[test]
fn follower_waits_for_the_senders_lane() {
    for refused in [vec![], vec![(key("juliet"), CommitError::Conflict)]] {
        let ([mut juliet, mut romeo], mut lanes) = (["juliet", "romeo"].map(shell), Lanes::new(2));
        let leader = send(&mut juliet);
        lanes.push(leader.clone());
        lanes.next_batch(0).expect("a batch");
        lanes.push(offer(&leader, &mut romeo).expect("it is taken"));
        lanes.push(send(&mut romeo));
        assert_eq!((lanes.ready(), lanes.next_batch(1)), (0, None));
        lanes.finished(0, &refused);
        let batch = lanes.next_batch(1).expect("a batch");
        assert_eq!((batch.sets.len(), batch.orphans(|_| false).len()), (2, refused.len()));
    }
}
