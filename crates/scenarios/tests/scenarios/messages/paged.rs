//! Offline messages that a client reads in a page of the archive (XEP-0313 6.1.1). They are not delivered to it again.
//! They are not lost either if the page does not arrive.

use stentor_scenarios::Scenario;

const FAY: &str = "fay@a.example/phone";
const DAVE: &str = "dave@b.example/desk";

/// Fay was offline when Dave wrote ten messages. Now she is connected, and has not sent presence.
fn new_scenario(is_managed: bool) -> Scenario {
    let mut scenario = Scenario::archiving();
    scenario.come_online(&[FAY, DAVE]);
    scenario.closes(FAY);
    for number in 0..10 {
        scenario
            .sends(DAVE, &format!("<message to='fay@a.example' type='chat'><body>{number}</body></message>"));
    }
    scenario.advance_time(20);
    connects(&mut scenario, is_managed);
    scenario
}

fn connects(scenario: &mut Scenario, is_managed: bool) {
    scenario.connects(FAY);
    if is_managed {
        scenario.enables_sm(FAY, true);
    }
}

fn bodies(scenario: &mut Scenario) -> String {
    let got = scenario.take(FAY);
    let bodies = got.iter().filter_map(|text| text.split_once("<body>")?.1.split_once('<'));
    bodies.map(|(body, _)| body).collect()
}

/// Reads the last page, which has five messages. Including the response, the client gets six stanzas.
fn reads_page(scenario: &mut Scenario) {
    let set = "<set xmlns='http://jabber.org/protocol/rsm'><max>5</max><before/></set>";
    scenario.sends(FAY, &format!("<iq type='set' id='q'><query xmlns='urn:xmpp:mam:2'>{set}</query></iq>"));
    assert_eq!(bodies(scenario), "56789");
}

fn sends_initial_presence(scenario: &mut Scenario) -> String {
    scenario.sends(FAY, "<presence/>");
    bodies(scenario)
}

#[test]
fn messages_of_a_page_are_not_delivered_again() {
    for (is_managed, is_acknowledged) in [(true, true), (true, false), (false, false)] {
        let mut scenario = new_scenario(is_managed);
        reads_page(&mut scenario);
        if is_acknowledged {
            scenario.acks(FAY, 6);
        }
        assert_eq!(
            sends_initial_presence(&mut scenario),
            "01234",
            "managed: {is_managed}, acknowledged: {is_acknowledged}"
        );
        if is_managed {
            // Six stanzas of the page, five messages, and her own presence.
            scenario.acks(FAY, 12);
        }
        scenario.closes(FAY);
        scenario.advance_time(20);
        scenario.restarts();
        connects(&mut scenario, is_managed);
        assert_eq!(
            sends_initial_presence(&mut scenario),
            "",
            "managed: {is_managed}, acknowledged: {is_acknowledged}"
        );
        assert_eq!(scenario.log(FAY).len(), 10, "the archive is complete");
    }
}

/// RFC 6120 10.1: the result is the same as if the client had waited after its presence.
#[test]
fn stanzas_after_initial_presence_do_not_overtake_offline_messages() {
    let cases = [
        ("<iq type='set' id='q'><query xmlns='urn:xmpp:mam:2'/></iq>", "01234567890123456789"),
        ("<presence type='unavailable'/>", "0123456789"),
        ("<presence><priority>-1</priority></presence>", "0123456789"),
    ];
    for (later, expected) in cases {
        let mut scenario = new_scenario(false);
        scenario.sends_together(FAY, &["<presence/>".to_owned(), later.to_owned()]);
        assert_eq!(bodies(&mut scenario), expected, "{later}");
    }
}

#[test]
fn unavailable_presence_does_not_overtake_later_pages_of_offline_messages() {
    let mut scenario = new_scenario(false);
    for _ in 0..110 {
        scenario.sends(DAVE, "<message to='fay@a.example' type='chat'><body>x</body></message>");
    }
    scenario.sends_together(FAY, &["<presence/>".to_owned(), "<presence type='unavailable'/>".to_owned()]);
    assert_eq!(bodies(&mut scenario).len(), 120);
}

#[test]
fn messages_of_a_lost_page_are_delivered() {
    for is_managed in [true, false] {
        let mut scenario = new_scenario(is_managed);
        reads_page(&mut scenario);
        scenario.closes(FAY);
        connects(&mut scenario, is_managed);
        assert_eq!(sends_initial_presence(&mut scenario), "0123456789", "managed: {is_managed}");
    }
    let mut scenario = new_scenario(true);
    reads_page(&mut scenario);
    scenario.reloads(FAY);
    assert_eq!(sends_initial_presence(&mut scenario), "0123456789", "the server lost the user");
}

/// Gajim closes its stream without a final acknowledgement. Messages that another client has read are not redelivered.
#[test]
fn message_that_another_client_has_not_acknowledged_is_not_delivered_again() {
    const LAPTOP: &str = "fay@a.example/laptop";
    for is_managed in [true, false] {
        let mut scenario = Scenario::archiving();
        scenario.come_online(&[LAPTOP, DAVE]);
        scenario.enables_sm(LAPTOP, true);
        for number in 0..10 {
            scenario.sends(
                DAVE,
                &format!("<message to='fay@a.example' type='chat'><body>{number}</body></message>"),
            );
        }
        scenario.take(LAPTOP);
        connects(&mut scenario, is_managed);
        reads_page(&mut scenario);
        assert_eq!(sends_initial_presence(&mut scenario), "01234", "the page has the others");
        scenario.closes(LAPTOP);
        scenario.advance_time(20);
        assert_eq!(bodies(&mut scenario), "", "managed: {is_managed}");
    }
}

#[test]
fn resumed_stream_retransmits_only_the_page() {
    let mut scenario = new_scenario(true);
    reads_page(&mut scenario);
    scenario.loses_connection(FAY);
    scenario.resumes(FAY, 2);
    assert_eq!(bodies(&mut scenario), "789");
    assert_eq!(sends_initial_presence(&mut scenario), "01234");
}
