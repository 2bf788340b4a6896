//! XEP-0379: a person with the token of an invitation becomes a contact at once.

use crate::Scene;
use stentor_engine::{Command, Reply};
use stentor_xml::ElementBuilder;
use stentor_xmpp::{IqType, Stanza};

const JULIET: &str = "juliet@a.example/x";
const ROMEO: &str = "romeo@b.example/x";

fn subscribes(scene: &mut Scene, token: &str) -> String {
    scene.sends(
        ROMEO,
        &format!(
            "<presence to='juliet@a.example' type='subscribe'><preauth xmlns='urn:xmpp:pars:0' token='{token}'/></presence>"
        ),
    );
    scene.take(ROMEO).concat()
}

#[test]
fn invited_person_becomes_a_contact_both_ways() {
    let mut scene = Scene::online(&[JULIET, ROMEO]);
    let mut expect = Stanza::iq(IqType::Set, "1");
    let ends = (scene.now.unix + 1_000_000).to_string();
    let token = ElementBuilder::new("expect", "urn:xmpp:pars:0").attr("token", "t1").attr("ends", ends);
    expect.push(&token.build());
    assert!(matches!(scene.command("juliet@a.example", Command::Request(expect)), Reply::Answer(_)));
    scene.restarts();
    scene.come_online(&[JULIET, ROMEO]);
    assert!(
        !subscribes(&mut scene, "t2").contains("type='subscribed'"),
        "an unknown token is as if there were none"
    );
    let got = subscribes(&mut scene, "t1");
    assert!(got.contains("type='subscribed'") && got.contains("type='subscribe'"), "{got}");
    scene.sends(ROMEO, "<presence to='juliet@a.example' type='subscribed'/>");
    scene.sends(JULIET, "<iq type='get' id='r2'><query xmlns='jabber:iq:roster'/></iq>");
    let roster = scene.take(JULIET).pop().unwrap();
    assert!(roster.contains("jid='romeo@b.example'") && roster.contains("subscription='both'"), "{roster}");
}
