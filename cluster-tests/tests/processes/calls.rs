//! `stentor setup --calls` configures Debian's coturn on a machine behind NAT, and `stentor check calls` tests it. The
//! machine is a network namespace whose interfaces lead nowhere.

use std::ffi::OsStr;
use std::fs;
use std::io::{BufRead, BufReader};
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Duration;

use stentor_testkit::process::{ChildProcess, built_program, child_command, poll_until, run};
use stentor_testkit::tools::require;
use tempfile::TempDir;

const DOMAIN: &str = "chat.example.org";
const PUBLIC_IP: &str = "192.0.2.10";
/// The address of the interface with the default route.
const PRIVATE_IP: &str = "192.168.1.5";
/// The address of an interface that is listed first, as a bridge for containers may be.
const BRIDGE_IP: &str = "172.17.0.1";
/// The name of the public address in dynamic DNS.
const PUBLIC_NAME: &str = "home.example.net";
/// A timeout that only stops tests that would hang.
const TIMEOUT: Duration = Duration::from_secs(60);

/// A machine with its own network and `/etc/hosts`, and with the settings of `stentor init`.
struct NatMachine {
    /// The process that keeps the namespaces.
    holder: ChildProcess,
    folder: TempDir,
    program: PathBuf,
}

impl NatMachine {
    /// `None` without namespaces. `/etc/hosts` maps the domain to `domain_ip`.
    fn start(domain_ip: &str) -> Option<Self> {
        const NAMESPACES: [&str; 2] = ["--net", "--mount"];
        if let Err(reason) = run(Command::new("unshare").args(NAMESPACES).arg("true")) {
            println!("not applicable: this machine allows no namespaces: {reason}");
            return None;
        }
        for program in ["turnserver", "ip"] {
            require(program).expect("it is installed");
        }
        let folder = TempDir::new().expect("a folder");
        fs::write(folder.path().join("hosts"), format!("{domain_ip} {DOMAIN}\n{PUBLIC_IP} {PUBLIC_NAME}\n"))
            .expect("written");
        let script = format!(
            "mount --bind hosts /etc/hosts
             ip link set lo up
             ip link add name outside type veth peer name bridge0
             ip address add {BRIDGE_IP}/16 dev bridge0
             ip address add {PRIVATE_IP}/24 dev outside
             ip link set bridge0 up
             ip link set outside up
             ip route add default via 192.168.1.1
             echo ready
             exec cat"
        );
        let mut command = child_command("unshare");
        command.args(NAMESPACES).args(["sh", "-ec", &script]).current_dir(folder.path());
        let mut holder =
            ChildProcess::spawn(command.stdin(Stdio::piped()).stdout(Stdio::piped())).expect("it starts");
        let mut line = String::new();
        BufReader::new(holder.child().stdout.take().expect("a pipe")).read_line(&mut line).expect("a line");
        assert_eq!(line, "ready\n");
        let machine = Self { holder, folder, program: built_program("stentor").expect("it builds") };
        run(machine.command(&machine.program).args(["init", "--folder", ".", DOMAIN])).expect("settings");
        Some(machine)
    }

    fn command(&self, program: impl AsRef<OsStr>) -> Command {
        let mut command = child_command("nsenter");
        command.args(["--target", &self.holder.id().to_string(), "--net", "--mount", "--wd"]).arg(program);
        command
    }

    /// Runs `stentor setup --calls`, and returns coturn's configuration.
    fn set_up(&self, options: &[&str]) -> String {
        let mut setup = self.command(&self.program);
        setup.args(["setup", DOMAIN, "--calls", "--coturn-config", "generated.conf"]).args(options);
        run(&mut setup).expect("it is set up");
        fs::read_to_string(self.folder.path().join("generated.conf")).expect("it is written")
    }

    fn start_coturn(&self, config: &str) -> ChildProcess {
        fs::write(self.folder.path().join("coturn.conf"), config).expect("written");
        let mut command = self.command("turnserver");
        command.args(["-c", "coturn.conf", "--pidfile=", "--db=coturn.db"]);
        ChildProcess::spawn(command.stdout(Stdio::null()).stderr(Stdio::null())).expect("it starts")
    }

    /// Repeats `stentor check calls` while coturn starts, until it has this exit code and prints this text.
    fn expect_check(&self, code: i32, expected: &str) -> String {
        let mut printed = String::new();
        let found = poll_until(TIMEOUT, || {
            let output = self.command(&self.program).args(["check", "calls"]).output().expect("it runs");
            printed = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
            (output.status.code() == Some(code) && printed.contains(expected)).then_some(())
        });
        assert!(found.is_some(), "expected exit code {code} and {expected:?}: {printed}");
        printed
    }

    /// The output of coturn's own client, which sends one packet through a relay.
    fn run_turn_client(&self, options: &[&str]) -> String {
        let secret = fs::read_to_string(self.folder.path().join("turn.secret")).expect("a secret");
        let mut client = self.command("turnutils_uclient");
        client.args(["-n", "1", "-c", "-W", secret.trim()]).args(options).arg(PRIVATE_IP);
        let output = client.output().expect("it runs");
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
    }
}

#[test]
#[ignore = "needs coturn, namespaces"]
fn relays_behind_nat_reach_each_other_and_no_other_private_address() {
    let Some(machine) = NatMachine::start(PRIVATE_IP) else { return };
    let _coturn = machine.start_coturn(&machine.set_up(&["--public-ip", PUBLIC_IP]));
    machine.expect_check(0, &format!("allocated a relay at {PUBLIC_IP}:"));
    let between_relays = machine.run_turn_client(&["-y"]);
    assert!(between_relays.contains("Total lost packets 0"), "{between_relays}");
    for peer in [BRIDGE_IP, "192.168.1.1", "127.0.0.1"] {
        let refused = machine.run_turn_client(&["-e", peer]);
        assert!(refused.contains("error 403"), "{peer}: {refused}");
    }
}

#[test]
#[ignore = "needs coturn, namespaces"]
fn relays_follow_a_name_in_dynamic_dns_after_a_restart() {
    const NEXT_IP: &str = "203.0.113.99";
    let Some(machine) = NatMachine::start(PRIVATE_IP) else { return };
    let config = machine.set_up(&["--public-ip", PUBLIC_NAME]);
    let coturn = machine.start_coturn(&config);
    machine.expect_check(0, &format!("allocated a relay at {PUBLIC_IP}:"));
    drop(coturn);
    let hosts = format!("{PRIVATE_IP} {DOMAIN}\n{NEXT_IP} {PUBLIC_NAME}\n");
    fs::write(machine.folder.path().join("hosts"), hosts).expect("written");
    let _coturn = machine.start_coturn(&config);
    machine.expect_check(0, &format!("allocated a relay at {NEXT_IP}:"));
}

#[test]
#[ignore = "needs coturn, namespaces"]
fn check_fails_if_relays_may_not_reach_each_other() {
    let Some(machine) = NatMachine::start(PRIVATE_IP) else { return };
    let config = format!("{}external-ip={PUBLIC_IP}\n", machine.set_up(&[]));
    let _coturn = machine.start_coturn(&config);
    machine.expect_check(1, "forbids one relay to send to another");
}

#[test]
#[ignore = "needs coturn, namespaces"]
fn check_fails_if_the_packet_between_relays_is_lost() {
    let Some(machine) = NatMachine::start(PRIVATE_IP) else { return };
    let config = machine.set_up(&["--public-ip", PUBLIC_IP, "--private-ip", "192.168.1.6"]);
    let _coturn = machine.start_coturn(&config);
    machine.expect_check(1, "a packet from one relay does not reach another");
}

#[test]
#[ignore = "needs coturn, namespaces"]
fn check_passes_if_the_domain_is_the_host_name() {
    for loopback in ["127.0.1.1", "127.0.0.1"] {
        let Some(machine) = NatMachine::start(loopback) else { return };
        let _coturn = machine.start_coturn(&machine.set_up(&["--public-ip", PUBLIC_IP]));
        let printed = machine.expect_check(0, "/etc/hosts");
        assert_eq!(printed.matches(&format!("allocated a relay at {PUBLIC_IP}:")).count(), 2, "{printed}");
    }
}
