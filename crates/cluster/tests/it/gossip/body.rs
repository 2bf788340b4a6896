//! Body of a fuzz target for gossip. The bytes are read as a datagram, then as messages sealed by a member, then as an
//! exchanged membership list.

use chacha20::ChaCha20Rng;
use chacha20::rand_core::SeedableRng;
use core::net::{Ipv4Addr, SocketAddr};
use core::time::Duration;
use stentor_cluster::{Gossip, GossipCipher, GossipConfig, GossipKeys, GossipOutput};
use stentor_engine::ClusterMemberId;
use zeroize::Zeroizing;

fn keys() -> GossipKeys {
    GossipKeys::new(&[Zeroizing::new([1; 32])]).expect("one key")
}

fn member() -> Gossip {
    let address = SocketAddr::new(Ipv4Addr::new(10, 0, 0, 1).into(), 5270);
    let config = GossipConfig { member: ClusterMemberId(1), address, cluster: "c".into(), keys: keys() };
    Gossip::new(config, [7; 32], Duration::ZERO)
}

/// A datagram without a valid seal is refused and has no effect. The number of responses to sealed messages and
/// exchanged lists is limited. The member continues in all cases. Returns the number of members that it has learned of.
pub(crate) fn gossip(bytes: &[u8]) -> usize {
    let mut gossip = member();
    let mut out = Vec::new();
    gossip.handle_datagram(Duration::ZERO, bytes, &mut out);
    assert!(out.is_empty() && gossip.rejections().values().sum::<u64>() == 1);

    // Each piece is a plaintext, after one byte with its length.
    let seal = GossipCipher::new("c", keys());
    let mut rng = ChaCha20Rng::from_seed([2; 32]);
    let mut rest = bytes;
    while let Some((length, behind)) = rest.split_first() {
        let (plaintext, behind) = behind.split_at(behind.len().min(usize::from(*length)));
        let datagram = seal.seal(plaintext, &mut rng).expect("short");
        gossip.handle_datagram(Duration::from_millis(1), &datagram, &mut out);
        rest = behind;
    }
    let alive_count = gossip.alive().count();
    gossip.handle_membership(Duration::from_millis(2), ClusterMemberId(2), bytes, &mut out);
    for second in 1..8 {
        gossip.handle_timeout(Duration::from_secs(second), &mut out);
    }
    let sends = out.iter().filter(|output| matches!(output, GossipOutput::Send { .. })).count();
    assert!(sends <= 64 * (bytes.len() + 8), "{sends} datagrams for {} bytes", bytes.len());
    alive_count
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    proptest! {
        #![proptest_config(ProptestConfig { cases: 256, failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn any_bytes_are_handled(bytes in prop::collection::vec(any::<u8>(), 0..400)) {
            super::gossip(&bytes);
        }

        /// Messages that are well-formed up to their payload: sender, incarnation, receiver.
        #[test]
        fn any_message_is_handled(
            parts in prop::collection::vec((0..4_u8, 0..4_u8, any::<[u8; 2]>(), 1..12_u8, prop::collection::vec(0..6_u8, 0..60)), 0..6),
        ) {
            let mut bytes = Vec::new();
            for (index, (from, to, incarnation, kind, tail)) in parts.iter().enumerate() {
                let identity = |member: u8| [&[0, 0, 0, 0, 0, 0, 0, member, 0, 0, 0, 0, 4, 10, 0, 0, member][..], &5270_u16.to_be_bytes()].concat();
                let number = (index as u64 + 1).to_be_bytes();
                let plaintext =
                    [&number[..], &[0; 8], &identity(*from), incarnation, &identity(*to), &[*kind], tail].concat();
                bytes.push(plaintext.len() as u8);
                bytes.extend(plaintext);
            }
            super::gossip(&bytes);
        }
    }
}
