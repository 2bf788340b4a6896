//! The server's internal elements never come from outside.

use crate::Scene;

const A: &str = "alice@a.example/x";
const B: &str = "bob@b.example/x";
const FORGED: &str = "<hidden xmlns='urn:stentor:hidden:1' from='x'/><any xmlns='urn&#58;stentor:future:9'/>";

#[test]
fn internal_elements_are_removed_at_each_entrance() {
    let mut scene = Scene::federated(&[A, B]);
    for (name, kind) in [("message", " type='chat'"), ("message", " type='headline'"), ("presence", "")] {
        let stanza =
            |from: &str| format!("<{name} from='{from}' to='{A}'{kind}><a xmlns='a'/>{FORGED}</{name}>");
        scene.sends(B, &stanza(B));
        scene.arrives(&stanza("romeo@there.example/x"));
        let got = scene.take(A);
        assert_eq!(got.len(), 2, "{got:#?}");
        assert!(got.iter().all(|got| got.contains("<a xmlns='a'/>") && !got.contains("stentor")), "{got:#?}");
    }
}

#[test]
fn internal_requests_are_refused_at_each_entrance() {
    let mut scene = Scene::federated(&[A, B]);
    let payload = "<last-items xmlns='urn:stentor:last-items:0'/>";
    let request =
        |from: &str| format!("<iq type='get' id='1' from='{from}' to='alice@a.example'>{payload}</iq>");
    scene.sends(B, &request(B));
    scene.gets(B, &["<iq …type='error' id='1'>…<service-unavailable …"]);
    scene.arrives(&request("romeo@there.example/x"));
    scene.reaches("there.example");
    let got = scene.sent_away();
    assert!(got.len() == 1 && got[0].contains("<service-unavailable "), "{got:#?}");
}
