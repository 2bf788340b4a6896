//! The server's internal elements are never accepted from outside.

use stentor_scenarios::Scenario;

const A: &str = "alice@a.example/x";
const B: &str = "bob@b.example/x";
const FORGED: &str = "<hidden xmlns='urn:stentor:hidden:1' from='x'/><any xmlns='urn&#58;stentor:future:9'/>";

#[test]
fn internal_elements_are_removed_at_each_entrance() {
    let mut scenario = Scenario::federated(&[A, B]);
    for (name, kind) in [("message", " type='chat'"), ("message", " type='headline'"), ("presence", "")] {
        let stanza =
            |from: &str| format!("<{name} from='{from}' to='{A}'{kind}><a xmlns='a'/>{FORGED}</{name}>");
        scenario.sends(B, &stanza(B));
        scenario.arrives(&stanza("romeo@there.example/x"));
        let got = scenario.take(A);
        assert_eq!(got.len(), 2, "{got:#?}");
        assert!(got.iter().all(|got| got.contains("<a xmlns='a'/>") && !got.contains("stentor")), "{got:#?}");
    }
}

#[test]
fn internal_requests_are_refused_at_each_entrance() {
    let mut scenario = Scenario::federated(&[A, B]);
    let payload = "<last-items xmlns='urn:stentor:last-items:0'/>";
    let request =
        |from: &str| format!("<iq type='get' id='1' from='{from}' to='alice@a.example'>{payload}</iq>");
    scenario.sends(B, &request(B));
    scenario.assert_received(B, &["<iq …type='error' id='1'>…<service-unavailable …"]);
    scenario.arrives(&request("romeo@there.example/x"));
    scenario.reaches("there.example");
    let got = scenario.sent_to_remote();
    assert!(got.len() == 1 && got[0].contains("<service-unavailable "), "{got:#?}");
}
