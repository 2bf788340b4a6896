//! Runs one third-party client through the commands and events that `clients/README.md` describes.

use serde_json::{Value, json};
use std::fs::File;
use std::io::{BufRead, BufReader, Write};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{ChildStdin, Stdio};
use std::sync::mpsc::{self, Receiver};
use std::thread;
use std::time::{Duration, Instant};
use stentor_testkit::process::{ChildProcess, child_command, last_lines};
use stentor_testkit::server::TlsMode;
use tempfile::TempDir;

/// The timeout for an event. On a busy machine, a graphical client takes half a minute to start.
pub const TIMEOUT: Duration = Duration::from_secs(60);

/// The command that starts a client: the program and its first arguments.
pub type ClientProgram = Vec<PathBuf>;

/// The account and the server for a login.
#[derive(Clone, Copy, Debug)]
pub struct LoginParams<'a> {
    /// The address to connect to.
    pub address: SocketAddr,
    /// How TLS starts at this address.
    pub tls: TlsMode,
    /// The bare or full JID.
    pub jid: &'a str,
    /// The account's password.
    pub password: &'a str,
    /// The PEM file with the only trusted certificate authority.
    pub ca_cert: &'a Path,
}

/// A running client.
#[derive(Debug)]
pub struct ClientDriver {
    commands: ChildStdin,
    events: Receiver<Value>,
    /// Events that no call has consumed yet, oldest first. Chat messages are in `messages` instead.
    pending_events: Vec<Value>,
    messages: Vec<(String, String)>,
    unsupported: Vec<String>,
    process: ChildProcess,
    folder: TempDir,
}

impl ClientDriver {
    /// Starts the client. Its home directory is an empty folder of its own.
    pub fn start(program: &ClientProgram, login: LoginParams<'_>) -> Result<Self, String> {
        let folder = TempDir::new().map_err(|e| e.to_string())?;
        let log = File::create(folder.path().join("log")).map_err(|e| e.to_string())?;
        let (first, arguments) = program.split_first().ok_or("no program")?;
        let mut command = child_command(first);
        command.args(arguments);
        command.args([
            &login.address.ip().to_string(),
            &login.address.port().to_string(),
            login.jid,
            login.password,
        ]);
        command.arg(login.ca_cert).arg(match login.tls {
            TlsMode::Starttls => "starttls",
            TlsMode::Direct => "direct",
        });
        // The variables for the trusted certificates: OpenSSL, Go and rustls-native-certs use the first two, Node the
        // third.
        command
            .env("SSL_CERT_FILE", login.ca_cert)
            .env("SSL_CERT_DIR", folder.path())
            .env("NODE_EXTRA_CA_CERTS", login.ca_cert);
        command.env("HOME", folder.path()).env_remove("XDG_CONFIG_HOME").env_remove("XDG_DATA_HOME");
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(log);
        let mut process = ChildProcess::spawn(&mut command).map_err(|e| e.to_string())?;
        let commands = process.child().stdin.take().ok_or("no standard input")?;
        let output = process.child().stdout.take().ok_or("no standard output")?;
        let (sender, events) = mpsc::channel();
        thread::spawn(move || {
            for line in BufReader::new(output).lines().map_while(Result::ok) {
                let event = serde_json::from_str(&line)
                    .unwrap_or_else(|e| json!({"event": "error", "text": e.to_string()}));
                if sender.send(event).is_err() {
                    return;
                }
            }
        });
        let mut driver = Self {
            commands,
            events,
            pending_events: Vec::new(),
            messages: Vec::new(),
            unsupported: Vec::new(),
            process,
            folder,
        };
        let hello = driver.expect(&json!({"event": "hello"}))?;
        let words = hello.get("cannot").and_then(Value::as_array).into_iter().flatten();
        driver.unsupported = words.filter_map(|word| word.as_str().map(str::to_owned)).collect();
        Ok(driver)
    }

    /// Returns whether the client lacks `ability`, one of the words that `clients/README.md` lists for `cannot`.
    pub fn unsupported(&self, ability: &str) -> bool {
        self.unsupported.iter().any(|word| word == ability)
    }

    /// Sends a command to the client.
    pub fn send_command(&mut self, command: Value) -> Result<(), String> {
        writeln!(self.commands, "{command}").map_err(|e| format!("{command}: {e}"))
    }

    /// Waits for an event that has all fields of `wanted`, and returns it. A `from` without a resource matches every
    /// resource.
    pub fn expect(&mut self, wanted: &Value) -> Result<Value, String> {
        let end = Instant::now() + TIMEOUT;
        loop {
            if let Some(found) = self.pending_events.iter().position(|event| matches(event, wanted)) {
                return Ok(self.pending_events.remove(found));
            }
            self.receive(end)
                .map_err(|e| format!("{e}, waiting for {wanted}; unasked: {:?}", self.pending_events))?;
        }
    }

    /// Waits for the next `count` events with this name, and returns them in order of arrival.
    pub fn next_events(&mut self, event: &str, count: usize) -> Result<Vec<Value>, String> {
        (0..count).map(|_| self.expect(&json!({"event": event}))).collect()
    }

    /// Waits until the client has received exactly `bodies` from `from`, in this order and without any other message.
    pub fn expect_messages(&mut self, from: &str, bodies: &[String]) -> Result<(), String> {
        let end = Instant::now() + TIMEOUT;
        loop {
            let received = self.messages.iter().filter(|(sender, _)| bare(sender) == from);
            let received: Vec<_> = received.map(|(_, body)| body).collect();
            if bodies.iter().eq(received.iter().copied()) {
                return Ok(());
            }
            if !bodies.iter().zip(&received).all(|(a, b)| a == *b) || received.len() > bodies.len() {
                return Err(format!("messages {received:?} instead of {bodies:?}"));
            }
            let so_far = received.len();
            self.receive(end).map_err(|e| format!("{e} after {so_far} of {} messages", bodies.len()))?;
        }
    }

    /// Drops the presence events received so far. So the next expected presence is one that comes later.
    pub fn clear_presence(&mut self) -> Result<(), String> {
        while let Ok(event) = self.events.try_recv() {
            self.buffer_event(event)?;
        }
        self.pending_events.retain(|event| event.get("event").is_none_or(|name| name != "presence"));
        Ok(())
    }

    /// Logs out and waits until the program ends.
    pub fn quit(&mut self) -> Result<(), String> {
        self.send_command(json!({"do": "quit"}))?;
        match self.process.wait(TIMEOUT) {
            Some(status) if status.success() => Ok(()),
            Some(status) => Err(format!("ended with {status}")),
            None => Err("does not end".to_owned()),
        }
    }

    /// The last lines of the client's log.
    pub fn log(&self) -> String {
        let log = std::fs::read(self.folder.path().join("log")).unwrap_or_default();
        last_lines(&String::from_utf8_lossy(&log), 60)
    }

    fn receive(&mut self, end: Instant) -> Result<(), String> {
        let left = end.saturating_duration_since(Instant::now());
        let event = self.events.recv_timeout(left).map_err(|e| match e {
            mpsc::RecvTimeoutError::Timeout => "nothing came".to_owned(),
            mpsc::RecvTimeoutError::Disconnected => "the client ended".to_owned(),
        })?;
        self.buffer_event(event)
    }

    /// Buffers an event until a call expects it.
    fn buffer_event(&mut self, event: Value) -> Result<(), String> {
        match event.get("event").and_then(Value::as_str) {
            Some("error") => return Err(format!("the client failed: {event}")),
            Some("message") => self.messages.push((text(&event, "from"), text(&event, "body"))),
            _ => self.pending_events.push(event),
        }
        Ok(())
    }
}

fn text(event: &Value, key: &str) -> String {
    event.get(key).and_then(Value::as_str).unwrap_or_default().to_owned()
}

fn matches(event: &Value, wanted: &Value) -> bool {
    wanted.as_object().is_some_and(|fields| {
        fields.iter().all(|(key, value)| match (key.as_str(), value.as_str()) {
            ("from", Some(wanted)) => text(event, key) == wanted || bare(&text(event, key)) == wanted,
            _ => event.get(key) == Some(value),
        })
    })
}

fn bare(jid: &str) -> &str {
    jid.split('/').next().unwrap_or(jid)
}
