//! One run. Groups of clients log in, start to work at the same moment, and log out. The CPU time and memory of the
//! server are read before the logins, at the start of the work and at its end.

use std::future::Future;
use std::sync::Arc;
use std::task::Poll;
use std::time::{Duration, Instant};

use tokio::sync::{Semaphore, mpsc, watch};

use crate::link::{ClientError, ClientLink};
use crate::live::ProgressLine;
use crate::process::{self, ProcessSample};
use crate::stats::RunStats;
use crate::target::LoadTarget;

/// The data that all groups of a run share.
pub(crate) struct LoadRun {
    pub(crate) name: &'static str,
    /// A random number for each run.
    pub(crate) number: u32,
    pub(crate) target: LoadTarget,
    pub(crate) stats: RunStats,
    /// Limits the number of logins at the same time.
    pub(crate) logins: Semaphore,
    /// The process IDs of the server.
    pub(crate) server_pids: Vec<u32>,
    /// If nothing arrives for this long, missing stanzas count as lost.
    pub(crate) idle_timeout: Duration,
    /// The work begins once nothing has arrived for this long.
    pub(crate) warmup_idle: Duration,
    /// The work also waits for a line on standard input.
    starts_on_input: bool,
    pub(crate) is_quiet: bool,
    /// The time between two progress lines. It is not zero.
    pub(crate) progress_interval: Duration,
    /// The number of operations, or the duration of the work.
    pub(crate) quota: WorkQuota,
}

/// The amount of work, after which the groups stop.
#[derive(Clone, Copy, Debug)]
pub(crate) enum WorkQuota {
    /// The number of operations of all groups together.
    Operations(u64),
    For(Duration),
}

impl LoadRun {
    pub(crate) fn new(
        name: &'static str,
        target: LoadTarget,
        options: &crate::shared_options::CommonArgs,
    ) -> std::io::Result<Self> {
        let mut number = [0; 4];
        getrandom::fill(&mut number).map_err(std::io::Error::other)?;
        Ok(Self {
            name,
            number: u32::from_ne_bytes(number),
            target,
            stats: RunStats::new(),
            logins: Semaphore::new(options.login_concurrency.max(1)),
            server_pids: options.server_pid.clone(),
            idle_timeout: options.patience.0,
            warmup_idle: options.settle.0,
            starts_on_input: options.start_on_input,
            is_quiet: options.quiet,
            progress_interval: Duration::from_millis(options.progress_interval),
            quota: options.quota(),
        })
    }

    /// Logs one client in and counts it. Waits first if too many other logins are in progress.
    pub(crate) async fn log_in(
        &self,
        account: u32,
        resource: Option<&str>,
    ) -> Result<ClientLink, ClientError> {
        let _permit = self.logins.acquire().await.map_err(|_| ClientError::Closed)?;
        self.log_in_now(account, resource).await
    }

    /// Logs one client in and counts it, without waiting. The caller must hold a permit of `logins`.
    pub(crate) async fn log_in_now(
        &self,
        account: u32,
        resource: Option<&str>,
    ) -> Result<ClientLink, ClientError> {
        let link = self.target.log_in(account, resource).await.inspect_err(|_| {
            RunStats::add(&self.stats.failed_logins, 1);
        })?;
        RunStats::add(&self.stats.logged_in, 1);
        let mut tls = self.stats.tls.lock();
        if tls.is_none() {
            *tls = link.tls_name();
        }
        drop(tls);
        Ok(link)
    }

    /// Reads the current CPU time and memory of each server process.
    pub(crate) fn usage(&self) -> Vec<ProcessSample> {
        process::usage(&self.server_pids).unwrap_or_default()
    }

    /// The number of operations for part number `part` of `parts`. The shares are equal, but the first parts get one
    /// more if there is a remainder.
    pub(crate) fn share(&self, part: u64, parts: u64) -> u64 {
        match self.quota {
            WorkQuota::Operations(count) => count / parts + u64::from(part < count % parts),
            WorkQuota::For(_) => u64::MAX,
        }
    }

    /// The moment at which the work ends. `None` if the quota is a number of operations.
    pub(crate) fn deadline(&self, start: Instant) -> Option<Instant> {
        match self.quota {
            WorkQuota::Operations(_) => None,
            WorkQuota::For(duration) => start.checked_add(duration),
        }
    }
}

#[cfg(test)]
impl LoadRun {
    /// A run for tests. It connects to no server.
    pub(crate) fn for_tests() -> Self {
        use crate::cli::{LoadCli, LoadCommand, ScenarioCommand};
        let arguments =
            ["stentor-load", "idle", "--domain", "localhost", "--connect", "127.0.0.1:1", "--insecure"];
        let cli = <LoadCli as clap::Parser>::parse_from(arguments);
        let LoadCommand::Scenario(command) = cli.command else { panic!("no scenario") };
        let ScenarioCommand::Idle { common, .. } = *command else { panic!("not idle") };
        Self::new("test", common.target().unwrap(), &common).unwrap()
    }
}

/// Clients that one task drives together: the two clients of a pair, the members of a mesh, or a single client.
pub(crate) trait ClientGroup: Send + 'static {
    /// Logs the clients in.
    fn set_up(&mut self, run: &LoadRun) -> impl Future<Output = Result<(), ClientError>> + Send;
    /// Does the measured work until the quota is reached.
    fn work(&mut self, run: &LoadRun) -> impl Future<Output = Result<(), ClientError>> + Send;
    /// Adds the counts that are only available at the end to the run's statistics.
    fn record_final_counts(&mut self, _run: &LoadRun) {}
    /// Runs checks whose cost is not measured, after all groups have worked.
    fn verify(&mut self, _run: &LoadRun) -> impl Future<Output = Result<(), ClientError>> + Send {
        async { Ok(()) }
    }
    /// Returns a function that gets each stanza (second argument) that a client (first argument, its full JID) reads
    /// before and after the work. Stanzas during the logout are not included.
    fn stanza_observer(&self) -> impl FnMut(&str, &str) + Send + use<Self> {
        |_, _| {}
    }
    /// The clients' connections.
    fn links(&mut self) -> &mut Vec<ClientLink>;
}

/// The phases of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RunPhase {
    SetUp,
    Work,
    TearDown,
}

/// An event that a group reports to `run_groups`.
pub(crate) enum ClientGroupEvent {
    Entered { is_in: bool },
    Finished,
}

/// The measurements of a run.
pub(crate) struct RunMeasurements {
    pub(crate) duration: Duration,
    /// The usage of the server processes: before the first login, at the start of the work, and at its end.
    pub(crate) before: Vec<ProcessSample>,
    pub(crate) start: Vec<ProcessSample>,
    pub(crate) end: Vec<ProcessSample>,
    pub(crate) generator_cpu: Duration,
}

/// Lets the groups log in, work and log out.
pub(crate) async fn run_groups<G: ClientGroup>(run: &Arc<LoadRun>, groups: Vec<G>) -> RunMeasurements {
    let before = run.usage();
    let (phase, _) = watch::channel(RunPhase::SetUp);
    let (events, mut inbox) = mpsc::unbounded_channel();
    let count = groups.len();
    let tasks: Vec<_> = groups
        .into_iter()
        .map(|group| tokio::spawn(run_group(group, run.clone(), phase.subscribe(), events.clone())))
        .collect();
    let mut line = ProgressLine::new(run);
    let mut entered = 0;
    line.wait_for_all(&mut inbox, count, |event| {
        entered += usize::from(matches!(event, ClientGroupEvent::Entered { is_in: true }))
    })
    .await;
    line.wait_until_idle().await;
    if run.starts_on_input {
        eprintln!("ready");
        // An input that cannot be read has ended.
        let _ = tokio::task::spawn_blocking(|| std::io::stdin().read_line(&mut String::new())).await;
    }

    let start = run.usage();
    let start_generator = process::own_cpu();
    let began = Instant::now();
    line.work_began(began);
    let _ = phase.send(RunPhase::Work);
    let mut ended = began;
    line.wait_for_all(&mut inbox, entered, |_| ended = Instant::now()).await;
    let end = run.usage();
    let end_generator = process::own_cpu();
    let _ = phase.send(RunPhase::TearDown);
    for task in tasks {
        let _ = task.await;
    }
    line.finish();
    RunMeasurements {
        duration: ended - began,
        before,
        start,
        end,
        generator_cpu: end_generator.saturating_sub(start_generator),
    }
}

/// Runs one group through all phases.
async fn run_group<G: ClientGroup>(
    mut group: G,
    run: Arc<LoadRun>,
    mut phase: watch::Receiver<RunPhase>,
    events: mpsc::UnboundedSender<ClientGroupEvent>,
) {
    let entered = group.set_up(&run).await;
    let _ = events.send(ClientGroupEvent::Entered { is_in: entered.is_ok() });
    if let Err(error) = entered {
        run.stats.record_error(&error);
        return;
    }
    wait_for_phase(&mut group, &run, &mut phase, RunPhase::Work).await;
    let worked = group.work(&run).await.inspect_err(|error| run.stats.record_error(error));
    group.record_final_counts(&run);
    let _ = events.send(ClientGroupEvent::Finished);
    wait_for_phase(&mut group, &run, &mut phase, RunPhase::TearDown).await;
    if worked.is_ok()
        && let Err(error) = group.verify(&run).await
    {
        run.stats.record_error(&error);
    }
    for link in group.links() {
        // The wait is limited, because a server may not respond to the end of a stream.
        let _ = tokio::time::timeout(Duration::from_secs(5), link.close()).await;
    }
}

/// Reads and handles stanzas until the phase `wanted` begins.
async fn wait_for_phase<G: ClientGroup>(
    group: &mut G,
    run: &LoadRun,
    phase: &mut watch::Receiver<RunPhase>,
    wanted: RunPhase,
) {
    let mut observer = group.stanza_observer();
    let leaving = phase.clone();
    let observer = |jid: &str, text: &str| {
        if *leaving.borrow() != RunPhase::TearDown {
            observer(jid, text);
        }
    };
    tokio::select! {
        _ = phase.wait_for(|phase| *phase == wanted) => {}
        () = drain(group.links(), run, observer) => {}
    }
}

/// Reads and handles stanzas for the duration of the work. Returns at once if the quota is a number of operations.
pub(crate) async fn stay_connected(links: &mut Vec<ClientLink>, run: &LoadRun) {
    let duration = match run.quota {
        WorkQuota::For(duration) => duration,
        WorkQuota::Operations(_) => Duration::ZERO,
    };
    let _ = tokio::time::timeout(duration, drain(links, run, |_, _| {})).await;
}

/// Reads and handles stanzas forever. A connection that fails is counted and removed, and the others continue.
async fn drain(links: &mut Vec<ClientLink>, run: &LoadRun, mut observer: impl FnMut(&str, &str)) {
    let mut text = String::new();
    loop {
        let mut broken = links.iter_mut().map(|link| read(link, run, &mut text, &mut observer)).zip(0..);
        let broken = match broken.find_map(|(read, index)| read.err().map(|error| (index, error))) {
            Some(broken) => broken,
            None => match progress_of_each(links).await {
                Ok(()) => continue,
                Err(broken) => broken,
            },
        };
        run.stats.record_error(&broken.1);
        links.remove(broken.0);
    }
}

/// Handles everything that one connection has read.
fn read(
    link: &mut ClientLink,
    run: &LoadRun,
    text: &mut String,
    observer: &mut impl FnMut(&str, &str),
) -> Result<(), ClientError> {
    while link.next_element(text)? {
        RunStats::add(&run.stats.stanzas_read, 1);
        observer(&link.jid, text);
    }
    Ok(())
}

/// Waits until one of `links` has read something. Pending output of all links is written meanwhile. Pending output
/// never stops a link from reading, so a server that stops reading cannot cause a deadlock.
pub(crate) async fn progress(links: &mut [ClientLink]) -> Result<(), ClientError> {
    progress_of_each(links).await.map_err(|(_, error)| error)
}

/// Like [`progress`], but an error includes the index of the link that failed.
async fn progress_of_each(links: &mut [ClientLink]) -> Result<(), (usize, ClientError)> {
    std::future::poll_fn(|cx| {
        let mut is_ready = false;
        for (index, link) in links.iter_mut().enumerate() {
            is_ready |= link.poll_progress(cx).map_err(|error| (index, error))?.is_ready();
        }
        if is_ready { Poll::Ready(Ok(())) } else { Poll::Pending }
    })
    .await
}
