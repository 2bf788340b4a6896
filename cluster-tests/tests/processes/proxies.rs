//! Web proxies run with the output of `stentor proxy-config`. Web clients chat and send a file through each of them.
//! Another test shows that coturn accepts the server's passwords for calls.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use stentor_cluster_tests::clients::libraries;
use stentor_testkit::client::TestClient;
use stentor_testkit::process::{ChildProcess, child_command, free_address, run};
use stentor_testkit::server::{DOMAIN, StandaloneServer, TestServer, TlsMode};
use stentor_testkit::tools::require;
use tempfile::TempDir;

const PASSWORD: &str = "parting-is-such-sweet-sorrow";
const TIMEOUT: Duration = Duration::from_secs(20);

/// Runs the script of the web libraries through a proxy. `start` starts the proxy with the printed configuration, in
/// this folder.
fn run_through_proxy(name: &str, start: impl FnOnce(&Path, String, &StandaloneServer) -> Command) {
    require(name).expect("it is installed");
    let packages = libraries().expect("they are installed");
    let [behind, before] = [(); 2].map(|()| free_address().expect("a free port"));
    let settings = format!(
        "[web]\nlisten = [\"{behind}\"]\nproxies = [\"127.0.0.1\"]\npublic_url = \"https://{before}\"\n"
    );
    let server = StandaloneServer::with(&settings).expect("it runs");
    for user in ["alice", "bob"] {
        server.add_user(user, PASSWORD).expect("a new account");
    }
    let [alice, bob] = ["alice", "bob"].map(|user| format!("{user}@{DOMAIN}"));
    server.run_command(&["user", "befriend", &alice, &bob]).expect("they know each other");
    let folder = TempDir::new().expect("a folder");
    // The printed configuration listens on all addresses. The test limits it to this machine.
    let printed = server.run_command(&["proxy-config", name]).expect("it prints a configuration");
    let log = fs::File::create(folder.path().join("log")).expect("a log");
    let mut command = start(folder.path(), printed, &server);
    command.stdout(log.try_clone().expect("a log")).stderr(log);
    let mut proxy = ChildProcess::spawn(&mut command).expect("it starts");
    let read_log = || fs::read_to_string(folder.path().join("log")).unwrap_or_default();
    proxy.wait_listening(before, TIMEOUT).unwrap_or_else(|why| panic!("{name} {why}: {}", read_log()));
    let mut scenario = Command::new("node");
    scenario.env("NODE_EXTRA_CA_CERTS", server.ca_file());
    scenario.arg(packages.join("story.mjs")).args([&format!("https://{before}"), DOMAIN, PASSWORD]);
    println!("{}", run(&mut scenario).unwrap_or_else(|why| panic!("{why}\n--- {name}:\n{}", read_log())));
}

fn write(folder: &Path, name: &str, text: &str) -> String {
    let file = folder.join(name);
    fs::write(&file, text).expect("written");
    file.display().to_string()
}

#[test]
#[ignore = "needs nginx, web libraries"]
fn web_clients_talk_through_nginx() {
    run_through_proxy("nginx", |folder, printed, _| {
        let own: String =
            printed.lines().filter(|line| !line.contains("[::]")).map(|line| format!("{line}\n")).collect();
        write(folder, "stentor.conf", &own.replace("listen ", "listen 127.0.0.1:"));
        let temp_paths = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
            .map(|name| format!("{name}_temp_path {name};"));
        let main = format!(
            "daemon off; pid pid; error_log stderr; events {{}}\nhttp {{ access_log off; {} include stentor.conf; }}",
            temp_paths.concat()
        );
        let main = write(folder, "nginx.conf", &main);
        let mut command = child_command("nginx");
        command.args(["-e", "stderr", "-p"]).arg(folder).args(["-c", &main]);
        command
    });
}

#[test]
#[ignore = "needs HAProxy, web libraries"]
fn web_clients_talk_through_haproxy() {
    run_through_proxy("haproxy", |folder, printed, _| {
        // The printed configuration has a command that creates the file with certificate and key.
        let make = printed.lines().find_map(|line| line.strip_prefix("#     ")).expect("a command");
        run(Command::new("sh").args(["-c", make]).stdin(Stdio::null())).expect("made");
        let own: String =
            printed.lines().filter(|line| !line.contains("[::]")).map(|line| format!("{line}\n")).collect();
        let file = write(folder, "haproxy.cfg", &own.replace("bind :", "bind 127.0.0.1:"));
        let mut command = child_command("haproxy");
        command.args(["-db", "-f", &file]);
        command
    });
}

#[test]
#[ignore = "needs Caddy, web libraries"]
fn web_clients_talk_through_caddy() {
    run_through_proxy("caddy", |folder, printed, _| {
        // The proxy must not change the machine's trusted certificates.
        let own = "{\n\tadmin off\n\tdefault_bind 127.0.0.1\n\tauto_https off\n\tskip_install_trust\n}\n";
        let file = write(folder, "Caddyfile", &format!("{own}{printed}"));
        let mut command = child_command("caddy");
        command.args(["run", "--adapter", "caddyfile", "--config", &file]);
        command.env("XDG_DATA_HOME", folder).env("XDG_CONFIG_HOME", folder).env("HOME", folder);
        command
    });
}

#[test]
#[ignore = "needs coturn"]
fn coturn_accepts_the_passwords_for_calls() {
    require("turnserver").expect("it is installed");
    let folder = TempDir::new().expect("a folder");
    let address = free_address().expect("a free port");
    let secret = write(folder.path(), "secret", "but-soft-what-light\n");
    run(Command::new("chmod").args(["600", &secret])).expect("for nobody else");
    let settings =
        format!("[web]\nlisten = []\n[calls]\nservers = [\"turn:{address}\"]\nsecret_file = \"{secret}\"\n");
    let server = StandaloneServer::with_plain(&settings).expect("it runs");
    server.add_user("romeo", PASSWORD).expect("a new account");
    let mut romeo =
        TestClient::log_in(server.address(TlsMode::Direct), server.ca_file(), "romeo", PASSWORD, "x")
            .expect("in");
    romeo
        .try_send("<iq type='get' id='1' to='chat.example'><services xmlns='urn:xmpp:extdisco:2'/></iq>")
        .expect("sent");
    let response = romeo.receive().expect("an answer");
    let turn = response.child("services").and_then(|services| services.child("service")).expect("a server");
    let [user, password] =
        ["username", "password"].map(|name| turn.attribute(name).expect("given").to_owned());

    let mut command = child_command("turnserver");
    command.args([
        "-n",
        "--listening-ip=127.0.0.1",
        "--relay-ip=127.0.0.1",
        "--allow-loopback-peers",
        "--no-cli",
        "--no-tls",
    ]);
    command.args([
        "--no-dtls",
        "--use-auth-secret",
        "--static-auth-secret=but-soft-what-light",
        "--realm=chat.example",
    ]);
    command.arg(format!("--listening-port={}", address.port())).current_dir(folder.path());
    command
        .args(["--log-file=stdout", "--pidfile=pid", "--db=db"])
        .stdout(Stdio::null())
        .stderr(Stdio::null());
    let mut coturn = ChildProcess::spawn(&mut command).expect("it starts");
    coturn.wait_listening(address, TIMEOUT).expect("it listens");
    let call = |password: &str| relayed(address, &user, password);
    assert!(call(&password).contains("Total lost packets 0"), "{}", call(&password));
    assert!(call("another").contains("Cannot complete Allocation"));
}

/// The output of a client that sends packets to itself through the relay.
fn relayed(address: SocketAddr, user: &str, password: &str) -> String {
    let mut client = Command::new("turnutils_uclient");
    client.args([
        "-n",
        "1",
        "-y",
        "-L",
        "127.0.0.1",
        "-p",
        &address.port().to_string(),
        "-u",
        user,
        "-w",
        password,
    ]);
    let output = client.arg("127.0.0.1").output().expect("it runs");
    String::from_utf8_lossy(&output.stdout).into_owned() + &String::from_utf8_lossy(&output.stderr)
}
