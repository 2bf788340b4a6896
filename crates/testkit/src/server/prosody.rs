//! Prosody from Debian's package, with our configuration. It checks whether a failure is caused by a client or
//! scenario and not by Stentor.

use super::{ClientPorts, DOMAIN, OfferedMechanisms, TestServer, TlsMode, certificate};
use crate::process::{self, ChildProcess};
use crate::tools::require;
use std::fs::{self, File};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use tempfile::TempDir;

pub(super) struct ProsodyServer {
    listeners: ClientPorts,
    ca: PathBuf,
    configuration: PathBuf,
    log: PathBuf,
    _process: ChildProcess,
    // This is the last field, so that the folder is deleted after the process has ended.
    _folder: TempDir,
}

impl ProsodyServer {
    pub(super) fn start(mechanisms: OfferedMechanisms) -> Result<Self, String> {
        require("prosody")?;
        let folder = TempDir::new().map_err(|e| e.to_string())?;
        let files = certificate::create(folder.path()).map_err(|e| e.to_string())?;
        let client_ports = ClientPorts::free().map_err(|e| e.to_string())?;
        let configuration = folder.path().join("prosody.cfg.lua");
        let text = configuration_text(folder.path(), client_ports, &files, mechanisms);
        fs::write(&configuration, text).map_err(|e| e.to_string())?;
        let log = folder.path().join("log");
        let mut command = process::child_command("prosody");
        command
            .arg("--config")
            .arg(&configuration)
            .arg("-F")
            .stdout(File::create(&log).map_err(|e| e.to_string())?);
        let mut process = ChildProcess::spawn(&mut command).map_err(|e| e.to_string())?;
        for address in [client_ports.starttls, client_ports.direct] {
            process.wait_listening(address, Duration::from_secs(20)).map_err(|e| format!("prosody {e}"))?;
        }
        Ok(Self {
            listeners: client_ports,
            ca: files.ca,
            configuration,
            log,
            _process: process,
            _folder: folder,
        })
    }
}

fn configuration_text(
    folder: &Path,
    client_ports: ClientPorts,
    files: &certificate::CertificateFiles,
    mechanisms: OfferedMechanisms,
) -> String {
    let disabled = match mechanisms {
        OfferedMechanisms::ScramOnly => r#""PLAIN", "OAUTHBEARER", "DIGEST-MD5""#,
        OfferedMechanisms::PlainToo => "",
    };
    format!(
        r#"
run_as_root = true
data_path = {data:?}
pidfile = {pid:?}
log = {{ debug = "*console" }}
interfaces = {{ "127.0.0.1" }}
c2s_ports = {{ {starttls} }}
c2s_direct_tls_ports = {{ {direct} }}
s2s_ports = {{}}
modules_enabled = {{ "roster", "saslauth", "tls", "disco", "ping", "smacks", "carbons" }}
modules_disabled = {{ "s2s" }}
authentication = "internal_hashed"
disable_sasl_mechanisms = {{ {disabled} }}
c2s_require_encryption = true
ssl = {{ certificate = {chain:?}, key = {key:?} }}
VirtualHost {DOMAIN:?}
"#,
        starttls = client_ports.starttls.port(),
        direct = client_ports.direct.port(),
        data = folder.join("data"),
        pid = folder.join("pid"),
        chain = files.chain,
        key = files.key,
    )
}

impl TestServer for ProsodyServer {
    fn address(&self, tls: TlsMode) -> SocketAddr {
        self.listeners.address(tls)
    }

    fn ca_file(&self) -> &Path {
        &self.ca
    }

    fn log(&self) -> &Path {
        &self.log
    }

    fn add_user(&self, localpart: &str, password: &str) -> Result<(), String> {
        let mut command = Command::new("prosodyctl");
        command.arg("--config").arg(&self.configuration).args(["register", localpart, DOMAIN, password]);
        process::run(&mut command).map(drop)
    }
}
