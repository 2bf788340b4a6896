//! A proxy in front of a database. It can lose or hold back a chosen request, or lose its response.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Condvar, Mutex};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DatabaseFault {
    /// The connection ends in the middle of the request.
    CutRequest,
    /// The database gets the request, and the connection ends instead of a response. That happens this many times in a
    /// row, because a driver may retry a request by itself.
    LoseResponses(usize),
    /// The database gets neither this request nor any later one until [`DatabaseProxy::disarm`], as if the client hung.
    Hold,
}

pub(crate) struct DatabaseProxy {
    pub(crate) address: String,
    state: Arc<DatabaseProxyState>,
}

#[derive(Default)]
struct DatabaseProxyState {
    plan: Mutex<ProxyFaultPlan>,
    released: Condvar,
    connections: AtomicUsize,
    requests: AtomicUsize,
}

#[derive(Default)]
struct ProxyFaultPlan {
    /// The fault, and the number of requests that pass before it.
    next: Option<(DatabaseFault, usize)>,
    has_triggered: bool,
}

impl DatabaseProxy {
    pub(crate) fn in_front_of(database: &str) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let proxy = Self { address: listener.local_addr().unwrap().to_string(), state: Arc::default() };
        let database = database.to_owned();
        let state = Arc::clone(&proxy.state);
        std::thread::spawn(move || {
            for client in listener.incoming() {
                let client = client.unwrap();
                let server = TcpStream::connect(&database).unwrap();
                state.connections.fetch_add(1, Ordering::Relaxed);
                let state = Arc::clone(&state);
                let loses_response = Arc::new(AtomicBool::new(false));
                let is_response_lost = Arc::clone(&loses_response);
                pass(&client, &server, move |request| state.request(request, &loses_response));
                pass(&server, &client, move |response| {
                    if is_response_lost.load(Ordering::SeqCst) { 0 } else { response.len() }
                });
            }
        });
        proxy
    }

    /// Lets `passing` requests pass, and then causes the fault.
    pub(crate) fn arm(&self, fault: DatabaseFault, passing: usize) {
        *self.state.plan.lock().unwrap() =
            ProxyFaultPlan { next: Some((fault, passing)), has_triggered: false };
    }

    /// True if the fault has happened.
    pub(crate) fn has_triggered(&self) -> bool {
        self.state.plan.lock().unwrap().has_triggered
    }

    /// Lets everything pass again.
    pub(crate) fn disarm(&self) {
        self.state.plan.lock().unwrap().next = None;
        self.state.released.notify_all();
    }

    pub(crate) fn connections(&self) -> usize {
        self.state.connections.load(Ordering::Relaxed)
    }

    pub(crate) fn requests(&self) -> usize {
        self.state.requests.load(Ordering::Relaxed)
    }
}

impl DatabaseProxyState {
    /// The number of bytes that pass.
    fn request(&self, request: &[u8], loses_response: &AtomicBool) -> usize {
        // MongoDB's driver sends handshakes and heartbeats at unpredictable times.
        let has = |word: &[u8]| request.windows(word.len()).take(64).any(|bytes| bytes == word);
        if has(b"hello") || has(b"isMaster") || has(b"saslContinue") {
            return request.len();
        }
        self.requests.fetch_add(1, Ordering::Relaxed);
        let mut plan = self.plan.lock().unwrap();
        let Some((fault, 0)) = plan.next else {
            plan.next = plan.next.map(|(fault, passing)| (fault, passing - 1));
            return request.len();
        };
        plan.has_triggered = true;
        match fault {
            DatabaseFault::CutRequest => {
                plan.next = None;
                return request.len() / 2;
            }
            DatabaseFault::LoseResponses(count) => {
                plan.next = (count > 1).then(|| (DatabaseFault::LoseResponses(count - 1), 0));
                loses_response.store(true, Ordering::SeqCst);
            }
            DatabaseFault::Hold => drop(self.released.wait_while(plan, |plan| plan.next.is_some()).unwrap()),
        }
        request.len()
    }
}

/// Copies bytes on a thread of its own. Both connections end when `passing` lets fewer pass than were read.
fn pass(from: &TcpStream, to: &TcpStream, passing: impl Fn(&[u8]) -> usize + Send + 'static) {
    let mut from = from.try_clone().unwrap();
    let mut to = to.try_clone().unwrap();
    to.set_nodelay(true).unwrap();
    std::thread::spawn(move || {
        let mut bytes = vec![0; 65_536];
        while let Ok(read @ 1..) = from.read(&mut bytes) {
            let passed = passing(&bytes[..read]);
            if to.write_all(&bytes[..passed]).is_err() || passed < read {
                break;
            }
        }
        let _ = from.shutdown(Shutdown::Both);
        let _ = to.shutdown(Shutdown::Both);
    });
}
