//! Silent connections make way for new ones. Each test fills a port's limit from other addresses, and then uses the port.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};

use stentor_testkit::checked::web::{exchange, request, status};
use stentor_testkit::checked::{CheckedServer, address, wait_for};
use stentor_testkit::client::{TestClient, TestTlsConfig, connect};

/// Opens connections that send nothing, 20 from each address.
pub(crate) fn silent_connections(to: SocketAddr, count: usize) -> Vec<TcpStream> {
    (0..count).map(|number| connect(to, address(&format!("silent {}", number / 20)))).collect()
}

fn start_with_web(setting: &'static str, value: &str) -> CheckedServer {
    CheckedServer::start(&[
        ("STENTOR__WEB__LISTEN", "['127.0.0.1:0']"),
        ("STENTOR__WEB__PROXIES", "['127.0.0.0/8']"),
        // So that no connection ends by a time limit.
        ("STENTOR__LIMITS__HANDSHAKE_SECONDS_MAX", "60"),
        (setting, value),
    ])
}

#[test]
fn silent_connections_make_way_for_clients() {
    let server = CheckedServer::start(&[("STENTOR__LIMITS__STREAMS_MAX", "40")]);
    server.ensure_account("ann@example.org");
    let mut earlier = TestClient::online(&server, address("ann"), "ann@example.org/earlier");
    let _starttls = silent_connections(server.starttls_address, 50);
    TestClient::online(&server, address("ann"), "ann@example.org/later").sync();
    let _direct = silent_connections(server.direct_tls_address, 10);
    assert!(TestClient::connect_tls(&server, address("ann"), &TestTlsConfig::new("example.org")).is_ok());
    earlier.sync();
}

#[test]
fn silent_connections_make_way_on_the_web_port() {
    let server = start_with_web("STENTOR__WEB__CONNECTIONS_MAX", "20");
    let web = server.web.unwrap();
    let get = || exchange(&server, &request("GET", "/.well-known/host-meta", "", ""));
    let before_request = silent_connections(web, 40);
    assert_eq!(status(&get()), "200");
    drop(before_request);

    // Requests whose bodies never come.
    let server = start_with_web("STENTOR__WEB__CONNECTIONS_MAX", "4");
    let stalled = |_| {
        let mut socket = connect(server.web.unwrap(), address("stalled"));
        socket
            .write_all(&request("POST", "/bosh", "Content-Length: 9\r\nExpect: 100-continue\r\n", ""))
            .unwrap();
        socket.read_exact(&mut [0; 12]).unwrap();
        socket
    };
    let after_request: Vec<TcpStream> = (0..4).map(stalled).collect();
    wait_for("a response", || status(&exchange(&server, &request("GET", "/bosh", "", ""))) == "200");
    // The time limit would have ended them all.
    let is_open = |mut socket: &TcpStream| {
        socket.set_nonblocking(true).unwrap();
        socket.read_to_end(&mut Vec::new()).is_err_and(|error| error.kind() == std::io::ErrorKind::WouldBlock)
    };
    assert!(after_request.iter().any(is_open));
}

#[test]
fn bosh_session_without_login_makes_way() {
    let server = start_with_web("STENTOR__WEB__BOSH_SESSIONS_MAX", "2");
    let post = |attributes: &str| {
        let body = format!("<body xmlns='http://jabber.org/protocol/httpbind' {attributes}/>");
        let headers = format!("Content-Type: text/xml\r\nContent-Length: {}\r\n", body.len());
        exchange(&server, &request("POST", "/bosh", &headers, &body))
    };
    let begin =
        "to='example.org' rid='1' wait='1' hold='1' ver='1.6' xmpp:version='1.0' xmlns:xmpp='urn:xmpp:xbosh'";
    let sid_of = |response: String| Some(response.split_once(" sid='")?.1.split_once('\'')?.0.to_owned());
    let sessions = [(); 3].map(|()| sid_of(post(begin)).expect("a session"));
    let responses = sessions.map(|sid| post(&format!("sid='{sid}' rid='2' type='terminate'")));
    assert_eq!(responses.map(|response| response.contains("item-not-found")), [true, false, false]);
}

#[test]
fn silent_connections_make_way_for_metrics() {
    let server = CheckedServer::start(&[]);
    let port = server.http.unwrap();
    let mut silent = silent_connections(port, stentor_http::limits::CONNECTIONS_MAX);
    let mut probe = connect(port, address("probe"));
    probe.write_all(&request("GET", "/health", "", "")).unwrap();
    let mut response = String::new();
    probe.read_to_string(&mut response).unwrap();
    assert_eq!(status(&response), "200");
    // One that had timed out would have got the status 408.
    let mut first = String::new();
    silent[0].read_to_string(&mut first).unwrap();
    assert_eq!(first, "");
}
