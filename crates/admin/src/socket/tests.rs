use std::assert_matches;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;
use tokio::sync::oneshot;

use super::codec::{decode_reply, encode_reply, encode_request};
use super::*;
use crate::limits::{CONTROL_CONNECTIONS_MAX, CONTROL_REPLY_BYTES_MAX, CONTROL_REQUEST_BYTES_MAX};
use crate::{Caller, ControlError, ControlErrorKind, OperationEntry};

/// Records its requests. It never responds to a request to remove a domain.
#[derive(Default)]
struct FakeControlHandler {
    requests: Mutex<Vec<(String, Value)>>,
}

impl ControlHandler for FakeControlHandler {
    fn handle<'a>(&'a self, caller: &'a Caller, operation: &'a str, input: Value) -> ControlFuture<'a> {
        self.requests.lock().expect("no panic holds it").push((operation.to_owned(), input));
        Box::pin(async move {
            match operation {
                "user.add" | "domain.close" => Ok(json!({ "done": true })),
                "session.kick" => Ok(json!({ "ended": 2 })),
                "domain.remove" => {
                    caller.report_progress("half done");
                    std::future::pending().await
                }
                _ => Err(ControlError::not_found("no such account")),
            }
        })
    }
}

struct TestControlServer {
    folder: tempfile::TempDir,
    handler: Arc<FakeControlHandler>,
    stop: oneshot::Sender<()>,
    task: tokio::task::JoinHandle<()>,
}

impl TestControlServer {
    fn start() -> Self {
        let folder = tempfile::tempdir().expect("a folder");
        let handler = Arc::new(FakeControlHandler::default());
        let server = ControlServer::bind(&folder.path().join("s")).expect("bound");
        let (stop, stopped) = oneshot::channel();
        let stopped = async {
            let _ = stopped.await;
        };
        let task = tokio::spawn(server.run(Arc::clone(&handler), stopped));
        Self { folder, handler, stop, task }
    }

    fn path(&self) -> PathBuf {
        self.folder.path().join("s")
    }

    /// Sends `bytes` on a new connection. Reads until the server closes the connection or responds with a line.
    async fn send_raw(&self, bytes: &[u8]) -> String {
        let mut stream = UnixStream::connect(self.path()).await.expect("connected");
        stream.write_all(bytes).await.expect("written");
        let mut response = Vec::new();
        while !response.ends_with(b"\n") && stream.read_buf(&mut response).await.expect("read") > 0 {}
        String::from_utf8(response).expect("UTF-8")
    }
}

#[tokio::test]
async fn requests_are_executed_and_get_responses() {
    let server = TestControlServer::start();
    let path = server.path();
    let mode = std::fs::metadata(&path).expect("the socket").permissions().mode();
    assert_eq!(mode & 0o777, 0o600);

    let requests = [
        ("user.add", json!({ "jid": "a@b", "password": "secret" })),
        ("session.kick", json!({ "jid": "a@b", "reason": "line\nbreak" })),
        ("domain.close", json!({ "domain": "b" })),
        ("user.show", json!({ "jid": "a@b" })),
        ("transfer.import", json!({ "json": "1", "written": "{\"a\":\"\\n\u{1e}я\"} " })),
        ("transfer.import", json!({ "json": "1", "written": "[\n]" })),
    ];
    let expected_requests = requests.clone().map(|(name, input)| (name.to_owned(), input));
    let responses = tokio::task::spawn_blocking(move || {
        let mut client = ControlClient::connect(&path).expect("connected");
        requests.map(|(name, input)| {
            let metadata = &OperationEntry::find(name).expect("it is in the table").metadata;
            client.call(metadata, input, &|_| {}).map_err(|error| error.to_string())
        })
    });
    let done = Ok(json!({ "done": true }));
    let missing = || Err("no such account".to_owned());
    let expected = [done.clone(), Ok(json!({ "ended": 2 })), done, missing(), missing(), missing()];
    assert_eq!(responses.await.expect("no panic"), expected);
    assert_eq!(*server.handler.requests.lock().expect("no panic"), expected_requests);

    let path = server.path();
    server.stop.send(()).expect("it runs");
    server.task.await.expect("it ends");
    assert!(!path.exists());
}

#[tokio::test]
async fn invalid_request_is_refused() {
    let server = TestControlServer::start();
    let long = "x".repeat(CONTROL_REQUEST_BYTES_MAX + 1);
    let cases: [(&[u8], &str); 8] = [
        (b"\n", "EOF while parsing"),
        (b"nonsense\n", "expected"),
        (b"\xff\xfe\n", "expected"),
        (
            b"{\"version\":2,\"request\":\"status\"}\n",
            "unsupported protocol version 2 (expected 1); use the same version of stentor for the command and the server",
        ),
        (b"{\"request\":\"status\"}\n", "missing field `version`"),
        (b"{\"version\":1,\"request\":\"status\"}\n", "unknown request; restart the server"),
        (b"{\"version\":1,\"request\":\"status\"}\x1e[]\n", "unexpected text after the request"),
        (long.as_bytes(), "longer than "),
    ];
    for (line, expected) in cases {
        let response = server.send_raw(line).await;
        assert!(response.starts_with("{\"version\":1,\"error\":{\"kind\":\"bad-request\""), "{response}");
        assert!(response.contains(expected), "{response} has no {expected}");
    }
    assert_eq!(*server.handler.requests.lock().expect("no panic"), []);
}

#[tokio::test(start_paused = true)]
async fn idle_peer_is_disconnected_and_progress_is_sent() {
    let server = TestControlServer::start();
    assert_eq!(server.send_raw(b"{\"version\":1,").await, "", "a silent peer is left");
    let request =
        json!({ "version": 1, "request": { "call": { "operation": "domain.remove", "input": {} } } });
    let response = server.send_raw(format!("{request}\n").as_bytes()).await;
    assert_eq!(response, "{\"version\":1,\"progress\":\"half done\"}\n");
}

#[tokio::test]
async fn connections_beyond_the_limit_wait() {
    let server = TestControlServer::start();
    let mut held = Vec::new();
    for _ in 0..CONTROL_CONNECTIONS_MAX {
        let mut stream = UnixStream::connect(server.path()).await.expect("connected");
        // A response shows that this connection is being served, and is not just waiting in the backlog.
        stream.write_all(&encode_request("reload", json!({}))).await.expect("written");
        assert!(stream.read_u8().await.is_ok());
        held.push(stream);
    }
    let mut waiting = UnixStream::connect(server.path()).await.expect("in the backlog");
    waiting.write_all(&encode_request("status", json!({}))).await.expect("written");
    let requests = || server.handler.requests.lock().expect("no panic").len();
    for _ in 0..100 {
        tokio::task::yield_now().await;
    }
    assert_eq!(requests(), CONTROL_CONNECTIONS_MAX);
    held.pop();
    assert!(waiting.read_u8().await.is_ok());
    assert_eq!(requests(), CONTROL_CONNECTIONS_MAX + 1);
}

#[tokio::test]
async fn only_a_dead_socket_is_replaced() {
    let folder = tempfile::tempdir().expect("a folder");
    let path = folder.path().join("s");
    drop(std::os::unix::net::UnixListener::bind(&path).expect("bound"));
    assert_matches!(ControlClient::connect(&path), Err(ControlClientError::NotRunning { .. }));
    let server = ControlServer::bind(&path).expect("the dead one is replaced");
    assert_matches!(ControlServer::bind(&path), Err(ControlBindError::Running { .. }));
    assert!(path.exists());
    drop(server);
    assert_matches!(ControlClient::connect(&path), Err(ControlClientError::NotRunning { .. }));
    assert_matches!(ControlServer::bind(Path::new("/nowhere/s")), Err(ControlBindError::Io { .. }));
}

/// A package is upgraded while its server runs, so the server of the previous release must understand this line.
#[test]
fn request_has_the_format_of_the_previous_release() {
    let request: Value = serde_json::from_slice(&encode_request("stop", json!({ "now": false }))).unwrap();
    let call = json!({ "operation": "stop", "input": { "now": false } });
    assert_eq!(request, json!({ "version": 1, "request": { "call": call } }));
}

#[test]
fn oversized_reply_becomes_an_error() {
    let line = encode_reply(Ok("x".repeat(CONTROL_REPLY_BYTES_MAX).into()));
    let error = decode_reply(&line).expect_err("too large");
    assert_eq!(
        (error.kind, error.message.as_str()),
        (ControlErrorKind::Fault, "the response is too large; request fewer entries")
    );
    let refusal = ControlError::refused("mistakes");
    let diagnostics = vec!["x".repeat(CONTROL_REPLY_BYTES_MAX).into()];
    let line = encode_reply(Err(ControlError { diagnostics, ..refusal.clone() }));
    assert_eq!(decode_reply(&line), Err(refusal), "the text of it is worth more");
}

#[test]
fn field_that_the_server_does_not_know_advises_a_restart() {
    for (message, is_older) in [
        ("service: unknown field `service`, expected one of `domain`, `is_nodes`, `after`", true),
        ("values: unknown field `colour`; check its spelling", false),
    ] {
        let line = encode_reply(Err(ControlError::bad_request(message)));
        let error = decode_reply(&line).unwrap_err();
        assert_eq!(error.message.contains("restart the server"), is_older, "{}", error.message);
    }
}
