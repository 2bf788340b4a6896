//! Other servers, each with a user `romeo`.

use super::testbed::{
    C2S_PORT, DomainProof, FederationTestbed, IDN_DOMAIN, S2S_PORT, START_TIMEOUT, THEIRS, start_listening,
};
use std::fs;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use stentor_testkit::process::{ChildProcess, child_command, poll_until, run};

type Result<T = ()> = std::result::Result<T, String>;

/// The program of another server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PeerServer {
    /// Debian's Prosody, with XEP-0198 between servers or without.
    Prosody { is_managed: bool },
    /// Debian's Prosody, with one connection for both directions (XEP-0288).
    ProsodyBidi { is_managed: bool },
    /// Debian's ejabberd. It refuses certificates that are only for servers, so it uses dialback.
    Ejabberd,
}

impl PeerServer {
    /// Starts the server with its existing data.
    pub(crate) fn start(self, testbed: &FederationTestbed, proof: DomainProof) -> Result<ChildProcess> {
        match self {
            Self::Prosody { is_managed: false } => prosody(testbed, proof, ""),
            Self::Prosody { is_managed: true } => prosody(testbed, proof, ", \"smacks\""),
            Self::ProsodyBidi { is_managed: false } => prosody(testbed, proof, ", \"s2s_bidi\""),
            Self::ProsodyBidi { is_managed: true } => prosody(testbed, proof, ", \"smacks\", \"s2s_bidi\""),
            Self::Ejabberd => ejabberd(testbed),
        }
    }

    /// Starts the server while `ours` is paused. ejabberd opens its ports before it has loaded its modules, and stores
    /// no offline messages until then.
    pub(crate) fn start_while_paused(
        self,
        testbed: &FederationTestbed,
        proof: DomainProof,
        ours: &ChildProcess,
    ) -> Result<ChildProcess> {
        signal(ours, "STOP")?;
        let process = self.start(testbed, proof)?;
        signal(ours, "CONT")?;
        Ok(process)
    }
}

fn signal(process: &ChildProcess, name: &str) -> Result {
    run(Command::new("kill").args(["-s", name, &process.id().to_string()])).map(drop)
}

/// Kills a server. ejabberd is stopped normally, because it writes rosters to disk with a delay.
pub(crate) fn end(peer: PeerServer, mut process: ChildProcess) -> Result {
    if peer == PeerServer::Ejabberd {
        signal(&process, "TERM")?;
        process.wait(super::TIMEOUT).ok_or("ejabberd does not end")?;
    }
    Ok(())
}

fn prosody(testbed: &FederationTestbed, proof: DomainProof, modules: &str) -> Result<ChildProcess> {
    let folder = testbed.folder.path();
    let accounts = folder.join("prosody/their%2etest/accounts");
    fs::create_dir_all(&accounts).map_err(|e| e.to_string())?;
    fs::write(accounts.join("romeo.dat"), "return { [\"password\"] = \"secret\" };")
        .map_err(|e| e.to_string())?;
    let (domain, address) = THEIRS;
    // Clients must trust the server in both cases.
    let (ca_cert, chain) = match proof {
        DomainProof::Certificate => ("authority", "their.test"),
        DomainProof::Dialback => ("other", "their.test.other"),
    };
    let file = |name: &str| folder.join(name);
    let configuration = format!(
        r#"
run_as_root = true
pidfile = {pid:?}
data_path = {data:?}
log = {{ debug = {log:?} }}
interfaces = {{ "{address}" }}
c2s_ports = {{}}
c2s_direct_tls_ports = {{ {C2S_PORT} }}
s2s_ports = {{ {S2S_PORT} }}
modules_enabled = {{ "roster", "saslauth", "tls", "disco", "ping", "offline", "dialback"{modules} }}
authentication = "internal_plain"
unbound = {{ resolvconf = true; options = {{ ["local-zone:"] = "test. transparent" }} }}
s2s_secure_auth = {is_secure}
s2s_stanza_size_limit = 10000
ssl = {{ certificate = {chain:?}; key = {key:?} }}
s2s_ssl = {{ cafile = {authority:?}; certificate = {peer_chain:?}; key = {peer_key:?} }}
VirtualHost "{domain}"
VirtualHost "{books}"
Component "rooms.{domain}" "muc"
muc_room_locking = false
"#,
        books = IDN_DOMAIN.0,
        pid = file("prosody.pid"),
        data = file("prosody"),
        log = file("prosody.log"),
        is_secure = proof == DomainProof::Certificate,
        chain = file("their.test.pem"),
        key = file("their.test.key"),
        authority = file(&format!("{ca_cert}.pem")),
        peer_chain = file(&format!("{chain}.pem")),
        peer_key = file(&format!("{chain}.key")),
    );
    let file = file("prosody.cfg.lua");
    fs::write(&file, configuration).map_err(|e| e.to_string())?;
    let mut command = child_command("prosody");
    command.arg("--config").arg(file).arg("-F").stdout(Stdio::null());
    start_listening(&mut command, address, &[C2S_PORT, S2S_PORT])
}

fn ejabberd(testbed: &FederationTestbed) -> Result<ChildProcess> {
    let folder = testbed.folder.path().join("ejabberd");
    let text = |error: std::io::Error| error.to_string();
    let (domain, address) = THEIRS;
    let is_new = !folder.exists();
    fs::create_dir_all(&folder).map_err(text)?;
    let read = |name: &str| fs::read_to_string(testbed.folder.path().join(name)).map_err(text);
    let identity = read("their.test.pem")? + &read("their.test.key")?;
    let configuration = format!(
        r#"
loglevel: debug
hosts: ["{domain}"]
certfiles: [{identity:?}]
ca_file: {authority:?}
listen:
  - {{port: {C2S_PORT}, ip: "{address}", module: ejabberd_c2s, tls: true}}
  - {{port: {S2S_PORT}, ip: "{address}", module: ejabberd_s2s_in}}
s2s_use_starttls: required
s2s_max_retry_delay: 1
auth_method: internal
modules:
  mod_disco: {{}}
  mod_ping: {{}}
  mod_roster: {{}}
  mod_offline: {{}}
  mod_s2s_dialback: {{}}
"#,
        identity = folder.join("identity.pem"),
        authority = testbed.folder.path().join("authority.pem"),
    );
    for (name, content) in [
        ("identity.pem", identity.as_str()),
        ("inetrc", "{lookup,[\"file\",\"native\"]}.\n{file,resolv,\"/etc/resolv.conf\"}.\n"),
        ("ejabberd.yml", &configuration),
    ] {
        fs::write(folder.join(name), content).map_err(text)?;
    }
    // Debian keeps the modules in a folder for the machine's architecture. Its own script would run them as another
    // user, whose processes the test could not control.
    let libraries = fs::read_dir("/usr/lib").map_err(text)?.flatten().map(|entry| entry.path());
    let has_ejabberd = |folder: &PathBuf| {
        let mut entries = fs::read_dir(folder).into_iter().flatten().flatten();
        entries.any(|entry| entry.file_name().to_string_lossy().starts_with("ejabberd-"))
    };
    let libraries = libraries.into_iter().find(has_ejabberd).ok_or("ejabberd has no modules")?;
    let erlang = |name: &str| {
        let mut command = child_command("erl");
        command.args(["-sname", &format!("{name}@localhost"), "-setcookie", "test", "-noinput"]);
        command.env("ERL_LIBS", &libraries).env("ERL_INETRC", folder.join("inetrc")).env("HOME", &folder);
        command.env("EJABBERD_CONFIG_PATH", folder.join("ejabberd.yml"));
        command.env("EJABBERD_LOG_PATH", testbed.folder.path().join("ejabberd.log"));
        command.current_dir(&folder).stdout(Stdio::null()).stderr(Stdio::null()).stdin(Stdio::null());
        command
    };
    let mut serve = erlang("their");
    serve.args(["-mnesia", "dir"]).arg(format!("{:?}", folder.join("data"))).args(["-s", "ejabberd"]);
    let process = start_listening(&mut serve, address, &[C2S_PORT, S2S_PORT])?;
    let control = |arguments: &[&str]| {
        let mut control = erlang("control");
        run(control.args(["-hidden", "-s", "ejabberd_ctl", "-extra", "their@localhost"]).args(arguments))
    };
    // It opens its ports before it has loaded its modules.
    poll_until(START_TIMEOUT, || control(&["status"]).ok()).ok_or("ejabberd does not finish its start")?;
    if is_new {
        control(&["register", "romeo", domain, "secret"])?;
    }
    Ok(process)
}
