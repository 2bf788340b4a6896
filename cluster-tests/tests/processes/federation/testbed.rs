//! Both servers, DNS and the certificates, in an isolated network. So the servers can use their usual ports. One port
//! differs, to show that SRV records are read.

use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use sha2::{Digest, Sha256};
use std::fs::{self, File, Permissions};
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;
use stentor_testkit::certificates::{TestCa, write_private};
use stentor_testkit::client::TestClient;
use stentor_testkit::process::{
    ChildProcess, THREADS, child_command, last_lines, poll_until, run, run_with_input,
};
use tempfile::TempDir;

/// This server's domain, and its address.
pub(crate) const OURS: (&str, &str) = ("our.test", "127.0.0.11");
/// The domain and the address of the other server, such as Prosody.
pub(crate) const THEIRS: (&str, &str) = ("their.test", "127.0.0.12");
/// The domain of a component.
pub(crate) const COMPONENT: &str = "echo.our.test";
/// The domain of a second component, a bridge.
pub(crate) const BRIDGE: &str = "irc.our.test";
/// The domain of the third component, which is also a bridge.
pub(crate) const MATRIX: &str = "matrix.our.test";
/// A second domain of the first component.
pub(crate) const USERS_DOMAIN: &str = "people.our.test";
/// Another domain of Prosody: in Unicode, and as it is written in DNS.
pub(crate) const IDN_DOMAIN: (&str, &str) = ("bücher.test", "xn--bcher-kva.test");
/// The port to which components connect.
pub(crate) const COMPONENT_PORT: u16 = 5347;
const DNS: &str = "127.0.0.10";
pub(crate) const S2S_PORT: u16 = 5299;
pub(crate) const C2S_PORT: u16 = 5223;
/// ejabberd takes half a minute on a busy machine.
pub(crate) const START_TIMEOUT: Duration = Duration::from_secs(180);

/// The number of lines that are shown of each log after an error. The summary of all tests shows about as many.
const LOG_LINES: usize = 10;

/// The environment of a federation test: the DNS server, the certificates, and the program to start.
pub(crate) struct FederationTestbed {
    program: PathBuf,
    ca: PathBuf,
    pub(crate) folder: TempDir,
    _dns: ChildProcess,
}

/// The way in which servers prove their domains.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DomainProof {
    /// By certificates from a CA that both servers trust.
    Certificate,
    /// By dialback. Neither server trusts the other's certificate.
    Dialback,
}

impl FederationTestbed {
    /// Starts DNS, and creates the certificates. Call it inside the isolated network.
    pub(crate) fn start(program: &Path) -> Result<Self, String> {
        let folder = TempDir::new().map_err(|e| e.to_string())?;
        let text = |error: std::io::Error| error.to_string();
        // Some servers run as another user.
        fs::set_permissions(folder.path(), Permissions::from_mode(0o755)).map_err(text)?;
        run(Command::new("ip").args(["link", "set", "lo", "up"]))?;
        let resolver = folder.path().join("resolv.conf");
        fs::write(&resolver, format!("nameserver {DNS}\n")).map_err(text)?;
        run(Command::new("mount").arg("--bind").arg(&resolver).arg("/etc/resolv.conf"))?;
        let ca = certificates(folder.path()).map_err(|e| e.to_string())?;
        let dns = dns(folder.path())?;
        Ok(Self { program: program.to_owned(), ca, folder, _dns: dns })
    }

    /// Starts this server with its existing data. Other servers may use dialback, if `proof` says so.
    pub(crate) fn stentor(&self, proof: DomainProof) -> Result<ChildProcess, String> {
        let either = if proof == DomainProof::Dialback {
            format!("either = [{:?}, {:?}]", THEIRS.0, IDN_DOMAIN.0)
        } else {
            String::new()
        };
        let folder = self.folder.path();
        let (domain, address) = OURS;
        let configuration = format!(
            r#"
data = "data"

[[host]]
domain = "{domain}"
certificate = "{domain}.pem"
key = "{domain}.key"

[listen]
c2s = []
c2s_tls = ["{address}:{C2S_PORT}"]

[auth]
mechanisms = ["PLAIN"]

[log]
filter = "info,stentor=debug"

[components]
listen = ["{address}:{COMPONENT_PORT}"]
secrets = {{ "{COMPONENT}" = "component.secret", "{BRIDGE}" = "component.secret", "{MATRIX}" = "component.secret" }}
names = {{ "{COMPONENT}" = ["{USERS_DOMAIN}"] }}
federated = ["{COMPONENT}"]
privileged = ["{COMPONENT}", "{MATRIX}"]

[federation]
listen = ["{address}:{S2S_PORT}"]
listen_tls = []
authorities = [{authority:?}]
private_addresses = true
{either}
"#,
            authority = self.ca,
        );
        fs::write(folder.join("component.secret"), "secret\n").map_err(|e| e.to_string())?;
        fs::write(folder.join("stentor.toml"), configuration).map_err(|e| e.to_string())?;
        let log = File::options().create(true).append(true).open(folder.join("stentor.log"));
        let mut command = child_command(&self.program);
        command.arg("--config").arg(folder.join("stentor.toml")).arg("serve").envs(THREADS);
        start_listening(command.stderr(log.map_err(|e| e.to_string())?), address, &[C2S_PORT, S2S_PORT])
    }

    /// Runs a command of this server's program with this input. Returns its output.
    pub(crate) fn command(&self, arguments: &[&str], input: &str) -> Result<String, String> {
        let mut command = Command::new(&self.program);
        command.arg("--config").arg(self.folder.path().join("stentor.toml")).args(arguments);
        run_with_input(command.stdin(Stdio::piped()), input)
    }

    /// The ends of all servers' logs, this server's first.
    pub(crate) fn logs(&self) -> String {
        let end = |name: &str| {
            let bytes = fs::read(self.folder.path().join(name)).unwrap_or_default();
            format!("the end of {name}:\n{}\n", last_lines(&String::from_utf8_lossy(&bytes), LOG_LINES))
        };
        ["stentor.log", "prosody.log", "ejabberd.log"].map(end).concat()
    }

    /// Logs in to an account.
    pub(crate) fn log_in(
        &self,
        (domain, address): (&str, &str),
        localpart: &str,
    ) -> Result<TestClient, String> {
        let address = socket(address, C2S_PORT)?;
        let mut last = String::new();
        // A server may accept connections before it can respond.
        let client = poll_until(super::TIMEOUT, || {
            let client = TestClient::log_in_at(domain, address, &self.ca, (localpart, "secret"), "home");
            match client {
                Ok(client) => Some(client),
                Err(error) => {
                    last = error;
                    None
                }
            }
        });
        client.ok_or(last)
    }
}

pub(crate) fn socket(address: &str, port: u16) -> Result<SocketAddr, String> {
    format!("{address}:{port}").parse().map_err(|_| format!("{address} is no address"))
}

/// Starts a program, and waits until it listens on these ports.
pub(crate) fn start_listening(
    command: &mut Command,
    address: &str,
    ports: &[u16],
) -> Result<ChildProcess, String> {
    let mut process = ChildProcess::spawn(command).map_err(|e| e.to_string())?;
    for port in ports {
        process.wait_listening(socket(address, *port)?, START_TIMEOUT)?;
    }
    Ok(process)
}

fn dns(folder: &Path) -> Result<ChildProcess, String> {
    let mut lines = vec![
        format!("port=53\nlisten-address={DNS}\nbind-interfaces\nno-resolv\nno-hosts\nuser=root"),
        format!("pid-file={}", folder.join("dnsmasq.pid").display()),
        "keep-in-foreground\nlocal=/test/".to_owned(),
    ];
    for (domain, address) in [OURS, THEIRS] {
        // No server listens at the second address.
        lines.push(format!("host-record=xmpp.{domain},{address},::1"));
        let services = ["rooms", "pubsub", "echo", "irc"].map(|service| format!("{service}.{domain}"));
        for name in [domain.to_owned()].into_iter().chain(services) {
            lines.push(format!("srv-host=_xmpp-server._tcp.{name},xmpp.{domain},{S2S_PORT},5,5"));
        }
    }
    lines.push(format!("srv-host=_xmpp-server._tcp.{},xmpp.{},{S2S_PORT},5,5", IDN_DOMAIN.1, THEIRS.0));
    // If a DNS response without DNSSEC vouches for a certificate, that proves nothing (RFC 7673): anybody can forge
    // such a response.
    let other = fs::read_to_string(folder.join("their.test.other.pem")).map_err(|e| e.to_string())?;
    let other = CertificateDer::from_pem_slice(other.as_bytes()).map_err(|e| e.to_string())?;
    let digest: String = Sha256::digest(&other).iter().map(|byte| format!("{byte:02x}")).collect();
    lines.push(format!("dns-rr=_{S2S_PORT}._tcp.xmpp.{},52,030001{digest}", THEIRS.0));
    // More SRV records than any server tries, and one record that points to itself.
    for port in 1..200 {
        lines.push(format!("srv-host=_xmpp-server._tcp.many.test,xmpp.dead.test,{port},{port},5"));
    }
    lines.push("srv-host=_xmpp-server._tcp.loop.test,loop.test".to_owned());
    // One domain's server is not running. Another domain declares that it has no server (RFC 2782).
    lines.push("host-record=xmpp.dead.test,127.0.0.13".to_owned());
    lines.push(format!("srv-host=_xmpp-server._tcp.dead.test,xmpp.dead.test,{S2S_PORT},0,5"));
    lines.push("srv-host=_xmpp-server._tcp.none.test".to_owned());
    // The first server in the records of Prosody's domain is not running.
    lines.push(format!("srv-host=_xmpps-server._tcp.{},xmpp.dead.test,{S2S_PORT},0,5", THEIRS.0));
    let file = folder.join("dnsmasq.conf");
    fs::write(&file, lines.join("\n")).map_err(|e| e.to_string())?;
    start_listening(child_command("dnsmasq").arg("-C").arg(file), DNS, &[53])
}

/// Creates two CAs, and certificates that are only for servers, like those of public CAs. `their.test.other.pem` is
/// from the second CA, which only the other server trusts.
fn certificates(folder: &Path) -> Result<PathBuf, Box<dyn std::error::Error>> {
    for (name, issued) in [
        ("authority", vec![(OURS.0, OURS.0), (THEIRS.0, THEIRS.0)]),
        ("other", vec![(THEIRS.0, "their.test.other")]),
    ] {
        let ca = TestCa::generate(&format!("The {name} of one test run"));
        ca.write(&folder.join(format!("{name}.pem")));
        for (domain, file) in issued {
            let wildcard = format!("*.{domain}");
            let mut names = vec![domain, &wildcard];
            names.extend((domain == THEIRS.0).then_some(IDN_DOMAIN.1));
            let (certificate, key) = ca.issue_server(&names);
            fs::write(folder.join(format!("{file}.pem")), certificate)?;
            write_private(&folder.join(format!("{file}.key")), &key);
        }
    }
    Ok(folder.join("authority.pem"))
}
