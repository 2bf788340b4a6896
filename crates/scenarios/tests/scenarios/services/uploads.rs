//! XEP-0363: the upload service as clients see it.

use std::time::Duration;
use stentor_scenarios::Scenario;
use stentor_upload::{UploadSigningKey, UploadSlot};

const CAROL: &str = "carol@memory.example/x";
const ALICE: &str = "alice@a.example/x";

/// Sends a request from this client and returns the service's response.
fn send_request(scenario: &mut Scenario, client: &str, to: &str, payload: &str) -> String {
    scenario.sends(client, &format!("<iq type='get' id='1' to='{to}'>{payload}</iq>"));
    scenario.take(client).pop().expect("an answer")
}

fn request(name: &str, size: &str) -> String {
    format!("<request xmlns='urn:xmpp:http:upload:0' filename='{name}' size='{size}'/>")
}

#[test]
fn clients_discover_the_upload_service() {
    let mut scenario = Scenario::online(&[CAROL]);
    let items = "<query xmlns='http://jabber.org/protocol/disco#items'/>";
    let item = "<item jid='upload.memory.example' name='HTTP File Upload'/>";
    assert!(send_request(&mut scenario, CAROL, "memory.example", items).contains(item));
    assert!(!send_request(&mut scenario, CAROL, "a.example", items).contains("upload."));
    let info = send_request(
        &mut scenario,
        CAROL,
        "upload.memory.example",
        "<query xmlns='http://jabber.org/protocol/disco#info'/>",
    );
    for part in [
        "<identity category='store' type='file' name='HTTP File Upload'/>",
        "<feature var='urn:xmpp:http:upload:0'/>",
        "<field var='max-file-size'><value>1000</value></field>",
    ] {
        assert!(info.contains(part), "{part}: {info}");
    }
}

#[test]
fn upload_slot_is_verified_by_its_key() {
    let mut scenario = Scenario::online(&[CAROL]);
    let response = send_request(&mut scenario, CAROL, "upload.memory.example", &request("a b.jpg", "23"));
    let url = response.split("<get url='https://memory.example/upload/").nth(1).expect("an address");
    let name = url.strip_suffix("/a%20b.jpg'/></slot></iq>").expect("the file's name");
    let put = response.split("?slot=").nth(1).expect("a ticket");
    let ticket = put.split('\'').next().expect("its end");
    let slot = UploadSlot::verify(
        ticket,
        name,
        &UploadSigningKey::derive(b"secret"),
        Duration::from_millis(scenario.now.unix),
    );
    let slot = slot.expect("a slot that is valid");
    assert_eq!((slot.account.as_str(), slot.bytes), ("carol@memory.example", 23));
    let another = send_request(&mut scenario, CAROL, "upload.memory.example", &request("a b.jpg", "23"));
    assert!(!another.contains(name), "each slot has a name of its own");
}

/// 5: a client can rely only on a purpose that the service announces.
#[test]
fn upload_purposes_are_not_announced_and_are_ignored() {
    const PURPOSES: &str = "urn:xmpp:http:upload:purpose:0";
    let mut scenario = Scenario::online(&[CAROL]);
    let mut send = |payload: &str| send_request(&mut scenario, CAROL, "upload.memory.example", payload);
    let info = send("<query xmlns='http://jabber.org/protocol/disco#info'/>");
    assert!(info.contains("urn:xmpp:http:upload:0") && !info.contains(PURPOSES), "{info}");
    for purpose in ["message", "profile", "ephemeral expire-before='2100-01-01T00:00:00Z'", "permanent"] {
        let child = format!("><{purpose} xmlns='{PURPOSES}'/></request>");
        let response = send(&request("a.jpg", "23").replace("/>", &child));
        assert!(response.contains("<get url='https://memory.example/upload/"), "{purpose}: {response}");
        let response = send(&request("a.jpg", "1001").replace("/>", &child));
        assert!(response.contains("<max-file-size>1000</max-file-size>"), "{purpose}: {response}");
    }
}

#[test]
fn invalid_upload_request_is_refused() {
    let mut scenario = Scenario::online(&[CAROL, ALICE]);
    let mut check = |client: &str, request: &str, expected: &str| {
        let response = send_request(&mut scenario, client, "upload.memory.example", request);
        assert!(response.contains(expected), "{request}: {response}");
    };
    check(CAROL, &request("a.jpg", "1001"), "<max-file-size>1000</max-file-size>");
    check(CAROL, &request("a.jpg", "0"), "<bad-request");
    check(CAROL, &request("", "5"), "<bad-request");
    check(ALICE, &request("a.jpg", "5"), "<forbidden");
}
