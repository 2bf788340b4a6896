//! Runs the fuzz body over many inputs made of valid and invalid frames.

use super::fuzz::link;
use crate::random::TestRng;
use std::collections::BTreeSet;
use std::panic::catch_unwind;

const INPUTS: u64 = 100_000;

fn frame(test_rng: &mut TestRng, bytes: &mut Vec<u8>) {
    let kind = test_rng.pick(&[1, 2, 3, 3, 3, 3, 3, 4, 0x41, 0x46, 0x81, 0x83, 0x88, 0x88, 0xc1, 0xc3, 0xff]);
    let kind = kind.unwrap();
    let mut body = Vec::new();
    for _ in 0..if kind == 3 { 5 } else { test_rng.between(0, 8) } {
        // A variable-length integer of bincode: small, of two bytes, or the largest.
        match test_rng.between(0, 9) {
            0 => body.extend([251, 0, 16]),
            1 => body.extend([253, 255, 255, 255, 255, 255, 255, 255, 255]),
            _ => body.push(test_rng.between(0, 4) as u8),
        }
    }
    if kind == 3 && test_rng.chance(60) {
        // A frame that grants credit. It may also acknowledge what was sent.
        let events = test_rng.between(0, 1) as u8;
        let responses = test_rng.between(0, 1) as u8;
        body = [&[1, events, responses][..], &[251, 0, 16], &[251, 0, 16]].concat();
    }
    let length = body.len() as u32 + 2;
    let length = if test_rng.chance(2) { test_rng.between(0, 40) as u32 } else { length };
    bytes.extend(length.to_be_bytes());
    bytes.push(if test_rng.chance(2) { 1 } else { 2 });
    bytes.push(kind);
    bytes.extend(body);
}

#[test]
fn seeded_inputs() {
    let mut kinds = BTreeSet::new();
    let mut up = 0;
    let mut acknowledged = 0;
    for seed in 0..INPUTS {
        let mut test_rng = TestRng::new(seed);
        let mut bytes = vec![test_rng.between(0, 3) as u8, test_rng.between(0, 255) as u8];
        if test_rng.chance(30) {
            // The greeting of member 1 or 2, sometimes of another cluster. The fuzz body then sends no greeting of
            // its own.
            bytes[0] |= 2;
            let (from, to) = if bytes[0] & 1 == 0 { (2, 1) } else { (1, 2) };
            let cluster = if test_rng.chance(90) { 7 } else { 8 };
            bytes.extend([0, 0, 0, 11, 2, 1, 2, 2, cluster, from, to, 1, b'p', 0, 0]);
        }
        for _ in 0..test_rng.between(0, 8) {
            frame(&mut test_rng, &mut bytes);
        }
        if test_rng.chance(20) {
            bytes.truncate(test_rng.between(2, bytes.len() as u64) as usize);
        }
        match catch_unwind(|| link(&bytes)) {
            Ok(seen) => {
                up += usize::from(seen.is_up);
                acknowledged += usize::from(seen.acknowledged > 0);
                kinds.extend(seen.kinds);
            }
            Err(_) => panic!("seed {seed}: {bytes:02x?}"),
        }
    }
    // The inputs are useful only if many of them leave the link up, and some exchange events.
    assert!(up > 10_000 && acknowledged > 500 && kinds.len() == 8, "{up}, {acknowledged}, {kinds:02x?}");
}
