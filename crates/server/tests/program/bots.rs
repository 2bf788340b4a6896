//! Programs that are no chat apps: alarms, agents, backends, and devices behind a proxy.

use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::process::Command;

use stentor_testkit::checked::{CheckedServer, address};
use stentor_testkit::client::{TestClient, TestTlsConfig, connect, header, send_iq};
use stentor_testkit::process::run_with_input;
use stentor_testkit::program::{ServerProcess, initialised, run, stentor};
use stentor_testkit::scram::ClientChannelBinding;
use stentor_testkit::tools::require;

const ANY_PORT: &str = "['127.0.0.1:0']";
const LOCALHOST: [u8; 4] = [127, 0, 0, 1];

/// Starts a server with these settings, and the accounts `bot` and `juliet`. Returns it with its only port.
fn serve(folder: &Path, settings: &[(&str, &str)]) -> (ServerProcess, SocketAddr) {
    let mut server = ServerProcess::spawn(stentor(folder, &["serve"]).envs(settings.iter().copied()));
    let port = server.wait_for("listening")["address"].as_str().unwrap().parse().unwrap();
    server.wait_for("ready");
    for account in ["bot@example.org", "juliet@example.org"] {
        assert!(run(folder, &["user", "create", account, "--password", "secret"]).status.success());
    }
    (server, port)
}

/// Opens a stream, and again after STARTTLS.
fn starttls(port: SocketAddr) -> TestClient {
    let mut client = TestClient::from_socket(connect(port, LOCALHOST.into()), "example.org");
    client.open_stream();
    client.send("<starttls xmlns='urn:ietf:params:xml:ns:xmpp-tls'/>");
    client.read_until("<proceed");
    client.read_until(">");
    client.tls_handshake(&TestTlsConfig::new("example.org")).unwrap();
    client.open_stream();
    client.read_until("</stream:features>");
    client
}

fn log_in(client: &mut TestClient, name: &str) {
    client.authenticate("SCRAM-SHA-256", name, "secret", &ClientChannelBinding::None).unwrap();
    client.bind("here");
}

#[test]
#[ignore = "needs sendxmpp"]
fn sendxmpp_delivers_with_the_settings_of_init() {
    require("sendxmpp").expect("it is installed");
    let folder = initialised();
    let (_server, port) = serve(folder.path(), &[("STENTOR__LISTEN__C2S", ANY_PORT)]);
    let mut juliet = starttls(port);
    log_in(&mut juliet, "juliet");
    juliet.send("<presence/>");
    let arguments =
        format!("-u bot -p secret -j {port} -o example.org --tls --no-tls-verify juliet@example.org");
    let mut sendxmpp = Command::new("sendxmpp");
    run_with_input(
        sendxmpp.args(arguments.split(' ')).stdin(std::process::Stdio::piped()),
        "The disk is full.",
    )
    .unwrap();
    juliet.read_until("The disk is full.");
}

/// SPADE's agents request the registration form, and give up if they get none.
#[test]
fn agent_gets_the_form_but_no_account() {
    let folder = initialised();
    let (_server, port) = serve(folder.path(), &[("STENTOR__LISTEN__C2S", ANY_PORT)]);
    let mut agent = starttls(port);
    let fields = "<username>newcomer</username><password>a long secret</password>";
    for (kind, content, expected) in [("get", "", "<username/>"), ("set", fields, "<service-unavailable")] {
        agent.send(&format!(
            "<iq type='{kind}' id='r'><query xmlns='jabber:iq:register'>{content}</query></iq>"
        ));
        let response = agent.read_until("</iq>");
        assert!(response.contains(expected), "{response}");
    }
    log_in(&mut agent, "bot");
}

#[test]
fn port_without_tls_serves_only_load_balancers() {
    let folder = initialised();
    let settings =
        [("STENTOR__LISTEN__C2S_PROXIED", ANY_PORT), ("STENTOR__LISTEN__LOAD_BALANCERS", "['127.0.0.2']")];
    let (mut server, port) = serve(folder.path(), &settings);
    let mut direct_client = TestClient::from_socket(connect(port, LOCALHOST.into()), "example.org");
    assert!(
        direct_client.send_bytes(header("example.org").as_bytes()).is_err() || !direct_client.gets_features()
    );

    let mut device = TestClient::from_socket(connect(port, IpAddr::from([127, 0, 0, 2])), "example.org");
    device.send("PROXY TCP4 192.0.2.7 192.0.2.1 40000 5223\r\n");
    device.open_stream();
    let features = device.read_until("</stream:features>");
    assert!(!features.contains("starttls") && !features.contains("-PLUS"), "{features}");
    log_in(&mut device, "bot");
    assert_eq!(server.wait_for("authenticated")["address"], "192.0.2.7");
}

/// With the limits, these items would be refused, and their bytes would take minutes.
#[test]
fn unlimited_account_has_no_rate_limits() {
    let server = CheckedServer::start(&[
        ("STENTOR__LIMITS__UNLIMITED", "['Bot@example.org']"),
        ("STENTOR__LIMITS__BYTES_PER_SECOND", "1000"),
        ("STENTOR__LIMITS__BURST_BYTES", "10000"),
        ("STENTOR__LIMITS__ITEMS_PER_MINUTE_MAX", "1"),
    ]);
    server.ensure_account("bot@example.org");
    let mut bot = TestClient::online(&server, address("unlimited bot"), "bot@example.org/a");
    let mut send_pubsub = |namespace: &str, request: &str| {
        let request =
            format!("<pubsub xmlns='http://jabber.org/protocol/pubsub{namespace}'>{request}</pubsub>");
        let response = send_iq(&mut bot, "pubsub.example.org", "set", &request);
        assert!(response.contains("type='result'"), "{response}");
    };
    send_pubsub("", "<create node='news'/>");
    for number in 0..3 {
        // White space counts for the rate, and is no part of the item.
        let padding = " ".repeat(100_000);
        send_pubsub(
            "",
            &format!(
                "<publish node='news'><item><n xmlns='urn:example'>{number}</n></item></publish>{padding}"
            ),
        );
    }
    send_pubsub("#owner", "<delete node='news'/>");
    server.allow_loaded("news");
}
