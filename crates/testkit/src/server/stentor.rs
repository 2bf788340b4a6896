//! Stentor, built together with the tests.

use super::{ClientPorts, DOMAIN, OfferedMechanisms, TestServer, TlsMode, certificate};
use crate::process::{self, ChildProcess};
use crate::program;
use std::fs::{self};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;
use tempfile::TempDir;

/// A single server with a certificate that clients can verify.
pub struct StandaloneServer {
    program: PathBuf,
    listeners: ClientPorts,
    ca: PathBuf,
    configuration: PathBuf,
    log: PathBuf,
    process: ChildProcess,
    // This is the last field, so that the folder is deleted after the process has ended.
    _folder: TempDir,
}

impl StandaloneServer {
    /// Starts Stentor with a minimal configuration.
    ///
    /// # Errors
    /// The reason why it does not run.
    pub fn start(mechanisms: OfferedMechanisms) -> Result<Self, String> {
        Self::start_with(mechanisms, "[web]\nlisten = []\n")
    }

    /// Starts Stentor with anonymous login, for guests without an account.
    ///
    /// # Errors
    /// The reason why it does not run.
    pub fn with_guests() -> Result<Self, String> {
        Self::start_as(OfferedMechanisms::ScramOnly, "[web]\nlisten = []\n", "anonymous = true\n")
    }

    /// Starts Stentor with additional settings of its host.
    ///
    /// # Errors
    /// The reason why it does not run.
    pub fn with_host(settings: &str) -> Result<Self, String> {
        Self::start_as(OfferedMechanisms::ScramOnly, "[web]\nlisten = []\n", settings)
    }

    /// Starts Stentor with a public HTTP port. It serves the web chat in the folder `chat`.
    ///
    /// # Errors
    /// The reason why it does not run.
    pub fn with_chat(address: SocketAddr, chat: &Path) -> Result<Self, String> {
        Self::with(&format!(
            "[web]\nlisten = [\"{address}\"]\npublic_url = \"https://{address}\"\nchat = {chat:?}\n"
        ))
    }

    /// Starts Stentor with additional settings, which must include `[web]`.
    ///
    /// # Errors
    /// The reason why it does not run.
    pub fn with(settings: &str) -> Result<Self, String> {
        Self::start_with(OfferedMechanisms::ScramOnly, settings)
    }

    /// Like [`StandaloneServer::with`], but also offers PLAIN to clients.
    ///
    /// # Errors
    /// The reason why it does not run.
    pub fn with_plain(settings: &str) -> Result<Self, String> {
        Self::start_with(OfferedMechanisms::PlainToo, settings)
    }

    /// Runs an administration command of `stentor`, and returns its output.
    ///
    /// # Errors
    /// The command failed. The text contains its output.
    pub fn run_command(&self, arguments: &[&str]) -> Result<String, String> {
        process::run(Command::new(&self.program).arg("--config").arg(&self.configuration).args(arguments))
    }

    /// Replaces all data by a backup, and starts the server again.
    ///
    /// # Errors
    /// The backup was refused, or the server does not start.
    pub fn restore(&mut self, backup: &Path) -> Result<(), String> {
        self.process.kill();
        fs::remove_dir_all(self.configuration.with_file_name("data")).map_err(|e| e.to_string())?;
        self.run_command(&["restore", &backup.to_string_lossy()])?;
        self.restart()
    }

    fn start_with(mechanisms: OfferedMechanisms, more: &str) -> Result<Self, String> {
        Self::start_as(mechanisms, more, "")
    }

    fn start_as(mechanisms: OfferedMechanisms, more: &str, host_settings: &str) -> Result<Self, String> {
        let program = process::built_program("stentor")?;
        let folder = TempDir::new().map_err(|e| e.to_string())?;
        let files = certificate::create(folder.path()).map_err(|e| e.to_string())?;
        let client_ports = ClientPorts::free().map_err(|e| e.to_string())?;
        let configuration = folder.path().join("stentor.toml");
        let text = configuration_text(client_ports, &files, mechanisms, host_settings) + more;
        fs::write(&configuration, text).map_err(|e| e.to_string())?;
        let log = folder.path().join("log");
        let process = serve(&configuration, &log, client_ports)?;
        Ok(Self {
            program,
            listeners: client_ports,
            ca: files.ca,
            configuration,
            log,
            process,
            _folder: folder,
        })
    }
}

/// Starts the program and waits until it accepts connections.
fn serve(configuration: &Path, log: &Path, client_ports: ClientPorts) -> Result<ChildProcess, String> {
    let mut process = program::serve(configuration, log, &[])?;
    for address in [client_ports.starttls, client_ports.direct] {
        let ready = process.wait_listening(address, Duration::from_secs(20));
        ready.map_err(|e| format!("stentor {e}: {}", fs::read_to_string(log).unwrap_or_default()))?;
    }
    Ok(process)
}

fn configuration_text(
    client_ports: ClientPorts,
    files: &certificate::CertificateFiles,
    mechanisms: OfferedMechanisms,
    host_settings: &str,
) -> String {
    let plain = match mechanisms {
        OfferedMechanisms::ScramOnly => "",
        OfferedMechanisms::PlainToo => r#", "PLAIN""#,
    };
    // All clients connect from one address at the same time, so the limit for unauthenticated connections of an
    // address is raised.
    format!(
        r#"
data = "data"

[[host]]
domain = {DOMAIN:?}
certificate = {chain:?}
key = {key:?}
{host_settings}
[listen]
c2s = ["{starttls}"]
c2s_tls = ["{direct}"]

[federation]
enabled = false

[auth]
mechanisms = ["SCRAM-SHA-512", "SCRAM-SHA-256", "SCRAM-SHA-1"{plain}]

[limits]
# xmpp.js computes SCRAM in 10,000 calls, each of which waits for a turn on a busy machine.
login_seconds_max = 180
unauthenticated_per_address_max = 100
"#,
        starttls = client_ports.starttls,
        direct = client_ports.direct,
        chain = files.chain,
        key = files.key,
    )
}

impl TestServer for StandaloneServer {
    fn address(&self, tls: TlsMode) -> SocketAddr {
        self.listeners.address(tls)
    }

    fn ca_file(&self) -> &Path {
        &self.ca
    }

    fn log(&self) -> &Path {
        &self.log
    }

    fn restart(&mut self) -> Result<(), String> {
        self.process.kill();
        self.process = serve(&self.configuration, &self.log, self.listeners)?;
        Ok(())
    }

    fn add_user(&self, localpart: &str, password: &str) -> Result<(), String> {
        let mut command = Command::new(&self.program);
        command.arg("--config").arg(&self.configuration).args(["user", "create", "--password-stdin"]);
        command.arg(format!("{localpart}@{DOMAIN}")).stdin(Stdio::piped());
        process::run_with_input(&mut command, &format!("{password}\n")).map(drop)
    }
}
