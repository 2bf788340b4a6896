//! XEP-0215: servers for calls.

use stentor_scenarios::Scenario;

const ALICE: &str = "alice@a.example/x";

fn send_request(scenario: &mut Scenario, payload: &str) -> String {
    scenario.sends(ALICE, &format!("<iq type='get' id='1' to='a.example'>{payload}</iq>"));
    scenario.take(ALICE).pop().expect("an answer")
}

#[test]
fn turn_server_has_a_temporary_password() {
    let mut scenario = Scenario::online(&[ALICE]);
    let all = send_request(&mut scenario, "<services xmlns='urn:xmpp:extdisco:2'/>");
    assert!(
        all.contains("<service type='stun' host='turn.a.example' port='3478' transport='udp'/>"),
        "{all}"
    );
    // The scenario starts at 1,700,000,000 seconds. The password is valid for one week.
    let turn = "<service type='turn' host='turn.a.example' port='3478' transport='udp' username='1700604800:";
    assert!(all.contains(turn) && all.contains("expires='2023-11-21T22:13:20.000Z'"), "{all}");
    let only = send_request(&mut scenario, "<services xmlns='urn:xmpp:extdisco:2' type='turn'/>");
    assert!(only.contains(turn) && !only.contains("type='stun'"), "{only}");
    let one = "<credentials xmlns='urn:xmpp:extdisco:2'><service host='HOST' type='turn'/></credentials>";
    assert!(send_request(&mut scenario, &one.replace("HOST", "turn.a.example")).contains(turn));
    assert!(
        send_request(&mut scenario, &one.replace("HOST", "elsewhere.example")).contains("<item-not-found")
    );
}

#[test]
fn password_of_a_guest_lasts_an_hour() {
    const GUEST: &str = "guest-00112233445566778899aabbccddeeff@a.example/x";
    let mut scenario = Scenario::new();
    scenario.lets_in_guests();
    scenario.connects(GUEST);
    scenario
        .sends(GUEST, "<iq type='get' id='1' to='a.example'><services xmlns='urn:xmpp:extdisco:2'/></iq>");
    let got = scenario.take(GUEST).concat();
    assert!(got.contains("username='1700003600:"), "{got}");
}

/// 3.3
#[test]
fn request_for_credentials_needs_host_and_type() {
    let mut scenario = Scenario::online(&[ALICE]);
    for service in ["host='x'", "host='turn.a.example'", "type='turn'"] {
        let got = send_request(
            &mut scenario,
            &format!("<credentials xmlns='urn:xmpp:extdisco:2'><service {service}/></credentials>"),
        );
        assert!(got.contains("<error type='modify'") && got.contains("<bad-request "), "{service}: {got}");
    }
}
