//! Gossip in a simulated network with virtual time, with 3, 10 and 100 members, and with every kind of network fault.

mod body;
mod network;
mod seeded;

use core::time::Duration;
use network::{GossipNetwork, NetworkFaults, address, keys};
use stentor_cluster::limits::GOSSIP_PROBE_INTERVAL;
use stentor_cluster::{GossipError, GossipEvent};
use stentor_engine::ClusterMemberId;

const SIZES: [u64; 3] = [3, 10, 100];

fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

fn refused(network: &GossipNetwork, reason: GossipError) -> u64 {
    network.nodes.values().filter_map(|node| node.gossip.rejections().get(&reason)).sum()
}

#[test]
fn mass_join_completes_and_then_stays_quiet() {
    for size in SIZES {
        let mut network = GossipNetwork::with_members(size, size);
        let joined = network.run_until(seconds(20), GossipNetwork::has_converged);
        network.clear_events();
        network.bytes = 0;
        network.run(seconds(30));
        assert_eq!(network.events().collect::<Vec<_>>(), [], "{size} members, after {joined:?}");
        let rate = network.bytes as u64 / 30 / size;
        assert!(rate < 1_500, "{size} members: {rate} bytes a second and member");
        assert_eq!(refused(&network, GossipError::Replayed), 0);
    }
}

#[test]
fn every_member_reports_a_crash() {
    for size in SIZES {
        let mut network = GossipNetwork::with_members(size, size);
        network.run_until(seconds(20), GossipNetwork::has_converged);
        network.clear_events();
        network.kill(2);
        // One round of probes reaches every member once, but chance decides which member probes first.
        network.run_until(seconds(10), GossipNetwork::has_converged);
        let reports =
            |event: GossipEvent| network.events().filter(|(_, reported)| *reported == event).count() as u64;
        assert_eq!(reports(GossipEvent::Down(ClusterMemberId(2))), size - 1, "{size} members");
        let others = network.events().filter(
            |(_, event)| matches!(event, GossipEvent::Down(id) | GossipEvent::Suspected(id) if id.0 != 2),
        );
        assert_eq!(others.count(), 0, "{size} members");
    }
}

#[test]
fn members_agree_despite_network_faults() {
    for size in SIZES {
        for seed in 0..if size == 100 { 1 } else { 10 } {
            let mut network = GossipNetwork::new(seed);
            network.faults =
                NetworkFaults { lost: 10, duplicated: 10, delayed: 20, corrupted: 5, replayed: 5 };
            for member in 1..=size {
                network.add_member(member);
            }
            for member in 1..=size {
                network.start(member, "c1");
            }
            network.run_until(seconds(30), GossipNetwork::has_converged);
            network.kill(1);
            network.run(seconds(20));
            network.faults = NetworkFaults::default();
            network.run_until(seconds(10), GossipNetwork::has_converged);
            for reason in [GossipError::Replayed, GossipError::Forged] {
                assert!(refused(&network, reason) > 0, "{size} members, seed {seed}: {reason:?}");
            }
            assert_eq!(refused(&network, GossipError::Malformed), 0, "what was spoilt is not opened");
        }
    }
}

#[test]
fn living_member_declared_down_returns() {
    for size in SIZES {
        let mut network = GossipNetwork::with_members(size, size);
        network.run_until(seconds(20), GossipNetwork::has_converged);
        network.cut_off.insert(ClusterMemberId(1));
        network.run_until(seconds(10), GossipNetwork::has_converged);
        network.run(GOSSIP_PROBE_INTERVAL * 20);
        let alive = network.nodes[&ClusterMemberId(1)].gossip.alive().count();
        assert!(size > 10 || alive == 0, "all others are down to it, which takes a probe of each: {alive}");
        network.cut_off.clear();
        network.run_until(seconds(20), GossipNetwork::has_converged);
    }
}

#[test]
fn members_cut_off_for_a_minute_return() {
    // Two members are cut off, so neither knows a member that is alive. foca alone would then stay silent for ever.
    let mut network = GossipNetwork::with_members(5, 5);
    network.run_until(seconds(20), GossipNetwork::has_converged);
    network.cut_off.extend([ClusterMemberId(4), ClusterMemberId(5)]);
    network.run_until(seconds(10), GossipNetwork::has_converged);
    network.run(seconds(60));
    network.cut_off.clear();
    network.run_until(seconds(20), GossipNetwork::has_converged);
}

#[test]
fn restarted_member_takes_over_the_address() {
    let mut network = GossipNetwork::with_members(1, 3);
    network.run_until(seconds(20), GossipNetwork::has_converged);
    network.kill(3);
    network.remove(3);
    network.restart(3, 4);
    network.publish_table();
    network.run_until(seconds(10), GossipNetwork::has_converged);
    assert!(network.events().any(|(_, event)| event == GossipEvent::Down(ClusterMemberId(3))));
}

#[test]
fn leaving_member_is_reported_at_once() {
    let mut network = GossipNetwork::with_members(1, 10);
    network.run_until(seconds(20), GossipNetwork::has_converged);
    network.leave(10);
    let time = network.run_until(seconds(5), GossipNetwork::has_converged);
    assert!(time < seconds(2), "{time:?}");
}

#[test]
fn newer_table_version_is_reported() {
    let mut network = GossipNetwork::with_members(1, 3);
    network.run_until(seconds(20), GossipNetwork::has_converged);
    assert!(!network.events().any(|(_, event)| matches!(event, GossipEvent::NewerTable { .. })));
    network.add_member(9);
    network.publish_table_to(1);
    network.run(seconds(5));
    let newer = GossipEvent::NewerTable { member: ClusterMemberId(1), version: network.version() };
    let reporters: Vec<_> =
        network.events().filter(|(_, event)| *event == newer).map(|(by, _)| by.0).collect();
    assert!(reporters.contains(&2) && reporters.contains(&3) && !reporters.contains(&1), "{reporters:?}");
}

#[test]
fn replayed_datagrams_and_those_of_another_cluster_change_nothing() {
    let mut network = GossipNetwork::with_members(1, 3);
    network.captured = Some(Vec::new());
    network.run_until(seconds(20), GossipNetwork::has_converged);
    network.run(seconds(10));
    let captured = network.captured.take().unwrap();
    network.clear_events();

    // A member of another cluster that has the same key and the same addresses.
    let mut other = GossipNetwork::new(7);
    for member in 1..=3 {
        other.add_member(member);
    }
    other.start(9, "c2");
    other.captured = Some(Vec::new());
    other.run(seconds(10));
    let other_datagrams = other.captured.take().unwrap();
    assert!(!other_datagrams.is_empty());
    let count = other_datagrams.len() as u64;
    for (to, datagram) in other_datagrams {
        network.inject(to, datagram);
    }
    network.run(seconds(1));
    assert_eq!(refused(&network, GossipError::Forged), count);

    // Sends all datagrams of the last seconds again: first to their receivers, then to every member.
    for (to, datagram) in &captured {
        network.inject(*to, datagram.clone());
    }
    network.run(seconds(1));
    assert_eq!(refused(&network, GossipError::Replayed), captured.len() as u64);
    for (_, datagram) in &captured {
        for member in 1..=3 {
            network.inject(address(member), datagram.clone());
        }
    }
    network.run(seconds(10));
    assert_eq!(network.events().collect::<Vec<_>>(), []);
    assert!(network.has_converged());
}

#[test]
fn old_datagrams_do_not_revive_a_removed_member() {
    let mut network = GossipNetwork::with_members(1, 4);
    network.captured = Some(Vec::new());
    network.run_until(seconds(20), GossipNetwork::has_converged);
    network.run(seconds(5));
    network.kill(3);
    network.remove(3);
    network.publish_table();
    network.run_until(seconds(10), GossipNetwork::has_converged);
    // A new member that has seen none of the old datagrams.
    network.add_member(5);
    network.publish_table();
    network.start(5, "c1");
    network.run_until(seconds(20), GossipNetwork::has_converged);
    network.clear_events();
    for (_, datagram) in network.captured.take().unwrap() {
        network.inject(address(5), datagram);
    }
    network.run(seconds(10));
    assert!(!network.events().any(|(_, event)| event == GossipEvent::Up(ClusterMemberId(3))));
    assert!(refused(&network, GossipError::UnknownSender) > 0);
}

#[test]
fn keys_are_rotated_without_interruption() {
    let mut network = GossipNetwork::with_members(1, 3);
    network.run_until(seconds(20), GossipNetwork::has_converged);
    network.clear_events();
    for step in [&[1, 2][..], &[2, 1], &[2]] {
        for member in 1..=3 {
            network.nodes.get_mut(&ClusterMemberId(member)).unwrap().gossip.set_keys(keys(step));
            network.run(seconds(5));
        }
    }
    assert_eq!(network.events().collect::<Vec<_>>(), []);
    assert_eq!(refused(&network, GossipError::Key), 0);
    // A member that has only the old key is not understood by the others.
    network.nodes.get_mut(&ClusterMemberId(1)).unwrap().gossip.set_keys(keys(&[1]));
    network.run(seconds(10));
    assert!(refused(&network, GossipError::Key) > 0);
    assert!(network.events().any(|(by, event)| by.0 == 2 && event == GossipEvent::Down(ClusterMemberId(1))));
}
