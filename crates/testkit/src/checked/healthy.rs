//! A healthy client that sends messages to itself during all tests. Other clients must not disturb it.

use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use super::{Server, address, wait_for};
use crate::client::Client;

/// The healthy client's address. It has its own account.
pub const HEALTHY: &str = "healthy@example.org/phone";

/// A healthy client in a thread of its own. It ends together with the test, and must have been served until then.
pub struct Healthy {
    times: Arc<Mutex<Vec<Duration>>>,
    is_over: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
    /// The time that a message took before the test began.
    alone: Duration,
}

impl Healthy {
    /// Creates its account, and begins to send.
    pub fn start(server: &Server) -> Self {
        server.account("healthy@example.org");
        let mut client = Client::online(server, address("healthy"), HEALTHY);
        let times = Arc::new(Mutex::new(Vec::new()));
        let is_over = Arc::new(AtomicBool::new(false));
        let (taken, ends) = (Arc::clone(&times), Arc::clone(&is_over));
        let thread = std::thread::spawn(move || {
            while !ends.load(Ordering::Relaxed) {
                let begun = Instant::now();
                client.talk_to_itself(HEALTHY);
                taken.lock().push(begun.elapsed());
                std::thread::park_timeout(Duration::from_millis(2));
            }
        });
        let mut healthy = Self { times, is_over, thread: Some(thread), alone: Duration::ZERO };
        healthy.alone = healthy.has_talked(100);
        healthy
    }

    /// Waits until the client has sent this number of messages since the last call. Returns the time within which 99
    /// of 100 arrived. The time is only printed, because it depends on the machine.
    pub fn has_talked(&self, count: usize) -> Duration {
        let times = || self.times.lock();
        let is_over = || self.thread.as_ref().is_none_or(JoinHandle::is_finished);
        wait_for("the healthy client", || is_over() || times().len() >= count);
        assert!(!is_over(), "the healthy client is served no more");
        let mut times = std::mem::take(&mut *times());
        times.sort_unstable();
        times[times.len() * 99 / 100]
    }
}

impl Drop for Healthy {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            let within = self.has_talked(1);
            println!("a healthy client: 99 of 100 within {within:?}, by itself within {:?}", self.alone);
        }
        self.is_over.store(true, Ordering::Relaxed);
        let ended = self.thread.take().map(JoinHandle::join);
        assert!(
            std::thread::panicking() || ended.is_none_or(|ended| ended.is_ok()),
            "it was served to the last"
        );
    }
}
