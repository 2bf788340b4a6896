//! A product's backend: it calls the API, signs login tokens, and receives the events of a webhook.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::rc::Rc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::app::{App, ShownMessages};
use super::{StoryServer, account, short};
use crate::certificates::write_private;
use crate::client::TestClient;
use crate::mock_service::MockService;
use crate::process::poll_until;
use crate::scram::mac;
use crate::server::DOMAIN;

/// The time after which waiting fails. It only stops tests that would hang.
const TIMEOUT: Duration = Duration::from_secs(60);

/// The key of the login tokens and of the webhook.
const SECRET: &str = "0123456789abcdef0123456789abcdef";

/// The parts of a backend that the server's settings name, and that therefore exist before the server.
pub struct BackendSetup {
    receiver: MockService,
    folder: TempDir,
}

impl BackendSetup {
    /// Writes the secret, and starts the receiver of events.
    pub fn start() -> Self {
        let folder = TempDir::new().expect("a folder");
        write_private(&folder.path().join("secret"), SECRET);
        let receiver = MockService::start();
        receiver.respond_always(200, "");
        Self { receiver, folder }
    }

    /// The settings that follow those of the host, for a process whose API has this address.
    pub fn settings(&self, api: SocketAddr) -> String {
        let secret = self.folder.path().join("secret");
        let url = &self.receiver.url;
        format!(
            r#"
mechanisms = ["PLAIN"]
replay_read_messages = false
login = {{ provider = "jwt", jwt = {{ secret_file = {secret:?} }} }}

[[webhook]]
name = "backend"
url = "{url}"
secret_file = {secret:?}
events = ["message.offline", "room.message.missed", "room.membership"]
text = true

[admin]
listen = ["{api}"]
"#
        )
    }
}

/// A backend with its server. Its API token is limited to the domain.
pub struct Backend {
    // This is the first field, so that the server ends before its secret is deleted.
    server: Box<dyn StoryServer>,
    setup: BackendSetup,
    token: String,
    shown: Rc<RefCell<ShownMessages>>,
}

impl Backend {
    /// Waits until the server responds, and creates the API token.
    pub fn new(setup: BackendSetup, server: impl StoryServer + 'static) -> Self {
        let command = ["token", "create", "backend", "--role", "administer", "--domain", DOMAIN];
        let created = poll_until(TIMEOUT, || server.run_json(&command).ok()).expect("a token");
        let token = created["token"].as_str().unwrap().to_owned();
        Self { server: Box::new(server), setup, token, shown: Rc::default() }
    }

    /// Calls an operation that must succeed. It is repeated only if the server has done nothing.
    #[track_caller]
    pub(super) fn call(&self, operation: &str, input: Value) -> Value {
        let response = poll_until(TIMEOUT, || {
            let socket = TcpStream::connect(self.server.api_address()).ok()?;
            let response = self.post(socket, operation, &input.to_string()).expect("a response");
            let is_postponed = matches!(response.get(9..12), Some("429" | "503"));
            if is_postponed { None } else { Some(response) }
        });
        let response = response.unwrap_or_else(|| panic!("{operation} {input} stays unavailable"));
        let (head, body) = response.split_once("\r\n\r\n").expect("HTTP");
        assert_eq!(head.get(9..12), Some("200"), "{operation} {input}: {body}");
        serde_json::from_str(body).expect("JSON")
    }

    fn post(&self, mut socket: TcpStream, operation: &str, body: &str) -> io::Result<String> {
        let head = format!("POST /api/v1/{operation} HTTP/1.0\r\nAuthorization: Bearer {}", self.token);
        socket.set_read_timeout(Some(TIMEOUT))?;
        socket.write_all(format!("{head}\r\nContent-Length: {}\r\n\r\n{body}", body.len()).as_bytes())?;
        let mut response = String::new();
        socket.read_to_string(&mut response)?;
        Ok(response)
    }

    /// Sends a message in the name of an account, and returns its id.
    #[track_caller]
    pub(super) fn send(&self, name: &str, to: &str, text: &str) -> Value {
        self.call("message.send", json!({ "from": account(name), "to": to, "text": text }))["id"].take()
    }

    /// Calls `room.set`. Returns each member as `name affiliation nickname`, and the reason if they are not subscribed.
    #[track_caller]
    pub(super) fn set_room(&self, input: Value) -> Vec<String> {
        let output = self.call("room.set", input);
        let describe = |member: &Value| {
            assert_eq!(member["subscribed"], member["reason"].is_null(), "{member}");
            fields(member, &["jid", "affiliation", "nickname", "reason"])
        };
        output["members"].as_array().unwrap().iter().map(describe).collect()
    }

    /// Opens a person's app with a signed token. The first login creates the account.
    #[track_caller]
    pub(super) fn log_in(&self, name: &str) -> App {
        App::new(self.connect(name).expect("a login"), name, Rc::clone(&self.shown))
    }

    /// Connects with a signed token.
    pub(super) fn connect(&self, name: &str) -> Result<TestClient, String> {
        let now = std::time::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
        let parts =
            [json!({ "alg": "HS256" }), json!({ "sub": name, "iat": now, "exp": 32_503_680_000_u64 })];
        let signed = parts.map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
        let signature = URL_SAFE_NO_PAD.encode(mac(SECRET.as_bytes(), signed.as_bytes()));
        let token = format!("{signed}.{signature}");
        TestClient::log_in(self.server.client_address(), self.server.ca_file(), name, &token, "app")
    }

    /// Kills the process that serves this account or room, and waits until it is served again.
    pub(super) fn kill_owner_of(&mut self, address: &str) {
        self.shown.borrow_mut().record_crash();
        self.server.kill_owner_of(address);
    }

    /// These fields of each event of a type so far, in the order of arrival. A repeated id is skipped.
    pub(super) fn events(&self, kind: &str, names: &[&str]) -> Vec<String> {
        let mut ids = BTreeSet::new();
        let mut found = Vec::new();
        for request in self.setup.receiver.requests() {
            let (_, body) = request.split_once("\n\n").expect("a body");
            // A killed process may have sent only a part. Its events are sent again.
            let Ok(body) = serde_json::from_str::<Value>(body) else { continue };
            for event in body["events"].as_array().unwrap() {
                if event["type"] == kind && ids.insert(event["id"].to_string()) {
                    found.push(fields(&event["data"], names));
                }
            }
        }
        found
    }

    /// Waits until [`Self::events`] has all these lines, and returns its lines.
    #[track_caller]
    pub(super) fn wait_for_events(&self, kind: &str, names: &[&str], wanted: &[&str]) -> Vec<String> {
        let events = poll_until(TIMEOUT, || {
            let events = self.events(kind, names);
            wanted.iter().all(|line| events.iter().any(|event| event == line)).then_some(events)
        });
        let Some(events) = events else { panic!("no {kind} {wanted:?}, but {:?}", self.events(kind, names)) };
        events
    }
}

/// The texts of these fields in one line, without domains. A field that is `null` is left out.
pub(super) fn fields(object: &Value, names: &[&str]) -> String {
    let texts: Vec<&str> = names.iter().filter_map(|name| object[name].as_str()).collect();
    short(&texts.join(" "))
}
