//! The receiver of the cluster's webhook. It checks each signature, and refuses some requests, as a backend does.
//! It is also the service for Web Push.

use std::cell::Cell;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::rc::Rc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hmac::{Hmac, KeyInit, Mac};
use serde_json::Value;
use sha2::Sha256;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

use super::{TrafficState, stanzas};
use crate::chaos::history::{WebhookRecord, pause};
use crate::random::system_random;

/// One in so many requests is refused. The next one is accepted, but its connection ends without a response.
const REJECTED_ONE_IN: u64 = 200;
/// The maximum size of a request. The server's are far smaller.
const REQUEST_BYTES_MAX: u64 = 1 << 20;

/// An HTTP server that receives the cluster's webhook events and its Web Push notifications.
pub(crate) struct ChaosWebhookReceiver {
    listener: TcpListener,
    pub(crate) address: SocketAddr,
    key: Vec<u8>,
    requests: Cell<u64>,
}

#[derive(Default)]
struct WebhookPost {
    /// The phone to wake, if this is a notification.
    device: Option<usize>,
    id: String,
    timestamp: String,
    signatures: String,
    body: Vec<u8>,
}

impl ChaosWebhookReceiver {
    /// Listens on loopback, with a new secret.
    pub(crate) async fn new() -> Result<Self, String> {
        let failed = |error: io::Error| format!("cannot listen for webhooks: {error}");
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.map_err(failed)?;
        let key = [system_random()?, system_random()?, system_random()?].map(u64::to_le_bytes).concat();
        Ok(Self { address: listener.local_addr().map_err(failed)?, listener, key, requests: Cell::new(0) })
    }

    /// The secret in the format of Standard Webhooks.
    pub(crate) fn secret(&self) -> String {
        format!("whsec_{}", STANDARD.encode(&self.key))
    }

    /// Writes all events into the history, until the future is dropped.
    pub(crate) async fn run(self, traffic: Rc<TrafficState>) {
        let receiver = Rc::new(self);
        let mut connections = JoinSet::new();
        loop {
            match receiver.listener.accept().await {
                Ok((socket, _)) => {
                    connections.spawn_local(receiver.clone().serve(socket, traffic.clone()));
                }
                Err(_) => pause(100).await,
            }
            while connections.try_join_next().is_some() {}
        }
    }

    async fn serve(self: Rc<Self>, socket: TcpStream, traffic: Rc<TrafficState>) -> Option<()> {
        let mut socket = BufReader::new(socket);
        loop {
            let webhook_post = WebhookPost::read(&mut socket).await?;
            if let Some(phone) = webhook_post.device.and_then(|device| traffic.statuses.get(device)) {
                phone.has_push.set(true);
                traffic.history.borrow_mut().pushes += 1;
                socket.write_all(b"HTTP/1.1 201 Created\r\nContent-Length: 0\r\n\r\n").await.ok()?;
                continue;
            }
            let turn = self.requests.get() % REJECTED_ONE_IN;
            self.requests.set(self.requests.get() + 1);
            if turn == 0 {
                socket.write_all(b"HTTP/1.1 503 Not Now\r\nContent-Length: 0\r\n\r\n").await.ok()?;
                continue;
            }
            self.record(&webhook_post, &traffic);
            if turn == 1 {
                return None;
            }
            socket.write_all(b"HTTP/1.1 204 No Content\r\n\r\n").await.ok()?;
        }
    }

    fn is_signed(&self, webhook_post: &WebhookPost) -> bool {
        let Ok(mac) = Hmac::<Sha256>::new_from_slice(&self.key) else { return false };
        let mac = mac
            .chain_update(format!("{}.{}.", webhook_post.id, webhook_post.timestamp))
            .chain_update(&webhook_post.body);
        let expected = format!("v1,{}", STANDARD.encode(mac.finalize().into_bytes()));
        webhook_post.signatures.split(' ').any(|signature| signature == expected)
    }

    fn record(&self, webhook_post: &WebhookPost, traffic: &TrafficState) {
        let body: Value = serde_json::from_slice(&webhook_post.body).unwrap_or_default();
        let is_signed = self.is_signed(webhook_post);
        let events = body.get("events").and_then(Value::as_array).into_iter().flatten().map(|event| {
            let text = |path| event.pointer(path).and_then(Value::as_str);
            // The label is the text of a message, or of an item's only element.
            let of_item = || text("/data/xml")?.split(['>', '<']).nth(2);
            WebhookRecord {
                at: traffic.now(),
                id: text("/id").unwrap_or_default().to_owned(),
                kind: text("/type").unwrap_or_default().to_owned(),
                account: text("/data/account").map(str::to_owned),
                message: text("/data/body")
                    .or_else(of_item)
                    .and_then(|label| stanzas::parse_label(traffic, label)),
                is_signed,
            }
        });
        traffic.history.borrow_mut().events.get_or_insert_default().extend(events);
    }
}

impl WebhookPost {
    /// Reads one request. `None` if the connection ends first.
    async fn read(socket: &mut BufReader<TcpStream>) -> Option<Self> {
        let mut socket = socket.take(REQUEST_BYTES_MAX);
        let mut request = Self::default();
        let mut length = 0;
        loop {
            let mut line = String::new();
            socket.read_line(&mut line).await.ok()?;
            let line = line.strip_suffix("\r\n")?;
            if line.is_empty() {
                break;
            }
            let path = line.strip_prefix("POST /push/").and_then(|rest| rest.split_once(' '));
            request.device = request.device.or(path.and_then(|(device, _)| device.parse().ok()));
            let (name, value) = line.split_once(':').unwrap_or_default();
            let value = value.trim().to_owned();
            match &*name.to_ascii_lowercase() {
                "content-length" => length = value.parse().ok()?,
                "webhook-id" => request.id = value,
                "webhook-timestamp" => request.timestamp = value,
                "webhook-signature" => request.signatures = value,
                _ => {}
            }
        }
        let read = socket.take(length).read_to_end(&mut request.body).await.ok()?;
        (read as u64 == length).then_some(request)
    }
}
