//! Follows a run in progress: prints the progress line and waits for the clients.

use std::io::{IsTerminal, Write};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use tokio::sync::mpsc;

use crate::process::ResourceUsage;
use crate::run::{ClientGroupEvent, LoadRun};

/// The longest wait for a moment without arrivals.
const IDLE_WAIT_MAX: Duration = Duration::from_secs(60);

/// The progress line. On a terminal the same line is rewritten. Otherwise another line is printed each time.
pub(crate) struct ProgressLine<'a> {
    run: &'a LoadRun,
    is_terminal: bool,
    ticks: tokio::time::Interval,
    started: Instant,
    work_began: Option<Instant>,
    last: Option<(Instant, u64, Duration)>,
}

impl<'a> ProgressLine<'a> {
    pub(crate) fn new(run: &'a LoadRun) -> Self {
        let is_terminal = std::io::stderr().is_terminal();
        let mut ticks = tokio::time::interval(run.progress_interval);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        Self { run, is_terminal, ticks, started: Instant::now(), work_began: None, last: None }
    }

    pub(crate) fn work_began(&mut self, at: Instant) {
        self.work_began = Some(at);
    }

    /// Waits until `count` groups have sent an event.
    pub(crate) async fn wait_for_all(
        &mut self,
        inbox: &mut mpsc::UnboundedReceiver<ClientGroupEvent>,
        count: usize,
        mut on_event: impl FnMut(&ClientGroupEvent),
    ) {
        let mut seen = 0;
        while seen < count {
            tokio::select! {
                Some(event) = inbox.recv() => { on_event(&event); seen += 1; }
                _ = self.ticks.tick() => self.print(),
            }
        }
    }

    /// Waits until no stanza was read for the run's `warmup_idle` time.
    pub(crate) async fn wait_until_idle(&mut self) {
        let read = || self.run.stats.stanzas_read.load(Ordering::Relaxed);
        let began = Instant::now();
        let mut last = read();
        let mut since = began;
        while since.elapsed() < self.run.warmup_idle && began.elapsed() < IDLE_WAIT_MAX {
            tokio::time::sleep(Duration::from_millis(50)).await;
            if read() != last {
                last = read();
                since = Instant::now();
            }
        }
    }

    fn print(&mut self) {
        if self.run.is_quiet {
            return;
        }
        let load = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        let stats = &self.run.stats;
        let now = Instant::now();
        let usage = ResourceUsage::total(&self.run.usage());
        let done = if self.work_began.is_some() {
            load(&stats.received).max(load(&stats.sent))
        } else {
            load(&stats.logged_in)
        };
        let mut rate = 0.0;
        let mut share = 0.0;
        if let Some((then, done_then, cpu_then)) = self.last {
            let seconds = (now - then).as_secs_f64().max(1e-3);
            rate = done.saturating_sub(done_then) as f64 / seconds;
            share = 100.0 * usage.cpu.saturating_sub(cpu_then).as_secs_f64() / seconds;
        }
        self.last = Some((now, done, usage.cpu));
        let mut line = format!(
            "{} {:4.0} s  logged in {}  sent {}  received {}  {rate:.0}/s  doubled {}  out of order {}",
            self.run.name,
            self.started.elapsed().as_secs_f64(),
            load(&stats.logged_in),
            load(&stats.sent),
            load(&stats.received),
            load(&stats.duplicates),
            load(&stats.out_of_order),
        );
        let lost = load(&stats.lost_connections);
        if lost > 0 {
            line.push_str(&format!("  connections lost {lost}, back {}", load(&stats.reconnects)));
        }
        if usage.processes > 0 {
            let mebibytes = usage.resident_bytes >> 20;
            line.push_str(&format!("  server {share:.0} % cpu, {mebibytes} MiB"));
        }
        let (begin, end) = if self.is_terminal { ("\r\x1b[K", "") } else { ("", "\n") };
        let _ = write!(std::io::stderr(), "{begin}{line}{end}");
    }

    pub(crate) fn finish(&mut self) {
        if self.is_terminal && !self.run.is_quiet {
            let _ = writeln!(std::io::stderr());
        }
    }
}
