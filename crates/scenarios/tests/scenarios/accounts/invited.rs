//! XEP-0379: a person with the token of an invitation becomes a contact at once.

use super::removed_names::grants;
use std::assert_matches;
use stentor_engine::{CommandReply, EntityCommand};
use stentor_scenarios::Scenario;
use stentor_xml::ElementBuilder;
use stentor_xmpp::{IqType, Stanza};

const JULIET: &str = "juliet@a.example/x";
const ROMEO: &str = "romeo@b.example/x";

fn subscribes(scenario: &mut Scenario, token: &str) -> String {
    scenario.sends(
        ROMEO,
        &format!(
            "<presence to='juliet@a.example' type='subscribe'><preauth xmlns='urn:xmpp:pars:0' token='{token}'/></presence>"
        ),
    );
    scenario.take(ROMEO).concat()
}

#[test]
fn invited_person_becomes_a_contact_both_ways() {
    let mut scenario = Scenario::online(&[JULIET, ROMEO]);
    let mut expect = Stanza::iq(IqType::Set, "1");
    let ends = (scenario.now.unix + 1_000_000).to_string();
    let token = ElementBuilder::new("expect", "urn:xmpp:pars:0").attr("token", "t1").attr("ends", ends);
    expect.push(&token.build());
    assert_matches!(
        scenario.command("juliet@a.example", EntityCommand::Request(expect)),
        CommandReply::Response(_)
    );
    scenario.restarts();
    scenario.come_online(&[JULIET, ROMEO]);
    assert!(
        !subscribes(&mut scenario, "t2").contains("type='subscribed'"),
        "an unknown token is as if there were none"
    );
    let got = subscribes(&mut scenario, "t1");
    assert!(got.contains("type='subscribed'") && got.contains("type='subscribe'"), "{got}");
    scenario.sends(ROMEO, "<presence to='juliet@a.example' type='subscribed'/>");
    scenario.sends(JULIET, "<iq type='get' id='r2'><query xmlns='jabber:iq:roster'/></iq>");
    let roster = scenario.take(JULIET).pop().unwrap();
    assert!(roster.contains("jid='romeo@b.example'") && roster.contains("subscription='both'"), "{roster}");
}

#[test]
fn invitation_that_made_a_contact_creates_no_account() {
    let mut scenario = Scenario::online(&[JULIET, ROMEO]);
    let ends = (scenario.now.unix + 1_000_000).to_string();
    for token in ["used", "open"] {
        let attributes = format!("token='{token}' contact='juliet@a.example' ends='{ends}'");
        assert!(grants(&mut scenario, "make", &attributes));
        let expect =
            ElementBuilder::new("expect", "urn:xmpp:pars:0").attr("token", token).attr("ends", &ends);
        let request = Stanza::iq(IqType::Set, "1").with(&expect.build());
        scenario.command("juliet@a.example", EntityCommand::Request(request));
    }
    assert!(subscribes(&mut scenario, "used").contains("type='subscribed'"));
    assert!(!grants(&mut scenario, "claim", "token='used' name='tybalt'"));
    assert!(grants(&mut scenario, "claim", "token='open' name='tybalt'"));
}
