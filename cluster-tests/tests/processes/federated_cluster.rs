//! In a cluster, only one member has the connection to another server, and the others send through it. The test kills
//! this member. Each acknowledged message must arrive, or be bounced with one error because too many are queued.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};
use stentor_cluster_tests::clients;
use stentor_testkit::client::TestClient;
use stentor_testkit::process::{
    ChildProcess, THREADS, built_program, child_command, free_address, last_lines, run, run_with_input,
};
use stentor_testkit::server::{self, DOMAIN, TestCluster, TestServer, TlsMode};
use tempfile::TempDir;

type Result<T = ()> = std::result::Result<T, String>;

const MEMBERS: [&str; 3] = ["a", "b", "c"];
const REMOTE_DOMAIN: &str = "far.example";
const MESSAGES: usize = 200;
/// Time for the cluster to notice that a member is dead, and to send its messages another way.
const FAILOVER_TIMEOUT: Duration = Duration::from_secs(40);
/// A timeout that only stops tests that would hang.
const TIMEOUT: Duration = Duration::from_secs(120);

/// The other server. It is a single process, and trusts the cluster's certificate authority.
struct RemoteServer {
    folder: TempDir,
    clients: std::net::SocketAddr,
    servers: std::net::SocketAddr,
    _process: ChildProcess,
}

impl RemoteServer {
    fn start(ca_cert: &Path) -> Result<Self> {
        let program = built_program("stentor")?;
        let folder = TempDir::new().map_err(|e| e.to_string())?;
        let clients = free_address().map_err(|e| e.to_string())?;
        let servers = free_address().map_err(|e| e.to_string())?;
        run(Command::new(&program).args(["init", REMOTE_DOMAIN, "--folder"]).arg(folder.path()))?;
        let settings = [
            ("LISTEN__C2S", "[]".to_owned()),
            ("LISTEN__C2S_TLS", format!("[\"{clients}\"]")),
            ("WEB__LISTEN", "[]".to_owned()),
            ("AUTH__MECHANISMS", "[\"PLAIN\"]".to_owned()),
            ("FEDERATION__LISTEN", format!("[\"{servers}\"]")),
            ("FEDERATION__LISTEN_TLS", "[]".to_owned()),
            ("FEDERATION__AUTHORITIES", format!("[{ca_cert:?}]")),
        ];
        let settings = settings.map(|(name, value)| (format!("STENTOR__{name}"), value));
        let log = std::fs::File::create(folder.path().join("log")).map_err(|e| e.to_string())?;
        let mut command = child_command(&program);
        command.current_dir(folder.path()).envs(settings).envs(THREADS).arg("serve").stderr(log);
        let mut process = ChildProcess::spawn(&mut command).map_err(|e| e.to_string())?;
        for address in [clients, servers] {
            process.wait_listening(address, TIMEOUT)?;
        }
        let mut add = Command::new(&program);
        add.current_dir(folder.path()).args([
            "user",
            "create",
            "--password-stdin",
            &format!("romeo@{REMOTE_DOMAIN}"),
        ]);
        run_with_input(add.stdin(Stdio::piped()), "secret\n")?;
        Ok(Self { folder, clients, servers, _process: process })
    }

    fn log_in(&self) -> Result<TestClient> {
        let certificate = self.folder.path().join(format!("certificates/{REMOTE_DOMAIN}.crt"));
        TestClient::log_in_at(REMOTE_DOMAIN, self.clients, &certificate, ("romeo", "secret"), "home")
    }
}

#[test]
#[ignore = "needs PostgreSQL"]
fn killing_the_connected_member_loses_no_message() -> Result {
    let mut cluster = server::cluster(&MEMBERS)?;
    let remote = RemoteServer::start(cluster.ca_file())?;
    cluster.federate(&format!(
        "listen = []\nlisten_tls = []\neither = [{REMOTE_DOMAIN:?}]\nservers = {{ {REMOTE_DOMAIN:?} = \"{}\" }}",
        remote.servers
    ));
    cluster.start(&MEMBERS)?;
    let mut romeo = remote.log_in()?;
    romeo.try_send("<presence/>")?;

    // The first message makes the connection. Then the test can find out which member has it.
    cluster.add_user("scout", "secret")?;
    let mut scout = log_in(&cluster, "a", "scout")?;
    scout.try_send(&format!(
        "<message to='romeo@{REMOTE_DOMAIN}' type='chat' id='scout'><body>scout</body></message>"
    ))?;
    let mut received = BTreeMap::new();
    bodies(&mut romeo, &mut received, 1)?;
    let has_connection = |member: &&&str| {
        cluster.run_json(member, &["s2s", "list"]).is_ok_and(|list| list.to_string().contains(REMOTE_DOMAIN))
    };
    let owner = MEMBERS.iter().find(has_connection).copied().ok_or("no member is connected")?;

    // One account on each member sends. The one on the killed member sends only the first half.
    let mut senders = Vec::new();
    for member in MEMBERS {
        let mut sender = juliet_at(&cluster, member)?;
        sender.try_send("<enable xmlns='urn:xmpp:sm:3'/>")?;
        senders.push((member, sender));
    }
    let mut refused = BTreeSet::new();
    let mut sent = 1;
    for number in 0..MESSAGES {
        if number == MESSAGES / 2 {
            let at = senders.iter().position(|(member, _)| *member == owner).ok_or("no sender")?;
            // These messages are safe, though some of them may not have left the member.
            refused.extend(acknowledged(&mut senders.swap_remove(at).1, number)?);
            cluster.kill(owner);
        }
        for (member, sender) in &mut senders {
            let id = format!("{member}{number}");
            sender.try_send(&format!(
                "<message to='romeo@{REMOTE_DOMAIN}' type='chat' id='{id}'><body>{id}</body></message>"
            ))?;
            sent += 1;
        }
    }
    for (_, sender) in &mut senders {
        refused.extend(acknowledged(sender, MESSAGES)?);
    }
    bodies(&mut romeo, &mut received, sent - refused.len()).map_err(|error| {
        let logs: String = senders.iter().map(|(member, _)| cluster.log_tail(member)).collect();
        let log = std::fs::read_to_string(remote.folder.path().join("log")).unwrap_or_default();
        format!("{error}\n{logs}\n{}", last_lines(&log, 20))
    })?;
    if let Some(both) = refused.iter().find(|id| received.contains_key(*id)) {
        return Err(format!("{both} arrived, and was refused"));
    }
    if let Some((body, ids)) = received.iter().find(|(body, ids)| ids.iter().any(|id| id != *body)) {
        return Err(format!("{body} came with the ids {ids:?}"));
    }
    let duplicates: usize = received.values().map(|ids: &Vec<String>| ids.len() - 1).sum();
    println!(
        "{} messages arrived, {duplicates} of them again; {} were refused",
        received.len(),
        refused.len()
    );
    Ok(())
}

/// XEP-0114: a component may connect to any member, whichever one owns its domain.
#[test]
#[ignore = "needs PostgreSQL, slixmpp"]
fn a_component_connects_to_any_member() -> Result {
    let python = clients::slixmpp_python()?;
    let mut cluster = server::cluster(&MEMBERS)?;
    let secret = cluster.folder().join("component");
    let domain = format!("echo.{DOMAIN}");
    std::fs::write(&secret, "secret").map_err(|e| e.to_string())?;
    let mut ports = Vec::new();
    for member in MEMBERS {
        let port = free_address().map_err(|e| e.to_string())?;
        cluster.federate(&format!(
            "enabled = false\n[components]\nlisten = [\"{port}\"]\nsecrets = {{ {domain:?} = {secret:?} }}"
        ));
        cluster.launch(member, "")?;
        ports.push(port);
    }
    cluster.wait_until_stable(&MEMBERS)?;
    let mut juliet = juliet_at(&cluster, "a")?;
    juliet.try_send("<presence/>")?;
    let mut received = BTreeMap::new();
    let mut send_and_await_echo = |body: &str| {
        juliet.try_send(&format!(
            "<message to='bot@{domain}' type='chat' id='{body}'><body>{body}</body></message>"
        ))?;
        let count = received.len() + 1;
        bodies(&mut juliet, &mut received, count)
    };
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("clients/slixmpp/component.py");
    // Connects a component to each member in turn, beginning with the last. While one is connected to member `b`, the
    // last member is killed.
    for (member, port) in MEMBERS.iter().zip(&ports).rev() {
        let mut component = child_command(&python);
        component.arg(&script).args([&domain, "secret", "127.0.0.1", &port.port().to_string()]);
        let _component = ChildProcess::spawn(&mut component).map_err(|e| e.to_string())?;
        send_and_await_echo(&format!("at {member}")).map_err(|error| format!("at {member}: {error}"))?;
        if *member == "b" {
            cluster.kill("c");
            send_and_await_echo("after c has died").map_err(|error| format!("without c: {error}"))?;
        }
    }
    Ok(())
}

/// Logs in to a new account that this member serves.
fn juliet_at(cluster: &TestCluster, member: &str) -> Result<TestClient> {
    let account = (0..64).map(|number| format!("juliet{number}"));
    let mut account = account.filter(|account| cluster.locate(member, account).is_ok_and(|at| at == member));
    let account = account.next().ok_or("no account is served there")?;
    cluster.add_user(&account, "secret")?;
    log_in(cluster, member, &account)
}

fn log_in(cluster: &TestCluster, member: &str, account: &str) -> Result<TestClient> {
    let address = cluster.client_address(member, TlsMode::Direct);
    TestClient::log_in_at(DOMAIN, address, cluster.ca_file(), (account, "secret"), "home")
}

/// Waits until the server has acknowledged this number of stanzas. Returns the ids of those that it refused.
fn acknowledged(client: &mut TestClient, count: usize) -> Result<BTreeSet<String>> {
    let begun = Instant::now();
    let mut refused = BTreeSet::new();
    while begun.elapsed() < TIMEOUT {
        client.try_send("<r xmlns='urn:xmpp:sm:3'/>")?;
        while let Ok(received) = client.receive() {
            if received.name == "message" && received.attribute("type") == Some("error") {
                let id = received.attribute("id").unwrap_or_default().to_owned();
                if !refused.insert(id.clone()) {
                    return Err(format!("{id} was refused twice"));
                }
            }
            if received.name == "a" {
                if received.attribute("h") == Some(&count.to_string()) {
                    return Ok(refused);
                }
                break;
            }
        }
    }
    Err(format!("{count} stanzas were not acknowledged"))
}

/// Waits until this number of different messages has arrived. Collects the ids with which each one was received.
fn bodies(client: &mut TestClient, received: &mut BTreeMap<String, Vec<String>>, count: usize) -> Result {
    let begun = Instant::now();
    while received.len() < count {
        match client.receive() {
            Ok(message) => {
                if let Some(body) = message.child("body") {
                    let id = message.attribute("id").unwrap_or_default().to_owned();
                    received.entry(body.text.clone()).or_default().push(id);
                }
            }
            // Nothing has arrived for a while. Until then, the cluster may still be noticing that a member is dead.
            Err(error) if begun.elapsed() > FAILOVER_TIMEOUT => {
                let received: Vec<_> = received.keys().map(String::as_str).collect();
                return Err(format!("{} of {count} came: {}: {error}", received.len(), received.join(" ")));
            }
            Err(_) => {}
        }
    }
    Ok(())
}
