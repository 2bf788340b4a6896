//! HAProxy stands in front of three members, with the configuration from the manual.

use std::fs;
use std::io::{ErrorKind, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use serde_json::Value;
use stentor_cluster_tests::clients::libraries;
use stentor_testkit::client::Client;
use stentor_testkit::process::{Process, bound_to_us, free_address, run};
use stentor_testkit::server::{Cluster, DOMAIN, Server, Tls};
use stentor_testkit::tools::require;

const MANUAL: &str = include_str!("../../../docs/load-balancer.md");
const MEMBERS: [&str; 3] = ["a", "b", "c"];
const PASSWORD: &str = "parting-is-such-sweet-sorrow";
const DEADLINE: Duration = Duration::from_secs(20);
/// HAProxy connects from this address. Clients have the two others.
const BALANCER: &str = "127.0.0.9";
const HOME: Ipv4Addr = Ipv4Addr::LOCALHOST;
const ELSEWHERE: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 2);

/// The addresses of a member, or of the load balancer.
#[derive(Clone, Copy)]
struct Ports {
    starttls: SocketAddr,
    direct: SocketAddr,
    servers: SocketAddr,
    components: SocketAddr,
    web: SocketAddr,
}

impl Ports {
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
fn start_members(cluster: &mut Cluster, front: Ports) -> [Ports; 3] {
    let secret = cluster.folder().join("secret");
    fs::write(&secret, "but-soft-what-light\n").expect("written");
    run(Command::new("chmod").arg("600").arg(&secret)).expect("for nobody else");
    cluster.federate("listen_tls = []");
    let ports = MEMBERS.map(|name| {
        let (starttls, direct) =
            (cluster.address_of(name, Tls::Starttls), cluster.address_of(name, Tls::Direct));
        let ports = Ports { starttls, direct, web: cluster.web_of(name), ..Ports::free() };
        cluster.set(name, "LISTEN__LOAD_BALANCERS", &format!("['{BALANCER}']"));
        cluster.set(name, "FEDERATION__LISTEN", &format!("['{}']", ports.servers));
        cluster.set(name, "COMPONENTS__LISTEN_TLS", &format!("['{}']", ports.components));
        cluster.set(name, "COMPONENTS__SECRETS", &format!("{{ 'bridge.{DOMAIN}' = {secret:?} }}"));
        cluster.set(name, "WEB__PUBLIC_URL", &format!("https://{}", front.web));
        cluster.set(name, "LIMITS__FRUITLESS_PER_MINUTE_MAX", "40");
        ports
    });
    cluster.start(&MEMBERS).expect("they start");
    ports
}

/// The configuration of the manual, with the test's addresses.
fn configuration(cluster: &Cluster, front: Ports, members: [Ports; 3]) -> String {
    let manual = MANUAL.split("```haproxy\n").nth(1).and_then(|rest| rest.split("```").next());
    let mut text =
        manual.expect("a configuration").replace("defaults\n", &format!("defaults\n source {BALANCER}\n"));
    // All clients connect from one address. So a client gets the address that it has dialled.
    for (port, address) in front.all() {
        let own =
            format!("bind {address},{ELSEWHERE}:{}\n tcp-request connection set-src dst", address.port());
        text = text.replace(&format!("bind :{port}"), &own);
    }
    for ((number, name), ports) in (1..).zip(MEMBERS).zip(members) {
        for (port, address) in ports.all().into_iter().chain([(9100, cluster.http_of(name))]) {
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
fn events(cluster: &Cluster) -> Vec<Value> {
    let logs = MEMBERS.map(|name| cluster.whole_log_of(name)).concat();
    logs.lines().filter_map(|line| serde_json::from_str(line).ok()).collect()
}

/// Waits for an event with this message, whose field has this value.
fn wait_for_event(cluster: &Cluster, message: &str, (field, value): (&str, &str)) {
    let is_it = |event: &Value| {
        event["message"].as_str().is_some_and(|text| text.starts_with(message)) && event[field] == value
    };
    let found = cluster.until(message, |cluster| Ok(events(cluster).iter().any(is_it)));
    found.unwrap_or_else(|why| panic!("{why}, {field} {value}: {}", cluster.log_of("a")));
}

fn elsewhere(address: SocketAddr) -> SocketAddr {
    SocketAddr::new(ELSEWHERE.into(), address.port())
}

/// Sends the bytes, and returns the answer once the other side has closed the connection.
fn until_closed(mut socket: TcpStream, bytes: &[u8]) -> String {
    socket.set_read_timeout(Some(DEADLINE)).and_then(|()| socket.write_all(bytes)).expect("sent");
    let mut answer = Vec::new();
    if let Err(error) = socket.read_to_end(&mut answer) {
        assert_eq!(error.kind(), ErrorKind::ConnectionReset);
    }
    String::from_utf8_lossy(&answer).into_owned()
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

fn clients_chat_from_their_own_addresses(cluster: &Cluster, front: Ports) {
    let log_in =
        |address, resource| Client::log_in(address, cluster.authority(), "romeo", PASSWORD, resource);
    // The load balancer gives each member one of them.
    let mut clients = ["0", "1", "2"].map(|resource| log_in(elsewhere(front.direct), resource).expect("in"));
    clients[0]
        .try_send(&format!("<message to='romeo@{DOMAIN}/2'><body>hello</body></message>"))
        .expect("sent");
    assert_eq!(clients[2].receive().expect("a message").child("body").expect("a body").text, "hello");
    let sessions = cluster.ask("a", &["session", "list"]).expect("a list").to_string();
    assert_eq!(sessions.matches(&ELSEWHERE.to_string()).count(), 3, "{sessions}");
    let header = format!(
        "<stream:stream to='{DOMAIN}' version='1.0' xmlns='jabber:client' xmlns:stream='http://etherx.jabber.org/streams'></stream:stream>"
    );
    assert!(until_closed(connect(front.starttls), header.as_bytes()).contains("<starttls"));
}

fn wrong_passwords_ban_only_their_address(cluster: &Cluster, front: Ports) {
    let log_in = |address, password| Client::log_in(address, cluster.authority(), "juliet", password, "x");
    // Each member counts for itself.
    let is_banned = (0..100)
        .any(|_| log_in(elsewhere(front.direct), "wrong").is_err_and(|why| !why.contains("not-authorized")));
    assert!(is_banned);
    wait_for_event(cluster, "authentication failed", ("address", &ELSEWHERE.to_string()));
    for _ in MEMBERS {
        log_in(SocketAddr::new(HOME.into(), front.direct.port()), PASSWORD).expect("she is not banned");
    }
}

fn servers_and_components_have_their_own_addresses(cluster: &Cluster, front: Ports) {
    let _server = connect(elsewhere(front.servers));
    let is_listed = |cluster: &Cluster| {
        let lists =
            MEMBERS.iter().map(|name| cluster.ask(name, &["s2s", "list"]).map(|list| list.to_string()));
        Ok(lists.collect::<Result<String, _>>()?.contains(&ELSEWHERE.to_string()))
    };
    cluster.until("the server is listed with its address", is_listed).expect("in time");
    until_closed(connect(elsewhere(front.components)), b"<stream:stream>");
    wait_for_event(cluster, "the TLS handshake of a component failed", ("address", &ELSEWHERE.to_string()));
}

/// They use WebSocket and BOSH, and send a file.
fn browsers_chat(cluster: &Cluster, front: Ports, libraries: &Path) {
    let [alice, bob] = ["alice", "bob"].map(|person| format!("{person}@{DOMAIN}"));
    cluster.ask("a", &["user", "befriend", &alice, &bob]).expect("they know each other");
    let mut story = Command::new("node");
    story.env("NODE_EXTRA_CA_CERTS", cluster.authority()).arg(libraries.join("story.mjs"));
    run(story.args([&format!("https://{}", front.web), DOMAIN, PASSWORD])).expect("they chat");
    wait_for_event(cluster, "authenticated", ("account", &alice));
}

/// S163 of docs/security.md.
fn wrong_headers_end_their_connections(cluster: &Cluster, member: Ports) {
    let slow = connect_as_balancer(member.direct);
    for (_, address) in member.all() {
        until_closed(connect(address), b"PROXY TCP4 192.0.2.7 192.0.2.8 1 2\r\n");
    }
    assert_eq!(until_closed(connect_as_balancer(member.starttls), b"<stream:stream>"), "");
    Client::log_in(member.direct, cluster.authority(), "romeo", PASSWORD, "x")
        .expect("others connect directly");
    assert_eq!(until_closed(slow, b"PROXY TCP4 "), "");
    wait_for_event(cluster, "a PROXY header came from no load balancer", ("address", &HOME.to_string()));
    for error in
        ["the connection does not begin with a valid header", "no whole header came within 3 seconds"]
    {
        wait_for_event(cluster, "a load balancer sent no valid PROXY header", ("error", error));
    }
    assert!(!cluster.whole_log_of("a").contains("192.0.2.7"));
}

#[test]
#[ignore = "needs PostgreSQL, HAProxy, web libraries"]
fn haproxy_names_the_clients_of_three_members() {
    require("haproxy").expect("it is installed");
    let libraries = libraries().expect("they are installed");
    let mut cluster = Cluster::new(&MEMBERS).expect("a cluster");
    let front = Ports::free();
    let members = start_members(&mut cluster, front);
    for person in ["romeo", "juliet", "alice", "bob"] {
        cluster.add_user(person, PASSWORD).expect("a new account");
    }
    let file = cluster.folder().join("haproxy.cfg");
    fs::write(&file, configuration(&cluster, front, members)).expect("written");
    let mut haproxy =
        Process::spawn(bound_to_us("haproxy").args(["-db", "-f"]).arg(&file)).expect("it starts");
    haproxy.wait_listening(front.web, DEADLINE).expect("it listens");

    clients_chat_from_their_own_addresses(&cluster, front);
    wrong_passwords_ban_only_their_address(&cluster, front);
    servers_and_components_have_their_own_addresses(&cluster, front);
    browsers_chat(&cluster, front, &libraries);
    // No client was taken for the load balancer, and no health check was logged or refused.
    let is_of_balancer = |event: &Value| event["address"] == BALANCER || event["balancer"] == BALANCER;
    assert_eq!(events(&cluster).into_iter().find(is_of_balancer), None);
    wrong_headers_end_their_connections(&cluster, members[0]);
}
