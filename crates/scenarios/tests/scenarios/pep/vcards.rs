//! XEP-0292 and XEP-0054: a person has one card, which old and new clients read and write.

use super::personal_nodes::{JULIET, ROMEO, publish};
use stentor_scenarios::Scenario;

const NODE: &str = "urn:xmpp:vcard4";
const NON_CONTACT: &str = "paris@b.example/tomb";

fn set_old(scenario: &mut Scenario, card: &str) {
    scenario.sends(JULIET, &format!("<iq type='set' id='s'><vCard xmlns='vcard-temp'>{card}</vCard></iq>"));
    assert!(scenario.take(JULIET).concat().contains("type='result' id='s'"));
}

fn set_new(scenario: &mut Scenario, name: &str, options: &[(&str, &str)]) {
    let card =
        format!("<vcard xmlns='urn:ietf:params:xml:ns:vcard-4.0'><fn><text>{name}</text></fn></vcard>");
    scenario.sends(JULIET, &publish(NODE, "mine", &card, options));
    assert!(scenario.take(JULIET).concat().contains("type='result' id='p'"));
}

/// The responses that a client gets for the card in its old and in its new form.
fn both(scenario: &mut Scenario, who: &str) -> [String; 2] {
    let old = "<vCard xmlns='vcard-temp'/>".to_owned();
    let new = format!("<pubsub xmlns='http://jabber.org/protocol/pubsub'><items node='{NODE}'/></pubsub>");
    [old, new].map(|payload| {
        scenario.take(who);
        scenario.sends(who, &format!("<iq type='get' id='g' to='juliet@a.example'>{payload}</iq>"));
        scenario.take(who).concat()
    })
}

#[track_caller]
fn shows(scenario: &mut Scenario, who: &str, name: &str) {
    let [old, new] = both(scenario, who);
    assert!(old.contains(&format!("<FN>{name}</FN>")), "{old}");
    assert!(new.contains(&format!("<fn><text>{name}</text></fn>")), "{new}");
}

fn contacts_scenario() -> Scenario {
    let mut scenario = Scenario::online(&[JULIET, ROMEO, NON_CONTACT]);
    scenario.befriends("juliet@a.example", "romeo@b.example");
    scenario
}

#[test]
fn card_is_the_same_in_both_forms() {
    let mut scenario = contacts_scenario();
    set_old(&mut scenario, "<FN>Juliet</FN><MAILER>kept</MAILER>");
    shows(&mut scenario, ROMEO, "Juliet");
    shows(&mut scenario, NON_CONTACT, "Juliet");
    assert!(
        both(&mut scenario, ROMEO)[0].contains("<MAILER>kept</MAILER>"),
        "the written form is kept whole"
    );
    set_new(&mut scenario, "Jule", &[]);
    shows(&mut scenario, ROMEO, "Jule");
    shows(&mut scenario, JULIET, "Jule");
    set_old(&mut scenario, "<FN>Juliet Capulet</FN>");
    scenario.restarts();
    scenario.come_online(&[JULIET, ROMEO]);
    shows(&mut scenario, ROMEO, "Juliet Capulet");
    let delete = format!("<delete node='{NODE}'/>");
    let delete = format!("<pubsub xmlns='http://jabber.org/protocol/pubsub#owner'>{delete}</pubsub>");
    scenario.sends(JULIET, &format!("<iq type='set' id='d'>{delete}</iq>"));
    let [old, new] = both(&mut scenario, ROMEO);
    assert!(old.contains("<vCard xmlns='vcard-temp'/>") && new.contains("<item-not-found "), "{old} {new}");
}

#[test]
fn first_name_replaces_the_empty_one() {
    let mut scenario = contacts_scenario();
    set_old(&mut scenario, "");
    set_old(&mut scenario, "<FN>Juliet</FN>");
    let [_, new] = both(&mut scenario, ROMEO);
    assert!(new.contains("vcard-4.0'><fn><text>Juliet</text></fn></vcard>"), "{new}");
}

#[test]
fn card_for_contacts_is_hidden_from_non_contacts() {
    let mut scenario = contacts_scenario();
    set_new(&mut scenario, "Juliet", &[("access_model", "presence")]);
    shows(&mut scenario, ROMEO, "Juliet");
    let refused = both(&mut scenario, NON_CONTACT);
    assert!(refused.iter().all(|response| response.contains("<service-unavailable ")), "{refused:?}");
}

/// An account that has only the record of the old form.
#[test]
fn stored_card_is_shown_to_new_clients() {
    let mut scenario = contacts_scenario();
    let record = r#"{"v":1,"xml":"<vCard><FN>Juliet</FN></vCard>"}"#;
    scenario.stores("juliet@a.example", ("vcard", "vcard-temp"), record);
    for who in [JULIET, ROMEO, NON_CONTACT] {
        shows(&mut scenario, who, "Juliet");
    }
    set_new(&mut scenario, "Jule", &[]);
    shows(&mut scenario, ROMEO, "Jule");
}

/// A client of one kind changes the card, and cannot see all that a client of the other kind has written.
#[test]
fn card_conversion_keeps_unmapped_fields() {
    let mut scenario = contacts_scenario();
    let only_new = "<gender><sex><text>F</text></sex></gender><lang><language-tag>it</language-tag></lang>\
        <related><text>Romeo</text></related><impp><uri>sip:juliet@a.example</uri></impp>";
    let tel = "<tel><parameters><type><text>textphone</text></type></parameters><uri>tel:1</uri></tel>";
    let card = format!(
        "<vcard xmlns='urn:ietf:params:xml:ns:vcard-4.0'><fn><text>Juliet</text></fn>{tel}{only_new}</vcard>"
    );
    scenario.sends(JULIET, &publish(NODE, "mine", &card, &[]));
    set_old(
        &mut scenario,
        "<FN>Juliet</FN><TEL><NUMBER>1</NUMBER></TEL><NICKNAME>Jule</NICKNAME><KEY>k</KEY><GEO><LAT>45</LAT></GEO>",
    );
    let [old, new] = both(&mut scenario, JULIET);
    assert!(old.contains("<KEY>k</KEY>"), "{old}");
    let expected =
        format!("<fn><text>Juliet</text></fn>{tel}{only_new}<nickname><text>Jule</text></nickname></vcard>");
    assert!(new.contains(&expected), "{new}");
    // A new client removes the nickname, and writes another name.
    set_new(&mut scenario, "Juliet Capulet", &[]);
    let [old, _] = both(&mut scenario, JULIET);
    let expected = "<KEY>k</KEY><GEO><LAT>45</LAT></GEO><FN>Juliet Capulet</FN></vCard>";
    assert!(old.contains(expected) && !old.contains("NICKNAME"), "{old}");
}

/// The record of the old form must not show non-contacts a card that is now restricted to contacts.
#[test]
fn replaced_card_is_hidden_from_non_contacts() {
    let mut scenario = contacts_scenario();
    set_old(&mut scenario, "<FN>Juliet</FN>");
    let form = "<x xmlns='jabber:x:data' type='submit'><field var='pubsub#access_model'><value>presence</value></field></x>";
    let configure = format!("<configure node='{NODE}'>{form}</configure>");
    let configure = format!("<pubsub xmlns='http://jabber.org/protocol/pubsub#owner'>{configure}</pubsub>");
    scenario.sends(JULIET, &format!("<iq type='set' id='c'>{configure}</iq>"));
    set_new(&mut scenario, "Jule", &[]);
    shows(&mut scenario, ROMEO, "Jule");
    let refused = both(&mut scenario, NON_CONTACT);
    assert!(refused.iter().all(|response| response.contains("<service-unavailable ")), "{refused:?}");
}
