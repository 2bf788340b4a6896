//! Any operations on a link, in any order.

use super::pair::LinkPair;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use stentor_cluster::limits::{CREDIT_BYTES, CREDIT_EVENTS};
use stentor_cluster::wire::FrameClass;

#[derive(Clone, Debug)]
enum LinkOperation {
    Send(usize, FrameClass, usize, usize),
    Read(usize, usize),
    Take(usize),
    ReleaseCredit(usize),
    Drive,
    Cut,
    Open(bool),
    Wait(u64),
}

fn step() -> impl Strategy<Value = LinkOperation> {
    let class = prop_oneof![3 => Just(FrameClass::Event), 1 => Just(FrameClass::Response), 1 => Just(FrameClass::Ordered)];
    let bytes = prop_oneof![4 => 0_usize..300, 1 => Just(CREDIT_BYTES as usize / 12)];
    let end = || 0_usize..2;
    prop_oneof![
        6 => (end(), class, bytes, 1_usize..30).prop_map(|(end, class, bytes, times)| {
            LinkOperation::Send(end, class, bytes, times)
        }),
        6 => (end(), prop_oneof![1_usize..40, Just(usize::MAX)]).prop_map(|(end, bytes)| LinkOperation::Read(end, bytes)),
        4 => end().prop_map(LinkOperation::Take),
        2 => end().prop_map(LinkOperation::ReleaseCredit),
        8 => Just(LinkOperation::Drive),
        1 => Just(LinkOperation::Cut),
        1 => any::<bool>().prop_map(LinkOperation::Open),
        3 => prop_oneof![0_u64..30, 1_000_u64..8_000].prop_map(LinkOperation::Wait),
    ]
}

fn execute(pair: &mut LinkPair, link_operation: &LinkOperation) {
    match *link_operation {
        LinkOperation::Send(end, class, bytes, times) => {
            for _ in 0..times {
                let had_room = pair.ends[end].link.has_room();
                let sent = pair.send(end, class, bytes);
                assert_eq!(sent.is_ok(), class != FrameClass::Event || had_room);
            }
        }
        LinkOperation::Read(end, bytes) => pair.read(end, bytes),
        LinkOperation::Take(end) => pair.take(end),
        LinkOperation::ReleaseCredit(end) => pair.release_credit(end),
        LinkOperation::Drive => pair.drive(),
        LinkOperation::Cut => pair.cut(),
        LinkOperation::Open(is_open) => pair.is_open = is_open,
        LinkOperation::Wait(ms) => pair.now += ms,
    }
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 400, failure_persistence: None, rng_seed: RngSeed::Fixed(15), ..ProptestConfig::default()
    })]

    #[test]
    fn exactly_once_in_order_and_never_stuck(steps in vec(step(), 1..150)) {
        let mut pair = LinkPair::new();
        for step in &steps {
            execute(&mut pair, step);
            pair.check();
            for end in &pair.ends {
                // Credit limits the events that were not passed on yet. One event may cross the limit.
                let held = end.held.iter().filter(|weight| **weight != Default::default()).count();
                prop_assert!(held <= CREDIT_EVENTS as usize);
            }
        }
        // Both ends work again. Everything arrives, because no credit was lost.
        pair.is_open = true;
        for index in 0..2 {
            pair.release_credit(index);
        }
        pair.run(20_000);
        prop_assert!(pair.all_arrived());
    }
}
