//! The `login` hook for clients that log in by SASL2.

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use stentor_testkit::checked::{CheckedServer, PASSWORD, address};
use stentor_testkit::client::TestClient;

use super::{JULIET, install, start, uninstall};
use crate::providers::{assert_contains, run};

const DEVICE: &str = "<user-agent id='tab-7'/>";
const TOKEN: &str = "<request-token xmlns='urn:xmpp:fast:0' mechanism='HT-SHA-256-NONE'/>";
const BIND: &str = "<bind xmlns='urn:xmpp:bind:0'/>";

/// Sends Juliet's authentication with these inline requests.
fn authenticate(server: &CheckedServer, requests: &[&str]) -> TestClient {
    let (mut client, _) = TestClient::starttls(server, address("scripts"), "example.org");
    let message = BASE64.encode(format!("\0juliet\0{PASSWORD}"));
    let requests = requests.concat();
    client.send(&format!(
        "<authenticate xmlns='urn:xmpp:sasl:2' mechanism='PLAIN'><initial-response>{message}</initial-response>\
         {requests}</authenticate>"
    ));
    client
}

#[test]
fn refused_login_gets_the_reason_and_leaves_no_device() {
    let server = start();
    install(&server, "function login() return refuse('Pay first.') end", "");
    for requests in [[DEVICE, TOKEN, BIND].as_slice(), [DEVICE, TOKEN].as_slice(), [BIND].as_slice()] {
        let response = authenticate(&server, requests).read_until("</stream:error>");
        assert_contains(&response, "<policy-violation");
        assert_contains(&response, "Pay first.");
        assert!(!response.contains("<success"), "{response}");
    }
    let devices = run(&server, &format!("device list {JULIET}")).unwrap();
    assert!(!devices.contains("tab-7"), "{devices}");
    let users = run(&server, "user list").unwrap();
    let juliet = users.lines().find(|line| line.contains(JULIET)).unwrap();
    assert!(juliet.trim_end().ends_with('-'), "{users}");
    uninstall(&server);
}

#[test]
fn admitted_login_runs_the_hook_once_and_stores_its_device() {
    let server = start();
    let text = "function login() count('calls') if get('calls') > 1 then return refuse('Again.') end end";
    install(&server, text, "");
    let mut client = authenticate(&server, &[DEVICE, TOKEN, BIND]);
    let response = client.read_until("</success>");
    assert_contains(&response, "<bound");
    assert_contains(&response, "<token");
    assert_contains(&run(&server, &format!("device list {JULIET}")).unwrap(), "tab-7");
    assert_contains(&authenticate(&server, &[DEVICE, BIND]).read_until("</stream:error>"), "Again.");
    client.send("</stream:stream>");
    client.read_to_end();
    uninstall(&server);
}
