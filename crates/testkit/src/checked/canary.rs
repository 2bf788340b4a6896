//! A healthy client that sends messages to itself during all tests. Other clients must not disturb it.

use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use super::{CheckedServer, address, wait_for};
use crate::client::TestClient;

/// The healthy client's address. It has its own account.
pub const CANARY_JID: &str = "healthy@example.org/phone";

/// A healthy client in a thread of its own. It ends together with the test, and must have been served until then.
pub struct CanaryClient {
    latencies: Arc<Mutex<Vec<Duration>>>,
    should_stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
    /// The time that a message took before the test began.
    baseline_latency: Duration,
}

impl CanaryClient {
    /// Creates its account, and begins to send.
    pub fn start(server: &CheckedServer) -> Self {
        server.ensure_account("healthy@example.org");
        let mut client = TestClient::online(server, address("healthy"), CANARY_JID);
        let latencies = Arc::new(Mutex::new(Vec::new()));
        let should_stop = Arc::new(AtomicBool::new(false));
        let thread_latencies = Arc::clone(&latencies);
        let thread_should_stop = Arc::clone(&should_stop);
        let thread = std::thread::spawn(move || {
            while !thread_should_stop.load(Ordering::Relaxed) {
                let begun = Instant::now();
                client.echo_headline(CANARY_JID);
                thread_latencies.lock().push(begun.elapsed());
                std::thread::park_timeout(Duration::from_millis(2));
            }
        });
        let mut canary =
            Self { latencies, should_stop, thread: Some(thread), baseline_latency: Duration::ZERO };
        canary.baseline_latency = canary.wait_for_messages(100);
        canary
    }

    /// Waits until the client has sent this number of messages since the last call. Returns the 99th percentile of
    /// their latency. It is only printed, because it depends on the machine.
    pub fn wait_for_messages(&self, count: usize) -> Duration {
        let latencies = || self.latencies.lock();
        let is_over = || self.thread.as_ref().is_none_or(JoinHandle::is_finished);
        wait_for("the healthy client", || is_over() || latencies().len() >= count);
        assert!(!is_over(), "the healthy client is served no more");
        let mut latencies = std::mem::take(&mut *latencies());
        latencies.sort_unstable();
        latencies[latencies.len() * 99 / 100]
    }
}

impl Drop for CanaryClient {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            let within = self.wait_for_messages(1);
            println!(
                "a healthy client: 99 of 100 within {within:?}, by itself within {:?}",
                self.baseline_latency
            );
        }
        self.should_stop.store(true, Ordering::Relaxed);
        let ended = self.thread.take().map(JoinHandle::join);
        assert!(
            std::thread::panicking() || ended.is_none_or(|ended| ended.is_ok()),
            "it was served to the last"
        );
    }
}
