//! The HTTP server as a client sees it. The tests write the bytes of each request themselves.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;
use stentor_http::limits::CONNECTIONS_MAX;
use stentor_http::{LocalFuture, Metric, OpsSource, PlainHttpServer};

/// Only keeps a test from hanging.
const DEADLINE: Duration = Duration::from_secs(120);

#[derive(Default)]
struct FakeOpsSource {
    is_ready: AtomicBool,
    never_responds: AtomicBool,
    requests: AtomicU32,
}

impl OpsSource for FakeOpsSource {
    fn ready(&self) -> LocalFuture<'_, Result<(), String>> {
        Box::pin(async {
            if self.never_responds.load(Ordering::SeqCst) {
                std::future::pending::<()>().await;
            }
            if self.is_ready.load(Ordering::SeqCst) { Ok(()) } else { Err("the lease is lost".to_owned()) }
        })
    }

    fn metrics(&self) -> LocalFuture<'_, Vec<Metric>> {
        let requests = self.requests.fetch_add(1, Ordering::SeqCst);
        Box::pin(async move { vec![Metric::gauge("asked", "How often", f64::from(requests))] })
    }
}

fn start() -> (PlainHttpServer, Arc<FakeOpsSource>, SocketAddr) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let source = Arc::new(FakeOpsSource::default());
    let http = PlainHttpServer::start(vec![listener], Arc::clone(&source) as Arc<dyn OpsSource>).unwrap();
    (http, source, address)
}

fn connect(address: SocketAddr) -> TcpStream {
    let stream = TcpStream::connect(address).unwrap();
    stream.set_read_timeout(Some(DEADLINE)).unwrap();
    stream
}

/// Sends a request. Returns everything that the server sends until it closes the connection.
fn send(address: SocketAddr, request: &str) -> String {
    let mut stream = connect(address);
    stream.write_all(request.as_bytes()).unwrap();
    rest(&mut stream)
}

fn rest(stream: &mut TcpStream) -> String {
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    response
}

fn get(address: SocketAddr, path: &str) -> (u16, String, String) {
    let response = send(address, &format!("GET {path} HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n"));
    let (head, body) = response.split_once("\r\n\r\n").unwrap();
    let status = head.strip_prefix("HTTP/1.1 ").unwrap()[..3].parse().unwrap();
    (status, head.to_ascii_lowercase(), body.to_owned())
}

#[test]
fn health_and_readiness_are_reported() {
    let (_http, server, address) = start();
    let (status, head, body) = get(address, "/health");
    assert_eq!((status, body.as_str()), (200, "ok\n"));
    assert!(
        head.contains("\r\ncache-control: no-store") && head.contains("content-type: text/plain"),
        "{head}"
    );
    let (status, _, body) = get(address, "/ready");
    assert_eq!((status, body.as_str()), (503, "the lease is lost\n"));
    server.is_ready.store(true, Ordering::SeqCst);
    let (status, _, body) = get(address, "/ready");
    assert_eq!((status, body.as_str()), (200, "ready\n"));
    server.never_responds.store(true, Ordering::SeqCst);
    let (status, _, body) = get(address, "/ready");
    assert_eq!((status, body.as_str()), (503, "no response within 5 seconds\n"));
    // The process still responds.
    assert_eq!(get(address, "/health").0, 200);
}

#[test]
fn metrics_are_current() {
    let (_http, _, address) = start();
    for count in 0..2 {
        let (status, head, body) = get(address, "/metrics");
        assert_eq!(status, 200);
        assert!(head.contains("content-type: text/plain; version=0.0.4; charset=utf-8"), "{head}");
        assert_eq!(body, format!("# HELP asked How often\n# TYPE asked gauge\nasked {count}\n"));
    }
}

#[test]
fn unsupported_request_is_refused() {
    let (_http, _, address) = start();
    let check = |request: &str, expected: &str| {
        let response = send(address, request);
        assert!(response.starts_with(&format!("HTTP/1.1 {expected}")), "{request:?}: {response:?}");
    };
    check("GET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n", "404");
    check("GET /health/ HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n", "404");
    check("HEAD /ready HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n", "503");
    check("POST /health HTTP/1.1\r\nHost: a\r\nConnection: close\r\nContent-Length: 0\r\n\r\n", "405");
    check("<?xml version='1.0'?><stream:stream>\r\n\r\n", "400");
}

/// The server stops reading a request whose head is too long, with one long field or with many.
#[test]
fn too_long_request_head_is_refused() {
    let (_http, _, address) = start();
    for fields in ["a".repeat(1 << 20), "b\r\na: ".repeat(1_000)] {
        let mut stream = connect(address);
        // The server may close before it has read everything. Its response is then lost.
        let _ =
            stream.write_all(format!("GET /health HTTP/1.1\r\nHost: a\r\na: {fields}\r\n\r\n").as_bytes());
        let mut response = Vec::new();
        let _ = stream.read_to_end(&mut response);
        assert!(!response.starts_with(b"HTTP/1.1 2"), "{}", String::from_utf8_lossy(&response));
    }
    assert_eq!(get(address, "/health").0, 200);
}

/// Two requests on one connection, sent in one write, get two responses.
#[test]
fn connection_serves_several_requests() {
    let (_http, _, address) = start();
    let one = "GET /health HTTP/1.1\r\nHost: a\r\n\r\n";
    let last = "GET /health HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n";
    assert_eq!(send(address, &format!("{one}{last}")).matches("HTTP/1.1 200").count(), 2);
}

#[test]
fn incomplete_request_times_out() {
    let (_http, _, address) = start();
    let response = send(address, "GET /health HTTP/1.1\r\nHost:");
    assert!(response.is_empty() || response.starts_with("HTTP/1.1 408"), "{response}");
}

/// There are more connections than the limit. Each further one is served at once, and ends the oldest one.
#[test]
fn number_of_connections_is_limited() {
    let (_http, _, address) = start();
    let request = b"GET /health HTTP/1.1\r\nHost: a\r\n\r\n";
    let is_served = |stream: &mut TcpStream| {
        let mut response = Vec::new();
        let mut byte = [0];
        let _ = stream.write_all(request);
        while !response.ends_with(b"ok\n") && stream.read_exact(&mut byte).is_ok() {
            response.extend(byte);
        }
        response.starts_with(b"HTTP/1.1 200")
    };
    let mut open = Vec::new();
    for _ in 0..=CONNECTIONS_MAX {
        let mut stream = connect(address);
        assert!(is_served(&mut stream));
        open.push(stream);
    }
    assert!(!is_served(&mut open[0]) && is_served(&mut open[1]));
}

#[test]
fn dropped_server_stops_listening() {
    let (http, _, address) = start();
    assert_eq!(get(address, "/health").0, 200);
    drop(http);
    // The server's thread closes the sockets. Until then, a new connection is accepted and closed.
    let end = std::time::Instant::now() + DEADLINE;
    while TcpStream::connect(address).is_ok() {
        assert!(std::time::Instant::now() < end, "it still listens");
        std::thread::yield_now();
    }
}
