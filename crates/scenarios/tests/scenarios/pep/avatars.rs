//! XEP-0398: one picture, published as a node, in the vCard and in presence.

use stentor_scenarios::Scenario;

const JULIET: &str = "juliet@a.example/balcony";
const ROMEO: &str = "romeo@b.example/orchard";

/// SHA-1 of `hello`, which is `aGVsbG8=` in base64.
const HASH: &str = "aaf4c61ddcc5e8a2dabede0f3b482cd9aea9434d";
const OTHER: &str = "7c211433f02071597741e6ff5a8ea34789abbf43";

fn publish(node: &str, id: &str, payload: &str) -> String {
    let item = format!("<publish node='{node}'><item id='{id}'>{payload}</item></publish>");
    format!("<iq type='set' id='p'><pubsub xmlns='http://jabber.org/protocol/pubsub'>{item}</pubsub></iq>")
}

fn contacts_scenario() -> Scenario {
    let mut scenario = Scenario::online(&[JULIET, ROMEO]);
    scenario.befriends("juliet@a.example", "romeo@b.example");
    scenario
}

fn card_of(scenario: &mut Scenario, who: &str, whose: &str) -> String {
    scenario.take(who);
    scenario.sends(who, &format!("<iq type='get' id='v' to='{whose}'><vCard xmlns='vcard-temp'/></iq>"));
    scenario.take(who).concat()
}

#[test]
fn published_picture_is_in_vcard_and_presence() {
    let mut scenario = contacts_scenario();
    scenario.sends(
        JULIET,
        &publish("urn:xmpp:avatar:data", HASH, "<data xmlns='urn:xmpp:avatar:data'>aGVsbG8=</data>"),
    );
    let info = format!(
        "<metadata xmlns='urn:xmpp:avatar:metadata'><info bytes='5' id='{HASH}' type='image/gif'/></metadata>"
    );
    scenario.sends(JULIET, &publish("urn:xmpp:avatar:metadata", HASH, &info));
    let update = format!("<x xmlns='vcard-temp:x:update'><photo>{HASH}</photo></x>");
    let got = scenario.take(ROMEO).concat();
    assert!(got.contains(&update), "presence is sent again: {got}");
    let photo =
        "<vCard xmlns='vcard-temp'><PHOTO><TYPE>image/gif</TYPE><BINVAL>aGVsbG8=</BINVAL></PHOTO></vCard>";
    let got = card_of(&mut scenario, ROMEO, "juliet@a.example");
    assert!(got.contains(photo), "{got}");
    // After a restart, the server sets the hash of the picture, whatever the client sends. The exception is a client
    // that says that there is no picture.
    scenario.restarts();
    scenario.come_online(&[ROMEO, JULIET]);
    for (payload, expected) in [
        ("", true),
        ("<x xmlns='vcard-temp:x:update'/>", true),
        ("<x xmlns='vcard-temp:x:update'><photo/></x>", false),
    ] {
        scenario.take(ROMEO);
        scenario.sends(JULIET, &format!("<presence>{payload}</presence>"));
        assert_eq!(scenario.take(ROMEO).concat().contains(&update), expected, "{payload}");
    }
    scenario.sends(JULIET, "<presence/>");
    scenario.take(ROMEO);
    scenario.sends(
        JULIET,
        &publish("urn:xmpp:avatar:metadata", "none", "<metadata xmlns='urn:xmpp:avatar:metadata'/>"),
    );
    assert!(scenario.take(ROMEO).concat().contains("<x xmlns='vcard-temp:x:update'><photo/></x>"));
    let got = card_of(&mut scenario, ROMEO, "juliet@a.example");
    assert!(got.contains("<vCard xmlns='vcard-temp'/>"), "{got}");
}

#[test]
fn picture_of_a_vcard_is_published() {
    let mut scenario = contacts_scenario();
    let card = |photo: &str| {
        format!("<iq type='set' id='v'><vCard xmlns='vcard-temp'><FN>Juliet</FN>{photo}</vCard></iq>")
    };
    scenario.sends(JULIET, &card("<PHOTO><TYPE>image/png</TYPE><BINVAL>aGVs\nbG8=</BINVAL></PHOTO>"));
    let got = scenario.take(JULIET).concat();
    assert!(got.contains(&format!("<iq to='{JULIET}' type='result' id='v'/>")), "{got}");
    assert!(scenario.take(ROMEO).concat().contains(HASH));
    let items = "<iq type='get' id='i' to='juliet@a.example'><pubsub xmlns='http://jabber.org/protocol/pubsub'>\
        <items node='urn:xmpp:avatar:metadata'/></pubsub></iq>";
    scenario.sends(ROMEO, items);
    let got = scenario.take(ROMEO).concat();
    assert!(got.contains(&format!("<info bytes='5' id='{HASH}' type='image/png'/>")), "{got}");
    let got = card_of(&mut scenario, ROMEO, "juliet@a.example");
    assert!(
        got.contains("<FN>Juliet</FN><PHOTO><TYPE>image/png</TYPE><BINVAL>aGVsbG8=</BINVAL></PHOTO>"),
        "{got}"
    );
    // The client sets another picture, and then removes it.
    scenario.sends(JULIET, &card("<PHOTO><BINVAL>d29ybGQ=</BINVAL></PHOTO>"));
    assert!(scenario.take(ROMEO).concat().contains(OTHER));
    scenario.sends(JULIET, &card(""));
    assert!(scenario.take(ROMEO).concat().contains("<photo/>"));
    let got = card_of(&mut scenario, ROMEO, "juliet@a.example");
    assert!(got.contains("<vCard xmlns='vcard-temp'><FN>Juliet</FN></vCard>"), "{got}");
    scenario.sends(ROMEO, &items.replace("avatar:metadata", "avatar:data"));
    let got = scenario.take(ROMEO).concat();
    assert!(got.contains("<items node='urn:xmpp:avatar:data'/>"), "the data are deleted: {got}");
}

#[test]
fn vcards_of_others_are_not_changed() {
    let mut scenario = contacts_scenario();
    scenario.sends(ROMEO, "<iq type='set' id='v' to='juliet@a.example'><vCard xmlns='vcard-temp'/></iq>");
    assert!(scenario.take(ROMEO).concat().contains("forbidden"));
    assert!(card_of(&mut scenario, ROMEO, "nobody@a.example").contains("service-unavailable"));
}

#[test]
fn picture_of_a_card_is_kept_or_refused() {
    let mut scenario = contacts_scenario();
    let mut sets = |photo: &str| {
        scenario.sends(
            JULIET,
            &format!("<iq type='set' id='v'><vCard xmlns='vcard-temp'><PHOTO>{photo}</PHOTO></vCard></iq>"),
        );
        scenario.take(JULIET).concat()
    };
    let link = "<EXTVAL>https://a.example/juliet.png</EXTVAL>";
    assert!(sets(link).contains("type='result'"));
    assert!(sets("<BINVAL>not base64!</BINVAL>").contains("not valid Base64"));
    assert!(card_of(&mut scenario, ROMEO, "juliet@a.example").contains(link));
}
