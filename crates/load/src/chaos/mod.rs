//! `stentor-load chaos`: mixed traffic while things fail, and a verdict. `docs/chaos.md` is its manual.
//!
//! The [`traffic`] writes a [`history`] of what clients saw. The [`faults`] act on the [`testbed`], and the
//! [`verdict`] is a pure function of the history. So the same traffic and verdict work without a testbed.

mod faults;
mod history;
mod options;
mod phases;
mod random;
mod report;
mod testbed;
mod traffic;
mod upgrade;
mod verdict;

use std::rc::Rc;

use tokio::signal::unix::{SignalKind, signal};
use tokio::task::LocalSet;

use self::faults::Schedule;
use self::history::{Clock, History, Millis, seconds};
pub(crate) use self::options::Options;
use self::report::Report;
pub(crate) use self::testbed::Partitions;
use self::testbed::{Design, Testbed};
use self::traffic::{Kind, Plan, Receiver, Servers, Traffic};
use self::upgrade::Upgrade;
use self::verdict::Demands;

/// A run proves nothing if less than one in so many of the planned messages is acknowledged. Without chats, most
/// clients may have nothing to write.
const ACKNOWLEDGED_ONE_IN: f64 = 10.0;
const WITHOUT_CHATS_ONE_IN: f64 = 50.0;
const ACKNOWLEDGED_MIN: u64 = 100;

/// Makes a run, and prints its verdict. Returns whether it passed.
pub(crate) fn run(options: &Options) -> Result<bool, String> {
    crate::process::raise_open_files_limit().map_err(|error| format!("open files: {error}"))?;
    let seed = options.seed.map_or_else(|| random::fresh().map(|number| number % 1_000_000), Ok)?;
    let (schedule, length) = options.schedule(seed)?;
    let (accounts, upgrade) = (options.accounts()?, options.upgrade(seed)?);
    let run = Run { options, seed, accounts, upgrade, schedule, length, clock: Clock::start() };
    if let Some(folder) = &options.report {
        std::fs::create_dir_all(folder).map_err(|error| format!("{}: {error}", folder.display()))?;
    }
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| error.to_string())?;
    let (history, remarks) = LocalSet::new().block_on(&runtime, async {
        tokio::select! { biased; error = interrupted() => Err(error), result = run.perform() => result }
    })?;
    let planned = options.rate() * seconds(length);
    let one_in =
        if options.traffic().contains(&Kind::Chats) { ACKNOWLEDGED_ONE_IN } else { WITHOUT_CHATS_ONE_IN };
    let demands = Demands {
        acknowledged_min: ACKNOWLEDGED_MIN.max((planned / one_in) as u64),
        recovery_max: options.recover_within.map(|time| time.0.as_millis() as Millis),
    };
    let report = Report::new(
        &history,
        verdict::judge(&history, &demands),
        seed,
        options.repeat_command(seed),
        remarks,
    );
    report.print(options.json)?;
    if let Some(folder) = &options.report {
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

struct Run<'a> {
    options: &'a Options,
    seed: u64,
    accounts: usize,
    upgrade: Option<Upgrade>,
    schedule: Schedule,
    /// The duration of the traffic.
    length: Millis,
    clock: Clock,
}

impl Run<'_> {
    /// Returns the history, and remarks about the servers.
    async fn perform(&self) -> Result<(History, Vec<String>), String> {
        if let Some(servers) = self.options.own_cluster()? {
            eprintln!(
                "Seed {}. Cause your faults once the traffic runs, and heal them before it ends.",
                self.seed
            );
            return Ok((self.play(servers, None, None).await?, Vec::new()));
        }
        // The program before an upgrade may not know webhooks, and its format level has none.
        let has_webhook = self.options.traffic().contains(&Kind::Webhooks) && self.upgrade.is_none();
        let receiver = if has_webhook { Some(Receiver::new().await?) } else { None };
        let design = self.design(receiver.as_ref())?;
        eprintln!("Seed {}. Starting the servers.", self.seed);
        let (testbed, servers) = Testbed::start(&design, self.clock).await?;
        let testbed = Rc::new(testbed);
        let result = tokio::select! { result = self.play(servers, Some(&testbed), receiver) => result, error = testbed.supervise() => Err(error) };
        if let Some(folder) = &self.options.report {
            testbed.save_logs(folder)?;
        }
        let history = History {
            reconnections: Some(testbed.network.reconnections()),
            has_script: design.has_script,
            ..result?
        };
        Ok((history, testbed.remarks()))
    }

    fn design(&self, receiver: Option<&Receiver>) -> Result<Design, String> {
        let kinds = self.options.traffic();
        Ok(Design {
            program: self.upgrade.as_ref().map_or_else(|| self.options.program(), |it| Ok(it.old.clone()))?,
            store: self.options.store,
            script: self.options.script()?,
            members: self.options.members(),
            accounts: self.accounts,
            has_other_server: kinds.contains(&Kind::Federation),
            has_component: kinds.contains(&Kind::Component),
            webhook: receiver.map(|receiver| (receiver.address, receiver.secret())),
            has_script: receiver.is_some() && kinds.contains(&Kind::Scripts),
            has_push_app: receiver.is_some() && kinds.contains(&Kind::Push),
            has_standby: self.schedule.find(faults::Kind::needs_standby).is_some(),
            shifts_clocks: self.schedule.find(faults::Kind::needs_faketime).is_some(),
            cuts_power: self.schedule.find(|kind| kind == faults::Kind::PowerCut).is_some(),
        })
    }

    /// Runs the traffic through all its phases. With a testbed, the faults happen meanwhile.
    async fn play(
        &self,
        servers: Servers,
        testbed: Option<&Rc<Testbed>>,
        receiver: Option<Receiver>,
    ) -> Result<History, String> {
        let plan = Plan {
            servers,
            tag: format!("chaos{:06x}", random::fresh()? >> 40),
            seed: self.seed,
            accounts: self.accounts,
            push_service: receiver
                .as_ref()
                .map(|it| it.address)
                .filter(|_| self.options.traffic().contains(&Kind::Push)),
            // The format level before an upgrade has no subscribers.
            kinds: self
                .options
                .traffic()
                .into_iter()
                .filter(|it| *it != Kind::Subscribers || self.upgrade.is_none())
                .collect(),
            interval: ((1000.0 * f64::from(self.options.clients) / self.options.rate()) as Millis)
                .clamp(1, 1 << 32),
        };
        let traffic = Traffic::new(plan, self.clock);
        let mut clients = traffic.start(receiver)?;
        let faults = async |times| faults::carry_out(&self.schedule, testbed, &traffic, times).await;
        let upgrade = async |times| match self.upgrade.as_ref().zip(testbed) {
            Some((upgrade, testbed)) => upgrade.carry_out(testbed, &traffic, times).await,
            None => Ok(()),
        };
        let panicked = async {
            while let Some(result) = clients.join_next().await {
                result.map_err(|error| format!("a client failed: {error}"))?;
            }
            std::future::pending().await
        };
        let patience = self.options.patience.0.as_millis().min(1 << 32) as Millis;
        tokio::select! {
            result = phases::conduct(&traffic, self.length, patience, faults, upgrade) => result,
            result = panicked => result,
            never = report::show_live(&traffic, self.length) => match never {},
        }
    }
}
