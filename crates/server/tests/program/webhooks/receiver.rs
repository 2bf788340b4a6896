//! A mock receiver of webhooks on loopback, whose responses a test controls.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener};
use std::sync::{Arc, Mutex};
use std::time::Instant;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hmac::{Hmac, KeyInit, Mac};
use serde_json::Value;
use sha2::Sha256;

use stentor_testkit::checked::wait_for;

/// How the receiver treats a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReceiverBehavior {
    Accepts,
    /// Responds with this status line, which headers may follow.
    Rejects(&'static str),
    /// Closes the connection without a response.
    Closes,
    /// Keeps the connection open, and never responds.
    Hangs,
}

#[derive(Clone, Debug)]
pub(super) struct RecordedRequest {
    pub(super) at: Instant,
    pub(super) line: String,
    pub(super) headers: BTreeMap<String, String>,
    pub(super) body: Vec<u8>,
    pub(super) behavior: ReceiverBehavior,
}

impl RecordedRequest {
    pub(super) fn events(&self) -> Vec<Value> {
        serde_json::from_slice::<Value>(&self.body).unwrap()["events"].as_array().unwrap().clone()
    }

    pub(super) fn is_signed_by(&self, key: &[u8]) -> bool {
        let signed = format!("{}.{}.", self.headers["webhook-id"], self.headers["webhook-timestamp"]);
        let mac = Hmac::<Sha256>::new_from_slice(key).unwrap().chain_update(signed).chain_update(&self.body);
        let expected = format!("v1,{}", STANDARD.encode(mac.finalize().into_bytes()));
        self.headers["webhook-signature"].split(' ').any(|signature| signature == expected)
    }
}

type ReceiverState = Arc<Mutex<(ReceiverBehavior, Vec<RecordedRequest>)>>;

pub(super) struct MockWebhookReceiver {
    pub(super) address: SocketAddr,
    shared: ReceiverState,
}

impl MockWebhookReceiver {
    pub(super) fn start(behavior: ReceiverBehavior, tls: Option<Arc<rustls::ServerConfig>>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let receiver = Self {
            address: listener.local_addr().unwrap(),
            shared: Arc::new(Mutex::new((behavior, Vec::new()))),
        };
        let shared = Arc::clone(&receiver.shared);
        std::thread::spawn(move || {
            for socket in listener.incoming().flatten() {
                let shared = Arc::clone(&shared);
                let tls = tls.clone();
                std::thread::spawn(move || {
                    match tls.map(|tls| rustls::ServerConnection::new(tls).unwrap()) {
                        Some(connection) => serve(rustls::StreamOwned::new(connection, socket), &shared),
                        None => serve(socket, &shared),
                    }
                });
            }
        });
        receiver
    }

    pub(super) fn set_behavior(&self, behavior: ReceiverBehavior) {
        self.shared.lock().unwrap().0 = behavior;
    }

    pub(super) fn requests(&self) -> Vec<RecordedRequest> {
        self.shared.lock().unwrap().1.clone()
    }

    /// The accepted events in the order of their first arrival. A duplicate must equal the first.
    pub(super) fn events(&self) -> Vec<Value> {
        let accepted =
            self.requests().into_iter().filter(|request| request.behavior == ReceiverBehavior::Accepts);
        let mut events: Vec<Value> = accepted.flat_map(|request| request.events()).collect();
        let mut seen = BTreeSet::new();
        events.retain(|event| seen.insert(event.to_string()));
        let ids: BTreeSet<_> = events.iter().map(|event| event["id"].as_str()).collect();
        assert_eq!(ids.len(), events.len(), "two events have one id: {events:#?}");
        events
    }

    /// Waits for an event about the message with this id, and returns it.
    pub(super) fn wait_for_event(&self, id: &str) -> Value {
        let find = || self.events().into_iter().find(|event| event["data"]["message_id"] == id);
        wait_for(&format!("the event of {id}"), || find().is_some());
        find().unwrap()
    }
}

fn serve(socket: impl Read + Write, receiver_state: &ReceiverState) -> Option<()> {
    let mut socket = BufReader::new(socket);
    loop {
        let mut lines = socket.by_ref().lines().map_while(Result::ok).take_while(|line| !line.is_empty());
        let line = lines.next()?;
        let header =
            |line: String| line.split_once(": ").map(|(name, value)| (name.to_owned(), value.to_owned()));
        let headers: BTreeMap<_, _> = lines.filter_map(header).collect();
        let mut body = vec![0; headers.get("content-length")?.parse().ok()?];
        socket.read_exact(&mut body).ok()?;
        let behavior = {
            let (behavior, requests) = &mut *receiver_state.lock().unwrap();
            requests.push(RecordedRequest { at: Instant::now(), line, headers, body, behavior: *behavior });
            *behavior
        };
        let status = match behavior {
            ReceiverBehavior::Accepts => "200 OK",
            ReceiverBehavior::Rejects(status) => status,
            ReceiverBehavior::Closes => return None,
            ReceiverBehavior::Hangs => continue,
        };
        socket
            .get_mut()
            .write_all(format!("HTTP/1.1 {status}\r\nContent-Length: 2\r\n\r\nok").as_bytes())
            .ok()?;
    }
}
