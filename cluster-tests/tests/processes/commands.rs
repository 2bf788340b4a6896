//! Tests with slixmpp: the server's features from the compliance suites, the commands with which users manage
//! their own accounts, and the examples of scripts.

use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::Command;

use stentor_cluster_tests::{clients, scripted_scenario};
use stentor_testkit::process::{child_command, free_address};
use stentor_testkit::server::{DOMAIN, OfferedMechanisms, StandaloneServer, TestServer, TlsMode};

type Result<T = ()> = std::result::Result<T, String>;

/// The command that runs a script of `clients/slixmpp`.
fn script(name: &str) -> Result<Command> {
    let mut command = child_command(clients::slixmpp_python()?);
    command.arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("clients/slixmpp").join(name));
    Ok(command)
}

#[test]
#[ignore = "needs slixmpp"]
fn person_removes_a_device_and_invites_somebody() -> Result {
    let mut command = script("commands.py")?;
    let server = StandaloneServer::start(OfferedMechanisms::ScramOnly)?;
    server.add_user("romeo", "romeo")?;
    let address = server.address(TlsMode::Starttls);
    command.args([&address.ip().to_string(), &address.port().to_string(), DOMAIN]);
    scripted_scenario::run_script(command.arg(server.ca_file()).arg("romeo"), &server).map(drop)
}

#[test]
#[ignore = "needs slixmpp"]
fn administrator_manages_an_account_by_xep_0133() -> Result {
    let mut command = script("administration.py")?;
    let server = StandaloneServer::start(OfferedMechanisms::ScramOnly)?;
    server.add_user("admin", "admin")?;
    server.run_command(&["admin", "add", &format!("admin@{DOMAIN}"), "--role", "administer"])?;
    let address = server.address(TlsMode::Starttls);
    command.args([&address.ip().to_string(), &address.port().to_string(), DOMAIN]);
    scripted_scenario::run_script(command.arg(server.ca_file()), &server).map(drop)
}

#[test]
#[ignore = "needs slixmpp"]
fn example_scripts_work_with_real_clients() -> Result {
    let mut command = script("rules.py")?;
    let server = StandaloneServer::with_plain("[web]\nlisten = []\n")?;
    ["juliet", "romeo", "device-1"].into_iter().try_for_each(|name| server.add_user(name, name))?;
    let address = server.address(TlsMode::Starttls);
    command.args([&address.ip().to_string(), &address.port().to_string(), DOMAIN]).arg(server.ca_file());
    scripted_scenario::run_script(command.arg(server.log().with_file_name("stentor.toml")), &server).map(drop)
}

/// The operator gets the report as a message, as a log line and as a metric.
#[test]
#[ignore = "needs slixmpp"]
fn report_of_a_spammer_reaches_the_operator() -> Result {
    let mut command = script("report.py")?;
    let fault = |error: std::io::Error| error.to_string();
    let metrics = free_address().map_err(fault)?;
    let server = StandaloneServer::with(&format!(
        "[web]\nlisten = []\n[http]\nlisten = [\"{metrics}\"]\n\
         [host.contact]\nabuse = [\"mailto:abuse@{DOMAIN}\", \"xmpp:abuse@{DOMAIN}\"]\n"
    ))?;
    server.add_user("juliet", "juliet")?;
    server.add_user("abuse", "abuse")?;
    let address = server.address(TlsMode::Starttls);
    command.args([&address.ip().to_string(), &address.port().to_string(), DOMAIN]);
    scripted_scenario::run_script(command.arg(server.ca_file()), &server)?;

    let log = fs::read_to_string(server.log()).map_err(fault)?;
    let mut lines = log.lines().filter(|line| line.contains("a user blocked and reported an address"));
    let line = lines.next().ok_or("the log has no report")?;
    if !line.contains("spammer@example.net") || lines.next().is_some() {
        return Err(log);
    }
    let mut connection = TcpStream::connect(metrics).map_err(fault)?;
    let mut response = String::new();
    connection.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").map_err(fault)?;
    connection.read_to_string(&mut response).map_err(fault)?;
    let counter = "stentor_reports_total{reason=\"spam\"} 1\n";
    if response.contains(counter) { Ok(()) } else { Err(response) }
}

/// docs/specifications.md must have a row for each line that the script prints about the suites.
#[test]
#[ignore = "needs slixmpp"]
fn server_meets_the_compliance_suites() -> Result {
    let mut command = script("compliance.py")?;
    let fault = |error: std::io::Error| error.to_string();
    let folder = tempfile::TempDir::new().map_err(fault)?;
    let secret = folder.path().join("secret");
    fs::write(&secret, "secret\n").map_err(fault)?;
    let web = free_address().map_err(fault)?;
    let components = free_address().map_err(fault)?;
    let server = StandaloneServer::with(&format!(
        "[web]\nlisten = [\"{web}\"]\npublic_url = \"https://{web}\"\n\
         [components]\nlisten = [\"{components}\"]\nsecrets = {{ \"bridge.{DOMAIN}\" = {secret:?} }}\n\
         [calls]\nservers = [\"turn:127.0.0.1:3478\"]\nsecret_file = {secret:?}\n"
    ))?;
    let [alice, bob] = ["alice", "bob"].map(|name| format!("{name}@{DOMAIN}"));
    server.add_user("alice", "alice")?;
    server.add_user("bob", "bob")?;
    server.run_command(&["user", "befriend", &alice, &bob])?;
    let starttls = server.address(TlsMode::Starttls);
    let tls = server.address(TlsMode::Direct);
    command.arg(starttls.ip().to_string());
    command.args([starttls.port(), tls.port(), web.port(), components.port()].map(|port| port.to_string()));
    let table = scripted_scenario::run_script(command.arg(DOMAIN).arg(server.ca_file()), &server)?;
    let page = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/specifications.md");
    let page = fs::read_to_string(page).map_err(fault)?;
    if page.contains(&table) { Ok(()) } else { Err(format!("docs/specifications.md is to have\n{table}")) }
}
