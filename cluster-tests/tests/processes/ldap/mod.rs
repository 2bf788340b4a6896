//! Logins, accounts and groups from OpenLDAP. `scripts/test.d/samba` has similar tests for Active Directory.

#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a test that panics has failed")]

mod absence;
mod groups;
mod hidden;
mod logins;
mod rounds;
mod slapd;

use serde_json::Value;
use std::fmt::Debug;
use std::time::Duration;
use stentor_testkit::client::TestClient;
use stentor_testkit::process::poll_until;
use stentor_testkit::server::{DOMAIN, StandaloneServer, TestServer, TlsMode};

use slapd::Slapd;

const PASSWORD: &str = "pencil-8f3a1c";
const TIMEOUT: Duration = Duration::from_secs(90);
/// After the first round, only the test starts one.
const NO_ROUNDS: &str = "recheck_seconds = 3600";

const WITH_ROOMS: &str = "group_base = 'ou=groups,dc=test'\ngroup_rooms = true";

/// The settings of a host. `login` and `ldap` are more lines for these tables.
fn settings(slapd: &Slapd, login: &str, ldap: &str) -> String {
    let defaults = [
        format!("servers = ['ldaps://{}']", slapd.secure),
        "bind_dn = 'cn=unlimited,dc=test'".to_owned(),
        format!("bind_password_file = {:?}", slapd.file("password")),
        "base = 'ou=people,dc=test'".to_owned(),
    ];
    let is_missing = |line: &String| !ldap.lines().any(|own| own.split(' ').next() == line.split(' ').next());
    let defaults: Vec<_> = defaults.into_iter().filter(is_missing).collect();
    let ca_cert = slapd.file("authority.crt");
    format!(
        "[host.login]\nprovider = 'ldap'\nauthority = {ca_cert:?}\n{login}\n[host.login.ldap]\n{ldap}\n{}\n",
        defaults.join("\n")
    )
}

/// Starts a server, and waits for the end of its first round.
fn start(settings: &str) -> StandaloneServer {
    let server = StandaloneServer::with_host(settings).unwrap();
    eventually(|| run_command(&server, "ldap status DOMAIN"), Result::is_ok).unwrap();
    server
}

/// Runs a command, in which `DOMAIN` stands for the domain.
fn run_command(server: &StandaloneServer, command: &str) -> Result<Value, String> {
    let command = format!("--json {}", command.replace("DOMAIN", DOMAIN));
    let printed = server.run_command(&command.split(' ').collect::<Vec<_>>())?;
    // Progress lines follow the JSON result.
    Ok(serde_json::Deserializer::from_str(&printed).into_iter().next().unwrap().unwrap())
}

fn sync(server: &StandaloneServer) -> Value {
    run_command(server, "ldap sync DOMAIN").unwrap()
}

/// The entries of a list in a report, without the domain.
fn names(report: &Value, list: &str) -> Vec<String> {
    let names = report[list]["first"].as_array().unwrap().iter();
    names.map(|name| name.as_str().unwrap().replace(&format!("@{DOMAIN}"), "")).collect()
}

fn is_disabled(server: &StandaloneServer, name: &str) -> bool {
    run_command(server, &format!("user show {name}@DOMAIN")).unwrap().get("disabled").is_some()
}

fn log_in(server: &dyn TestServer, name: &str, password: &str) -> Result<TestClient, String> {
    TestClient::log_in(server.address(TlsMode::Direct), server.ca_file(), name, password, "r")
}

/// `success`, or the condition of the failure.
fn outcome(server: &dyn TestServer, name: &str, password: &str) -> String {
    let Err(error) = log_in(server, name, password) else { return "success".to_owned() };
    let conditions = ["not-authorized", "internal-server-error", "account-disabled"];
    conditions.into_iter().find(|condition| error.contains(condition)).map_or(error.clone(), str::to_owned)
}

/// Checks that a restriction refuses the client's message to the account with this name.
fn expect_refusal(client: &mut TestClient, name: &str) {
    client
        .try_send(&format!("<message to='{name}@{DOMAIN}' type='chat'><body>hello</body></message>"))
        .unwrap();
    receive(client, "forbidden");
}

/// Waits until the room of a group has exactly these people, each as `name affiliation`.
#[track_caller]
fn expect_people(server: &StandaloneServer, id: &str, expected: &[&str]) {
    let people = || {
        let room = run_command(server, &format!("room show {id}@rooms.DOMAIN")).ok()?;
        let person = |person: &Value| {
            let [jid, affiliation] = ["jid", "affiliation"].map(|field| person[field].as_str().unwrap());
            format!("{} {affiliation}", jid.split('@').next().unwrap())
        };
        let mut people: Vec<String> = room["people"].as_array().into_iter().flatten().map(person).collect();
        people.sort();
        Some(people)
    };
    eventually(people, |people| people.as_ref().is_some_and(|people| people == expected));
}

/// Reads until a stanza contains this text.
fn receive(client: &mut TestClient, text: &str) {
    let mut next = || format!("{:?}", client.receive_within(TIMEOUT).unwrap().expect(text));
    while !next().contains(text) {}
}

/// Repeats `poll` until its result is as wanted.
#[track_caller]
fn eventually<T: Debug>(mut poll: impl FnMut() -> T, is_wanted: impl Fn(&T) -> bool) -> T {
    let found = poll_until(TIMEOUT, || Some(poll()).filter(&is_wanted));
    found.unwrap_or_else(|| panic!("it stays {:?}", poll()))
}

#[track_caller]
fn assert_fails(result: Result<impl Debug, String>, expected: &str) {
    let error = result.unwrap_err();
    assert!(error.contains(expected), "{error}");
}
