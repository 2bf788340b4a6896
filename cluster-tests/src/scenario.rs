//! One scenario for two clients: log in, subscribe to each other, chat, change presence, lose the connection and
//! resume, log out.

use crate::driver::{ClientDriver, ClientProgram, LoginParams};
use serde_json::json;
use std::fmt;
use std::net::SocketAddr;
use stentor_testkit::proxy::{CutMode, FaultProxy};
use stentor_testkit::server::{DOMAIN, TestServer, TlsMode};

/// The outcome of one step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StepOutcome {
    /// Everything happened as expected.
    Passed,
    /// A client lacks an ability that the step needs. The text is the reason.
    NotApplicable(String),
    /// Something else happened. The text describes it.
    Failed(String),
}

impl StepOutcome {
    /// A failure whose text includes the logs of both clients.
    pub(crate) fn failed(reason: String, a: &ChatParty, b: &ChatParty) -> Self {
        let logs = [a, b]
            .map(|chat_party| format!("\n--- log of {}:\n{}", chat_party.name, chat_party.driver.log()));
        Self::Failed(reason + &logs.concat())
    }
}

impl fmt::Display for StepOutcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Passed => f.write_str("ok"),
            Self::NotApplicable(reason) => write!(f, "not applicable: {reason}"),
            Self::Failed(reason) => write!(f, "FAILED: {reason}"),
        }
    }
}

type ScenarioStep = fn(&mut ChatParty, &mut ChatParty) -> Result<StepOutcome, String>;

/// The names and functions of the steps, in order. Each function gets the two sides of the pair.
const STEPS: &[(&str, ScenarioStep)] = &[
    ("log in", log_in),
    ("befriend", subscribe_mutually),
    ("chat", chat),
    ("change presence", change_presence),
    ("the first resumes after a lost connection", |a, b| lose_connection(a, b, CutMode::BothSides)),
    ("the second resumes after a lost connection", |a, b| lose_connection(b, a, CutMode::BothSides)),
    ("the first resumes, unknown to the server", |a, b| lose_connection(a, b, CutMode::ClientOnly)),
    ("the second resumes, unknown to the server", |a, b| lose_connection(b, a, CutMode::ClientOnly)),
    ("leave", leave),
];

/// One client of the pair, its proxy, and the messages that it has sent to the other client.
pub(crate) struct ChatParty {
    name: &'static str,
    jid: String,
    driver: ClientDriver,
    pub(crate) proxy: FaultProxy,
    /// The address of the server that the client is connected to, and the one to use after the next loss of its
    /// connection.
    addresses: [SocketAddr; 2],
    sent: Vec<String>,
    pings: u32,
}

impl ChatParty {
    pub(crate) fn start(
        server: &dyn TestServer,
        name: &'static str,
        program: &ClientProgram,
        localpart: &str,
        tls: TlsMode,
    ) -> Result<Self, String> {
        let password = format!("{localpart} has a secret");
        server.add_user(localpart, &password)?;
        let addresses = [server.address(tls), server.fallback_address(tls)];
        let proxy = FaultProxy::start(addresses[0]).map_err(|e| e.to_string())?;
        let jid = format!("{localpart}@{DOMAIN}");
        let address = proxy.address();
        let ca_cert = server.ca_file();
        let login = LoginParams { address, tls, jid: &jid, password: &password, ca_cert };
        let driver = ClientDriver::start(program, login)?;
        Ok(Self { name, jid, driver, proxy, addresses, sent: Vec::new(), pings: 0 })
    }

    pub(crate) fn send(&mut self, to: &Self, text: &str) -> Result<(), String> {
        // Each message has a number, so that no two are equal.
        let text = format!("{} {text}", self.sent.len() + 1);
        self.driver.send_command(json!({"do": "send", "jid": to.jid, "text": text}))?;
        self.sent.push(text);
        Ok(())
    }

    /// Waits until this client has received all messages of `from`, once and in order.
    pub(crate) fn expect_all_from(&mut self, from: &Self) -> Result<(), String> {
        self.driver.expect_messages(&from.jid, &from.sent).map_err(|e| format!("{}: {e}", self.name))
    }

    /// Waits until the server has handled everything that this client sent. Does nothing if the client cannot send
    /// pings.
    pub(crate) fn wait_until_handled(&mut self) -> Result<(), String> {
        if !self.driver.unsupported("ping") {
            self.pings += 1;
            let id = self.pings.to_string();
            self.driver.send_command(json!({"do": "ping", "id": id}))?;
            self.expect(json!({"event": "pong", "id": id}))?;
        }
        Ok(())
    }

    /// Waits until this client has taken all commands, without waiting for the server. Commands travel through a
    /// pipe. Without this, a client could take one just as its connection ends or returns, and slixmpp then drops the
    /// message or sends it out of order.
    pub(crate) fn flush(&mut self) -> Result<(), String> {
        self.driver.send_command(json!({"do": "flush"}))?;
        self.expect(json!({"event": "flushed"}))
    }

    /// Cuts the connection of this client.
    fn cut(&mut self, cut: CutMode) -> Result<(), String> {
        self.proxy.cut(cut);
        self.expect(json!({"event": "disconnected"}))
    }

    /// Lets this client connect again, to its other address.
    fn restore(&mut self) {
        self.addresses.reverse();
        self.proxy.redirect(self.addresses[0]);
        self.proxy.restore();
    }

    pub(crate) fn expect(&mut self, wanted: serde_json::Value) -> Result<(), String> {
        self.driver.expect(&wanted).map(drop).map_err(|e| format!("{}: {e}", self.name))
    }

    pub(crate) fn skip_if_unsupported(&self, ability: &str) -> Option<StepOutcome> {
        self.driver
            .unsupported(ability)
            .then(|| StepOutcome::NotApplicable(format!("{} has no way to {ability}", self.name)))
    }
}

/// Runs two clients, each given by name and program, through the scenario. Returns the steps with their outcomes. The
/// first client connects with STARTTLS, the second with TLS from the first byte.
pub fn run_scenario(
    server: &dyn TestServer,
    first: (&'static str, &ClientProgram),
    second: (&'static str, &ClientProgram),
) -> Vec<(&'static str, StepOutcome)> {
    let start = |(name, program): (&'static str, &ClientProgram), with: &str, tls| {
        ChatParty::start(server, name, program, &format!("{name}-with-{with}"), tls)
    };
    let sides = start(first, second.0, TlsMode::Starttls)
        .and_then(|first_side| Ok((first_side, start(second, first.0, TlsMode::Direct)?)));
    let (mut a, mut b) = match sides {
        Ok(sides) => sides,
        Err(reason) => return vec![("start", StepOutcome::Failed(reason))],
    };
    let mut results = Vec::new();
    for (name, step) in STEPS {
        let outcome = step(&mut a, &mut b).unwrap_or_else(|reason| StepOutcome::failed(reason, &a, &b));
        let is_failure = matches!(outcome, StepOutcome::Failed(_));
        results.push((*name, outcome));
        if is_failure {
            break;
        }
    }
    results
}

pub(crate) fn log_in(a: &mut ChatParty, b: &mut ChatParty) -> Result<StepOutcome, String> {
    for chat_party in [a, b] {
        chat_party.expect(json!({"event": "online"}))?;
    }
    Ok(StepOutcome::Passed)
}

pub(crate) fn subscribe_mutually(a: &mut ChatParty, b: &mut ChatParty) -> Result<StepOutcome, String> {
    if let Some(skipped) = a.skip_if_unsupported("subscribe").or(b.skip_if_unsupported("subscribe")) {
        return Ok(skipped);
    }
    subscribe(a, b)?;
    subscribe(b, a)?;
    Ok(StepOutcome::Passed)
}

fn subscribe(requester: &mut ChatParty, contact: &mut ChatParty) -> Result<(), String> {
    requester.driver.send_command(json!({"do": "subscribe", "jid": contact.jid}))?;
    contact.expect(json!({"event": "subscription", "type": "subscribe", "from": requester.jid}))?;
    contact.driver.send_command(json!({"do": "accept", "jid": requester.jid}))?;
    requester.expect(json!({"event": "subscription", "type": "subscribed", "from": contact.jid}))?;
    requester.expect(json!({"event": "presence", "show": "available", "from": contact.jid}))
}

fn chat(a: &mut ChatParty, b: &mut ChatParty) -> Result<StepOutcome, String> {
    const TEXTS: &[&str] = &["hello", "<angle> & \"quote\" 'apostrophe'", "Grüße, κόσμε, 世界 🙂"];
    send_and_expect(a, b, TEXTS)?;
    send_and_expect(b, a, TEXTS)?;
    Ok(StepOutcome::Passed)
}

pub(crate) fn send_and_expect(
    sender: &mut ChatParty,
    receiver: &mut ChatParty,
    texts: &[&str],
) -> Result<(), String> {
    for text in texts {
        sender.send(receiver, text)?;
    }
    receiver.expect_all_from(sender)?;
    // Some clients use a separate session for each message. This waits until those sessions have ended, so that
    // replies reach the session that listens.
    sender.wait_until_handled()
}

fn change_presence(a: &mut ChatParty, b: &mut ChatParty) -> Result<StepOutcome, String> {
    if let Some(skipped) =
        a.skip_if_unsupported("change presence").or(b.skip_if_unsupported("change presence"))
    {
        return Ok(skipped);
    }
    show(a, b)?;
    show(b, a)?;
    Ok(StepOutcome::Passed)
}

fn show(changing: &mut ChatParty, seeing: &mut ChatParty) -> Result<(), String> {
    for show in ["away", "xa", "dnd", "chat", "available"] {
        seeing.driver.clear_presence()?;
        changing.driver.send_command(json!({"do": "presence", "show": show}))?;
        seeing.expect(json!({"event": "presence", "show": show, "from": changing.jid}))?;
    }
    Ok(())
}

/// `lost` loses its connection while both clients send messages, and comes back.
fn lose_connection(lost: &mut ChatParty, other: &mut ChatParty, cut: CutMode) -> Result<StepOutcome, String> {
    if let Some(skipped) = lost.skip_if_unsupported("resume") {
        return if cut == CutMode::BothSides {
            log_in_again(lost, other).map(|()| skipped)
        } else {
            Ok(skipped)
        };
    }
    for _ in 0..3 {
        lost.send(other, "before the cut")?;
    }
    // A client sends a message again if it has not received the acknowledgement, and then the message arrives twice.
    // So this waits until the server has responded.
    lost.wait_until_handled()?;
    for _ in 0..5 {
        other.send(lost, "around the cut")?;
    }
    lost.cut(cut)?;
    for _ in 0..5 {
        other.send(lost, "while away")?;
    }
    other.wait_until_handled()?;
    if !lost.driver.unsupported("send offline") {
        lost.send(other, "queued while away")?;
        lost.flush()?;
    }
    lost.restore();
    lost.expect(json!({"event": "resumed"}))?;
    lost.expect_all_from(other)?;
    send_and_expect(lost, other, &["after the resumption"])?;
    send_and_expect(other, lost, &["after the resumption"])?;
    Ok(StepOutcome::Passed)
}

/// For a client that cannot resume its stream: it logs in again. No messages are sent while it is away, because they
/// might be lost.
fn log_in_again(lost: &mut ChatParty, other: &mut ChatParty) -> Result<(), String> {
    lost.cut(CutMode::BothSides)?;
    lost.restore();
    lost.expect(json!({"event": "online"}))?;
    send_and_expect(lost, other, &["after the return"])?;
    send_and_expect(other, lost, &["after the return"])
}

pub(crate) fn leave(a: &mut ChatParty, b: &mut ChatParty) -> Result<StepOutcome, String> {
    let are_friends = !a.driver.unsupported("subscribe") && !b.driver.unsupported("subscribe");
    b.driver.clear_presence()?;
    a.driver.quit().map_err(|e| format!("{}: {e}", a.name))?;
    if are_friends {
        b.expect(json!({"event": "presence", "show": "unavailable", "from": a.jid}))?;
    }
    b.driver.quit().map_err(|e| format!("{}: {e}", b.name))?;
    Ok(StepOutcome::Passed)
}
