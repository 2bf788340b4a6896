//! `--upgrade-from`: the cluster begins with an older program. Under load it is upgraded, downgraded and upgraded
//! again, one member after the other. Then the upgrade is finished.

use std::path::{Path, PathBuf};

use serde_json::Value;

use super::history::{FaultRecord, Millis, pause};
use super::testbed::{ChaosTestbed, StopMethod, TestbedServer};
use super::traffic::TrafficState;
use crate::random::SplitMix64;

/// The minimum time of traffic between two steps.
const STEP_DELAY: Millis = 1_000;
/// The time after which an old program that still runs has not refused to start.
const REJECTION_TIMEOUT: Millis = 60_000;
/// The `part` of the random generator that orders the steps. Clients and the schedule have the low numbers.
const RANDOM_PART: usize = usize::MAX;

const FINISH: [&str; 3] = ["cluster", "upgrade", "finish"];

/// The two programs, and the seed that orders the members.
pub(super) struct RollingUpgrade {
    pub(super) old: PathBuf,
    pub(super) new: PathBuf,
    pub(super) seed: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum UpgradeStep {
    /// A member stops, and starts with the new program.
    Upgrade(usize, StopMethod),
    /// A member stops, and starts with the old program.
    Downgrade(usize, StopMethod),
    /// This member, which is new, must refuse to finish beside old ones.
    EarlyFinish(usize),
    /// This member finishes. Then all must have the new level, and the old program must refuse to start.
    Finish(usize),
    /// A member gets `kill -9`, and starts again at the new level.
    Kill(usize),
}

impl UpgradeStep {
    fn name(self) -> String {
        let by = |stop| if stop == StopMethod::Kill { "kill" } else { "drain" };
        match self {
            Self::Upgrade(member, stop) => format!("{} and upgrade of member {member}", by(stop)),
            Self::Downgrade(member, stop) => format!("{} and downgrade of member {member}", by(stop)),
            Self::EarlyFinish(member) => format!("refused finish at member {member}"),
            Self::Finish(member) => format!("finish at member {member}"),
            Self::Kill(member) => format!("kill of member {member}"),
        }
    }
}

/// The steps of a run. Drains and kills alternate, so each program takes over from each in both ways.
fn steps(seed: u64, members: usize) -> Vec<UpgradeStep> {
    let mut rng = SplitMix64::new(seed, RANDOM_PART);
    let mut order: Vec<usize> = (1..=members).collect();
    let mut stops = [StopMethod::Drain, StopMethod::Kill].into_iter().cycle();
    let mut steps = Vec::new();
    for step in [UpgradeStep::Upgrade, UpgradeStep::Downgrade, UpgradeStep::Upgrade] {
        rng.shuffle(&mut order);
        steps.extend(order.iter().zip(&mut stops).map(|(member, stop)| step(*member, stop)));
    }
    if members > 1
        && let Some(UpgradeStep::Upgrade(first, _)) = steps.first().copied()
    {
        steps.insert(1, UpgradeStep::EarlyFinish(first));
    }
    steps.extend([UpgradeStep::Finish(1 + rng.below(members)), UpgradeStep::Kill(1 + rng.below(members))]);
    steps
}

impl RollingUpgrade {
    /// Executes all steps. They are spread over the time from `start` to `end`, and take longer if they must.
    pub(super) async fn execute(
        &self,
        testbed: &ChaosTestbed,
        traffic: &TrafficState,
        (start, end): (Millis, Millis),
    ) -> Result<(), String> {
        testbed.spare.use_program(&self.new);
        let clock = traffic.clock;
        let steps = steps(self.seed, testbed.members().len());
        let share = (end - start) / steps.len() as Millis;
        let mut raises_format_level = true;
        for (number, step) in (0..).zip(steps) {
            clock.wait_until((start + number * share).max(clock.now() + STEP_DELAY)).await;
            let name = step.name();
            let from = clock.now();
            let at = traffic.history.borrow().faults.len();
            traffic.history.borrow_mut().faults.push(FaultRecord {
                is_client_fault: false,
                name: name.clone(),
                from,
                until: None,
            });
            self.run_step(step, testbed, &mut raises_format_level)
                .await
                .map_err(|error| format!("{name}: {error}"))?;
            if let Some(fault_record) = traffic.history.borrow_mut().faults.get_mut(at) {
                fault_record.until = Some(clock.now());
            }
        }
        if !raises_format_level {
            testbed.add_remark(
                "both programs have the same format level, so nothing had to be refused".to_owned(),
            );
        }
        pause(STEP_DELAY).await;
        Ok(())
    }

    async fn run_step(
        &self,
        step: UpgradeStep,
        testbed: &ChaosTestbed,
        raises_format_level: &mut bool,
    ) -> Result<(), String> {
        match step {
            UpgradeStep::Upgrade(member, stop) => replace(testbed.member(member)?, stop, &self.new).await,
            UpgradeStep::Downgrade(member, stop) => replace(testbed.member(member)?, stop, &self.old).await,
            UpgradeStep::Kill(member) => {
                replace(testbed.member(member)?, StopMethod::Kill, &self.new).await?;
                check_finished(testbed.member(member)?).await
            }
            UpgradeStep::EarlyFinish(member) => {
                let member = testbed.member(member)?;
                let _lock = member.fault_lock().await;
                if is_finished(member).await? {
                    return Ok(());
                }
                check_rejected(member.run_command(&FINISH).await, "cannot read format level")
            }
            UpgradeStep::Finish(number) => {
                let mut locks = Vec::new();
                for member in testbed.members().iter().chain([&testbed.spare]) {
                    locks.push(member.fault_lock().await);
                }
                *raises_format_level = !is_finished(testbed.member(number)?).await?;
                testbed.member(number)?.run_command(&FINISH).await?;
                for member in testbed.members() {
                    check_finished(member).await?;
                }
                if *raises_format_level { self.check_old_refuses(&testbed.spare).await } else { Ok(()) }
            }
        }
    }

    async fn check_old_refuses(&self, spare: &TestbedServer) -> Result<(), String> {
        spare.use_program(&self.old);
        let ended = tokio::select! {
            ended = spare.run_command(&["serve"]) => ended,
            () = pause(REJECTION_TIMEOUT) => Ok("the old program runs".to_owned()),
        };
        spare.use_program(&self.new);
        check_rejected(ended, "use a later version of this program")
    }
}

async fn replace(member: &TestbedServer, stop: StopMethod, program: &Path) -> Result<(), String> {
    let _lock = member.fault_lock().await;
    member.stop(stop).await;
    member.use_program(program);
    member.start()?;
    member.wait_ready().await
}

async fn is_finished(member: &TestbedServer) -> Result<bool, String> {
    let output = member.run_command(&["--json", "cluster", "upgrade", "status"]).await?;
    let status: Option<Value> = serde_json::from_str(&output).ok();
    status
        .and_then(|status| status.get("is_finished")?.as_bool())
        .ok_or_else(|| format!("no status: {output}"))
}

async fn check_finished(member: &TestbedServer) -> Result<(), String> {
    if is_finished(member).await? {
        Ok(())
    } else {
        Err("a member still has the old format level".to_owned())
    }
}

/// Checks that a command has failed for this reason.
fn check_rejected(result: Result<String, String>, reason: &str) -> Result<(), String> {
    match result {
        Err(output) if output.contains(reason) => Ok(()),
        Ok(output) | Err(output) => Err(format!("expected a refusal with {reason:?}, but got: {output}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_member_is_upgraded_downgraded_and_upgraded_again() {
        for (seed, members) in (0..20).zip((1..=4).cycle()) {
            let steps = steps(seed, members);
            for number in 1..=members {
                let ways = steps.iter().filter_map(|step| match *step {
                    UpgradeStep::Upgrade(member, _) => (member == number).then_some("forth"),
                    UpgradeStep::Downgrade(member, _) => (member == number).then_some("back"),
                    UpgradeStep::Finish(_) => Some("finish"),
                    UpgradeStep::EarlyFinish(_) | UpgradeStep::Kill(_) => None,
                });
                assert_eq!(ways.collect::<Vec<_>>(), ["forth", "back", "forth", "finish"], "{steps:?}");
            }
            let names: Vec<String> = steps.iter().map(|step| step.name()).collect();
            for way in ["kill and up", "drain and up", "kill and down", "drain and down", "refused"] {
                assert!(members == 1 || names.iter().any(|name| name.starts_with(way)), "{way}: {names:?}");
            }
        }
    }
}
