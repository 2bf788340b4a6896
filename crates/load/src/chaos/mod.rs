//! `stentor-load chaos`: mixed traffic while things fail, and a verdict. `docs/chaos.md` is its manual.
//!
//! The [`traffic`] writes a [`history`] of what clients saw. The [`faults`] act on the [`testbed`], and the
//! [`verdict`] is a pure function of the history. So the same traffic and verdict work without a testbed. With one,
//! [`monitoring`] adds the servers' alarms to the history.

mod faults;
mod history;
mod monitoring;
mod options;
mod phases;
mod report;
mod testbed;
mod traffic;
mod upgrade;
mod verdict;

use std::rc::Rc;

use tokio::signal::unix::{SignalKind, signal};
use tokio::task::LocalSet;

use self::faults::FaultSchedule;
use self::history::{Millis, RunClock, RunHistory, seconds};
use self::monitoring::MonitoringRecorder;
pub(crate) use self::options::ChaosArgs;
use self::report::ChaosReport;
pub(crate) use self::testbed::PartitionProxyArgs;
use self::testbed::{ChaosTestbed, MemoryDisk, TestbedSpec};
use self::traffic::{ChaosWebhookReceiver, TargetServers, TrafficKind, TrafficPlan, TrafficState};
use self::upgrade::RollingUpgrade;
use self::verdict::VerdictThresholds;
use crate::random;

/// A run proves nothing if less than one in so many of the planned messages is acknowledged. Without chats, most
/// clients may have nothing to write.
const ACKNOWLEDGED_ONE_IN: f64 = 10.0;
const WITHOUT_CHATS_ONE_IN: f64 = 50.0;
const ACKNOWLEDGED_MIN: u64 = 100;

/// Executes a run, and prints its verdict. Returns whether it passed.
pub(crate) fn run(chaos_args: &ChaosArgs) -> Result<bool, String> {
    crate::process::raise_open_files_limit().map_err(|error| format!("open files: {error}"))?;
    let seed =
        chaos_args.seed.map_or_else(|| random::system_random().map(|number| number % 1_000_000), Ok)?;
    let (schedule, duration) = chaos_args.schedule(seed)?;
    if schedule.find(faults::FaultKind::needs_memory_disk).is_some() {
        MemoryDisk::enter_namespace()?;
    }
    let accounts = chaos_args.accounts()?;
    let upgrade = chaos_args.upgrade(seed)?;
    let run = ChaosRun {
        options: chaos_args,
        seed,
        accounts,
        upgrade,
        schedule,
        duration,
        clock: RunClock::start(),
    };
    if let Some(folder) = &chaos_args.report {
        std::fs::create_dir_all(folder).map_err(|error| format!("{}: {error}", folder.display()))?;
    }
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| error.to_string())?;
    let (history, remarks) = LocalSet::new().block_on(&runtime, async {
        tokio::select! { biased; error = interrupted() => Err(error), result = run.execute() => result }
    })?;
    let planned = chaos_args.rate() * seconds(duration);
    let one_in = if chaos_args.traffic().contains(&TrafficKind::Chats) {
        ACKNOWLEDGED_ONE_IN
    } else {
        WITHOUT_CHATS_ONE_IN
    };
    let thresholds = VerdictThresholds {
        acknowledged_min: ACKNOWLEDGED_MIN.max((planned / one_in) as u64),
        recovery_max: chaos_args.recover_within.map(|time| time.0.as_millis() as Millis),
    };
    let report = ChaosReport::new(
        &history,
        verdict::evaluate(&history, &thresholds),
        seed,
        chaos_args.replay_command(seed),
        remarks,
    );
    report.print(chaos_args.json)?;
    if let Some(folder) = &chaos_args.report {
        report.save(folder, &run.schedule.to_string())?;
    }
    Ok(report.verdict.passed)
}

/// Waits for a signal that ends the run.
async fn interrupted() -> String {
    let signals = [SignalKind::interrupt(), SignalKind::terminate(), SignalKind::hangup()].map(signal);
    let [Ok(mut interrupt), Ok(mut terminate), Ok(mut hangup)] = signals else {
        return "cannot handle signals".to_owned();
    };
    tokio::select! { _ = interrupt.recv() => {}, _ = terminate.recv() => {}, _ = hangup.recv() => {} }
    "interrupted, without a verdict".to_owned()
}

struct ChaosRun<'a> {
    options: &'a ChaosArgs,
    seed: u64,
    accounts: usize,
    upgrade: Option<RollingUpgrade>,
    schedule: FaultSchedule,
    /// The duration of the traffic.
    duration: Millis,
    clock: RunClock,
}

impl ChaosRun<'_> {
    /// Returns the history, and remarks about the servers.
    async fn execute(&self) -> Result<(RunHistory, Vec<String>), String> {
        if let Some(servers) = self.options.external_cluster()? {
            eprintln!(
                "Seed {}. Inject your faults once the traffic is running, and repair them before it ends.",
                self.seed
            );
            return Ok((self.run_traffic(servers, None, None).await?, Vec::new()));
        }
        let has_webhook = self.options.traffic().contains(&TrafficKind::Webhooks);
        let receiver = if has_webhook { Some(ChaosWebhookReceiver::new().await?) } else { None };
        let spec = self.testbed_spec(receiver.as_ref())?;
        eprintln!("Seed {}. Starting the servers.", self.seed);
        let (testbed, servers) = ChaosTestbed::start(&spec, self.clock).await?;
        let testbed = Rc::new(testbed);
        let result = tokio::select! { result = self.run_monitored(servers, &testbed, receiver) => result, error = testbed.supervise() => Err(error) };
        if let Some(folder) = &self.options.report {
            testbed.save_logs(folder)?;
        }
        let history = RunHistory { reconnections: Some(testbed.network.reconnections()), ..result? };
        Ok((history, testbed.remarks()))
    }

    /// Runs the traffic, and records the alarms of the members.
    async fn run_monitored(
        &self,
        servers: TargetServers,
        testbed: &Rc<ChaosTestbed>,
        receiver: Option<ChaosWebhookReceiver>,
    ) -> Result<RunHistory, String> {
        let traffic = self.run_traffic(servers, Some(testbed), receiver);
        // The old program does not have the metrics that today's rules need.
        if self.upgrade.is_some() {
            return traffic.await;
        }
        let recorder = MonitoringRecorder::new(testbed, self.clock);
        let history =
            tokio::select! { result = traffic => result?, never = recorder.record() => match never {} };
        Ok(RunHistory { monitoring: Some(recorder.finish().await?), ..history })
    }

    fn testbed_spec(&self, receiver: Option<&ChaosWebhookReceiver>) -> Result<TestbedSpec, String> {
        let kinds = self.options.traffic();
        Ok(TestbedSpec {
            program: self
                .upgrade
                .as_ref()
                .map_or_else(|| self.options.program(), |upgrade| Ok(upgrade.old.clone()))?,
            store: self.options.store,
            script: self.options.script()?,
            pool_size: self.options.pool_size,
            members: self.options.members(),
            accounts: self.accounts,
            has_other_server: kinds.contains(&TrafficKind::Federation),
            has_component: kinds.contains(&TrafficKind::Component),
            webhook: receiver.map(|receiver| (receiver.address, receiver.secret())),
            has_script: receiver.is_some() && kinds.contains(&TrafficKind::Scripts),
            has_push_app: receiver.is_some() && kinds.contains(&TrafficKind::Push),
            has_standby: self.schedule.find(faults::FaultKind::needs_standby).is_some(),
            fills_disk: self.schedule.find(faults::FaultKind::needs_memory_disk).is_some(),
            shifts_clocks: self.schedule.find(faults::FaultKind::needs_faketime).is_some(),
            cuts_power: self.schedule.find(|kind| kind == faults::FaultKind::PowerCut).is_some(),
        })
    }

    /// Runs the traffic through all its phases. With a testbed, the faults happen meanwhile.
    async fn run_traffic(
        &self,
        servers: TargetServers,
        testbed: Option<&Rc<ChaosTestbed>>,
        receiver: Option<ChaosWebhookReceiver>,
    ) -> Result<RunHistory, String> {
        let plan = TrafficPlan {
            servers,
            tag: format!("chaos{:06x}", random::system_random()? >> 40),
            seed: self.seed,
            accounts: self.accounts,
            push_service: if self.options.traffic().contains(&TrafficKind::Push) {
                receiver.as_ref().map(|receiver| receiver.address)
            } else {
                None
            },
            kinds: self
                .options
                .traffic()
                .into_iter()
                // Deleting the node would leave a thousand notifications in the user's own cluster.
                .filter(|kind| *kind != TrafficKind::Relays || testbed.is_some())
                .collect(),
            interval: ((1000.0 * f64::from(self.options.clients) / self.options.rate()) as Millis)
                .clamp(1, 1 << 32),
        };
        let has_script = receiver.is_some() && plan.kinds.contains(&TrafficKind::Scripts);
        let traffic = TrafficState::new(plan, self.clock);
        traffic.history.borrow_mut().has_script = has_script;
        let mut clients = traffic.start(receiver)?;
        let faults = async |times| faults::execute(&self.schedule, testbed, &traffic, times).await;
        let upgrade = async |times| match self.upgrade.as_ref().zip(testbed) {
            Some((upgrade, testbed)) => upgrade.execute(testbed, &traffic, times).await,
            None => Ok(()),
        };
        let panicked = async {
            while let Some(result) = clients.join_next().await {
                result.map_err(|error| format!("a client failed: {error}"))?;
            }
            std::future::pending().await
        };
        let idle_timeout = self.options.patience.0.as_millis().min(1 << 32) as Millis;
        tokio::select! {
            result = phases::run_phases(&traffic, self.duration, idle_timeout, faults, upgrade) => result,
            result = panicked => result,
            never = report::show_live(&traffic, self.duration) => match never {},
        }
    }
}
