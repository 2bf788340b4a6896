//! Offers, with real shells and lanes.

use bytes::Bytes;
use std::sync::Arc;
use stentor_engine::{
    Collection, CommandReply, CommitError, Effects, Entity, EntityEvent, EntityKey, Epoch, ForwardedStanza,
    LaneScheduler, LogId, Now, OutboxEntryId, QueryResult, RequestId, Shell, ShellOutput, StoreQuery,
    WriteSet,
};
use stentor_xmpp::{BareJid, Stanza};

/// Writes and sends to Romeo on a timer. It responds to a forward without a write, as for a duplicate.
struct ForwardingEntity(EntityKey);

impl Entity for ForwardingEntity {
    type Context = ();

    fn new(key: EntityKey, _: Epoch, (): &()) -> (Self, Vec<StoreQuery>) {
        (Self(key), Vec::new())
    }

    fn on_loaded(&mut self, _: Now, _: Vec<QueryResult>, _: &mut Effects) {}

    fn handle(&mut self, _: Now, event: EntityEvent, effects: &mut Effects) {
        let EntityEvent::Timer(id) = event else {
            effects.reply(RequestId(0), CommandReply::Done);
            return;
        };
        effects.put(Collection("c"), "k", Bytes::new());
        let name = OutboxEntryId { sender: self.0.clone(), id: LogId(id) };
        let stanza = Stanza::parse("<message/>").expect("a stanza");
        effects.send(key("romeo"), EntityEvent::Forward(ForwardedStanza { name, previous: None, stanza }));
    }

    fn is_idle(&self) -> bool {
        true
    }
}

fn key(name: &str) -> EntityKey {
    EntityKey::User(BareJid::parse(&format!("{name}@example.org")).expect("an address"))
}

fn shell(name: &str) -> Shell<ForwardingEntity> {
    let mut shell = Shell::new(key(name), Epoch(1), &(), &mut Vec::new());
    shell.on_loaded(Now::default(), Vec::new(), &mut Vec::new());
    shell
}

/// The write set of a step. Panics if the step has any other output.
fn written(step: impl FnOnce(&mut Vec<ShellOutput>)) -> Option<WriteSet> {
    let mut out = Vec::new();
    step(&mut out);
    match out.as_slice() {
        [] => None,
        [ShellOutput::Write(set)] => Some(set.clone()),
        other => panic!("{other:?}"),
    }
}

fn send(shell: &mut Shell<ForwardingEntity>) -> WriteSet {
    written(|out| shell.handle(Now::default(), EntityEvent::Timer(1), out)).expect("a set")
}

fn offer(leader: &WriteSet, to: &mut Shell<ForwardingEntity>) -> Option<WriteSet> {
    written(|out| to.on_offer(Now::default(), Arc::clone(leader.offer_made().expect("an offer")), out))
}

fn released(shell: &mut Shell<ForwardingEntity>, ticket: u64) -> usize {
    let mut out = Vec::new();
    shell.on_committed(ticket, &mut out);
    out.len()
}

#[test]
fn forward_is_either_taken_or_sent() {
    let [mut juliet, mut romeo] = ["juliet", "romeo"].map(shell);
    let taken = send(&mut juliet);
    assert_eq!(send(&mut juliet).offer_role, None, "it could overtake the first");
    assert_eq!(offer(&taken, &mut romeo).map(|set| set.writes), Some(vec![]), "the answer waits");
    assert_eq!([released(&mut juliet, 1), released(&mut juliet, 2), released(&mut romeo, 1)], [0, 1, 1]);
    let late = send(&mut juliet);
    assert_eq!(released(&mut juliet, 3), 1);
    assert_eq!(offer(&late, &mut romeo), None);
}

#[test]
fn node_shares_its_commit_with_a_subscriber() {
    let mut node = Shell::new(EntityKey::Node(key("news").jid().clone()), Epoch(1), &(), &mut Vec::new());
    node.on_loaded(Now::default(), Vec::new(), &mut Vec::new());
    let leader = send(&mut node);
    assert!(offer(&leader, &mut shell("romeo")).is_some_and(|set| set.offer_taken().is_some()));
}

#[test]
fn reloaded_entity_neither_makes_nor_takes_offers() {
    let [mut juliet, mut romeo] = ["juliet", "romeo"].map(shell);
    let leader = send(&mut juliet);
    for shell in [&mut juliet, &mut romeo] {
        shell.reload(&(), &mut Vec::new());
        shell.on_loaded(Now::default(), Vec::new(), &mut Vec::new());
    }
    assert_eq!((offer(&leader, &mut romeo), send(&mut juliet).offer_role), (None, None));
}

#[test]
fn follower_waits_for_the_senders_lane() {
    for refused in [vec![], vec![(key("juliet"), CommitError::Conflict)]] {
        let [mut juliet, mut romeo] = ["juliet", "romeo"].map(shell);
        let mut lane_scheduler = LaneScheduler::new(2);
        let leader = send(&mut juliet);
        lane_scheduler.push(leader.clone());
        lane_scheduler.next_batch(0).expect("a batch");
        lane_scheduler.push(offer(&leader, &mut romeo).expect("it is taken"));
        lane_scheduler.push(send(&mut romeo));
        assert_eq!((lane_scheduler.ready(), lane_scheduler.next_batch(1)), (0, None));
        lane_scheduler.finish_batch(0, &refused);
        let batch = lane_scheduler.next_batch(1).expect("a batch");
        assert_eq!((batch.sets.len(), batch.orphans(|_| false).len()), (2, refused.len()));
    }
}
