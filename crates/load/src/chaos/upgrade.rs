//! `--upgrade-from`: the cluster begins with an older program. Under load it goes to the new one, back, and forth again,
//! one member after the other. Then the upgrade is finished.

use std::path::{Path, PathBuf};

use serde_json::Value;

use super::history::{Episode, Millis, pause};
use super::random::Random;
use super::testbed::{Server, Stop, Testbed};
use super::traffic::Traffic;

/// The least time of traffic between two steps.
const CALM: Millis = 1_000;
/// The time after which an old program that still runs has not refused to start.
const REFUSAL_TIME: Millis = 60_000;
/// The part of the run that orders the steps. Clients and the schedule have the low numbers.
const RANDOM_PART: usize = usize::MAX;

const FINISH: [&str; 3] = ["cluster", "upgrade", "finish"];

/// The two programs, and the seed that orders the members.
pub(super) struct Upgrade {
    pub(super) old: PathBuf,
    pub(super) new: PathBuf,
    pub(super) seed: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    /// A member stops, and starts with the new program.
    Forth(usize, Stop),
    /// A member stops, and starts with the old program.
    Back(usize, Stop),
    /// This member, which is new, must refuse to finish beside old ones.
    EarlyFinish(usize),
    /// This member finishes. Then all must have the new level, and the old program must refuse to start.
    Finish(usize),
    /// A member gets `kill -9`, and starts again at the new level.
    Kill(usize),
}

impl Step {
    fn name(self) -> String {
        let by = |stop| if stop == Stop::Kill { "kill" } else { "drain" };
        match self {
            Self::Forth(member, stop) => format!("{} and upgrade of member {member}", by(stop)),
            Self::Back(member, stop) => format!("{} and downgrade of member {member}", by(stop)),
            Self::EarlyFinish(member) => format!("refused finish at member {member}"),
            Self::Finish(member) => format!("finish at member {member}"),
            Self::Kill(member) => format!("kill of member {member}"),
        }
    }
}

/// The steps of a run. Members drain and are killed by turns, so each program takes over from each in both ways.
fn steps(seed: u64, members: usize) -> Vec<Step> {
    let mut random = Random::new(seed, RANDOM_PART);
    let mut order: Vec<usize> = (1..=members).collect();
    let mut stops = [Stop::Drain, Stop::Kill].into_iter().cycle();
    let mut steps = Vec::new();
    for step in [Step::Forth, Step::Back, Step::Forth] {
        random.shuffle(&mut order);
        steps.extend(order.iter().zip(&mut stops).map(|(member, stop)| step(*member, stop)));
    }
    if let Some(Step::Forth(first, _)) = steps.first().copied().filter(|_| members > 1) {
        steps.insert(1, Step::EarlyFinish(first));
    }
    steps.extend([Step::Finish(1 + random.below(members)), Step::Kill(1 + random.below(members))]);
    steps
}

impl Upgrade {
    /// Carries out all steps. They are spread over the time from `start` to `end`, and take longer if they must.
    pub(super) async fn carry_out(
        &self,
        testbed: &Testbed,
        traffic: &Traffic,
        (start, end): (Millis, Millis),
    ) -> Result<(), String> {
        testbed.spare.use_program(&self.new);
        let (clock, steps) = (traffic.clock, steps(self.seed, testbed.members().len()));
        let (share, mut is_rising) = ((end - start) / steps.len() as Millis, true);
        for (number, step) in (0..).zip(steps) {
            clock.wait_until((start + number * share).max(clock.now() + CALM)).await;
            let (name, from) = (step.name(), clock.now());
            let at = traffic.history.borrow().faults.len();
            traffic.history.borrow_mut().faults.push(Episode {
                is_of_clients: false,
                name: name.clone(),
                from,
                until: None,
            });
            self.take(step, testbed, &mut is_rising).await.map_err(|error| format!("{name}: {error}"))?;
            if let Some(episode) = traffic.history.borrow_mut().faults.get_mut(at) {
                episode.until = Some(clock.now());
            }
        }
        if !is_rising {
            testbed
                .remark("both programs have the same format level, so nothing had to be refused".to_owned());
        }
        pause(CALM).await;
        Ok(())
    }

    async fn take(&self, step: Step, testbed: &Testbed, is_rising: &mut bool) -> Result<(), String> {
        match step {
            Step::Forth(member, stop) => replace(testbed.member(member)?, stop, &self.new).await,
            Step::Back(member, stop) => replace(testbed.member(member)?, stop, &self.old).await,
            Step::Kill(member) => {
                replace(testbed.member(member)?, Stop::Kill, &self.new).await?;
                check_finished(testbed.member(member)?).await
            }
            Step::EarlyFinish(member) => {
                let member = testbed.member(member)?;
                let _turn = member.turn().await;
                if is_finished(member).await? {
                    return Ok(());
                }
                refused(member.ask(&FINISH).await, "cannot read format level")
            }
            Step::Finish(number) => {
                let mut turns = Vec::new();
                for member in testbed.members().iter().chain([&testbed.spare]) {
                    turns.push(member.turn().await);
                }
                *is_rising = !is_finished(testbed.member(number)?).await?;
                testbed.member(number)?.ask(&FINISH).await?;
                for member in testbed.members() {
                    check_finished(member).await?;
                }
                if *is_rising { self.check_old_refuses(&testbed.spare).await } else { Ok(()) }
            }
        }
    }

    async fn check_old_refuses(&self, spare: &Server) -> Result<(), String> {
        spare.use_program(&self.old);
        let ended = tokio::select! {
            ended = spare.ask(&["serve"]) => ended,
            () = pause(REFUSAL_TIME) => Ok("the old program runs".to_owned()),
        };
        spare.use_program(&self.new);
        refused(ended, "use a later version of this program")
    }
}

async fn replace(member: &Server, stop: Stop, program: &Path) -> Result<(), String> {
    let _turn = member.turn().await;
    member.stop(stop).await;
    member.use_program(program);
    member.start()?;
    member.ready().await
}

async fn is_finished(member: &Server) -> Result<bool, String> {
    let told = member.ask(&["--json", "cluster", "upgrade", "status"]).await?;
    let status: Option<Value> = serde_json::from_str(&told).ok();
    status.and_then(|status| status.get("is_finished")?.as_bool()).ok_or_else(|| format!("no status: {told}"))
}

async fn check_finished(member: &Server) -> Result<(), String> {
    is_finished(member)
        .await?
        .then_some(())
        .ok_or_else(|| "a member still has the old format level".to_owned())
}

/// Checks that a command has failed for this reason.
fn refused(result: Result<String, String>, reason: &str) -> Result<(), String> {
    match result {
        Err(told) if told.contains(reason) => Ok(()),
        Ok(told) | Err(told) => Err(format!("expected a refusal with {reason:?}, but got: {told}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_member_goes_forth_back_and_forth() {
        for (seed, members) in (0..20).zip((1..=4).cycle()) {
            let steps = steps(seed, members);
            for number in 1..=members {
                let ways = steps.iter().filter_map(|step| match *step {
                    Step::Forth(member, _) => (member == number).then_some("forth"),
                    Step::Back(member, _) => (member == number).then_some("back"),
                    Step::Finish(_) => Some("finish"),
                    Step::EarlyFinish(_) | Step::Kill(_) => None,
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
