//! A server has two addresses. Under load, the connections to one of them are cut. Each message must still arrive
//! once.
//!
//! `stentor-load failover` creates the load and checks the result. This test shows that its report is correct, with
//! faults that need no cluster. One server with two addresses stands for two members. A proxy in front of one address
//! fails.

use serde_json::{Value, json};
use std::io::{BufRead, BufReader};
use std::process::Stdio;
use stentor_testkit::process::{self, ChildProcess};
use stentor_testkit::proxy::{CutMode, FaultProxy};
use stentor_testkit::server::{self, DOMAIN, OfferedMechanisms, TlsMode};

const CLIENTS: u32 = 8;

#[test]
fn clients_reconnect_without_losing_messages() {
    let server = server::start("stentor", OfferedMechanisms::ScramOnly).expect("it starts");
    let program = process::built_program("stentor-load").expect("it builds");
    for number in 0..CLIENTS {
        server.add_user(&format!("load{number}"), &format!("secret{number}")).expect("a user more");
    }
    let direct = server.address(TlsMode::Starttls);
    let proxy = FaultProxy::start(direct).expect("a proxy");
    let command = |scenario: &str, arguments: &[&str]| {
        let mut command = process::child_command(&program);
        command.args([scenario, "--domain", DOMAIN, "--clients", &CLIENTS.to_string(), "--ca"]);
        command.arg(server.ca_file()).args(["--connect", &format!("{direct},{}", proxy.address())]);
        command.args(arguments);
        command
    };
    process::run(&mut command("prepare-rosters", &["--contacts", "3"])).expect("contacts");

    // One client at the proxy stays away until its stream has expired. Its contacts must be notified.
    let away = ["--stay-away", "5", "--resume-away", "1"];
    let pace = ["--rate", "80", "--seconds", "12", "--json"];
    let mut running = command("failover", &[&pace[..], &away[..]].concat());
    let mut running =
        ChildProcess::spawn(running.stdout(Stdio::piped()).stderr(Stdio::piped())).expect("it runs");
    let errors = running.child().stderr.take().expect("it is piped");
    let output = running.child().stdout.take().expect("it is piped");
    let mut progress = BufReader::new(errors).lines().map_while(Result::ok);
    assert!(progress.any(|line| line.contains("  sent ") && !line.contains("  sent 0  ")), "it ended early");
    proxy.cut(CutMode::BothSides);
    // Reads the progress lines to their end.
    for _line in progress {}
    let report: Value = serde_json::from_reader(output).expect("a report");

    let count = |pointer: &str| report.pointer(pointer).and_then(Value::as_u64);
    for fault in ["lost", "doubled", "out_of_order", "corrupted", "refused", "unacknowledged"] {
        assert_eq!(count(&format!("/check/{fault}")), Some(0), "{fault}: {report:#}");
    }
    assert_eq!(report["errors"], json!({}), "{report:#}");
    assert_eq!(count("/check/received"), count("/check/sent"), "{report:#}");
    assert_eq!(count("/failover/affected"), Some(u64::from(CLIENTS / 2)), "{report:#}");
    let returned = ["resumed", "failed_with_h"].map(|how| count(&format!("/failover/{how}")).unwrap_or(0));
    // On a busy machine, a client may take longer than its stream is kept.
    assert!(returned[1] >= 1 && returned[0] + returned[1] == 4, "{report:#}");
    let away_count = |what: &str| count(&format!("/failover/unavailable/away/{what}"));
    assert_eq!(away_count("clients"), Some(1), "{report:#}");
    assert_eq!((away_count("once"), away_count("never")), (away_count("expected"), Some(0)), "{report:#}");
}
