//! Other servers, each with a user `romeo`.

use super::bench::{BOOKS, Bench, CLIENTS, Proof, SERVERS, START_TIME, THEIRS, started};
use std::fs;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use stentor_testkit::process::{Process, bound_to_us, run, until};

type Result<T = ()> = std::result::Result<T, String>;

/// The program of another server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Peer {
    /// Debian's Prosody, with XEP-0198 between servers or without.
    Prosody { is_managed: bool },
    /// Like the variant above, with one connection for both directions (XEP-0288).
    BothWays { is_managed: bool },
    /// Debian's ejabberd. It refuses certificates that are only for servers, so it uses dialback.
    Ejabberd,
}

impl Peer {
    /// Starts the server with its existing data.
    pub(crate) fn start(self, bench: &Bench, proof: Proof) -> Result<Process> {
        match self {
            Self::Prosody { is_managed: false } => prosody(bench, proof, ""),
            Self::Prosody { is_managed: true } => prosody(bench, proof, ", \"smacks\""),
            Self::BothWays { is_managed: false } => prosody(bench, proof, ", \"s2s_bidi\""),
            Self::BothWays { is_managed: true } => prosody(bench, proof, ", \"smacks\", \"s2s_bidi\""),
            Self::Ejabberd => ejabberd(bench),
        }
    }

    /// The same while `ours` is paused. ejabberd opens its ports before it has loaded its modules, and keeps no message
    /// for an absent user until then.
    pub(crate) fn start_unseen(self, bench: &Bench, proof: Proof, ours: &Process) -> Result<Process> {
        signal(ours, "STOP")?;
        let process = self.start(bench, proof)?;
        signal(ours, "CONT")?;
        Ok(process)
    }
}

fn signal(process: &Process, name: &str) -> Result {
    run(Command::new("kill").args(["-s", name, &process.id().to_string()])).map(drop)
}

/// Kills a server. ejabberd is stopped normally, because it writes rosters to disk with a delay.
pub(crate) fn end(peer: Peer, mut process: Process) -> Result {
    if peer == Peer::Ejabberd {
        signal(&process, "TERM")?;
        process.wait(super::DEADLINE).ok_or("ejabberd does not end")?;
    }
    Ok(())
}

fn prosody(bench: &Bench, proof: Proof, modules: &str) -> Result<Process> {
    let folder = bench.folder.path();
    let accounts = folder.join("prosody/their%2etest/accounts");
    fs::create_dir_all(&accounts).map_err(|e| e.to_string())?;
    fs::write(accounts.join("romeo.dat"), "return { [\"password\"] = \"secret\" };")
        .map_err(|e| e.to_string())?;
    let (domain, address) = THEIRS;
    // Clients must trust the server in both cases.
    let (authority, chain) = match proof {
        Proof::Certificate => ("authority", "their.test"),
        Proof::Dialback => ("other", "their.test.other"),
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
c2s_direct_tls_ports = {{ {CLIENTS} }}
s2s_ports = {{ {SERVERS} }}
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
        books = BOOKS.0,
        pid = file("prosody.pid"),
        data = file("prosody"),
        log = file("prosody.log"),
        is_secure = proof == Proof::Certificate,
        chain = file("their.test.pem"),
        key = file("their.test.key"),
        authority = file(&format!("{authority}.pem")),
        peer_chain = file(&format!("{chain}.pem")),
        peer_key = file(&format!("{chain}.key")),
    );
    let file = file("prosody.cfg.lua");
    fs::write(&file, configuration).map_err(|e| e.to_string())?;
    let mut command = bound_to_us("prosody");
    command.arg("--config").arg(file).arg("-F").stdout(Stdio::null());
    started(&mut command, address, &[CLIENTS, SERVERS])
}

fn ejabberd(bench: &Bench) -> Result<Process> {
    let folder = bench.folder.path().join("ejabberd");
    let text = |error: std::io::Error| error.to_string();
    let (domain, address) = THEIRS;
    let is_new = !folder.exists();
    fs::create_dir_all(&folder).map_err(text)?;
    let read = |name: &str| fs::read_to_string(bench.folder.path().join(name)).map_err(text);
    let identity = read("their.test.pem")? + &read("their.test.key")?;
    let configuration = format!(
        r#"
loglevel: debug
hosts: ["{domain}"]
certfiles: [{identity:?}]
ca_file: {authority:?}
listen:
  - {{port: {CLIENTS}, ip: "{address}", module: ejabberd_c2s, tls: true}}
  - {{port: {SERVERS}, ip: "{address}", module: ejabberd_s2s_in}}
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
        authority = bench.folder.path().join("authority.pem"),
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
        let mut command = bound_to_us("erl");
        command.args(["-sname", &format!("{name}@localhost"), "-setcookie", "test", "-noinput"]);
        command.env("ERL_LIBS", &libraries).env("ERL_INETRC", folder.join("inetrc")).env("HOME", &folder);
        command.env("EJABBERD_CONFIG_PATH", folder.join("ejabberd.yml"));
        command.env("EJABBERD_LOG_PATH", bench.folder.path().join("ejabberd.log"));
        command.current_dir(&folder).stdout(Stdio::null()).stderr(Stdio::null()).stdin(Stdio::null());
        command
    };
    let mut serve = erlang("their");
    serve.args(["-mnesia", "dir"]).arg(format!("{:?}", folder.join("data"))).args(["-s", "ejabberd"]);
    let process = started(&mut serve, address, &[CLIENTS, SERVERS])?;
    let control = |arguments: &[&str]| {
        let mut control = erlang("control");
        run(control.args(["-hidden", "-s", "ejabberd_ctl", "-extra", "their@localhost"]).args(arguments))
    };
    // It opens its ports before it has loaded its modules.
    until(START_TIME, || control(&["status"]).ok()).ok_or("ejabberd does not finish its start")?;
    if is_new {
        control(&["register", "romeo", domain, "secret"])?;
    }
    Ok(process)
}
