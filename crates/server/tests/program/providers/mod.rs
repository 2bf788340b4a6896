//! Domains whose logins a provider checks. `example.net` gets one by a reload, and `example.org` keeps its passwords.

pub(crate) mod jwt;
mod web_service;

use std::fs;
use std::os::unix::fs::PermissionsExt;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use rustix::process::Signal;

use stentor_testkit::checked::{CONFIGURATION, Server, address, wait_for};
use stentor_testkit::client::{Client, attribute};
use stentor_testkit::metrics::figures;
use stentor_testkit::scram::mac;

const SECRET: &str = "0123456789abcdef0123456789abcdef";
const DOMAIN: &str = "example.net";
const JULIET: &str = "juliet@example.net";
const ASK_TOKEN: &str = "<request-token xmlns='urn:xmpp:fast:0' mechanism='HT-SHA-256-NONE'/>";
/// The stream ends, because apps take `temporary-auth-failure` for a wrong password.
const TRY_LATER: &str = "internal-server-error";

/// Gives `example.net` these lines as its `[host.login]`, and appends `more` to the file. It may name `login.secret`.
pub(crate) fn configure(server: &Server, login: &str, more: &str) {
    let secret = server.folder().join("login.secret");
    fs::write(&secret, SECRET).unwrap();
    fs::set_permissions(secret, fs::Permissions::from_mode(0o600)).unwrap();
    let text = CONFIGURATION.replace("registration = \"open\"", &format!("[host.login]\n{login}"));
    fs::write(server.folder().join("stentor.toml"), text + more).unwrap();
    run(server, "reload").unwrap();
}

/// All that a command prints, as the error if it fails.
pub(crate) fn run(server: &Server, command: &str) -> Result<String, String> {
    let output = server.command(&command.split(' ').collect::<Vec<_>>());
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    if output.status.success() { Ok(text) } else { Err(text) }
}

#[track_caller]
pub(crate) fn has(text: &str, part: &str) {
    assert!(text.contains(part), "no {part:?} in {text}");
}

fn connect(server: &Server, domain: &str) -> Client {
    Client::starttls(server, address("providers"), domain).0
}

fn auth(client: &mut Client, mechanism: &str, message: &str) {
    let message = BASE64.encode(message);
    client.send(&format!(
        "<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='{mechanism}'>{message}</auth>"
    ));
}

/// The server's next element in an exchange.
fn answer(client: &mut Client) -> String {
    let tag = client.until(">");
    let name = tag.trim_start_matches('<').split([' ', '>']).next().unwrap();
    let rest = client.until(&format!("</{name}>"));
    tag + &rest
}

pub(crate) fn plain(server: &Server, jid: &str, password: &str) -> (Client, String) {
    let (name, domain) = jid.split_once('@').unwrap();
    let mut client = connect(server, domain);
    auth(&mut client, "PLAIN", &format!("\0{name}\0{password}"));
    let answer = answer(&mut client);
    (client, answer)
}

#[track_caller]
pub(crate) fn online(server: &Server, jid: &str, password: &str) -> Client {
    let (mut client, answer) = plain(server, jid, password);
    has(&answer, "<success");
    client.open();
    client.until("</stream:features>");
    has(&client.bind("a"), jid);
    client.send("<presence/>");
    client
}

/// Logs in by SASL2, and returns the answer.
fn sasl2(server: &Server, domain: &str, mechanism: &str, message: &[u8], more: &str) -> String {
    let mut client = connect(server, domain);
    client.send(&format!(
        "<authenticate xmlns='urn:xmpp:sasl:2' mechanism='{mechanism}'><initial-response>{}</initial-response>\
         <user-agent id='phone'/>{more}</authenticate>",
        BASE64.encode(message)
    ));
    answer(&mut client)
}

/// Logs in, and returns the device's token.
pub(crate) fn device_token(server: &Server, domain: &str, mechanism: &str, message: &str) -> String {
    let answer = sasl2(server, domain, mechanism, message.as_bytes(), ASK_TOKEN);
    attribute(answer.trim_end_matches("</success>"), "token").unwrap_or_else(|| panic!("no token: {answer}"))
}

pub(crate) fn by_device_token(server: &Server, domain: &str, token: &str) -> String {
    let message = [b"juliet\0".as_slice(), &mac(token.as_bytes(), b"Initiator")].concat();
    sasl2(server, domain, "HT-SHA-256-NONE", &message, "<fast xmlns='urn:xmpp:fast:0'/>")
}

fn figure(server: &Server, name: &str) -> f64 {
    figures(server.http.unwrap())[&format!("stentor_provider_{name}")]
}

/// Waits for a round that begins after this call, and has this outcome.
fn rechecked(server: &Server, outcome: &str) {
    let name = format!("rechecks_total{{outcome=\"{outcome}\"}}");
    let before = figure(server, &name);
    wait_for("two rounds", || figure(server, &name) >= before + 2.0);
}

/// The usual check of a server's resources knows nothing of accounts that logins create.
fn stop(mut server: Server) {
    server.signal(Signal::TERM);
    assert_eq!(server.ended(), Some(0));
    assert!(!server.log().concat().contains(SECRET));
}
