//! HAProxy stands in front of three members, with the configuration from the manual.

use std::fs;
use std::io::{ErrorKind, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use serde_json::Value;
use stentor_cluster_tests::clients::libraries;
use stentor_testkit::client::TestClient;
use stentor_testkit::process::{ChildProcess, child_command, free_address, run};
use stentor_testkit::server::{DOMAIN, TestCluster, TestServer, TlsMode};
use stentor_testkit::tools::require;

const MANUAL: &str = include_str!("../../../docs/load-balancer.md");
const MEMBERS: [&str; 3] = ["a", "b", "c"];
const PASSWORD: &str = "parting-is-such-sweet-sorrow";
const TIMEOUT: Duration = Duration::from_secs(20);
/// HAProxy connects from this address. Clients have the two others.
const BALANCER: &str = "127.0.0.9";
const FIRST_CLIENT_IP: Ipv4Addr = Ipv4Addr::LOCALHOST;
const SECOND_CLIENT_IP: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 2);

/// The addresses of a member, or of the load balancer.
#[derive(Clone, Copy)]
struct ListenAddresses {
    starttls: SocketAddr,
    direct: SocketAddr,
    servers: SocketAddr,
    components: SocketAddr,
    web: SocketAddr,
}

impl ListenAddresses {
    fn free() -> Self {
        let [starttls, direct, servers, components, web] = [(); 5].map(|()| free_address().expect("a port"));
        Self { starttls, direct, servers, components, web }
    }

    /// Each address, with its port in the manual.
    fn all(self) -> [(u16, SocketAddr); 5] {
        let Self { starttls, direct, servers, components, web } = self;
        [(5222, starttls), (5223, direct), (5269, servers), (5348, components), (5443, web)]
    }
}

/// Starts the members. Returns their addresses.
fn start_members(cluster: &mut TestCluster, front: ListenAddresses) -> [ListenAddresses; 3] {
    let secret = cluster.folder().join("secret");
    fs::write(&secret, "but-soft-what-light\n").expect("written");
    run(Command::new("chmod").arg("600").arg(&secret)).expect("for nobody else");
    cluster.federate("listen_tls = []");
    let addresses = MEMBERS.map(|name| {
        let starttls = cluster.client_address(name, TlsMode::Starttls);
        let direct = cluster.client_address(name, TlsMode::Direct);
        let addresses =
            ListenAddresses { starttls, direct, web: cluster.web_address(name), ..ListenAddresses::free() };
        cluster.set(name, "LISTEN__LOAD_BALANCERS", &format!("['{BALANCER}']"));
        cluster.set(name, "FEDERATION__LISTEN", &format!("['{}']", addresses.servers));
        cluster.set(name, "COMPONENTS__LISTEN_TLS", &format!("['{}']", addresses.components));
        cluster.set(name, "COMPONENTS__SECRETS", &format!("{{ 'bridge.{DOMAIN}' = {secret:?} }}"));
        cluster.set(name, "WEB__PUBLIC_URL", &format!("https://{}", front.web));
        cluster.set(name, "LIMITS__FRUITLESS_PER_MINUTE_MAX", "40");
        addresses
    });
    cluster.start(&MEMBERS).expect("they start");
    addresses
}

/// The configuration of the manual, with the test's addresses.
fn configuration(cluster: &TestCluster, front: ListenAddresses, members: [ListenAddresses; 3]) -> String {
    let manual = MANUAL.split("```haproxy\n").nth(1).and_then(|rest| rest.split("```").next());
    let mut text =
        manual.expect("a configuration").replace("defaults\n", &format!("defaults\n source {BALANCER}\n"));
    // All clients connect from one address. So a client gets the address that it has dialled.
    for (port, address) in front.all() {
        let own = format!(
            "bind {address},{SECOND_CLIENT_IP}:{}\n tcp-request connection set-src dst",
            address.port()
        );
        text = text.replace(&format!("bind :{port}"), &own);
    }
    for ((number, name), addresses) in (1..).zip(MEMBERS).zip(members) {
        for (port, address) in addresses.all().into_iter().chain([(9100, cluster.http_address(name))]) {
            text = text.replace(&format!("10.0.0.{number}:{port}"), &address.to_string());
        }
    }
    // One member gets version 1. All ports of another get health checks of each kind.
    text = text.replace("send-proxy-v2 track ready/b", "send-proxy track ready/b") + "backend checks\n";
    for (port, address) in members[0].all() {
        for kind in ["send-proxy-v2", "send-proxy", "no-send-proxy"] {
            text += &format!(" server {kind}-{port} {address} {kind} check inter 100ms\n");
        }
    }
    text
}

/// All events in the members' logs.
fn events(cluster: &TestCluster) -> Vec<Value> {
    let logs = MEMBERS.map(|name| cluster.full_log(name)).concat();
    logs.lines().filter_map(|line| serde_json::from_str(line).ok()).collect()
}

/// Waits for an event with this message, whose field has this value.
fn wait_for_event(cluster: &TestCluster, message: &str, (field, value): (&str, &str)) {
    let is_match = |event: &Value| {
        event["message"].as_str().is_some_and(|text| text.starts_with(message)) && event[field] == value
    };
    let found = cluster.wait_until(message, |cluster| Ok(events(cluster).iter().any(is_match)));
    found.unwrap_or_else(|why| panic!("{why}, {field} {value}: {}", cluster.log_tail("a")));
}

fn elsewhere(address: SocketAddr) -> SocketAddr {
    SocketAddr::new(SECOND_CLIENT_IP.into(), address.port())
}

/// Sends the bytes, and returns the response once the other side has closed the connection.
fn until_closed(mut socket: TcpStream, bytes: &[u8]) -> String {
    socket.set_read_timeout(Some(TIMEOUT)).and_then(|()| socket.write_all(bytes)).expect("sent");
    let mut response = Vec::new();
    if let Err(error) = socket.read_to_end(&mut response) {
        assert_eq!(error.kind(), ErrorKind::ConnectionReset);
    }
    String::from_utf8_lossy(&response).into_owned()
}

fn connect(address: SocketAddr) -> TcpStream {
    TcpStream::connect(address).expect("it listens")
}

/// A connection from the load balancer's address.
fn connect_as_balancer(address: SocketAddr) -> TcpStream {
    let connect = async {
        let socket = tokio::net::TcpSocket::new_v4()?;
        socket.bind(SocketAddr::new(BALANCER.parse().expect("an address"), 0))?;
        let socket = socket.connect(address).await?.into_std()?;
        socket.set_nonblocking(false).map(|()| socket)
    };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build().expect("a runtime");
    runtime.block_on(connect).expect("it listens")
}

fn clients_chat_from_their_own_addresses(cluster: &TestCluster, front: ListenAddresses) {
    let log_in =
        |address, resource| TestClient::log_in(address, cluster.ca_file(), "romeo", PASSWORD, resource);
    // The load balancer gives each member one of them.
    let mut clients = ["0", "1", "2"].map(|resource| log_in(elsewhere(front.direct), resource).expect("in"));
    clients[0]
        .try_send(&format!("<message to='romeo@{DOMAIN}/2'><body>hello</body></message>"))
        .expect("sent");
    assert_eq!(clients[2].receive().expect("a message").child("body").expect("a body").text, "hello");
    let sessions = cluster.run_json("a", &["session", "list"]).expect("a list").to_string();
    assert_eq!(sessions.matches(&SECOND_CLIENT_IP.to_string()).count(), 3, "{sessions}");
    let header = format!(
        "<stream:stream to='{DOMAIN}' version='1.0' xmlns='jabber:client' xmlns:stream='http://etherx.jabber.org/streams'></stream:stream>"
    );
    assert!(until_closed(connect(front.starttls), header.as_bytes()).contains("<starttls"));
}

fn wrong_passwords_ban_only_their_address(cluster: &TestCluster, front: ListenAddresses) {
    let log_in = |address, password| TestClient::log_in(address, cluster.ca_file(), "juliet", password, "x");
    // Each member counts for itself.
    let is_banned = (0..100)
        .any(|_| log_in(elsewhere(front.direct), "wrong").is_err_and(|why| !why.contains("not-authorized")));
    assert!(is_banned);
    wait_for_event(cluster, "authentication failed", ("address", &SECOND_CLIENT_IP.to_string()));
    for _ in MEMBERS {
        log_in(SocketAddr::new(FIRST_CLIENT_IP.into(), front.direct.port()), PASSWORD)
            .expect("she is not banned");
    }
}

fn servers_and_components_have_their_own_addresses(cluster: &TestCluster, front: ListenAddresses) {
    let _server = connect(elsewhere(front.servers));
    let is_listed = |cluster: &TestCluster| {
        let lists =
            MEMBERS.iter().map(|name| cluster.run_json(name, &["s2s", "list"]).map(|list| list.to_string()));
        Ok(lists.collect::<Result<String, _>>()?.contains(&SECOND_CLIENT_IP.to_string()))
    };
    cluster.wait_until("the server is listed with its address", is_listed).expect("in time");
    until_closed(connect(elsewhere(front.components)), b"<stream:stream>");
    wait_for_event(
        cluster,
        "the TLS handshake of a component failed",
        ("address", &SECOND_CLIENT_IP.to_string()),
    );
}

/// Web clients chat over WebSocket and BOSH, and send a file.
fn browsers_chat(cluster: &TestCluster, front: ListenAddresses, libraries: &Path) {
    let [alice, bob] = ["alice", "bob"].map(|user| format!("{user}@{DOMAIN}"));
    cluster.run_json("a", &["user", "befriend", &alice, &bob]).expect("they know each other");
    let mut scenario = Command::new("node");
    scenario.env("NODE_EXTRA_CA_CERTS", cluster.ca_file()).arg(libraries.join("story.mjs"));
    run(scenario.args([&format!("https://{}", front.web), DOMAIN, PASSWORD])).expect("they chat");
    wait_for_event(cluster, "authenticated", ("account", &alice));
}

/// S163 of docs/security.md.
fn wrong_headers_end_their_connections(cluster: &TestCluster, member: ListenAddresses) {
    let slow = connect_as_balancer(member.direct);
    for (_, address) in member.all() {
        until_closed(connect(address), b"PROXY TCP4 192.0.2.7 192.0.2.8 1 2\r\n");
    }
    assert_eq!(until_closed(connect_as_balancer(member.starttls), b"<stream:stream>"), "");
    TestClient::log_in(member.direct, cluster.ca_file(), "romeo", PASSWORD, "x")
        .expect("others connect directly");
    assert_eq!(until_closed(slow, b"PROXY TCP4 "), "");
    wait_for_event(
        cluster,
        "a PROXY header came from an address that is not a configured load balancer",
        ("address", &FIRST_CLIENT_IP.to_string()),
    );
    for error in
        ["the connection does not begin with a valid header", "no complete header arrived within 3 seconds"]
    {
        wait_for_event(cluster, "a load balancer sent no valid PROXY header", ("error", error));
    }
    assert!(!cluster.full_log("a").contains("192.0.2.7"));
}

#[test]
#[ignore = "needs PostgreSQL, HAProxy, web libraries"]
fn haproxy_passes_client_addresses_to_three_members() {
    require("haproxy").expect("it is installed");
    let libraries = libraries().expect("they are installed");
    let mut cluster = TestCluster::new(&MEMBERS).expect("a cluster");
    let front = ListenAddresses::free();
    let members = start_members(&mut cluster, front);
    for user in ["romeo", "juliet", "alice", "bob"] {
        cluster.add_user(user, PASSWORD).expect("a new account");
    }
    let file = cluster.folder().join("haproxy.cfg");
    fs::write(&file, configuration(&cluster, front, members)).expect("written");
    let mut haproxy =
        ChildProcess::spawn(child_command("haproxy").args(["-db", "-f"]).arg(&file)).expect("it starts");
    haproxy.wait_listening(front.web, TIMEOUT).expect("it listens");

    clients_chat_from_their_own_addresses(&cluster, front);
    wrong_passwords_ban_only_their_address(&cluster, front);
    servers_and_components_have_their_own_addresses(&cluster, front);
    browsers_chat(&cluster, front, &libraries);
    // No client was taken for the load balancer, and no health check was logged or refused.
    let is_of_balancer = |event: &Value| event["address"] == BALANCER || event["balancer"] == BALANCER;
    assert_eq!(events(&cluster).into_iter().find(is_of_balancer), None);
    wrong_headers_end_their_connections(&cluster, members[0]);
}
