//! Tests publish-subscribe with slixmpp's plugin. Programs publish and subscribe while servers are killed, and one of
//! them is offline meanwhile. Two installations of one account have the same bookmarks and the same personal data. A
//! guest talks with a user who has an account.

use std::fs::File;
use std::io::{BufRead, BufReader, Write};
use std::net::SocketAddr;
use std::process::Stdio;
use stentor_cluster_tests::clients;
use stentor_cluster_tests::driver::{ClientProgram, TIMEOUT};
use stentor_testkit::process::{ChildProcess, child_command, last_lines, poll_until, run};
use stentor_testkit::server::{self, DOMAIN, OfferedMechanisms, TestServer, TlsMode};

type Result<T = ()> = std::result::Result<T, String>;

/// Runs the steps with this server. `kill` kills the server or members that are running, and returns the address at
/// which to continue.
fn run_scenario<S: TestServer>(
    program: &ClientProgram,
    mut server: S,
    kill: impl Fn(&mut S) -> Result<SocketAddr>,
) -> Result {
    let fault = |error: std::io::Error| error.to_string();
    for name in ["hamlet", "francisco"] {
        server.add_user(name, name)?;
    }
    let [python, client] = program.as_slice() else { return Err(format!("{program:?}")) };
    let folder = tempfile::TempDir::new().map_err(fault)?;
    let log = folder.path().join("log");
    let address = server.address(TlsMode::Starttls);
    let mut command = child_command(python);
    command.arg(client.with_file_name("nodes.py"));
    command.args([&address.ip().to_string(), &address.port().to_string(), DOMAIN]).arg(server.ca_file());
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(File::create(&log).map_err(fault)?);
    let mut scenario = ChildProcess::spawn(&mut command).map_err(fault)?;
    let mut input = scenario.child().stdin.take().ok_or("no standard input")?;
    let output = BufReader::new(scenario.child().stdout.take().ok_or("no standard output")?);
    let mut last = String::new();
    for line in output.lines().map_while(std::result::Result::ok) {
        if line == "kill" {
            let address = kill(&mut server)?;
            writeln!(input, "{} {}", address.ip(), address.port()).map_err(fault)?;
        }
        last = line;
    }
    let status = scenario.wait(TIMEOUT);
    if last == "done" && status.is_some_and(|status| status.success()) {
        return Ok(());
    }
    let log = std::fs::read(&log).map_err(fault)?;
    Err(format!("{last} {status:?}\n{}", last_lines(&String::from_utf8_lossy(&log), 60)))
}

#[test]
#[ignore = "needs slixmpp"]
fn slixmpp_uses_every_pubsub_request() -> Result {
    let program = clients::program("slixmpp")?;
    let server = server::StandaloneServer::start(OfferedMechanisms::ScramOnly)?;
    run_scenario(&program, server, |server| {
        server.restart()?;
        Ok(server.address(TlsMode::Starttls))
    })
}

/// Tests nicknames, avatars, vCards, bookmarks, read markers and encryption keys, each with the plugin that programs
/// use for it.
#[test]
#[ignore = "needs slixmpp"]
fn personal_data_is_the_same_in_all_clients() -> Result {
    let program = clients::program("slixmpp")?;
    let [python, client] = program.as_slice() else { return Err(format!("{program:?}")) };
    let server = server::StandaloneServer::start(OfferedMechanisms::ScramOnly)?;
    ["hamlet", "francisco", "horatio"].iter().try_for_each(|name| server.add_user(name, name))?;
    let address = server.address(TlsMode::Starttls);
    let mut command = child_command(python);
    command.arg(client.with_file_name("personal.py"));
    command.args([&address.ip().to_string(), &address.port().to_string(), DOMAIN]);
    run(command.arg(server.ca_file())).map(drop)
}

#[test]
#[ignore = "needs slixmpp"]
fn guest_logs_in_without_an_account() -> Result {
    let program = clients::program("slixmpp")?;
    let [python, client] = program.as_slice() else { return Err(format!("{program:?}")) };
    let server = server::StandaloneServer::with_guests()?;
    server.add_user("alice", "alice")?;
    let address = server.address(TlsMode::Starttls);
    let mut command = child_command(python);
    command.arg(client.with_file_name("guest.py"));
    command.args([&address.ip().to_string(), &address.port().to_string(), DOMAIN]);
    run(command.arg(server.ca_file()).arg("alice"))?;
    // The guest's account is deleted.
    let is_alone = || server.run_command(&["user", "list"]).is_ok_and(|list| !list.contains("guest-"));
    poll_until(TIMEOUT, || is_alone().then_some(()))
        .ok_or_else(|| "the guest has still an account".to_owned())
}

/// The members that owned the node are killed one after the other. A new member takes over.
#[test]
#[ignore = "needs PostgreSQL, slixmpp"]
fn items_arrive_although_members_are_killed() -> Result {
    let program = clients::program("slixmpp")?;
    let mut cluster = server::cluster(&["a", "b", "c"])?;
    cluster.start(&["a", "b"])?;
    run_scenario(&program, cluster, |cluster| {
        cluster.start(&["c"])?;
        cluster.kill("a");
        cluster.wait_until_stable(&["b", "c"])?;
        cluster.kill("b");
        cluster.wait_until_stable(&["c"])?;
        Ok(cluster.client_address("c", TlsMode::Starttls))
    })
}
