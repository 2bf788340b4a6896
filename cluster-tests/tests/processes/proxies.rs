//! Web proxies run with the output of `stentor proxy-config`. Web clients chat and send a file through each of them.
//! The console runs behind the configurations of the manual. Another test shows that coturn accepts the server's passwords for calls.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use stentor_cluster_tests::clients::{browser, libraries};
use stentor_cluster_tests::scripted_scenario;
use stentor_testkit::certificates::write_certificate;
use stentor_testkit::client::TestClient;
use stentor_testkit::process::{ChildProcess, child_command, free_address, run};
use stentor_testkit::server::{DOMAIN, StandaloneServer, TestServer, TlsMode};
use stentor_testkit::tools::require;
use tempfile::TempDir;

const PASSWORD: &str = "parting-is-such-sweet-sorrow";
const TIMEOUT: Duration = Duration::from_secs(20);

/// Runs the script of the web libraries through a proxy. `start` starts the proxy with the printed configuration, in
/// this folder.
fn run_through_proxy(name: &str, start: impl FnOnce(&Path, &str) -> Command) {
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
    let _proxy = spawn_proxy(start(folder.path(), &printed), folder.path(), before);
    let mut scenario = Command::new("node");
    scenario.env("NODE_EXTRA_CA_CERTS", server.ca_file());
    scenario.arg(packages.join("story.mjs")).args([&format!("https://{before}"), DOMAIN, PASSWORD]);
    println!(
        "{}",
        run(&mut scenario).unwrap_or_else(|why| panic!("{why}\n--- {name}:\n{}", read_log(folder.path())))
    );
}

/// Uses the console in Chromium, through a proxy with the configuration from the manual's block in `language`.
fn use_console_through_proxy(language: &str, start: impl FnOnce(&Path, &str) -> Command) {
    require(language).expect("it is installed");
    let stories = browser().expect("it is installed");
    let [behind, before] = [(); 2].map(|()| free_address().expect("a free port"));
    let local = |text: &str| {
        text.replace("127.0.0.1:5281", &behind.to_string()).replace("admin.example.org", &before.to_string())
    };
    let settings = format!(
        "[web]\nlisten = []\n[admin]\nlisten = ['{behind}']\nproxies = ['127.0.0.1']\npublic_url = 'https://{before}'\n"
    );
    let server = StandaloneServer::with(&settings).expect("it runs");
    server.add_user("alice", PASSWORD).expect("a new account");
    let folder = TempDir::new().expect("a folder");
    write_certificate(folder.path(), "proxy");
    let [certificate, key] =
        ["proxy.crt", "proxy.key"].map(|name| folder.path().join(name).display().to_string());
    let routes = local(manual_block(language));
    let site = match language {
        "nginx" => format!(
            "server {{ listen {} ssl; ssl_certificate {certificate}; ssl_certificate_key {key};\n{routes}}}",
            before.port()
        ),
        _ => format!("https://:{} {{\ntls {certificate} {key}\n{routes}}}\n", before.port()),
    };
    let _proxy = spawn_proxy(start(folder.path(), &site), folder.path(), before);
    let link = server.run_command(&["console"]).expect("a link");
    let mut node = child_command("node");
    node.arg(stories.join("console-proxy.mjs")).args([
        link.lines().next().unwrap_or_default(),
        DOMAIN,
        PASSWORD,
    ]);
    let printed = scripted_scenario::run_script(&mut node, &server);
    println!(
        "{}",
        printed.unwrap_or_else(|why| panic!("{why}\n--- {language}:\n{}", read_log(folder.path())))
    );
}

/// The first code block in this language of the manual's page about the console.
fn manual_block(language: &str) -> &'static str {
    let (_, rest) =
        include_str!("../../../docs/console.md").split_once(&format!("```{language}\n")).expect("a block");
    rest.split_once("```").expect("its end").0
}

/// Starts a proxy with its log in `folder`, and waits until it listens.
fn spawn_proxy(mut command: Command, folder: &Path, address: SocketAddr) -> ChildProcess {
    let log = fs::File::create(folder.join("log")).expect("a log");
    command.stdout(log.try_clone().expect("a log")).stderr(log);
    let mut proxy = ChildProcess::spawn(&mut command).expect("it starts");
    proxy
        .wait_listening(address, TIMEOUT)
        .unwrap_or_else(|why| panic!("the proxy {why}: {}", read_log(folder)));
    proxy
}

fn read_log(folder: &Path) -> String {
    fs::read_to_string(folder.join("log")).unwrap_or_default()
}

fn nginx(folder: &Path, printed: &str) -> Command {
    let own: String =
        printed.lines().filter(|line| !line.contains("[::]")).map(|line| format!("{line}\n")).collect();
    write(folder, "stentor.conf", &own.replace("listen ", "listen 127.0.0.1:"));
    let temp_paths =
        ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(|name| format!("{name}_temp_path {name};"));
    let main = format!(
        "daemon off; pid pid; error_log stderr; events {{}}\nhttp {{ access_log off; {} include stentor.conf; }}",
        temp_paths.concat()
    );
    let main = write(folder, "nginx.conf", &main);
    let mut command = child_command("nginx");
    command.args(["-e", "stderr", "-p"]).arg(folder).args(["-c", &main]);
    command
}

fn caddy(folder: &Path, printed: &str) -> Command {
    // The proxy must not change the machine's trusted certificates.
    let own = "{\n\tadmin off\n\tdefault_bind 127.0.0.1\n\tauto_https off\n\tskip_install_trust\n}\n";
    let file = write(folder, "Caddyfile", &format!("{own}{printed}"));
    let mut command = child_command("caddy");
    command.args(["run", "--adapter", "caddyfile", "--config", &file]);
    command.env("XDG_DATA_HOME", folder).env("XDG_CONFIG_HOME", folder).env("HOME", folder);
    command
}

fn write(folder: &Path, name: &str, text: &str) -> String {
    let file = folder.join(name);
    fs::write(&file, text).expect("written");
    file.display().to_string()
}

#[test]
#[ignore = "needs nginx, web libraries"]
fn web_clients_talk_through_nginx() {
    run_through_proxy("nginx", nginx);
}

#[test]
#[ignore = "needs HAProxy, web libraries"]
fn web_clients_talk_through_haproxy() {
    run_through_proxy("haproxy", |folder, printed| {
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
    run_through_proxy("caddy", caddy);
}

#[test]
#[ignore = "needs nginx, Chromium"]
fn console_works_behind_nginx() {
    use_console_through_proxy("nginx", nginx);
}

#[test]
#[ignore = "needs Caddy, Chromium"]
fn console_works_behind_caddy() {
    use_console_through_proxy("caddy", caddy);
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
