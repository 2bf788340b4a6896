//! Causes one fault, lets it last, and heals it.

use super::{FaultKind, ScheduledFault};
use crate::chaos::history::{Millis, pause};
use crate::chaos::testbed::{
    ChaosTestbed, NetworkEndpoint, NetworkImpairment, NetworkRule, NodeFault, ReplicaRole, StopMethod,
    TestbedDatabase, TestbedServer,
};
use crate::chaos::traffic::{ConnectionFault, TrafficState};

/// The time for which a flapping partition stays in place, and then stays healed.
const FLAP_INTERVAL: Millis = 1_000;
const SLOW_NETWORK: NetworkImpairment = NetworkImpairment::Delay(200);
const SLOW_DATABASE: NetworkImpairment = NetworkImpairment::Delay(50);
const HOUR: i64 = 3_600;

pub(super) async fn inject(
    entry: ScheduledFault,
    testbed: Option<&ChaosTestbed>,
    traffic: &TrafficState,
) -> Result<(), String> {
    let fault = match entry.kind {
        FaultKind::ClientBreak => ConnectionFault::Break,
        FaultKind::ClientHalfOpen => ConnectionFault::HalfOpen,
        FaultKind::ClientCrash => ConnectionFault::Crash,
        _ => return inject_into(testbed.ok_or("this tool did not start the cluster")?, entry).await,
    };
    traffic.cut_connections(fault, entry.at as usize / 100);
    pause(entry.duration).await;
    Ok(())
}

async fn inject_into(testbed: &ChaosTestbed, fault: ScheduledFault) -> Result<(), String> {
    let ScheduledFault { kind, duration, member: number, .. } = fault;
    let member = testbed.member(number)?;
    let all = testbed.members();
    let network = &testbed.network;
    let with_all = |endpoint, impairment| {
        (1..=all.len() + 1)
            .flat_map(move |one| NetworkRule::both(NetworkEndpoint::Member(one), endpoint, impairment))
    };
    let between_members = |impairment| {
        (1..=all.len() + 1).flat_map(move |one| with_all(NetworkEndpoint::Member(one), impairment))
    };
    let rules: Vec<NetworkRule> = match kind {
        FaultKind::Kill => return restart(&[member], StopMethod::Kill, duration).await,
        FaultKind::KillAll => {
            return restart(&all.iter().collect::<Vec<_>>(), StopMethod::Kill, duration).await;
        }
        FaultKind::PowerCut => return member.cut_power(duration).await,
        FaultKind::Drain => return restart(&[member], StopMethod::Drain, duration).await,
        FaultKind::OtherServerKill => return restart(&[testbed.other()?], StopMethod::Kill, duration).await,
        FaultKind::RollingRestart => {
            for member in all {
                restart(&[member], StopMethod::Drain, duration / all.len() as Millis).await?;
            }
            return Ok(());
        }
        FaultKind::JoinLeave => return testbed.spare.run_for(duration).await,
        FaultKind::Freeze => return member.freeze(duration).await,
        FaultKind::ClockAhead => return member.shift_clock(HOUR, duration).await,
        FaultKind::ClockBack => return member.shift_clock(-HOUR, duration).await,
        FaultKind::DatabaseKill
        | FaultKind::DatabaseFreeze
        | FaultKind::DatabaseFailover
        | FaultKind::DatabaseCut
        | FaultKind::DatabaseSplit
        | FaultKind::DatabaseSwitch
        | FaultKind::StandbyKill
        | FaultKind::StandbyFreeze
        | FaultKind::StandbyCut
        | FaultKind::RouterCut
        | FaultKind::AddShard
        | FaultKind::DatabaseFull
        | FaultKind::StandbyLoss
        | FaultKind::DiskFull => return inject_into_database(testbed, fault).await,
        FaultKind::PartitionFlapping => {
            for _ in 0..duration.div_ceil(2 * FLAP_INTERVAL) {
                network.apply_for(split_brain_rules(number, all.len()), FLAP_INTERVAL).await;
                pause(FLAP_INTERVAL).await;
            }
            return Ok(());
        }
        FaultKind::Partition => split_brain_rules(number, all.len()),
        FaultKind::PartitionOneWay => between_members(NetworkImpairment::Cut)
            .filter(|rule| rule.from == NetworkEndpoint::Member(number))
            .collect(),
        FaultKind::PartitionDatabase => testbed
            .database_hosts()
            .flat_map(|host| NetworkRule::both(NetworkEndpoint::Member(number), host, NetworkImpairment::Cut))
            .collect(),
        FaultKind::GossipLoss => between_members(NetworkImpairment::LoseGossip).collect(),
        FaultKind::SlowLinks => between_members(SLOW_NETWORK).collect(),
        FaultKind::DatabaseSlow => {
            testbed.database_hosts().flat_map(|host| with_all(host, SLOW_DATABASE)).collect()
        }
        FaultKind::OtherServerCut => {
            NetworkRule::both(NetworkEndpoint::Cluster, NetworkEndpoint::OtherServer, NetworkImpairment::Cut)
                .into()
        }
        FaultKind::OtherServerSlow => {
            NetworkRule::both(NetworkEndpoint::Cluster, NetworkEndpoint::OtherServer, SLOW_NETWORK).into()
        }
        FaultKind::ClientBreak | FaultKind::ClientHalfOpen | FaultKind::ClientCrash | FaultKind::Several => {
            return Err("it is not a single fault of the testbed".to_owned());
        }
    };
    network.apply_for(rules, duration).await;
    Ok(())
}

async fn inject_into_database(
    testbed: &ChaosTestbed,
    ScheduledFault { kind, duration, .. }: ScheduledFault,
) -> Result<(), String> {
    let impossible = || Err("this database does not support the fault".to_owned());
    let nodes = match (&testbed.database, kind) {
        (TestbedDatabase::Single(postgres), FaultKind::DatabaseKill) => {
            return postgres.crash(duration).await;
        }
        (TestbedDatabase::Single(postgres), FaultKind::DatabaseFreeze) => {
            return postgres.freeze(duration).await;
        }
        (TestbedDatabase::Single(postgres), FaultKind::DatabaseFailover) => {
            return postgres.fail_over(duration).await;
        }
        (TestbedDatabase::Single(postgres), FaultKind::DiskFull) => {
            return postgres.fail_writes(duration).await;
        }
        (TestbedDatabase::Single(postgres), FaultKind::DatabaseFull) => {
            return postgres.fill_disk(duration).await;
        }
        (TestbedDatabase::Single(postgres), FaultKind::StandbyLoss) => {
            return postgres.lose_standby(duration).await;
        }
        (TestbedDatabase::Single(_) | TestbedDatabase::Embedded, _) => return impossible(),
        (TestbedDatabase::MultiNode(nodes), _) => nodes,
    };
    let node_fault = match kind {
        FaultKind::DatabaseSwitch => return nodes.change("switch", duration).await,
        FaultKind::AddShard => return nodes.change("add-shard", duration).await,
        FaultKind::RouterCut => (NodeFault::CutFromMembers, ReplicaRole::Primary),
        FaultKind::DatabaseKill => (NodeFault::Restart, ReplicaRole::Primary),
        FaultKind::DatabaseFailover => (NodeFault::Kill, ReplicaRole::Primary),
        FaultKind::DatabaseFreeze => (NodeFault::Freeze, ReplicaRole::Primary),
        FaultKind::DatabaseCut => (NodeFault::Cut, ReplicaRole::Primary),
        FaultKind::DatabaseSplit => (NodeFault::Split, ReplicaRole::Primary),
        FaultKind::StandbyKill => (NodeFault::Kill, ReplicaRole::Standby),
        FaultKind::StandbyFreeze => (NodeFault::Freeze, ReplicaRole::Standby),
        FaultKind::StandbyCut => (NodeFault::Cut, ReplicaRole::Standby),
        _ => return impossible(),
    };
    nodes.inject_fault(node_fault, duration, (&testbed.network, testbed.members().len() + 1)).await
}

/// Stops the servers, and starts them again after `duration`.
async fn restart(servers: &[&TestbedServer], stop: StopMethod, duration: Millis) -> Result<(), String> {
    let mut locks = Vec::new();
    for server in servers {
        locks.push(server.fault_lock().await);
    }
    for server in servers {
        server.stop(stop).await;
    }
    pause(duration).await;
    for server in servers {
        server.start()?;
    }
    for server in servers {
        server.wait_ready().await?;
    }
    Ok(())
}

/// Cuts the smaller half of the members, which begins with `first`, off from all others and the spare one.
fn split_brain_rules(first: usize, members: usize) -> Vec<NetworkRule> {
    let side: Vec<usize> = (0..members / 2).map(|step| (first - 1 + step) % members + 1).collect();
    NetworkRule::partition(&side, members + 1)
}
