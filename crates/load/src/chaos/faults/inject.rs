//! Causes one fault, lets it last, and heals it.

use super::{Entry, Kind};
use crate::chaos::history::{Millis, pause};
use crate::chaos::testbed::{Database, Effect, End, Harm, Role, Rule, Server, Stop, Testbed};
use crate::chaos::traffic::{Cut, Traffic};

/// The time for which a flapping partition is there, and then gone.
const FLAP: Millis = 1_000;
const SLOW_NETWORK: Effect = Effect::Delay(200);
const SLOW_DATABASE: Effect = Effect::Delay(50);
const HOUR: i64 = 3_600;

pub(super) async fn inject(entry: Entry, testbed: Option<&Testbed>, traffic: &Traffic) -> Result<(), String> {
    let cut = match entry.kind {
        Kind::ClientBreak => Cut::Break,
        Kind::ClientHalfOpen => Cut::HalfOpen,
        Kind::ClientCrash => Cut::Crash,
        _ => return inject_into(testbed.ok_or("the tool has not started this cluster")?, entry).await,
    };
    traffic.cut(cut, entry.at as usize / 100);
    pause(entry.duration).await;
    Ok(())
}

async fn inject_into(testbed: &Testbed, entry: Entry) -> Result<(), String> {
    let Entry { kind, duration, member: number, .. } = entry;
    let (member, all) = (testbed.member(number)?, testbed.members());
    let network = &testbed.network;
    let with_all =
        |end, effect| (1..=all.len() + 1).flat_map(move |one| Rule::both(End::Member(one), end, effect));
    let between_members =
        |effect| (1..=all.len() + 1).flat_map(move |one| with_all(End::Member(one), effect));
    let rules: Vec<Rule> = match kind {
        Kind::Kill => return restart(&[member], Stop::Kill, duration).await,
        Kind::KillAll => return restart(&all.iter().collect::<Vec<_>>(), Stop::Kill, duration).await,
        Kind::PowerCut => return member.cut_power(duration).await,
        Kind::Drain => return restart(&[member], Stop::Drain, duration).await,
        Kind::OtherServerKill => return restart(&[testbed.other()?], Stop::Kill, duration).await,
        Kind::RollingRestart => {
            for member in all {
                restart(&[member], Stop::Drain, duration / all.len() as Millis).await?;
            }
            return Ok(());
        }
        Kind::JoinLeave => return testbed.spare.run_for(duration).await,
        Kind::Freeze => return member.freeze(duration).await,
        Kind::ClockAhead => return member.shift_clock(HOUR, duration).await,
        Kind::ClockBack => return member.shift_clock(-HOUR, duration).await,
        Kind::DatabaseKill
        | Kind::DatabaseFreeze
        | Kind::DatabaseFailover
        | Kind::DatabaseCut
        | Kind::DatabaseSplit
        | Kind::DatabaseSwitch
        | Kind::StandbyKill
        | Kind::StandbyFreeze
        | Kind::StandbyCut
        | Kind::RouterCut
        | Kind::AddShard
        | Kind::DiskFull => return inject_into_database(testbed, entry).await,
        Kind::PartitionFlapping => {
            for _ in 0..duration.div_ceil(2 * FLAP) {
                network.impose(two_sides(number, all.len()), FLAP).await;
                pause(FLAP).await;
            }
            return Ok(());
        }
        Kind::Partition => two_sides(number, all.len()),
        Kind::PartitionOneWay => {
            between_members(Effect::Cut).filter(|rule| rule.from == End::Member(number)).collect()
        }
        Kind::PartitionDatabase => testbed
            .database_hosts()
            .flat_map(|host| Rule::both(End::Member(number), host, Effect::Cut))
            .collect(),
        Kind::GossipLoss => between_members(Effect::LoseGossip).collect(),
        Kind::SlowLinks => between_members(SLOW_NETWORK).collect(),
        Kind::DatabaseSlow => {
            testbed.database_hosts().flat_map(|host| with_all(host, SLOW_DATABASE)).collect()
        }
        Kind::OtherServerCut => Rule::both(End::Cluster, End::OtherServer, Effect::Cut).into(),
        Kind::OtherServerSlow => Rule::both(End::Cluster, End::OtherServer, SLOW_NETWORK).into(),
        Kind::ClientBreak | Kind::ClientHalfOpen | Kind::ClientCrash | Kind::Several => {
            return Err("it is no single fault of the testbed".to_owned());
        }
    };
    network.impose(rules, duration).await;
    Ok(())
}

async fn inject_into_database(testbed: &Testbed, Entry { kind, duration, .. }: Entry) -> Result<(), String> {
    let impossible = || Err("this database cannot have it".to_owned());
    let nodes = match (&testbed.database, kind) {
        (Database::Single(postgres), Kind::DatabaseKill) => return postgres.crash(duration).await,
        (Database::Single(postgres), Kind::DatabaseFreeze) => return postgres.freeze(duration).await,
        (Database::Single(postgres), Kind::DatabaseFailover) => return postgres.fail_over(duration).await,
        (Database::Single(postgres), Kind::DiskFull) => return postgres.fill_disk(duration).await,
        (Database::Single(_) | Database::Embedded, _) => return impossible(),
        (Database::Several(nodes), _) => nodes,
    };
    let harm = match kind {
        Kind::DatabaseSwitch => return nodes.change("switch", duration).await,
        Kind::AddShard => return nodes.change("add-shard", duration).await,
        Kind::RouterCut => (Harm::CutFromMembers, Role::Primary),
        Kind::DatabaseKill => (Harm::Restart, Role::Primary),
        Kind::DatabaseFailover => (Harm::Kill, Role::Primary),
        Kind::DatabaseFreeze => (Harm::Freeze, Role::Primary),
        Kind::DatabaseCut => (Harm::Cut, Role::Primary),
        Kind::DatabaseSplit => (Harm::Split, Role::Primary),
        Kind::StandbyKill => (Harm::Kill, Role::Standby),
        Kind::StandbyFreeze => (Harm::Freeze, Role::Standby),
        Kind::StandbyCut => (Harm::Cut, Role::Standby),
        _ => return impossible(),
    };
    nodes.harm(harm, duration, (&testbed.network, testbed.members().len() + 1)).await
}

/// Stops the servers, and starts them again after the time.
async fn restart(servers: &[&Server], stop: Stop, duration: Millis) -> Result<(), String> {
    let mut turns = Vec::new();
    for server in servers {
        turns.push(server.turn().await);
    }
    for server in servers {
        server.stop(stop).await;
    }
    pause(duration).await;
    servers.iter().try_for_each(|server| server.start())?;
    for server in servers {
        server.ready().await?;
    }
    Ok(())
}

/// Cuts the smaller half of the members, which begins with `first`, off from all others and the spare one.
fn two_sides(first: usize, members: usize) -> Vec<Rule> {
    let side: Vec<usize> = (0..members / 2).map(|step| (first - 1 + step) % members + 1).collect();
    Rule::partition(&side, members + 1)
}
