//! Runs the fuzz body over the golden frames, and over many damaged copies of them.

use crate::fuzz::wire;
use crate::golden::frames;
use crate::random::TestRng;
use std::collections::BTreeSet;
use std::panic::catch_unwind;

const INPUTS: u64 = 100_000;

/// Bytes with a meaning: markers of bincode's integers, kinds, counts, XML.
const INTERESTING: &[u8] = &[
    0, 1, 2, 3, 8, 250, 251, 252, 253, 254, 255, 0x41, 0x43, 0x81, 0x82, 0x86, 0xc1, b'u', b'<', b'>', b'\'',
    b'/', b'&', b'@',
];

fn damage(test_rng: &mut TestRng, others: &[Vec<u8>], bytes: &mut Vec<u8>) {
    let at = test_rng.between(0, bytes.len() as u64) as usize;
    match test_rng.between(0, 6) {
        0 => bytes.truncate(at),
        1 => bytes.insert(at, test_rng.pick(INTERESTING).unwrap()),
        2 => bytes.extend(&others[test_rng.between(0, others.len() as u64 - 1) as usize]),
        3 => {
            // Replaces the end of this frame by the end of another.
            let other = &others[test_rng.between(0, others.len() as u64 - 1) as usize];
            bytes.truncate(at);
            bytes.extend(&other[at.min(other.len())..]);
        }
        4 => {
            let part = bytes[at..].to_vec();
            bytes.extend(part);
        }
        _ => {
            if let Some(byte) = bytes.get_mut(at) {
                *byte = test_rng.pick(INTERESTING).unwrap();
            }
        }
    }
}

#[test]
fn golden_frames() {
    for frame in frames() {
        wire(&frame);
    }
}

#[test]
fn seeded_inputs() {
    let frames = frames();
    let mut kinds = BTreeSet::new();
    let mut decoded_count = 0;
    for seed in 0..INPUTS {
        let mut test_rng = TestRng::new(seed);
        let mut bytes = frames[test_rng.between(0, frames.len() as u64 - 1) as usize].clone();
        for _ in 0..test_rng.between(0, 3) {
            damage(&mut test_rng, &frames, &mut bytes);
        }
        match catch_unwind(|| wire(&bytes)) {
            Ok(decoded) => {
                decoded_count += usize::from(!decoded.is_empty());
                kinds.extend(decoded);
            }
            Err(_) => panic!("seed {seed}: {bytes:02x?}"),
        }
    }
    // The inputs are useful only if many of them are decoded, of every kind.
    assert_eq!(kinds.len(), 19, "{kinds:02x?}");
    assert!(decoded_count > 30_000, "{decoded_count}");
}
