//! Computes which member is nearest to a slot, by weighted rendezvous hashing (Thaler and Ravishankar 1998;
//! Schindelhauer and Schomaker 2005). Each member has a distance to each slot, and usually the nearest one gets it.
//! A member that joins takes slots from all others in proportion, and one that leaves gives slots to all in
//! proportion. The distance depends on the member's name, not its id, so a member that comes back gets the same
//! slots. All members must compute the same result, so only whole numbers are used.

use stentor_engine::{ClusterMemberId, ClusterMemberInfo, Slot};

/// Fraction bits of the logarithm.
const FRACTION_BITS: u32 = 24;
/// Further bits of a distance, which make up for the division by the weight.
const WEIGHT_BITS: u32 = 16;

/// The member that is nearest to the slot. `None` if no member has a weight above zero.
pub(super) fn nearest(
    members: &[(ClusterMemberId, &ClusterMemberInfo)],
    slot: Slot,
) -> Option<ClusterMemberId> {
    nearest_beyond(members, slot, None).map(|(_, id)| id)
}

/// The nearest member that is farther from the slot than `beyond`, with its distance. Of two members with the same
/// distance, the one with the lower id is nearer.
pub(super) fn nearest_beyond(
    members: &[(ClusterMemberId, &ClusterMemberInfo)],
    slot: Slot,
    beyond: Option<(u64, ClusterMemberId)>,
) -> Option<(u64, ClusterMemberId)> {
    let mut nearest: Option<(u64, ClusterMemberId)> = None;
    for (id, info) in members.iter().filter(|(_, info)| info.weight > 0) {
        let hash = number(&info.name, u64::from(slot.number()));
        let weight = u64::from(info.weight);
        // -log2(u) is at least 1 - u. That saves the logarithm for most members.
        let least = (!hash >> (64 - FRACTION_BITS)) << WEIGHT_BITS;
        if nearest.is_some_and(|(distance, _)| least >= (distance + 1) * weight) {
            continue;
        }
        // An exponential distribution whose rate is the weight: -ln(u) / weight, up to a constant factor.
        let found = Some(((minus_log2(hash) << WEIGHT_BITS) / weight, *id));
        if found > beyond && (nearest.is_none() || found < nearest) {
            nearest = found;
        }
    }
    nearest
}

/// FNV-1a over a name and a number, then the finalizer of MurmurHash3, because FNV mixes its last bytes poorly.
pub(super) fn number(name: &str, number: u64) -> u64 {
    let mut hash = 0xcbf2_9ce4_8422_2325_u64;
    for byte in name.bytes().chain(number.to_be_bytes()) {
        hash = (hash ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3);
    }
    hash = (hash ^ (hash >> 33)).wrapping_mul(0xff51_afd7_ed55_8ccd);
    hash = (hash ^ (hash >> 33)).wrapping_mul(0xc4ce_b9fe_1a85_ec53);
    hash ^ (hash >> 33)
}

/// `-log2(hash / 2^64)` with [`FRACTION_BITS`] fraction bits, computed bit by bit by squaring.
fn minus_log2(hash: u64) -> u64 {
    let hash = hash.max(1);
    let zeros = hash.leading_zeros();
    // In [1, 2), with 63 fraction bits.
    let mut mantissa = hash << zeros;
    let mut fraction = 0_u64;
    for _ in 0..FRACTION_BITS {
        let square = u128::from(mantissa) * u128::from(mantissa);
        let is_two_or_more = square >> 127 == 1;
        fraction = fraction << 1 | u64::from(is_two_or_more);
        mantissa = (square >> if is_two_or_more { 64 } else { 63 }) as u64;
    }
    let log2 = u64::from(63 - zeros) << FRACTION_BITS | fraction;
    (64 << FRACTION_BITS) - log2
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use core::net::{IpAddr, Ipv4Addr, SocketAddr};

    pub(crate) fn info(name: &str, weight: u16) -> ClusterMemberInfo {
        let address = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 1);
        ClusterMemberInfo {
            name: name.into(),
            link: address,
            gossip: address,
            weight,
            wire_versions: (1, 1),
            settings_digest: 0,
            levels: Default::default(),
        }
    }

    /// The owner of each slot, as an index into the list of members.
    fn owners(infos: &[ClusterMemberInfo]) -> Vec<usize> {
        let members: Vec<_> =
            infos.iter().enumerate().map(|(at, info)| (ClusterMemberId(at as u64), info)).collect();
        Slot::all().map(|slot| nearest(&members, slot).expect("somebody").0 as usize).collect()
    }

    #[test]
    fn slots_are_shared_by_weight() {
        for weights in
            [&[1, 1, 1][..], &[7, 7, 7, 7, 7, 7, 7, 7], &[1, 2, 1], &[100, 300], &[60_000, 60_000], &[0, 1]]
        {
            let infos: Vec<_> =
                weights.iter().enumerate().map(|(at, weight)| info(&format!("m{at}"), *weight)).collect();
            let owners = owners(&infos);
            let total: u64 = weights.iter().map(|weight| u64::from(*weight)).sum();
            for (at, weight) in weights.iter().enumerate() {
                let has = owners.iter().filter(|owner| **owner == at).count() as u64;
                let due = u64::from(Slot::COUNT) * u64::from(*weight) / total;
                assert!(
                    has.abs_diff(due) * 5 <= due,
                    "{at} of {weights:?} has {has}, and {due} is its share"
                );
            }
        }
    }

    #[test]
    fn joining_member_moves_no_slots_between_others() {
        let three = [info("a", 2), info("b", 1), info("c", 3)];
        let four = [info("a", 2), info("b", 1), info("c", 3), info("d", 1)];
        for (before, after) in owners(&three).into_iter().zip(owners(&four)) {
            assert!(after == before || after == 3, "{before} to {after}");
        }
        // The ids do not matter.
        let turned = [info("c", 3), info("a", 2), info("b", 1)];
        for (before, after) in owners(&three).into_iter().zip(owners(&turned)) {
            assert_eq!(three[before].name, turned[after].name);
        }
    }

    #[test]
    fn computed_owners_never_change() {
        assert_eq!(minus_log2(1 << 63), 1 << FRACTION_BITS);
        assert_eq!(minus_log2(3 << 62), (64 << 24) - ((63 << 24) + 9_814_042), "log2 1.5 = 0.5849625");
        let found = owners(&[info("juliet", 1), info("romeo", 1), info("nurse", 2)]);
        let sum = found
            .iter()
            .enumerate()
            .fold(0_u64, |sum, (at, owner)| sum.wrapping_mul(31) ^ (at ^ owner) as u64);
        assert_eq!(sum, 3_862_751_581_270_449_323, "slots belong to others than they did");
    }
}
