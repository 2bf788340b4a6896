//! The proxy for files, with raw sockets. `scripts/test.d/bytestreams` has real clients and a cluster.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpStream};

use sha1::{Digest, Sha1};

use stentor_testkit::checked::{CheckedServer, address, wait_for};
use stentor_testkit::client::{TIMEOUT, TestClient, attribute, send_iq};

const PROXY: &str = "proxy.example.org";
const NS: &str = "http://jabber.org/protocol/bytestreams";
const SENDER: &str = "juliet@example.org/a";
const TARGET: &str = "romeo@example.net/b";

/// Connects for the transfer `id`. Returns the socket, if the proxy has accepted it.
fn connect(port: u16, id: &str) -> Option<TcpStream> {
    connect_for(SENDER, port, id)
}

fn connect_for(sender: &str, port: u16, id: &str) -> Option<TcpStream> {
    let mut socket = TcpStream::connect(("127.0.0.1", port)).unwrap();
    socket.set_read_timeout(Some(TIMEOUT)).unwrap();
    let hash = Sha1::digest(format!("{id}{sender}{TARGET}"));
    let name = hash.iter().map(|byte| format!("{byte:02x}")).collect::<Vec<_>>().concat();
    socket.write_all(&[&[5, 1, 0, 5, 1, 0, 3, 40], name.as_bytes(), &[0, 0]].concat()).unwrap();
    let mut response = [0; 2 + 47];
    socket.read_exact(&mut response).unwrap();
    (response[3] == 0).then_some(socket)
}

fn activate(client: &mut TestClient, id: &str) -> String {
    send_iq(
        client,
        PROXY,
        "set",
        &format!("<query xmlns='{NS}' sid='{id}'><activate>{TARGET}</activate></query>"),
    )
}

/// Starts a transfer of the client with the address `sender`. Returns the sockets of both sides.
pub(crate) fn open_transfer(client: &mut TestClient, sender: &str) -> [TcpStream; 2] {
    let proxy = format!("proxy.{}", sender.split(['@', '/']).nth(1).unwrap());
    let host = send_iq(client, &proxy, "get", &format!("<query xmlns='{NS}'/>"));
    let port = attribute(host.split("</query>").next().unwrap(), "port").unwrap().parse().unwrap();
    let sockets = [(); 2].map(|()| connect_for(sender, port, "1").unwrap());
    let activation = format!("<query xmlns='{NS}' sid='1'><activate>{TARGET}</activate></query>");
    assert!(send_iq(client, &proxy, "set", &activation).contains("type='result'"));
    sockets
}

fn online(server: &CheckedServer, full: &str) -> TestClient {
    server.ensure_account(full.split('/').next().unwrap());
    TestClient::online(server, address("bytestreams"), full)
}

#[test]
fn only_the_requester_joins_two_connections_within_its_limit() {
    let server = CheckedServer::start(&[
        ("STENTOR__BYTESTREAMS__LISTEN", "['127.0.0.1:0']"),
        ("STENTOR__BYTESTREAMS__TRANSFERS_PER_ACCOUNT_MAX", "1"),
    ]);
    let mut juliet = online(&server, SENDER);
    assert!(
        send_iq(&mut juliet, "example.org", "get", "<query xmlns='http://jabber.org/protocol/disco#items'/>")
            .contains(PROXY)
    );
    let host = send_iq(&mut juliet, PROXY, "get", &format!("<query xmlns='{NS}'/>"));
    let port = attribute(host.split("</query>").next().unwrap(), "port").unwrap().parse().unwrap();

    assert!(activate(&mut juliet, "1").contains("item-not-found"));
    // A connection that is closed while it waits is no longer a side of the transfer.
    let mut lost = connect(port, "1").unwrap();
    lost.shutdown(Shutdown::Write).unwrap();
    assert_eq!(lost.read(&mut [0]).unwrap(), 0);
    let mut target = connect(port, "1").unwrap();
    assert!(activate(&mut juliet, "1").contains("not-allowed"));
    let mut sender = connect(port, "1").unwrap();
    assert!(connect(port, "1").is_none());
    assert!(activate(&mut online(&server, "nurse@example.org/a"), "1").contains("item-not-found"));
    assert!(activate(&mut juliet, "1").contains("type='result'"));

    let second = [connect(port, "2"), connect(port, "2")];
    assert!(activate(&mut juliet, "2").contains("resource-constraint"));
    sender.write_all(b"a file").unwrap();
    sender.shutdown(Shutdown::Write).unwrap();
    let mut file = String::new();
    target.read_to_string(&mut file).unwrap();
    assert_eq!(file, "a file");
    drop(target);
    let juliet = std::cell::RefCell::new(juliet);
    wait_for("the free place", || activate(&mut juliet.borrow_mut(), "2").contains("type='result'"));
    drop(second);
}

#[test]
fn proxy_is_off_by_default() {
    let server = CheckedServer::start(&[]);
    let mut juliet = online(&server, SENDER);
    let items =
        send_iq(&mut juliet, "example.org", "get", "<query xmlns='http://jabber.org/protocol/disco#items'/>");
    assert!(items.contains("rooms.example.org") && !items.contains(PROXY), "{items}");
}

#[test]
fn silent_connections_make_way_for_a_transfer() {
    let server = CheckedServer::start(&[("STENTOR__BYTESTREAMS__LISTEN", "['127.0.0.1:0']")]);
    let mut juliet = online(&server, SENDER);
    let host = send_iq(&mut juliet, PROXY, "get", &format!("<query xmlns='{NS}'/>"));
    let port: u16 = attribute(host.split("</query>").next().unwrap(), "port").unwrap().parse().unwrap();
    let _silent: Vec<_> = (0..40).map(|_| TcpStream::connect(("127.0.0.1", port)).unwrap()).collect();
    let [mut one, mut other] = open_transfer(&mut juliet, SENDER);
    one.write_all(b"file").unwrap();
    other.read_exact(&mut [0; 4]).unwrap();
}
