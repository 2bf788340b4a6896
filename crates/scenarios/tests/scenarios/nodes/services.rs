//! A host with several services, and the requests with which Movim keeps a space (XEP-0503) at one of them.

use super::*;
use stentor_engine::{CommandReply, EntityCommand};

const SPACES: &str = "spaces.a.example";

fn with_spaces() -> Scenario {
    let mut scenario = Scenario::new();
    scenario.changes_profile(|profile| profile.further_node_domains = vec!["spaces.{domain}".into()]);
    scenario.come_online(&[HAMLET, HORATIO]);
    scenario
}

fn reads_at(scenario: &mut Scenario, client: &str, service: &str) -> String {
    requests_at(scenario, (client, service), "get", "", &format!("<items node='{NODE}'/>"))
}

#[test]
fn each_service_is_listed_and_has_its_own_nodes() {
    let mut scenario = with_spaces();
    let query = "<query xmlns='http://jabber.org/protocol/disco#items'/>";
    scenario.sends(HAMLET, &format!("<iq type='get' id='1' to='a.example'>{query}</iq>"));
    scenario.assert_received(HAMLET, &[&format!("…<item jid='{SERVICE}' …<item jid='{SPACES}' …")]);
    for service in [SERVICE, SPACES] {
        assert!(reads_at(&mut scenario, HORATIO, service).contains("<item-not-found"), "{service}");
        assert!(creates_at(&mut scenario, service, &[]).contains("type='result'"), "{service}");
        publishes_at(&mut scenario, service, service, "text", &[]);
    }
    for service in [SERVICE, SPACES] {
        let items = reads_at(&mut scenario, HORATIO, service);
        assert!(
            items.contains(&format!("<item id='{service}'")) && items.matches("<item ").count() == 1,
            "{items}"
        );
    }
}

#[test]
fn removed_account_loses_its_nodes_at_each_service() {
    let mut scenario = with_spaces();
    creates_at(&mut scenario, SPACES, &[]);
    assert_eq!(scenario.command("hamlet@a.example", EntityCommand::RemoveAccount), CommandReply::Done);
    scenario.advance_time(60);
    scenario.account("hamlet@a.example");
    scenario.come_online(&[HAMLET]);
    assert!(publishes_at(&mut scenario, SPACES, "a", "text", &[]).contains("type='error'"));
}

#[test]
fn type_is_a_label_and_publish_options_need_no_form_type() {
    for home in HOMES {
        let mut scenario = online_scenario();
        creates_at(&mut scenario, home, &[("type", "urn:xmpp:spaces:0")]);
        for (fields, expected) in [
            ("<field var='pubsub#type'><value>urn:xmpp:spaces:0</value></field>", "type='result'"),
            ("<field var='pubsub#type'><value>urn:example:other</value></field>", "<precondition-not-met"),
            ("<field var='FORM_TYPE'><value>urn:example:other</value></field>", "<not-acceptable"),
        ] {
            let publish = format!(
                "<publish node='{NODE}'><item>{}</item></publish>\
                 <publish-options><x xmlns='jabber:x:data' type='submit'>{fields}</x></publish-options>",
                entry("a")
            );
            let response = requests_at(&mut scenario, (HAMLET, home), "set", "", &publish);
            assert!(response.contains(expected), "{home}: {response}");
        }
    }
}
