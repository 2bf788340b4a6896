//! Runs the fuzz body over many datagrams that are sealed correctly, so that the code behind the seal is reached.

use super::body::gossip;
use crate::random::TestRng;
use std::panic::catch_unwind;

const INPUTS: u64 = 100_000;

/// A member's identity as foca writes it: version, member, address family, address, port.
fn identity(member: u8) -> Vec<u8> {
    let mut identity = vec![0, 0, 0, 0, 0, 0, 0, member, 0, 0, 0, 0, 4, 10, 0, 0, member];
    identity.extend(5270_u16.to_be_bytes());
    identity
}

fn plaintext(test_rng: &mut TestRng, number: u64) -> Vec<u8> {
    let mut bytes = number.to_be_bytes().to_vec();
    bytes.extend(test_rng.between(0, 2).to_be_bytes());
    bytes.extend(identity(test_rng.between(0, 4) as u8));
    bytes.extend([0, test_rng.between(0, 2) as u8]);
    bytes.extend(identity(if test_rng.chance(75) { 1 } else { test_rng.between(0, 4) as u8 }));
    bytes.push(test_rng.between(0, 12) as u8);
    for _ in 0..test_rng.between(0, 2) {
        match test_rng.between(0, 2) {
            0 => bytes.extend(identity(test_rng.between(0, 4) as u8)),
            1 => bytes.extend([0, test_rng.between(0, 3) as u8]),
            _ => bytes.push(test_rng.between(0, 255) as u8),
        }
    }
    if test_rng.chance(20) {
        bytes.truncate(test_rng.between(0, bytes.len() as u64) as usize);
    }
    bytes
}

#[test]
fn seeded_inputs() {
    let mut alive_count = 0;
    for seed in 0..INPUTS {
        let mut test_rng = TestRng::new(seed);
        let mut bytes = Vec::new();
        for number in 1..=test_rng.between(0, 3) {
            let plaintext = plaintext(&mut test_rng, number);
            bytes.push(plaintext.len() as u8);
            bytes.extend(plaintext);
        }
        if test_rng.chance(10) {
            bytes.insert(0, test_rng.between(0, 255) as u8);
        }
        match catch_unwind(|| gossip(&bytes)) {
            Ok(members) => alive_count += usize::from(members > 0),
            Err(_) => panic!("seed {seed}: {bytes:02x?}"),
        }
    }
    // The inputs are useful only if many of them are understood.
    assert!(alive_count > 10_000, "{alive_count}");
}
